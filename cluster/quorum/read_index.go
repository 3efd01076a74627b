package quorum

import (
	"context"
	"encoding/binary"
	"io"
	"slices"
	"sync"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// readIndexTimeoutMillis is how long AwaitLatestMetadata waits for the controller. It is about the duration of a lease.
const readIndexTimeoutMillis = 2_000

// ReadIndexQueue queues the callers of AwaitLatestMetadata for which no ReadIndex request has been sent yet. It is safe
// for concurrent use.
type ReadIndexQueue struct {
	mu        sync.Mutex
	waiting   []func(error)
	closedErr error // error for later callers; nil while the Member is open
	arrived   chan struct{}
}

// NewReadIndexQueue returns a ReadIndexQueue for a Member.
func NewReadIndexQueue() *ReadIndexQueue { return &ReadIndexQueue{arrived: make(chan struct{}, 1)} }

// Arrived returns a channel that is signaled when there are new callers. The Member's owner then calls Drive and Poll.
func (r *ReadIndexQueue) Arrived() <-chan struct{} { return r.arrived }

// readIndexRequest is the ReadIndex request in flight. The Member owns it.
type readIndexRequest struct {
	waiters []func(error) // empty if there is no request
	name    []byte        // unique among all requests, including those of other processes
	serial  uint64
	// since is when the request was first sent, and sentAt when it was last repeated.
	since, sentAt int64
	leader        int32 // the leader that the request was last sent to
}

// AwaitLatestMetadata calls done(nil) once this node has applied everything that was committed at the time of the call.
// If that metadata still shows this broker as a partition's leader, no other broker had taken over at the time of the
// call. If no controller responds in time, done is called with ErrNoController.
func (r *ReadIndexQueue) AwaitLatestMetadata(done func(error)) {
	r.mu.Lock()
	ended := r.closedErr
	if ended == nil {
		r.waiting = append(r.waiting, done)
	}
	r.mu.Unlock()
	if ended != nil {
		done(ended)
		return
	}
	wake.Signal(r.arrived)
}

// take removes and returns the waiting callers.
func (r *ReadIndexQueue) take() []func(error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := r.waiting
	r.waiting = nil
	return taken
}

// endReads fails all waiting and all later callers with the given error.
func (m *Member) endReads(ended error) {
	r := m.cfg.Reads
	r.mu.Lock()
	r.closedErr = ended
	r.mu.Unlock()
	m.readIndex.waiters = append(m.readIndex.waiters, r.take()...)
	m.completeReads(ended)
}

// completeReads completes the callers that are waiting for the current request. Their callbacks run in the background,
// so that they can't block the Member.
func (m *Member) completeReads(err error) {
	waiters := m.readIndex.waiters
	m.readIndex.waiters = nil
	if len(waiters) == 0 {
		return
	}
	m.cfg.Background(func() {
		for _, done := range waiters {
			done(err)
		}
	})
}

// read sends a request for the waiting callers, and completes them once this node has caught up. It repeats the request
// after readIndexRetry, since messages may be lost, and immediately if there is a new leader.
func (m *Member) read(ctx context.Context, now int64) error {
	for q := &m.readIndex; ; {
		switch {
		case len(q.waiters) == 0:
			if q.waiters = m.cfg.Reads.take(); len(q.waiters) == 0 {
				return nil
			}
			if err := q.assignNewName(m.cfg.Random); err != nil {
				return err
			}
			q.since = now
		case m.core.hasAppliedRead(q.name):
			m.completeReads(nil)
			continue
		case now-q.since >= readIndexTimeoutMillis:
			m.completeReads(ErrNoController)
			continue
		case q.leader == m.leader && now-q.sentAt < readIndexRetry.Milliseconds():
			return nil
		}
		q.sentAt, q.leader = now, m.leader
		m.core.sendReadIndex(q.name)
		if err := m.Drive(ctx); err != nil {
			return err
		}
	}
}

// assignNewName assigns a new unique name to the next request: a random prefix for this process, then a serial number.
func (q *readIndexRequest) assignNewName(random io.Reader) error {
	const prefixBytes = 16
	if q.name == nil {
		q.name = make([]byte, prefixBytes)
		if _, err := io.ReadFull(random, q.name); err != nil {
			return err
		}
	}
	q.serial++
	q.name = binary.BigEndian.AppendUint64(slices.Clone(q.name[:prefixBytes]), q.serial)
	return nil
}
