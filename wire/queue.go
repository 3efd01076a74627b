package wire

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/base/held"
)

// chargeOutput adds the responses that are waiting to be read by the peer to the server's memory budget, if they are
// large. c.mu must be held.
func (c *Conn) chargeOutput() {
	held.Check(&c.mu)
	if c.out == nil {
		return
	}
	if n := int64(len(c.out.buf)+c.out.allocatedBytes) - c.out.reservation.n; n > freeResponseBytes {
		c.srv.budget.charge(&c.out.reservation, n, c.srv.nanos())
		c.responseBytesHeld.Add(n)
	}
}

// enqueue appends a request to the queue, waiting for capacity. It returns false if the connection is closed or
// draining; the request is then treated as if it had never been read.
func (c *Conn) enqueue(r *Request) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.awaitCapacity()
	if c.dead || c.draining {
		return false
	}
	c.call++
	c.append(r)
	return true
}

// tryEnqueueBatched appends a request that is handled in one batch with the previous one. It returns false if the queue
// is full or the connection is closing.
func (c *Conn) tryEnqueueBatched(r *Request) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dead || c.draining || c.queueFull() {
		return false
	}
	c.append(r)
	return true
}

func (c *Conn) append(r *Request) {
	held.Check(&c.mu)
	r.state.call = c.call
	if c.tail == nil {
		c.head = r
	} else {
		c.tail.state.next = r
	}
	c.tail = r
	c.queued++
	c.retainedBytes += r.state.retainedBytes
	c.queuedBytes += r.state.retainedBytes
	c.current = r
}

// queueFull reports whether the queue is full. While the server is suspended, all queues count as full. c.mu must be
// held.
func (c *Conn) queueFull() bool {
	limits := c.srv.limits.Load()
	return c.queued >= limits.MaxParked || c.queuedBytes >= limits.MaxQueuedBytes || c.srv.suspended.Load()
}

// awaitCapacity waits until another request may be queued or the connection is dead. c.mu must be held, and is released
// while it waits.
func (c *Conn) awaitCapacity() {
	held.Check(&c.mu)
	if !c.queueFull() {
		return
	}
	c.readerBlocked.Store(true)
	for !c.dead && c.queueFull() {
		c.mu.Unlock()
		c.flush()
		c.mu.Lock()
		if c.dead || !c.queueFull() {
			break
		}
		c.changed.Wait()
	}
	c.readerBlocked.Store(false)
	c.lastRead.Store(c.srv.nanos())
}

// pop removes the head of the queue. c.mu must be held.
func (c *Conn) pop() {
	held.Check(&c.mu)
	r := c.head
	c.head = r.state.next
	if c.head == nil {
		c.tail = nil
	}
	r.state.next = nil
	c.served = c.served || r.Key != apiVersionsKey && !r.state.noResponse && !r.state.closes
	c.queued--
	c.retainedBytes -= r.state.retainedBytes
	c.queuedBytes -= r.state.retainedBytes + r.state.readyBytes
	c.srv.budget.release(&r.state.reservation)
	if c.readerBlocked.Load() || c.watchers > 0 {
		c.changed.Broadcast()
	}
}

