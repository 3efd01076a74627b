package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	chunkDir = "records"
	// maxChunkBytes is the maximum size of a chunk. It is large because a chunk holds at least one complete batch.
	maxChunkBytes = 1<<31 - 1
)

// errCorrupt marks a file that was read, but doesn't have the expected contents.
var errCorrupt = errors.New("corrupt")

// chunk is a file that holds consecutive record batches of one partition.
type chunk struct {
	SHA256 string `json:"sha256"`
	// Suffix is appended to the file name if, when the chunk was written, a concurrent command had marked the file without
	// a suffix for deletion (see doc.go).
	Suffix string `json:"suffix,omitempty"`
	Bytes  int64  `json:"bytes"`
	// First is the base offset of the chunk's first batch. End is the offset that follows its last batch.
	First int64 `json:"first"`
	End   int64 `json:"end"`
	// LastCRC and LastEpoch are the checksum and leader epoch of the last batch. A later backup uses them to detect
	// whether the log has diverged.
	LastCRC   uint32 `json:"last_crc"`
	LastEpoch int32  `json:"last_epoch"`
	// MinMillis and MaxMillis are the smallest and largest of the batches' timestamps. Older versions don't set
	// MinMillis. MarkerMillis is the timestamp of the first transaction marker, or 0 if there is none.
	MinMillis    int64 `json:"min_millis,omitempty"`
	MaxMillis    int64 `json:"max_millis"`
	MarkerMillis int64 `json:"marker_millis,omitempty"`

	// from is the offset below which load skips batches, or 0. A restore sets it when it combines two backups.
	from int64
	// extends is the checksum of the previous backup's chunk with which this one starts, if the running backup has merged
	// that with new records. It saves a lossCheck from downloading both.
	extends string
}

func newChunk(batches []byte) chunk {
	c := chunk{SHA256: checksum(batches), Bytes: int64(len(batches))}
	for h := range batch.EachHeader(batches) {
		if c.End == 0 {
			c.First, c.MinMillis = h.BaseOffset, h.MaxTimestamp
		}
		if h.IsControl() && c.MarkerMillis == 0 {
			c.MarkerMillis = h.MaxTimestamp
		}
		c.End, c.LastCRC, c.LastEpoch = h.NextOffset(), h.CRC, h.LeaderEpoch
		c.MinMillis, c.MaxMillis = min(c.MinMillis, h.MaxTimestamp), max(c.MaxMillis, h.MaxTimestamp)
	}
	return c
}

// name returns the chunk's name in chunkDir.
func (c chunk) name() string {
	if c.Suffix == "" {
		return c.SHA256
	}
	return c.SHA256 + "-" + c.Suffix
}

func (c chunk) path() string { return chunkDir + "/" + c.name() }

func checksum(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func isChunkName(name string) bool {
	sum, suffix, _ := strings.Cut(name, "-")
	return len(sum) == 2*sha256.Size && strings.Trim(sum+suffix, "0123456789abcdef") == ""
}

// load reads the chunk's batches and verifies their checksum.
func (c chunk) load(ctx context.Context, s objectstore.Store) ([]byte, error) {
	batches, err := s.Get(ctx, c.path(), c.Bytes)
	differs := err == nil && checksum(batches) != c.SHA256
	if differs || errors.Is(err, objectstore.ErrTooLarge) {
		return nil, fmt.Errorf("backup file %s is %w: its checksum doesn't match", c.path(), errCorrupt)
	}
	if err != nil {
		return nil, err
	}
	for h := range batch.EachHeader(batches) {
		if h.NextOffset() > c.from {
			break
		}
		batches = batches[h.Size():]
	}
	return batches, nil
}

// isCorruptOrMissing reports whether an error means that a file is corrupt or missing, rather than that the store is
// unreachable.
func isCorruptOrMissing(err error) bool {
	return errors.Is(err, errCorrupt) || errors.Is(err, objectstore.ErrNotFound)
}

// chunkFiles holds the files in chunkDir, by name.
type chunkFiles map[string]objectstore.Object

func listChunks(ctx context.Context, s objectstore.Store) (chunkFiles, error) {
	objects, err := s.List(ctx, chunkDir)
	files := make(chunkFiles, len(objects))
	for _, o := range objects {
		files[o.Name] = o
	}
	return files, err
}

// has reports whether a chunk's file exists with the right size.
func (f chunkFiles) has(c chunk) bool { return f[c.name()].Bytes == c.Bytes }

// checkAll returns an error for the first chunk whose file is missing or has the wrong size.
func (f chunkFiles) checkAll(partitions []*partition) error {
	for _, p := range partitions {
		for _, c := range p.Chunks {
			if !f.has(c) {
				return fmt.Errorf("backup file %s (%s of %v) is missing or %w", c.path(), offsets(c.First, c.End), p, errCorrupt)
			}
		}
	}
	return nil
}
