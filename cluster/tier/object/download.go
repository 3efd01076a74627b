package object

import (
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// tailBytes is how many bytes at the end of an object are requested to get its index. That is enough for 2,000 aborted
// transactions; a larger index takes a second request.
const tailBytes = 64 << 10

// Store is the part of objectstore.Store that reads need.
type Store interface {
	ReadAt(ctx context.Context, name string, buf []byte, offset int64) error
}

// checksummingStore is a Store that can compute the CRC-32C of a download while the bytes arrive. They are then still
// in the processor's cache, which nearly halves the checksum's cost.
type checksummingStore interface {
	ReadAtWithCRC(ctx context.Context, name string, buf []byte, offset int64) (uint32, error)
}

// source is a segment's object in a store. Its methods block.
type source struct {
	store Store
	key   string
	seg   metadata.RemoteSegment
}

func (s source) tail(ctx context.Context, bytes int64) ([]byte, error) {
	tail := make([]byte, bytes)
	return tail, s.store.ReadAt(ctx, s.key, tail, s.seg.ObjectBytes-bytes)
}

// named adds the object's name to an ErrCorrupt error. Errors from the store already include the name.
func (s source) named(err error) error {
	if errors.Is(err, ErrCorrupt) {
		return fmt.Errorf("%s: %w", s.key, err)
	}
	return err
}

func (s source) index(ctx context.Context) (*index, error) {
	tail, err := s.tail(ctx, min(s.seg.ObjectBytes-s.seg.Bytes, tailBytes))
	if err != nil {
		return nil, err
	}
	t, err := parseTrailer(tail, s.seg)
	if err != nil {
		return nil, err
	}
	if needed := int64(t.indexBytes) + trailerBytes; needed > int64(len(tail)) {
		if tail, err = s.tail(ctx, needed); err != nil {
			return nil, err
		}
	}
	return parseIndex(tail, t, s.seg)
}

// block downloads a block into buf, which must be at least as large as the block.
func (s source) block(ctx context.Context, info blockInfo, buf []byte) (*block, error) {
	data := buf[:info.bytes]
	sum, err := s.readWithChecksum(ctx, data, info.position)
	if err != nil {
		return nil, err
	}
	return parseBlock(data, sum, info)
}

func (s source) readWithChecksum(ctx context.Context, buf []byte, position int64) (uint32, error) {
	if store, ok := s.store.(checksummingStore); ok {
		return store.ReadAtWithCRC(ctx, s.key, buf, position)
	}
	if err := s.store.ReadAt(ctx, s.key, buf, position); err != nil {
		return 0, err
	}
	return checksum(buf), nil
}

// pooledBlock downloads a block into a buffer from the pool. The block takes over the caller's reference to the buffer,
// which is released if the download fails.
func (s source) pooledBlock(ctx context.Context, info blockInfo, buffer *sharedBuffer) (*block, error) {
	b, err := s.block(ctx, info, buffer.Bytes)
	if err != nil {
		buffer.release()
		return nil, err
	}
	b.buffer = buffer
	return b, nil
}

func (s source) state(ctx context.Context) ([]byte, error) {
	footer, err := s.tail(ctx, s.seg.ObjectBytes-s.seg.Bytes)
	if err != nil {
		return nil, err
	}
	t, err := parseTrailer(footer, s.seg)
	if err != nil {
		return nil, err
	}
	if checksum(footer[:t.stateBytes]) != t.stateChecksum {
		return nil, corrupt("wrong checksum for the producer state")
	}
	return footer[:t.stateBytes], nil
}

// ReadState downloads the state that was passed to Writer.Finish.
func ReadState(ctx context.Context, store Store, key string, seg metadata.RemoteSegment) ([]byte, error) {
	s := source{store, key, seg}
	state, err := s.state(ctx)
	return state, s.named(err)
}

// Scan downloads and checks a segment block by block, without a cache. It calls fn with the batches of each block and
// the aborted transactions that overlap them, and stops at fn's first error.
func Scan(ctx context.Context, store Store, key string, seg metadata.RemoteSegment,
	fn func(batches []byte, aborted []storage.AbortedTxn) error) error {
	s := source{store, key, seg}
	x, err := s.index(ctx)
	if err != nil {
		return s.named(err)
	}
	return s.scan(ctx, x, fn)
}

func (s source) scan(ctx context.Context, x *index, fn func([]byte, []storage.AbortedTxn) error) error {
	for _, info := range x.blocks {
		b, err := s.block(ctx, info, make([]byte, info.bytes))
		if err != nil {
			return s.named(err)
		}
		if err := fn(b.data, x.abortedWithin(nil, b.header(0).BaseOffset, info.nextOffset)); err != nil {
			return err
		}
	}
	return nil
}

// Verify downloads a whole object block by block, and rejects everything that Check does.
func Verify(ctx context.Context, store Store, key string, seg metadata.RemoteSegment) error {
	if _, err := ReadState(ctx, store, key, seg); err != nil {
		return err
	}
	s := source{store: store, key: key, seg: seg}
	x, err := s.index(ctx)
	if err == nil {
		err = x.checkTimestamp(seg)
	}
	if err != nil {
		return s.named(err)
	}
	return s.scan(ctx, x, func([]byte, []storage.AbortedTxn) error { return nil })
}
