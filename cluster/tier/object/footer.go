package object

import (
	"context"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// Footer is what an object records about itself. It lets a caller use an object that no metadata describes.
type Footer struct {
	Summary
	// StateBytes is the size of the producer state and leader epochs. It is 0 unless the object ends a local segment.
	StateBytes int64
	// Aborted are the aborted transactions that overlap the object.
	Aborted []storage.AbortedTxn

	source source
	index  *index
}

// ReadFooter downloads an object's trailer and index, and none of its batches. It uses only the fields Base, End,
// ObjectBytes and Nonce of seg.
func ReadFooter(ctx context.Context, store Store, key string, seg metadata.RemoteSegment) (*Footer, error) {
	s := source{store, key, seg}
	f, err := s.footer(ctx)
	return f, s.named(err)
}

func (s source) footer(ctx context.Context) (*Footer, error) {
	if s.seg.ObjectBytes < trailerBytes {
		return nil, corrupt("the object has only %d bytes", s.seg.ObjectBytes)
	}
	tail, err := s.tail(ctx, trailerBytes)
	if err != nil {
		return nil, err
	}
	sections := int64(binary.BigEndian.Uint32(tail)) + int64(binary.BigEndian.Uint32(tail[8:]))
	s.seg.Bytes = max(s.seg.ObjectBytes-trailerBytes-sections, 1)
	t, err := parseTrailer(tail, s.seg)
	if err != nil {
		return nil, err
	}
	if tail, err = s.tail(ctx, int64(t.indexBytes)+trailerBytes); err != nil {
		return nil, err
	}
	x, err := parseIndex(tail, t, s.seg)
	if err != nil {
		return nil, err
	}
	f := &Footer{Summary: Summary{Bytes: s.seg.Bytes, MaxTimestamp: x.maxTimestamp()}, StateBytes: int64(t.stateBytes),
		Aborted: x.aborted, source: s, index: x}
	return f, nil
}

// SameBatches reports whether the checksums of two objects show that they have the same batches.
func (f *Footer) SameBatches(other *Footer) bool {
	return slices.Equal(f.index.blocks, other.index.blocks)
}

// BatchAt downloads the batch that contains the offset, or else the first batch after it. It returns nil if the object
// has neither.
func (f *Footer) BatchAt(ctx context.Context, offset int64) ([]byte, error) {
	n := f.index.blockOf(offset)
	if n == len(f.index.blocks) {
		return nil, nil
	}
	b, err := f.block(ctx, n)
	if err != nil {
		return nil, err
	}
	i := b.find(offset)
	return b.batches(i, min(i+1, b.batchCount())), nil
}

// BlockAt downloads the batches of the block that is nearest to the offset.
func (f *Footer) BlockAt(ctx context.Context, offset int64) ([]byte, error) {
	b, err := f.block(ctx, min(f.index.blockOf(offset), len(f.index.blocks)-1))
	if err != nil {
		return nil, err
	}
	return b.data, nil
}

func (f *Footer) block(ctx context.Context, n int) (*block, error) {
	info := f.index.blocks[n]
	b, err := f.source.block(ctx, info, make([]byte, info.bytes))
	return b, f.source.named(err)
}

// BlockSum identifies the batches of a block, even if the block itself is corrupt.
type BlockSum struct {
	Offsets  storage.OffsetRange
	Bytes    int64
	checksum uint32
}

// SumAt describes the block that is nearest to the offset.
func (f *Footer) SumAt(offset int64) BlockSum {
	n := min(f.index.blockOf(offset), len(f.index.blocks)-1)
	info, start := f.index.blocks[n], f.source.seg.Base
	if n > 0 {
		start = f.index.blocks[n-1].nextOffset
	}
	return BlockSum{Offsets: storage.OffsetRange{Start: start, End: info.nextOffset}, Bytes: info.bytes,
		checksum: info.checksum}
}

// Sums describes all blocks, in order.
func (f *Footer) Sums() iter.Seq[BlockSum] {
	return func(yield func(BlockSum) bool) {
		for _, b := range f.index.blocks {
			if !yield(f.SumAt(b.nextOffset - 1)) {
				return
			}
		}
	}
}

// Matches reports whether these are the batches that were uploaded as the block.
func (s BlockSum) Matches(batches []byte) bool {
	return int64(len(batches)) == s.Bytes && checksum(batches) == s.checksum
}
