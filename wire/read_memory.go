package wire

import (
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire/admission"
)

// ReadMemory admits the reads of one response to the response memory, if their records aren't sent from a log. It is
// the shell around package admission. No method blocks. A read that is refused returns no records, and its connection
// waits in line, even if the request responds meanwhile.
//
// A ReadMemory belongs to the handler of its request, and is not safe for concurrent use.
type ReadMemory struct {
	conn   *Conn
	waiter TurnWaiter
	// mayBeRegistered is set once the waiter has been added to Conn.turnWaiters.
	mayBeRegistered bool
	// allowance is the most that the response's records should take, and heldBytes what they take. heldBytes is a
	// separate object, so that a response that waits to be sent doesn't keep its handler's state in memory.
	allowance int64
	heldBytes *atomic.Int64
}

// TurnWaiter is a parked request that repeats its reads when there is memory for them.
type TurnWaiter interface {
	// OnTurn is called with locks held. It must only schedule the reads.
	OnTurn()
}

// ReadMemory returns the admission for the reads of r's response.
func (r *Request) ReadMemory() ReadMemory { return ReadMemory{conn: r.Conn} }

// Allow is called before a read of up to maxBytes. It reports whether the read may start, and how many bytes it should
// return at most.
func (r *ReadMemory) Allow(maxBytes int64) (allowed int64, ok bool) {
	if taken := r.held(); taken > 0 { // an earlier read of this response was admitted
		return min(maxBytes, max(r.allowance-taken, 0)), true
	}

	m := &r.conn.srv.responses
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.line.Admit(&r.conn.place, min(maxBytes, admission.MinAllowance)) {
		r.awaitTurn()
		return 0, false
	}
	r.allowance = m.line.Allowance()
	return min(maxBytes, r.allowance), true
}

// Hold is called with the records that a read has found, and charges them until release is called. If ownBytes is set,
// the caller must copy the records out of any shared buffer. If release is nil, they don't fit, and must be dropped.
func (r *ReadMemory) Hold(records []vfs.Chunk) (release func(), ownBytes bool) {
	c, m := r.conn, &r.conn.srv.responses
	m.mu.Lock()
	defer m.mu.Unlock()
	hold, ok := m.line.Take(&c.place, records)
	if !ok {
		r.awaitTurn()
		return nil, false
	}
	m.startTurns() // the records may take less than what was kept for them

	if r.heldBytes == nil {
		r.heldBytes = new(atomic.Int64)
	}
	heldBytes, bytes := r.heldBytes, (&Body{Chunks: records}).size()
	heldBytes.Add(bytes)
	c.memoryHolds.Add(1)
	return func() {
		heldBytes.Add(-bytes)
		c.memoryHolds.Add(-1)
		m.releaseHold(hold)
	}, hold.OwnBytes
}

func (r *ReadMemory) held() int64 {
	if r.heldBytes == nil {
		return 0
	}
	return r.heldBytes.Load()
}

// StartWaiting makes w be notified of its connection's turn whenever a later read is refused, until StopWaiting.
func (r *ReadMemory) StartWaiting(w TurnWaiter) { r.waiter = w }

// StopWaiting undoes StartWaiting. The connection keeps its place.
func (r *ReadMemory) StopWaiting() {
	if r.mayBeRegistered {
		c, m := r.conn, &r.conn.srv.responses
		m.mu.Lock()
		c.turnWaiters = slices.DeleteFunc(c.turnWaiters, func(w TurnWaiter) bool { return w == r.waiter })
		m.mu.Unlock()
	}
	r.waiter, r.mayBeRegistered = nil, false
}

// awaitTurn is called when a read was refused.
func (r *ReadMemory) awaitTurn() {
	c, m := r.conn, &r.conn.srv.responses
	held.Check(&m.mu)
	if r.waiter != nil && !slices.Contains(c.turnWaiters, r.waiter) {
		c.turnWaiters = append(c.turnWaiters, r.waiter)
		r.mayBeRegistered = true
	}
	m.startTurns() // the refusal may have ended this connection's turn
}

// Responding is called before the response is sent. If the response holds memory, the connection has been served, and
// its next read starts at the back of the line.
func (r *ReadMemory) Responding() {
	if r.held() > 0 {
		r.conn.srv.responses.leaveLine(r.conn)
	}
}

func (m *responseMemory) leaveLine(c *Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.line.Leave(&c.place)
	c.wakeTurnWaiters() // any other parked request of the connection has to take a new place
	m.startTurns()
}

func (m *responseMemory) releaseHold(hold admission.Hold) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.line.Release(hold)
	m.startTurns()
}

// startTurns wakes the connections whose reads fit now. m.mu must be held.
func (m *responseMemory) startTurns() {
	held.Check(&m.mu)
	for _, c := range m.line.NextTurns(m.now()) {
		c.wakeTurnWaiters()
	}
}

// wakeTurnWaiters notifies the connection's parked requests that wait for memory. responseMemory.mu must be held.
func (c *Conn) wakeTurnWaiters() {
	for _, w := range c.turnWaiters {
		w.OnTurn()
	}
	c.turnWaiters = nil
}

// advanceLine passes on the turns that weren't used in time. It returns how many connections still wait, and whether a
// new read would have to.
func (m *responseMemory) advanceLine() (waiting int, short bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.startTurns()
	return m.line.Waiting(), m.line.Short()
}
