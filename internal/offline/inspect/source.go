package inspect

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// openFile opens a file for reading and returns its size.
func openFile(fsys vfs.FS, name string) (vfs.File, int64, error) {
	f, err := fsys.Open(name, os.O_RDONLY)
	if err != nil {
		return nil, 0, err
	}
	size, err := f.Size()
	if err != nil {
		_ = f.Close()
		return nil, 0, err
	}
	return f, size, nil
}

// readSmall reads a whole file, if it isn't larger than limit bytes.
func readSmall(fsys vfs.FS, name string, limit int64) ([]byte, error) {
	f, size, err := openFile(fsys, name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if size > limit {
		return nil, fmt.Errorf("the file's size (%s) exceeds the read limit of %s", progress.Bytes(size),
			progress.Bytes(limit))
	}
	b := make([]byte, size)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return b[:n], nil
}

// entryBlock is how many bytes of an index file are read at a time. It is a multiple of the entry size of every kind of
// index.
const entryBlock = 34 * 8 * 12 * 20

// entryReader reads a file of fixed-size entries, block by block.
type entryReader struct {
	file  vfs.File
	entry int
	size  int64 // excluding an incomplete entry at the end
	pos   int64 // file position of the next entry
	buf   []byte
	at    int // index of the next entry in buf
	err   error
}

func newEntryReader(f vfs.File, size int64, entry int) *entryReader {
	return &entryReader{file: f, entry: entry, size: size / int64(entry) * int64(entry)}
}

// next returns the next entry; nil at the end or after an error.
func (r *entryReader) next() []byte {
	if r.at == len(r.buf) {
		left := r.size - r.pos
		if left == 0 || r.err != nil {
			return nil
		}
		if r.buf == nil {
			r.buf = make([]byte, min(entryBlock/r.entry*r.entry, int(min(left, entryBlock))))
		}
		r.buf = r.buf[:min(int64(cap(r.buf)/r.entry*r.entry), left)]
		r.at = 0
		if n, err := r.file.ReadAt(r.buf, r.pos); n < len(r.buf) {
			r.err = err
			if err == nil {
				r.err = io.ErrUnexpectedEOF
			}
			r.buf = r.buf[:0]
			return nil
		}
	}
	b := r.buf[r.at : r.at+r.entry]
	r.at += r.entry
	r.pos += int64(r.entry)
	return b
}

// directory describes a partition directory or a data directory, based on its name.
type directory struct {
	path      string
	partition storage.TopicPartition
	// isPartition is true if the name is that of a partition directory. suffix is -delete, -stray, -future or empty.
	isPartition bool
	suffix      string
}

// parseDirName parses the name of a directory.
func parseDirName(p string) directory {
	f := directory{path: p}
	name := path.Base(p)
	for _, suffix := range []string{"-delete", "-stray", "-future"} {
		rest, ok := strings.CutSuffix(name, suffix)
		if !ok {
			continue
		}
		if i := strings.LastIndexByte(rest, '.'); i > 0 {
			name, f.suffix = rest[:i], suffix
		}
	}
	f.partition, f.isPartition = storage.ParsePartitionDir(name)
	return f
}
