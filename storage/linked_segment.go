package storage

import (
	"os"

	"github.com/kbroker/kbroker/storage/vfs"
)

// copyBuffer is how many bytes are copied at a time.
const copyBuffer = 1 << 20

// truncateLogFile durably truncates a segment's .log file to size. If the file has other hard links, as after kbroker
// adopt --link, it must not be modified. The file is then replaced by a copy of the part that is kept.
func (s *segment) truncateLogFile(h *handle, size int64) error {
	fsys, name := s.log.fs, s.path(suffixLog)
	shared, err := vfs.HasOtherNames(fsys, name)
	if err != nil {
		return err
	}
	if !shared {
		return truncateDurably(h.log, size)
	}
	return s.replaceLogFile(h, size)
}

// replaceLogFile durably replaces a segment's .log file by a copy of the first size bytes of the open file.
func (s *segment) replaceLogFile(h *handle, size int64) error {
	fsys, name := s.log.fs, s.path(suffixLog)
	temp := name + suffixTemp
	if err := copyPart(fsys, h.log, temp, 0, size); err != nil {
		_ = fsys.Remove(temp)
		return err
	}
	if err := fsys.Rename(temp, name); err != nil {
		return err
	}
	s.release()
	return fsys.SyncDir(s.dir)
}

// copyPart copies a file's bytes from position start up to size to a new file. It syncs the new file, but not the
// directory.
func copyPart(fsys vfs.FS, from vfs.File, to string, start, size int64) error {
	f, err := fsys.Open(to, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	b := make([]byte, min(copyBuffer, max(size, 1)))
	for at := start; at < size && err == nil; {
		part := b[:min(int64(len(b)), size-at)]
		if err = vfs.ReadFull(from, part, at); err == nil {
			_, err = f.WriteAt(part, at-start)
		}
		at += int64(len(part))
	}
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}
