package adopt

import (
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// These are the suffixes of Kafka's files in a partition's directory.
const (
	suffixLog     = ".log"
	suffixCleaned = ".cleaned"
	suffixSwap    = ".swap"

	offsetDigits          = 20
	leaderEpochFile       = "leader-epoch-checkpoint"
	partitionMetadataFile = "partition.metadata"
)

// sourceFile is a file to import, and its name in the target directory.
type sourceFile struct {
	name, targetName string
	size             int64
	// base is the offset in the file's name; -1 if it has none.
	base int64
}

func (f sourceFile) compareTarget(name string) int { return strings.Compare(f.targetName, name) }

// partitionFiles lists the files to import from a partition's directory.
type partitionFiles struct {
	files []sourceFile
	// bases are the base offsets of the segments, in ascending order.
	bases []int64
	bytes int64
	// fingerprint changes whenever the directory changes.
	fingerprint string
}

// readPartitionFiles lists the files to import from a partition's directory. It omits files that are scheduled for
// deletion, and incomplete compaction output. If a crash interrupted a compaction whose output was complete (.swap),
// that output replaces the original segments, as it would when Kafka starts.
func readPartitionFiles(fsys vfs.FS, dir string) (partitionFiles, error) {
	var f partitionFiles
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return f, err
	}
	hash := fnv.New64a()
	swapped := map[int64]sourceFile{}
	firstCleaned := int64(math.MaxInt64)
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return f, err
		}
		// Writing to a hash never fails.
		_, _ = fmt.Fprintf(hash, "%s %d %d\n", e.Name(), info.Size(), info.ModTime().UnixNano())
		if e.IsDir() {
			continue
		}
		name := e.Name()
		if name == leaderEpochFile || name == partitionMetadataFile {
			f.files = append(f.files, sourceFile{name: name, targetName: name, size: info.Size(), base: -1})
			continue
		}
		base, suffix, ok := storage.SplitFileName(name)
		if !ok {
			continue
		}
		switch suffix {
		case suffixLog, ".index", ".timeindex", ".txnindex", ".snapshot":
			f.files = append(f.files, sourceFile{name: name, targetName: name, size: info.Size(), base: base})
		case suffixLog + suffixSwap:
			swapped[base] = sourceFile{name: name, targetName: strings.TrimSuffix(name, suffixSwap), size: info.Size(),
				base: base}
		case ".txnindex" + suffixSwap:
			swapped[^base] = sourceFile{name: name, targetName: strings.TrimSuffix(name, suffixSwap), size: info.Size(),
				base: base}
		default:
			if strings.HasSuffix(suffix, suffixCleaned) {
				firstCleaned = min(firstCleaned, base)
			}
		}
	}
	f.fingerprint = strconv.FormatUint(hash.Sum64(), 16)
	for base, s := range swapped {
		// Incomplete compaction output (.cleaned) means that the old segments still exist. The .swap files at or after the
		// first .cleaned file belong to the same unfinished compaction, so they are ignored.
		if base < 0 || base >= firstCleaned {
			continue
		}
		if err := f.swapIn(fsys, dir, s, swapped[^base]); err != nil {
			return f, err
		}
	}
	slices.SortFunc(f.files, func(a, b sourceFile) int { return strings.Compare(a.targetName, b.targetName) })
	for _, s := range f.files {
		f.bytes += s.size
		if strings.HasSuffix(s.targetName, suffixLog) {
			f.bases = append(f.bases, s.base)
		}
	}
	return f, nil
}

// remove drops the files that match a predicate from the list.
func (f *partitionFiles) remove(which func(sourceFile) bool) {
	f.files = slices.DeleteFunc(f.files, which)
	f.bytes = 0
	for _, s := range f.files {
		f.bytes += s.size
	}
}

// swapIn adds a compacted segment (.swap) to the list, and removes the segments that it replaces. Its offset and time
// indexes are rebuilt when the log is opened.
func (f *partitionFiles) swapIn(fsys vfs.FS, dir string, log, txns sourceFile) error {
	end := log.base + 1
	err := eachHeader(fsys, dir+"/"+log.name, func(h batch.Header) { end = h.NextOffset() })
	if err != nil {
		return err
	}
	f.files = slices.DeleteFunc(f.files, func(s sourceFile) bool {
		return s.base >= log.base && s.base < end && !strings.HasSuffix(s.targetName, ".snapshot")
	})
	f.files = append(f.files, log)
	if txns.name != "" {
		f.files = append(f.files, txns)
	}
	return nil
}

// eachHeader calls fn with the header of each batch in a .log file.
func eachHeader(fsys vfs.FS, name string, fn func(batch.Header)) error {
	err := eachBatch(fsys, name, func(h batch.Header, _ []byte) error {
		fn(h)
		return nil
	})
	if errors.Is(err, errIncompleteBatch) {
		return fmt.Errorf("%s: this segment from an interrupted compaction is incomplete: %w", name, err)
	}
	return err
}

// lastEpoch returns the latest leader epoch in a directory's leader-epoch-checkpoint, even if no record was written in
// that epoch. It returns -1 if the file has no entries.
func lastEpoch(fsys vfs.FS, dir string) int32 {
	last := int32(-1)
	for _, line := range epochEntries(fsys, dir) {
		epoch, _, _ := strings.Cut(line, " ")
		if n, err := strconv.ParseInt(epoch, 10, 32); err == nil {
			last = max(last, int32(n))
		}
	}
	return last
}

// epochEntries returns the "EPOCH OFFSET" lines of a partition's leader epoch checkpoint; nil if it cannot be read.
func epochEntries(fsys vfs.FS, dir string) []string {
	const limit, headerLines = 16 << 20, 2 // the header lines hold the version and the number of entries
	b, err := vfs.ReadFile(fsys, dir+"/"+leaderEpochFile, limit)
	if err != nil {
		return nil
	}
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	return lines[min(headerLines, len(lines)):]
}

// closedBelow reports whether the segment at base is closed and ends at or below offset. A closed segment that ends at
// or below the recovery point is never appended to or truncated.
func (f *partitionFiles) closedBelow(base, offset int64) bool {
	i, found := slices.BinarySearch(f.bases, base)
	return found && i+1 < len(f.bases) && f.bases[i+1] <= offset
}

func partitionName(tp storage.TopicPartition) string { return tp.String() }
