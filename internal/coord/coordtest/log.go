// Package coordtest provides logs for tests of coordinators: an in-memory log whose commits and failures the test
// controls, and replicated partitions of several brokers.
package coordtest

import (
	"sync"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage/batch"
)

// Log is a coord.Log in memory. The zero value is empty, commits immediately and accepts batches of up to 1 MiB.
type Log struct {
	mu            sync.Mutex
	batches       [][]byte
	next          int64
	highWatermark int64
	held          bool
	waiters       []*waiter
	appendErr     error
	maxBytes      int
	readGate      chan struct{}
	readErr       error
	leaderErr     error
	// metadataWaiters has the callers of AwaitLatestMetadata while delaysMetadata is set.
	metadataWaiters []func(error)
	delaysMetadata  bool
}

type waiter struct {
	offset int64
	done   func(error)
}

// Hold stops the high watermark from moving.
func (l *Log) Hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = true
}

// Release moves the high watermark to the log end offset. Later appends are committed immediately.
func (l *Log) Release() {
	l.mu.Lock()
	l.held = false
	l.highWatermark = l.next
	woken := l.take()
	l.mu.Unlock()
	for _, w := range woken {
		w.done(nil)
	}
}

// Advance moves the high watermark to the log end offset once. Later appends stay uncommitted, as after Hold.
func (l *Log) Advance() {
	l.Release()
	l.Hold()
}

// FailWaiters fails all pending AwaitCommitted calls.
func (l *Log) FailWaiters(err error) {
	l.mu.Lock()
	waiters := l.waiters
	l.waiters = nil
	l.mu.Unlock()
	for _, w := range waiters {
		w.done(err)
	}
}

// FailAppends makes all appends fail, until it is called with nil.
func (l *Log) FailAppends(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.appendErr = err
}

// FailReads makes all reads fail, until it is called with nil.
func (l *Log) FailReads(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.readErr = err
}

// SetMaxBatchBytes sets the size of the largest batch that the log accepts.
func (l *Log) SetMaxBatchBytes(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.maxBytes = n
}

// EndEpoch simulates a leader change. Nothing can be appended afterwards.
func (l *Log) EndEpoch(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leaderErr, l.appendErr = err, err
}

// CheckLeader implements coord.Log.
func (l *Log) CheckLeader() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leaderErr
}

// DelayMetadata makes AwaitLatestMetadata wait for DeliverMetadata.
func (l *Log) DelayMetadata() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delaysMetadata = true
}

// DeliverMetadata completes the pending calls of AwaitLatestMetadata with err, and returns their number.
func (l *Log) DeliverMetadata(err error) int {
	l.mu.Lock()
	waiters := l.metadataWaiters
	l.metadataWaiters = nil
	l.mu.Unlock()
	for _, done := range waiters {
		done(err)
	}
	return len(waiters)
}

// AwaitLatestMetadata implements coord.Log.
func (l *Log) AwaitLatestMetadata(done func(error)) {
	l.mu.Lock()
	delayed := l.delaysMetadata
	if delayed {
		l.metadataWaiters = append(l.metadataWaiters, done)
	}
	l.mu.Unlock()
	if !delayed {
		done(nil)
	}
}

// GateReads blocks all reads until the returned function is called.
func (l *Log) GateReads() (open func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	gate := make(chan struct{})
	l.readGate = gate
	return func() { close(gate) }
}

// Batches returns the number of batches in the log.
func (l *Log) Batches() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.batches)
}

// Waiters returns the number of pending AwaitCommitted calls.
func (l *Log) Waiters() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiters)
}

// Put appends a batch as if it had been written before the coordinator started.
func (l *Log) Put(b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.put(b)
	l.highWatermark = l.next
}

// Skip makes the next batch begin n offsets later, as if compaction had removed records.
func (l *Log) Skip(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next += n
	l.highWatermark = l.next
}

func (l *Log) put(b []byte) {
	h, err := batch.ParseHeader(b)
	if err != nil {
		panic(err)
	}
	b = append([]byte(nil), b...)
	batch.SetBaseOffset(b, l.next)
	l.batches = append(l.batches, b)
	l.next += int64(h.LastOffsetDelta) + 1
}

// take removes and returns the waiters whose records are committed. The caller holds mu.
func (l *Log) take() (woken []*waiter) {
	held.Check(&l.mu)
	kept := l.waiters[:0]
	for _, w := range l.waiters {
		if w.offset < l.highWatermark {
			woken = append(woken, w)
		} else {
			kept = append(kept, w)
		}
	}
	l.waiters = kept
	return woken
}

// LogStartOffset implements coord.Log.
func (l *Log) LogStartOffset() (int64, error) { return 0, nil }

// LogEndOffset implements coord.Log.
func (l *Log) LogEndOffset() (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.next, nil
}

// HighWatermark implements coord.Log.
func (l *Log) HighWatermark() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.highWatermark
}

// MaxBatchBytes implements coord.Log.
func (l *Log) MaxBatchBytes() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.maxBytes == 0 {
		return 1 << 20
	}
	return l.maxBytes
}

// Read implements coord.Log.
func (l *Log) Read(offset int64, maxBytes int) ([]byte, error) {
	l.mu.Lock()
	gate := l.readGate
	l.mu.Unlock()
	if gate != nil {
		<-gate
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.readErr != nil {
		return nil, l.readErr
	}
	var out []byte
	for _, b := range l.batches {
		h, err := batch.ParseHeader(b)
		if err != nil {
			return nil, err
		}
		if h.LastOffset() < offset {
			continue
		}
		if len(out) > 0 && len(out)+len(b) > maxBytes {
			break
		}
		out = append(out, b...)
	}
	return out, nil
}

// Append implements coord.Log. Like a real partition, it may call waiters for earlier commits.
func (l *Log) Append(b coord.Batch) (int64, error) {
	l.mu.Lock()
	if l.appendErr != nil {
		defer l.mu.Unlock()
		return 0, l.appendErr
	}
	l.put(b.Bytes)
	last := l.next - 1
	var woken []*waiter
	if !l.held {
		l.highWatermark = l.next
		woken = l.take()
	}
	l.mu.Unlock()
	for _, w := range woken {
		w.done(nil)
	}
	return last, nil
}

// CommitOnAppend makes the next append commit everything before it. The waiters are called within that append.
func (l *Log) CommitOnAppend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = false
}

// AwaitCommitted implements coord.Log.
func (l *Log) AwaitCommitted(offset int64, done func(error)) (bool, func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset < l.highWatermark {
		return true, func() {}
	}
	w := &waiter{offset, done}
	l.waiters = append(l.waiters, w)
	return false, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		for i, x := range l.waiters {
			if x == w {
				l.waiters = append(l.waiters[:i], l.waiters[i+1:]...)
				return
			}
		}
	}
}
