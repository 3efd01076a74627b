package storage

import "os"

// DiskBytes returns the total size of the log's files, including indexes and deleted segments that are still on disk.
func (l *Log) DiskBytes() int64 {
	v := l.segments.current()
	n := v.closed + v.size + l.deletions.bytes.Load()
	for i, s := range v.segments {
		n += s.indexBytes(i < len(v.segments)-1)
	}
	return n
}

// indexBytes returns the size of the segment's index files. For a closed segment the size is cached.
func (s *segment) indexBytes(closed bool) int64 {
	if n := s.indexBytesPlusOne.Load(); n > 0 {
		return n - 1
	}
	if x := s.index.Load(); x != nil && !closed {
		return int64(x.offsets)*offsetEntrySize + int64(x.times)*timeEntrySize
	}
	n := int64(0)
	for _, suffix := range []string{suffixIndex, suffixTimes, suffixTxns} {
		if info, err := s.stat(suffix); err == nil {
			n += info.Size()
		}
	}
	if closed {
		s.indexBytesPlusOne.Store(n + 1)
	}
	return n
}

// stat returns information about one of the segment's files, even if it was just renamed for removal.
func (s *segment) stat(suffix string) (os.FileInfo, error) {
	info, err := s.log.fs.Stat(s.path(suffix))
	if s.wasRenamedForDeletion(err) {
		return s.log.fs.Stat(s.path(suffix) + suffixDeleted)
	}
	return info, err
}
