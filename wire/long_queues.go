package wire

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/kbroker/kbroker/internal/base/held"
)

// longQueues knows how much memory the queues of all connections take together, leaving out short ones. Small requests
// behind one that waits can take many times their size: their answers are ready, but can't leave yet. Beyond
// Limits.queueMemory, a connection whose queue is long, or would be with the next answer, isn't read until it is short
// or empty. Its further requests would have to wait for the earlier answers anyway, so clients notice little. Kafka
// reads one request at a time.
type longQueues struct {
	mu    sync.Mutex
	total int64
	of    map[*Conn]int64
}

// set notes what a connection's queue takes, and returns the total.
func (q *longQueues) set(c *Conn, bytes int64) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.total += bytes - q.of[c]
	if bytes == 0 {
		delete(q.of, c)
		return q.total
	}
	if q.of == nil {
		q.of = map[*Conn]int64{}
	}
	q.of[c] = bytes
	return q.total
}

// weigh finds out which queues have become shorter, and lets waiting readers look again.
func (q *longQueues) weigh() {
	q.mu.Lock()
	conns := slices.Collect(maps.Keys(q.of))
	q.mu.Unlock()
	for _, c := range conns {
		c.mu.Lock()
		q.set(c, c.longQueue(0))
		if c.holding.Load() {
			c.room.Broadcast()
		}
		c.mu.Unlock()
	}
}

// longQueue returns how much memory the connection's queue takes, with an answer of more bytes, or 0 if that is little.
// c.mu is held.
func (c *Conn) longQueue(more int64) int64 {
	held.Check(&c.mu)
	bytes := int64(c.queued)*queuedRequestBytes + c.queuedBytes + more
	if c.queued == 0 || bytes <= shortQueueBytes || c.dead {
		return 0
	}
	return bytes
}

// awaitQueueMemory waits, if the long queues take too much memory together, until this connection's is short or empty.
// It is called before the request in frame is handled.
func (c *Conn) awaitQueueMemory(frame []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.queued == 0 || c.internal {
		return
	}
	more := c.srv.expectedAnswer(frame)
	if c.longQueue(more) == 0 || c.mayQueue(more) {
		return
	}
	c.frameEnds() // the peer isn't slow: its frame is whole
	c.holding.Store(true)
	for !c.mayQueue(more) {
		c.mu.Unlock()
		c.flush()
		c.mu.Lock()
		if c.mayQueue(more) {
			break
		}
		c.room.Wait()
	}
	c.holding.Store(false)
	c.lastRead.Store(c.srv.nanos())
}

// mayQueue reports whether the queue is short with the next answer, or all long ones fit into the memory for them. c.mu
// is held.
func (c *Conn) mayQueue(more int64) bool {
	bytes := c.longQueue(more)
	return c.srv.budget.queues.set(c, bytes) <= c.srv.limits.Load().queueMemory() || bytes == 0
}

// expectedAnswer returns how many bytes the answer to a request may have, going by the API's last ones.
func (s *Server) expectedAnswer(frame []byte) int64 {
	if len(frame) < 2 {
		return 0
	}
	a := s.api(int16(binary.BigEndian.Uint16(frame)))
	if a == nil {
		return 0
	}
	return a.answerBytes.Load()
}

// noteAnswer remembers the size of an answer. A large one is forgotten after some small ones.
func (a *servedAPI) noteAnswer(bytes int64) {
	old := a.answerBytes.Load()
	if bytes = max(bytes, old-old/8); bytes != old {
		a.answerBytes.Store(bytes)
	}
}
