package object

import (
	"errors"
	"sort"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// block is a downloaded and verified block. It is immutable.
type block struct {
	// data points into buffer, and may be accessed only while a reference to buffer is held.
	data   []byte
	buffer *sharedBuffer
	// bounds holds the position of each batch in data, followed by the length of data.
	bounds []uint32
	// compacted is set if a batch is empty, or if batches are missing between two others.
	compacted bool
}

// parseBlock checks a downloaded block, whose bytes have the checksum sum.
func parseBlock(data []byte, sum uint32, info blockInfo) (*block, error) {
	if sum != info.checksum {
		return nil, corrupt("wrong checksum for the block at byte %d", info.position)
	}
	b := &block{data: data, bounds: []uint32{0}}
	var nextOffset int64
	for position := 0; position == 0 || position < len(data); {
		h, err := firstBatch(data[position:])
		if err != nil {
			return nil, corrupt("at byte %d: %v", info.position+int64(position), err)
		}
		followsGap := position > 0 && h.BaseOffset > nextOffset
		b.compacted = b.compacted || h.NumRecords == 0 || followsGap
		nextOffset = h.NextOffset()
		position += h.Size()
		b.bounds = append(b.bounds, uint32(position))
	}
	return b, nil
}

func (b *block) batchCount() int { return len(b.bounds) - 1 }

// batches returns the bytes of the batches whose indexes are in the range [from, upTo).
func (b *block) batches(from, upTo int) []byte { return b.data[b.bounds[from]:b.bounds[upTo]] }

func (b *block) header(i int) *batch.Header {
	h, _ := batch.ParseHeader(b.data[b.bounds[i]:]) // parseBlock has checked it
	return &h
}

// find returns the index of the batch that contains the offset, or else of the first batch after the offset. It returns
// batchCount if there is neither.
func (b *block) find(offset int64) int {
	return sort.Search(b.batchCount(), func(i int) bool { return b.header(i).NextOffset() > offset })
}

// fitting returns the exclusive end index of the longest run of batches that starts at the given index and has at most
// maxBytes.
func (b *block) fitting(first int, maxBytes int64) int {
	return first + sort.Search(b.batchCount()-first, func(n int) bool {
		return int64(len(b.batches(first, first+n+1))) > maxBytes
	})
}

var (
	noRecord = storage.TimestampOffset{Offset: -1, TimestampMillis: -1, LeaderEpoch: -1}
	// errFound ends an iteration early.
	errFound = errors.New("found")
)

// firstAtOrAfter returns the first record whose timestamp is at least timestampMillis, or noRecord. The from parameter
// is the offset at which the search starts.
func (b *block) firstAtOrAfter(timestampMillis, from int64) (storage.TimestampOffset, error) {
	found := noRecord
	for i := b.find(from); i < b.batchCount() && found.Offset < 0; i++ {
		h := b.header(i)
		if h.MaxTimestamp < timestampMillis {
			continue
		}
		err := batch.EachRecord(b.batches(i, i+1), batch.DefaultMaxDecompressedBytes, func(_ int, r batch.Record) error {
			offset := h.BaseOffset + int64(r.OffsetDelta)
			if offset < from || h.Timestamp(r) < timestampMillis {
				return nil
			}
			found = storage.TimestampOffset{Offset: offset, TimestampMillis: h.Timestamp(r), LeaderEpoch: h.LeaderEpoch}
			return errFound
		})
		if err != nil && !errors.Is(err, errFound) {
			return noRecord, err
		}
	}
	return found, nil
}
