package inspect

import (
	"path"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Two things at the end of a segment look like corruption, but aren't: zero padding, and a batch that a running broker
// is writing.

// segmentFile identifies a segment's .log file.
type segmentFile struct {
	fs   vfs.FS
	dir  string
	base int64
}

// allowsPadding reports whether the segment may end with zero padding if its batches end at offset next. A closed
// segment may only after a power loss has undone the truncation at its roll.
func (f segmentFile) allowsPadding(next int64) (bool, error) {
	entries, err := f.fs.ReadDir(f.dir)
	if err != nil {
		return false, err
	}
	end, closed := segmentEnds(entries)[f.base]
	if !closed {
		return true, nil
	}
	if next != end {
		return false, nil
	}
	durable, err := storage.ListedAsDurable(f.fs, f.dir, f.base)
	return !durable, err
}

// mayHaveUnsyncedRoll reports whether startup would look for padding in a closed segment that ends at offset end.
func (p *partition) mayHaveUnsyncedRoll(end int64) bool {
	return p.crashed() && end >= p.recoveryPoint && p.tp.Topic != quorum.MetadataTopic
}

// isPaddingAt reports whether the zeros at pos are padding.
func (s *logScan) isPaddingAt(pos int64) (bool, error) {
	isPadding, err := storage.EndsWithZeroPadding(s.file, pos, s.size)
	if !isPadding || err != nil || s.allowsPadding == nil {
		return isPadding, err
	}
	return s.allowsPadding(s.next)
}

// hasChangedAt reports whether a running broker has since completed the bad batch at pos, or truncated the file there.
// It then moves the end of the scan accordingly, and the caller continues at pos.
func (s *logScan) hasChangedAt(pos int64) (bool, error) {
	if pos == s.rereadAt || s.searchBudget <= 0 {
		return false, nil
	}
	s.rereadAt = pos
	end, valid, err := rereadBatch(s.file, pos)
	if !valid || err != nil {
		return false, err
	}
	if end == pos || end > s.size {
		s.size = end
	}
	return true, nil
}

// rereadBatch reads a file's size and its batch at pos again, and returns where the batch ends. If the file has nothing
// there, that is valid too, and the end is pos.
func rereadBatch(f vfs.File, pos int64) (end int64, valid bool, err error) {
	size, err := f.Size()
	if err != nil || size <= pos {
		return pos, err == nil, err
	}
	walk := storage.NewBatches(f, pos, size)
	defer walk.Close()
	if !walk.Next() {
		return 0, false, nil
	}
	header := walk.Header()
	valid, err = walk.ValidCRC()
	return pos + int64(header.Size()), valid, err
}

// hasCompletedWriteAt reports whether a running broker has since completed the bad batch at a position of a .log file.
func (p *partition) hasCompletedWriteAt(name string, pos int64) bool {
	f, _, err := openFile(p.fs, path.Join(p.dir, name))
	if err != nil {
		return false
	}
	defer f.Close()
	_, valid, err := rereadBatch(f, pos)
	return valid && err == nil
}