// advanceQueue moves the ready responses at the head of the queue to the output, and sends them unless the reader is
// about to flush. c.mu must be held; advanceQueue unlocks it.
func (c *Conn) advanceQueue(r *Request) {
	held.Check(&c.mu)
	for c.head != nil && c.head.state.completed && !c.head.isHeld() && !c.closeAfterOutput {
		h := c.head
		switch {
		case h.state.closes:
			c.closeAfterOutput, c.cause = true, h.state.err
			if c.cause == nil {
				c.cause = errClosedByHandler
			}
			h.observe(0)
			c.pop()
		case h.state.noResponse:
			h.observe(0)
			c.pop()
		case h.state.hasBody:
			out := c.output()
			n := int64(0)
			for _, chunk := range h.state.body.Chunks {
				n += chunk.Len()
			}
			start := len(out.buf)
			out.buf = h.appendHead(out.buf, n)
			h.observe(len(out.buf) - start - 4 + int(n))
			out.add(h.state.body)
			h.state.body = Body{}
			c.pop()
		default:
			out := c.output()
			h.observe(len(h.state.head) - 4)
			head := h.state.head
			c.pop()
			out.addBytes(head)
		}
	}
	c.chargeOutput()
	soon := c.current != nil && r.state.call == c.call
	if soon || c.writing || c.dead || c.out == nil {
		if !soon {
			c.closeIfDone()
		} else if c.out.pending() > flushBytes && !c.outputLarge.Load() {
			c.outputLarge.Store(true)
		}
		c.mu.Unlock()
		return
	}
	// More requests are pending. Requests that wait for a commit tend to complete together, so send from a new goroutine,
	// whose write can include the responses that become ready in the meantime.
	if c.head != nil && !c.socketless {
		if !c.sendScheduled {
			c.sendScheduled = true
			go c.sendSoon()
		}
		c.mu.Unlock()
		return
	}
	c.send(false)
}

// sendSoon runs in a new goroutine, and sends all responses that are ready by then.
func (c *Conn) sendSoon() {
	c.mu.Lock()
	c.sendScheduled = false
	if c.writing || c.dead || c.out == nil {
		c.closeIfDone()
		c.mu.Unlock()
		return
	}
	c.send(true)
}

// flush sends the ready responses, and waits for the peer if necessary. Only the reader calls it.
func (c *Conn) flush() {
	c.releaseWorkMemory() // don't hold memory that other requests need while waiting for the peer
	c.mu.Lock()
	c.current = nil
	if c.draining || c.watchers > 0 {
		c.changed.Broadcast()
	}
	if c.writing && c.out != nil && !c.dead {
		// The peer reads responses more slowly than they are produced, so let it catch up before reading more requests.
		held := c.readerBlocked.Swap(true) // preserve the value that awaitCapacity may have set
		for c.writing && c.out != nil && !c.dead {
			c.changed.Wait()
		}
		c.readerBlocked.Store(held)
	}
	if c.writing || c.out == nil || c.dead {
		c.closeIfDone()
		c.mu.Unlock()
		return
	}
	c.send(true)
}

// send sends the output until there is none left. c.mu is held; send unlocks it. If wait is false and the write would
// block, a new goroutine finishes the write.
func (c *Conn) send(wait bool) {
	held.Check(&c.mu)
	c.writing = true
	for !c.dead && c.out != nil {
		b := c.out
		c.out, c.sent = nil, c.served
		if b.reservation.n > 0 {
			c.responseSince.Store(c.srv.nanos())
		}
		if c.readerBlocked.Load() || c.watchers > 0 {
			c.changed.Broadcast()
		}
		c.mu.Unlock()
		var done bool
		var err error
		if !wait && (c.raw == nil || b.bulk) && !c.socketless {
			done = false // a write to net.Conn may block and a bulk write yields, so leave it to another goroutine
		} else {
			done, err = c.write(b, wait)
		}
		if !done && err == nil {
			go c.sendRest(b)
			return
		}
		b.release(c)
		c.mu.Lock()
		if err != nil {
			c.killLocked(fmt.Errorf("writing a response: %w", err))
		}
	}
	c.writing = false
	if c.readerBlocked.Load() || c.watchers > 0 {
		c.changed.Broadcast()
	}
	c.closeIfDone()
	c.mu.Unlock()
}

// sendRest finishes a write that has to wait for the peer, then sends what has become ready since.
func (c *Conn) sendRest(b *responseBatch) {
	_, err := c.write(b, true)
	b.release(c)
	c.mu.Lock()
	if err != nil {
		c.killLocked(fmt.Errorf("writing a response: %w", err))
	}
	c.send(true)
}
