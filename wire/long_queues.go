package wire

import (
	"maps"
	"slices"
	"sync"

	"github.com/kbroker/kbroker/internal/base/held"
)

// longQueues tracks the total memory of all long request queues, which are those that exceed shortQueueBytes. A queue
// grows behind a slow request, such as a long-polling Fetch, because the responses to later requests are ready but
// can't be sent yet. Those responses can be many times larger than their requests. When the total exceeds
// Limits.queueMemory, the server stops reading from each connection whose queue is long, or would become long with the
// next response. Reading resumes once that queue is short or empty. This hardly affects clients, because further
// responses would have to wait for the earlier ones anyway. Kafka itself reads only one request at a time.
type longQueues struct {
	mu     sync.Mutex
	total  int64
	byConn map[*Conn]int64
}

// set records the memory of a connection's queue, and returns the total.
func (q *longQueues) set(c *Conn, bytes int64) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.total += bytes - q.byConn[c]
	if bytes == 0 {
		delete(q.byConn, c)
		return q.total
	}
	if q.byConn == nil {
		q.byConn = map[*Conn]int64{}
	}
	q.byConn[c] = bytes
	return q.total
}

// refresh measures the queues again, and wakes waiting readers.
func (q *longQueues) refresh() {
	q.mu.Lock()
	conns := slices.Collect(maps.Keys(q.byConn))
	q.mu.Unlock()
	for _, c := range conns {
		c.mu.Lock()
		q.set(c, c.longQueueBytes(0))
		if c.readerBlocked.Load() {
			c.changed.Broadcast()
		}
		c.mu.Unlock()
	}
}

// longQueueBytes returns the memory of the connection's queue plus the given number of additional bytes, or 0 if the
// queue is short. c.mu must be held.
func (c *Conn) longQueueBytes(more int64) int64 {
	held.Check(&c.mu)
	bytes := int64(c.queued)*queuedRequestBytes + c.queuedBytes + more
	if c.queued == 0 || bytes <= shortQueueBytes || c.dead {
		return 0
	}
	return bytes
}

// awaitQueueMemory blocks while this connection's queue is long and all long queues together exceed their limit. It is
// called before the request in frame is handled.
func (c *Conn) awaitQueueMemory(frame []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.queued == 0 || c.internal {
		return
	}
	more := c.srv.expectedResponseBytes(frame)
	if c.longQueueBytes(more) == 0 || c.mayQueue(more) {
		return
	}

	c.frameCompleted() // stop the frame timeouts: the frame is complete
	c.readerBlocked.Store(true)
	for !c.mayQueue(more) {
		// Ready responses must not wait with the reader. The queue can shrink while c.mu is released, so check again.
		c.mu.Unlock()
		c.flush()
		c.mu.Lock()
		if c.mayQueue(more) {
			break
		}
		c.changed.Wait()
	}
	c.readerBlocked.Store(false)
	c.lastRead.Store(c.srv.nanos())
}

// mayQueue reports whether another request may be queued: either the queue would stay short with the next response, or
// the long queues are within their total limit. It also records this queue's share of that total. c.mu must be held.
func (c *Conn) mayQueue(more int64) bool {
	bytes := c.longQueueBytes(more)
	total := c.srv.budget.queues.set(c, bytes)
	staysShort := bytes == 0
	return staysShort || total <= c.srv.limits.Load().queueMemory()
}

// expectedResponseBytes estimates the size of a request's response from recent responses of the same API.
func (s *Server) expectedResponseBytes(frame []byte) int64 {
	a := s.api(frameAPIKey(frame))
	if a == nil {
		return 0
	}
	return a.responseBytes.Load()
}

// recordResponseSize updates the estimate that expectedResponseBytes returns. The estimate rises immediately and decays
// slowly.
func (a *servedAPI) recordResponseSize(bytes int64) {
	old := a.responseBytes.Load()
	estimate := max(bytes, old-old/8)
	if estimate != old {
		a.responseBytes.Store(estimate)
	}
}
