package prom

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// clockTicks is USER_HZ, the unit of times in /proc. It is the same on every system that Go supports.
const clockTicks = 100

func (s *process) read() {
	// The program's name is in parentheses and may contain anything, so count the fields from the last ')'.
	stat := procFile("/proc/self/stat")
	if fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]); len(fields) > 21 {
		s.cpuSeconds = (number(fields[11]) + number(fields[12])) / clockTicks
		s.virtual, s.resident = number(fields[20]), number(fields[21])*float64(os.Getpagesize())
		if _, boot, ok := strings.Cut(procFile("/proc/stat"), "\nbtime "); ok {
			boot, _, _ = strings.Cut(boot, "\n")
			s.startSeconds = number(boot) + number(fields[19])/clockTicks
		}
	}
	if open, err := os.Open("/proc/self/fd"); err == nil {
		if names, err := open.Readdirnames(0); err == nil {
			s.openFiles = float64(len(names) - 1) // excluding the directory's own descriptor
		}
		_ = open.Close()
	}
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) == nil {
		s.maxFiles = float64(limit.Cur)
	}
	if unix.Getrlimit(unix.RLIMIT_AS, &limit) == nil {
		s.maxVirtual = float64(limit.Cur)
	}
	s.readNetwork(procFile("/proc/self/net/netstat"))
}

// readNetwork parses the byte counters from a file with pairs of lines: one with names, then one with their values.
func (s *process) readNetwork(netstat string) {
	lines := strings.Split(netstat, "\n")
	for i := 0; i+1 < len(lines); i += 2 {
		names, values := strings.Fields(lines[i]), strings.Fields(lines[i+1])
		if len(names) == 0 || names[0] != "IpExt:" || len(names) != len(values) {
			continue
		}
		for j, name := range names {
			switch name {
			case "InOctets":
				s.networkReceived = number(values[j])
			case "OutOctets":
				s.networkSentBytes = number(values[j])
			}
		}
	}
}

// procFile returns a file's contents, or "" if it can't be read.
func procFile(name string) string {
	content, _ := os.ReadFile(name)
	return string(content)
}

func number(s string) float64 {
	v, _ := strconv.ParseFloat(s, 64)
	return v
}
