package wire

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/base/held"
)

// Requests complete in any order, but responses must be sent in request order (rule CONN-08 in kafka-rules.md). A
// request therefore stays in its connection's queue until it and all earlier ones are completed. Its response then
// moves to the output, which one goroutine at a time writes to the socket:
//
//   - the reader, when it has handled the frames in its buffer (flush);
//   - the goroutine that completes a parked request, as far as it can without blocking (advanceQueue);
//   - a new goroutine, if the write would block (sendRest) or more responses are likely to follow (sendSoon).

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

// append adds a request to the end of the queue. c.mu must be held.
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
		// Ready responses must not wait with the reader. The queue can shrink while c.mu is released, so check again.
		c.mu.Unlock()
		c.flush()
		c.mu.Lock()
		if c.dead || !c.queueFull() {
			break
		}
		c.changed.Wait()
	}
	c.readerBlocked.Store(false)
	c.lastRead.Store(c.srv.nanos()) // the wait doesn't count as the client's idle time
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

	hasResponse := !r.state.noResponse && !r.state.closes
	if hasResponse && r.Key != apiVersionsKey {
		c.served = true
	}
	if r.state.interception != nil {
		state := Unsent
		if hasResponse && !c.dead {
			state = Sent
		}
		r.endDelivery(state)
	}

	c.queued--
	c.retainedBytes -= r.state.retainedBytes
	c.queuedBytes -= r.state.retainedBytes + r.state.readyBytes
	r.releaseMemory()
	c.signalProgress()
}

// signalProgress wakes the goroutines that are waiting for the queue or the output to shrink. c.mu must be held.
func (c *Conn) signalProgress() {
	if c.readerBlocked.Load() || c.watchers > 0 {
		c.changed.Broadcast()
	}
}

// advanceQueue is called when r was completed or released. It moves the ready responses at the head of the queue to the
// output, and sees to it that they are sent. It never waits for the peer. c.mu must be held; advanceQueue unlocks it.
func (c *Conn) advanceQueue(r *Request) {
	held.Check(&c.mu)
	for c.headIsReady() {
		c.moveHeadToOutput()
	}
	c.chargeOutput()

	// If r belongs to the reader's latest handler call, the reader has yet to flush. Leaving the write to it lets the
	// responses to all frames in its buffer share one system call.
	readerWillFlush := c.current != nil && r.state.call == c.call
	switch {
	case readerWillFlush:
		if c.out.pending() > flushBytes && !c.outputLarge.Load() {
			c.outputLarge.Store(true)
		}
		c.mu.Unlock()

	case !c.needsWriter():
		c.closeIfDone()
		c.mu.Unlock()

	case c.head != nil && !c.socketless:
		// More requests are pending. Requests that wait for a commit tend to complete together, so send from a new
		// goroutine, whose write can include the responses that become ready in the meantime.
		if !c.sendScheduled {
			c.sendScheduled = true
			go c.sendSoon()
		}
		c.mu.Unlock()

	default:
		c.send(false)
	}
}

// headIsReady reports whether the first request of the queue may leave it. c.mu must be held.
func (c *Conn) headIsReady() bool {
	if c.head == nil || c.closeAfterOutput {
		return false
	}
	return c.head.state.completed && !c.head.isHeld()
}

// moveHeadToOutput removes the first request from the queue, and adds its response, if it has one, to the output. c.mu
// must be held.
func (c *Conn) moveHeadToOutput() {
	r := c.head
	switch {
	case r.state.closes:
		c.closeAfterOutput = true
		c.cause = r.state.err
		if c.cause == nil {
			c.cause = errClosedByHandler
		}
		r.observe(0)

	case r.state.noResponse:
		r.observe(0)

	case r.state.hasBody:
		out := c.output()
		bodyBytes := r.state.body.size()
		start := len(out.buf)
		out.buf = r.appendHeader(out.buf, bodyBytes)
		headerBytes := len(out.buf) - start - sizePrefixBytes
		r.observe(headerBytes + int(bodyBytes))
		out.add(r.state.body)
		r.state.body = Body{} // the output releases it

	default:
		r.observe(len(r.state.encoded) - sizePrefixBytes)
		c.output().addBytes(r.state.encoded)
	}
	c.pop()
}

// chargeOutput counts the memory of the responses that are waiting to be read by the peer. c.mu must be held.
func (c *Conn) chargeOutput() {
	held.Check(&c.mu)
	b := c.out
	if b == nil {
		return
	}
	bytes := int64(len(b.buf)+b.allocatedBytes) + int64(len(b.chunks))*chunkBytes - b.chargedBytes
	if bytes > freeResponseBytes {
		b.charge = c.chargeResponse(b.charge, bytes)
		b.chargedBytes += bytes
	}
}

// needsWriter reports whether there is output that can be sent and that no goroutine is about to send. A goroutine that
// is already writing continues until the output is empty. c.mu must be held.
func (c *Conn) needsWriter() bool { return c.out != nil && !c.writing && !c.dead }

// sendSoon runs in a new goroutine, and sends all responses that are ready by then.
func (c *Conn) sendSoon() {
	c.mu.Lock()
	c.sendScheduled = false
	if !c.needsWriter() {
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
	c.current = nil // from here on, a goroutine that completes a request sends the response itself
	if c.draining || c.watchers > 0 {
		c.changed.Broadcast()
	}

	// If the peer reads responses more slowly than they are produced, let it catch up before reading more requests.
	if c.outputBackedUp() {
		wasBlocked := c.readerBlocked.Swap(true) // preserve the value that awaitCapacity may have set
		for c.outputBackedUp() {
			c.changed.Wait()
		}
		c.readerBlocked.Store(wasBlocked)
	}

	if !c.needsWriter() {
		c.closeIfDone()
		c.mu.Unlock()
		return
	}
	c.send(true)
}

// outputBackedUp reports whether responses are waiting behind a write that hasn't finished. c.mu must be held.
func (c *Conn) outputBackedUp() bool { return c.out != nil && c.writing && !c.dead }

// send sends the output until there is none left. c.mu is held; send unlocks it. If wait is false and the write would
// block, a new goroutine finishes the write.
func (c *Conn) send(wait bool) {
	held.Check(&c.mu)
	c.writing = true
	for !c.dead && c.out != nil {
		// Take the output, so that the next one can collect responses while this one is written without the lock.
		b := c.out
		c.out = nil
		c.sent = c.served
		c.signalProgress()
		c.mu.Unlock()

		mayBlock := c.raw == nil || b.bulk // a write to net.Conn can't be made non-blocking, and a bulk write yields
		if mayBlock && !wait && !c.socketless {
			go c.sendRest(b)
			return
		}
		done, err := c.write(b, wait)
		if !done && err == nil { // the socket's buffer is full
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
	c.signalProgress()
	c.closeIfDone()
	c.mu.Unlock()
}

// sendRest finishes a write that has to wait for the peer, then sends what has become ready since. It takes over from
// the goroutine that set c.writing.
func (c *Conn) sendRest(b *responseBatch) {
	_, err := c.write(b, true)
	b.release(c)
	c.mu.Lock()
	if err != nil {
		c.killLocked(fmt.Errorf("writing a response: %w", err))
	}
	c.send(true)
}
