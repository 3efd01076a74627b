package config

import (
	"math"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"
)

// MachineMemory returns how much memory the process may use, in bytes. That is its cgroup limit (v2 or v1) if it has
// one, and otherwise the machine's memory. It is 0 if neither is known. contained reports whether the result is a
// cgroup limit. The result is cached.
func MachineMemory() (limit int64, contained bool) { return machineMemory() }

var machineMemory = sync.OnceValues(systemMemory)

// heapTenths is the fraction of the container's memory, in tenths, that the Go runtime tries not to exceed. The rest is
// for stacks and the page cache.
const heapTenths = 9

// DefaultHeapLimit returns the Go runtime's memory limit for a broker without GOMEMLIMIT, or 0 if it is unknown.
func DefaultHeapLimit() int64 {
	limit, _ := MachineMemory()
	return limit / 10 * heapTenths
}

// memoryUnder reads the limits from the files under a root directory.
func memoryUnder(root string) (limit int64, contained bool) {
	total := int64(0)
	if b, err := os.ReadFile(path.Join(root, "proc/meminfo")); err == nil {
		for line := range strings.Lines(string(b)) {
			if f := strings.Fields(line); len(f) >= 2 && f[0] == "MemTotal:" {
				if kib, err := strconv.ParseInt(f[1], 10, 64); err == nil && kib < math.MaxInt64>>10 {
					total = kib << 10
				}
			}
		}
	}
	least := int64(math.MaxInt64)
	for _, file := range cgroupLimits(root) {
		b, err := os.ReadFile(file)
		if err != nil {
			continue
		}
		if n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64); err == nil && n > 0 { // "max" means no limit
			least = min(least, n)
		}
	}
	// cgroup v1 expresses "no limit" as a huge number.
	if least == math.MaxInt64 || (total > 0 && least >= total) || least >= 1<<60 {
		return total, false
	}
	return least, true
}

// cgroupLimits lists the files with the limits of this process: those of its own cgroup and of all parent cgroups.
func cgroupLimits(root string) []string {
	b, err := os.ReadFile(path.Join(root, "proc/self/cgroup"))
	if err != nil {
		return nil
	}
	var files []string
	for line := range strings.Lines(string(b)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) != 3 {
			continue
		}
		var base, file string
		switch {
		case parts[0] == "0" && parts[1] == "":
			base, file = "sys/fs/cgroup", "memory.max"
		case strings.Contains(","+parts[1]+",", ",memory,"):
			base, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		default:
			continue
		}
		for group := path.Clean("/" + parts[2]); ; group = path.Dir(group) {
			files = append(files, path.Join(root, base, group, file))
			if group == "/" {
				break
			}
		}
	}
	return files
}
