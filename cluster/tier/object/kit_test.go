package object

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	storeID    = "store"
	roundTrip  = 100 * time.Millisecond
	testBlock  = 64 << 10
	valueBytes = 8000 // so that a block has 8 batches
)

// slowStore is a store in memory whose reads take a while, and can fail.
type slowStore struct {
	objectstore.Memory
	mu                      sync.Mutex
	delay                   time.Duration
	err                     error
	gets, running, parallel int
}

func (s *slowStore) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	s.mu.Lock()
	s.gets++
	s.running++
	s.parallel = max(s.parallel, s.running)
	delay, err := s.delay, s.err
	s.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
	}
	s.set(func() { s.running-- })
	if err != nil {
		return err
	}
	return s.Memory.ReadAt(ctx, name, buf, offset)
}

func (s *slowStore) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

type waiter chan struct{}

func (w waiter) RemoteReady() {
	select {
	case w <- struct{}{}:
	default:
	}
}

// kit is a Reader on a slowStore, for use in a synctest bubble.
type kit struct {
	*Reader
	t     *testing.T
	store *slowStore
	logs  int32
	// beforeRead, if set, is called before each attempt to read.
	beforeRead func()
}

var defaults = Settings{Downloads: 10, MaxQueued: 100, BytesPerSecond: math.MaxInt64, QuotaSamples: 11,
	QuotaSample: time.Second}

func newKit(t *testing.T, cacheBlocks int64) *kit {
	k, started := &kit{t: t, store: &slowStore{delay: roundTrip}}, time.Now()
	k.Reader = NewReader(Config{Store: k.store, StoreID: func() string { return storeID },
		CacheBytes: cacheBlocks * testBlock, Log: slog.New(slog.DiscardHandler),
		Now:       func() time.Duration { return time.Since(started) },
		AfterFunc: func(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop },
		Go:        func(f func()) { go f() }}, defaults)
	t.Cleanup(k.Close)
	return k
}

func (k *kit) newLog() *Log {
	k.logs++
	return &Log{Name: storage.TopicPartition{Topic: "t", Partition: k.logs}, Waiter: make(waiter, 1)}
}

func keyOf(l *Log, seg metadata.RemoteSegment) string {
	return seg.Key(storeID, l.TopicID, l.Name.Partition)
}

// batchAt returns a batch with one record for each timestamp.
func batchAt(offset int64, bytes int, timestamps ...int64) []byte {
	b := batch.NewBuilder().SetBaseOffset(offset).SetLeaderEpoch(3)
	for _, timestamp := range timestamps {
		b.Append(timestamp, nil, make([]byte, bytes))
	}
	return b.Build()
}

func build(t *testing.T, base, end int64, batches [][]byte, aborted []storage.AbortedTxn, state []byte) ([]byte,
	metadata.RemoteSegment) {
	t.Helper()
	w := NewWriter(nil)
	w.blockBytes = testBlock
	for _, b := range batches {
		testkit.Check(t, w.Append(b))
	}
	data, s := w.Finish(aborted, state)
	return data, metadata.RemoteSegment{Base: base, End: end, Bytes: s.Bytes, ObjectBytes: int64(len(data)),
		MaxTimestamp: s.MaxTimestamp}
}

func (k *kit) add(l *Log, base, end int64, batches [][]byte, aborted ...storage.AbortedTxn) {
	k.t.Helper()
	data, seg := build(k.t, base, end, batches, aborted, []byte("state"))
	testkit.Check(k.t, k.store.Put(k.t.Context(), keyOf(l, seg), data))
	l.Segments = append(l.Segments, seg)
}

// fullLog returns a log whose segments have 8 blocks of 8 records. A record's timestamp is its offset.
func (k *kit) fullLog(segments int64) *Log {
	l := k.newLog()
	for base := int64(0); base < 64*segments; base += 64 {
		var batches [][]byte
		for offset := base; offset < base+64; offset++ {
			batches = append(batches, batchAt(offset, valueBytes, offset))
		}
		k.add(l, base, base+64, batches)
	}
	return l
}

func await[T any](l *Log, read func() (T, error)) (T, error) {
	for {
		if result, err := read(); !errors.Is(err, ErrPending) {
			return result, err
		}
		<-l.Waiter.(waiter)
	}
}

func from(offset int64) Request {
	return Request{Offset: offset, UpTo: math.MaxInt64, MaxBytes: testBlock / 4, AtLeastOne: true}
}

func (k *kit) readWait(l *Log, q Request) (Result, error) {
	return await(l, func() (Result, error) {
		if k.beforeRead != nil {
			k.beforeRead()
		}
		return k.Read(l, q)
	})
}

// drain reads a log to its end, and returns the offset after its last record.
func (k *kit) drain(l *Log) int64 {
	k.t.Helper()
	for offset := int64(0); ; {
		r, err := k.readWait(l, from(offset))
		if err != nil {
			k.t.Errorf("read of %v at offset %d: %v", l.Name, offset, err)
		}
		if err != nil || r.Exhausted {
			return offset
		}
		offset = r.Records.Next
		r.Records.Release()
	}
}

func bytesOf(r Result) (all []byte) {
	for _, c := range r.Records.Chunks {
		all = append(all, c.Bytes...)
	}
	return all
}
