package adopt

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// maxBatchBytes limits the size of a batch in an internal topic or in the metadata log, because such batches are read
	// into memory.
	maxBatchBytes = 128 << 20
	// maxRecordBytes limits the size of such a batch after decompression.
	maxRecordBytes = 256 << 20
	// supportedMagic is the only supported record batch format.
	supportedMagic = 2
)

// errIncompleteBatch means that a .log file has an incomplete or invalid batch.
var errIncompleteBatch = errors.New("incomplete or corrupt record batch")

// walkBatches calls fn for each batch of a .log file, in order, without reading its records. At the first incomplete or
// invalid batch, it stops and returns errIncompleteBatch.
func walkBatches(fsys vfs.FS, name string, fn func(f vfs.File, at *storage.Batches) error) error {
	f, err := fsys.Open(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	batches := storage.NewBatches(f, 0, size)
	defer batches.Close()
	for batches.Next() {
		if err := fn(f, batches); err != nil {
			return err
		}
	}
	err = batches.Err()
	if errors.Is(err, storage.ErrTornBatch) || errors.Is(err, storage.ErrZeroedBatch) ||
		errors.Is(err, storage.ErrInvalidBatch) {
		return fmt.Errorf("%w at position %d of %s: %w", errIncompleteBatch, batches.Position(), name, err)
	}
	return err
}

// eachBatch is like walkBatches, but reads each batch, verifies its checksum, and passes its bytes to fn.
func eachBatch(fsys vfs.FS, name string, fn func(h batch.Header, b []byte) error) error {
	var b []byte
	return walkBatches(fsys, name, func(f vfs.File, at *storage.Batches) error {
		h := at.Header()
		if h.Size() > maxBatchBytes {
			return fmt.Errorf("%w at position %d of %s: its declared size of %d bytes is too large", errIncompleteBatch,
				at.Position(), name, h.Size())
		}
		b = slices.Grow(b[:0], h.Size())[:h.Size()]
		if err := readAt(f, b, at.Position()); err != nil {
			return err
		}
		if !batch.ValidCRC(b) {
			return fmt.Errorf("%w at position %d of %s: checksum mismatch", errIncompleteBatch, at.Position(), name)
		}
		return fn(h, b)
	})
}

// eachBatchIn calls fn for the valid batches of a partition's directory, in the order of their offsets.
func eachBatchIn(fsys vfs.FS, dir string, fn func(h batch.Header, b []byte) error) error {
	entries, err := fsys.ReadDir(dir) // the entries are sorted by name, and therefore by base offset
	if err != nil {
		return err
	}
	for _, e := range entries {
		if base, suffix, ok := storage.SplitFileName(e.Name()); !ok || suffix != suffixLog || base < 0 {
			continue
		}
		if err := eachBatch(fsys, dir+"/"+e.Name(), fn); err != nil && !errors.Is(err, errIncompleteBatch) {
			return err
		}
	}
	return nil
}

func readAt(f vfs.File, b []byte, at int64) error {
	if n, err := f.ReadAt(b, at); n < len(b) {
		if err == nil || errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return fmt.Errorf("reading %s at position %d: %w", f.Name(), at, err)
	}
	return nil
}

// checkMagic checks the message format of the first batch in a .log file. Checking the first batch is enough: a segment
// mixes formats only if it was active during a Kafka upgrade, and then the old format comes first.
func checkMagic(fsys vfs.FS, name string, tp storage.TopicPartition) error {
	f, err := fsys.Open(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	b := make([]byte, batch.HeaderSize)
	n, err := f.ReadAt(b, 0)
	if n <= magicAt {
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		return nil
	}
	if b[magicAt] < supportedMagic {
		zero := true
		for _, c := range b[:n] {
			zero = zero && c == 0
		}
		if !zero {
			return fmt.Errorf(
				"%v: %s has records in message format %d, which is older than Kafka 0.11. Only format 2 is supported", tp,
				name, b[magicAt])
		}
	}
	return nil
}

// magicAt is the position of the magic byte, which is the same in all batch formats.
const magicAt = 16
