package quorum

import (
	"context"
	"encoding/binary"
	"io"
	"slices"
	"sync"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// readIndexTimeoutMillis is how long AwaitNewest waits for an answer, in milliseconds: about as long as a lease lasts without
// a controller.
const readIndexTimeoutMillis = 2_000

// NewestReads has the callers of AwaitNewest for whom no question has been sent yet. It is safe for concurrent use.
type NewestReads struct {
	mu      sync.Mutex
	waiting []func(error)
	ended   error // what later callers get; nil: the Member is open
	came    chan struct{}
}

// NewNewestReads makes a NewestReads for a Member.
func NewNewestReads() *NewestReads { return &NewestReads{came: make(chan struct{}, 1)} }

// Came has a signal when there are new callers: the Member's owner then calls Drive and Attend.
func (r *NewestReads) Came() <-chan struct{} { return r.came }

// readIndexRequest is the question that is under way. The Member owns it.
type readIndexRequest struct {
	waiters []func(error) // who waits for the answer; empty: there is no question
	name    []byte        // differs from that of any other question, also of other processes
	serial  uint64
	// since is when the question was first asked, askedAt when it was last repeated.
	since, askedAt int64
	leader         int32 // the leader that was asked last
}

// AwaitNewest calls done(nil) once this node's metadata are at least as new as when AwaitNewest was called: a leader
// that still leads by them hadn't been replaced at the time of the call. done gets ErrNoController if no controller
// answered in time.
func (r *NewestReads) AwaitNewest(done func(error)) {
	r.mu.Lock()
	ended := r.ended
	if ended == nil {
		r.waiting = append(r.waiting, done)
	}
	r.mu.Unlock()
	if ended != nil {
		done(ended)
		return
	}
	wake.Signal(r.came)
}

// take removes and returns the waiting callers.
func (r *NewestReads) take() []func(error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := r.waiting
	r.waiting = nil
	return taken
}

// endReads answers all waiting callers with ended, and makes later calls return it at once.
func (m *Member) endReads(ended error) {
	r := m.cfg.Reads
	r.mu.Lock()
	r.ended = ended
	r.mu.Unlock()
	m.readIndex.waiters = append(m.readIndex.waiters, r.take()...)
	m.answerReads(ended)
}

// answerReads answers the callers that wait for the current question. They run in the background: the Member must not
// wait for what they do.
func (m *Member) answerReads(err error) {
	askers := m.readIndex.waiters
	m.readIndex.waiters = nil
	if len(askers) == 0 {
		return
	}
	m.cfg.Background(func() {
		for _, done := range askers {
			done(err)
		}
	})
}

// read sends the question for waiting callers, and answers them once this node has the newest metadata. It repeats the
// question after readIndexRetry, since messages may be lost, and at once if there is a new leader.
func (m *Member) read(ctx context.Context, now int64) error {
	for q := &m.readIndex; ; {
		switch {
		case len(q.waiters) == 0:
			if q.waiters = m.cfg.Reads.take(); len(q.waiters) == 0 {
				return nil
			}
			if err := q.rename(m.cfg.Random); err != nil {
				return err
			}
			q.since = now
		case m.core.knows(q.name):
			m.answerReads(nil)
			continue
		case now-q.since >= readIndexTimeoutMillis:
			m.answerReads(ErrNoController)
			continue
		case q.leader == m.leader && now-q.askedAt < readIndexRetry.Milliseconds():
			return nil
		}
		q.askedAt, q.leader = now, m.leader
		m.core.ask(q.name)
		if err := m.Drive(ctx); err != nil {
			return err
		}
	}
}

// rename gives the next question a new name: a random part for this process, then a serial number.
func (q *readIndexRequest) rename(random io.Reader) error {
	const life = 16
	if q.name == nil {
		q.name = make([]byte, life)
		if _, err := io.ReadFull(random, q.name); err != nil {
			return err
		}
	}
	q.serial++
	q.name = binary.BigEndian.AppendUint64(slices.Clone(q.name[:life]), q.serial)
	return nil
}
