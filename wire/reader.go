package wire

import (
	"errors"
	"os"
	"time"
)

// run is the reader: it reads and handles requests until the connection closes. When the connection becomes idle or is
// throttled, run restarts itself in a new goroutine. That frees the old goroutine's stack, which may have grown while
// handlers ran.
func (c *Conn) run() {
	err := c.resumeAfterThrottle()
	switch {
	case err != nil:
	case c.raw != nil:
		c.readErr = nil
		err = c.raw.Read(c.readFn) // calls c.readable whenever input arrives
		if err == nil {
			err = c.readErr
		}
	default:
		err = c.readPlain()
	}

	if errors.Is(err, errMuted) {
		c.throttlePending = true
		c.shrinkBuffer()
		go c.run()
		return
	}

	// An expired deadline means that the connection is idle (wakeReader) or dead (kill). Clear the deadline before
	// checking which: in the other order, the deadline of a kill in between would be lost.
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = c.nc.SetReadDeadline(time.Time{})
		if err == nil && !c.isDead() {
			c.shrinkBuffer()
			go c.run()
			return
		}
	}

	c.kill(err)
	c.teardown()
}

// resumeAfterThrottle waits out the throttle time, if that is why the previous reader goroutine stopped, and then
// handles the requests that are already in the buffer. It returns an error if reading must stop again.
func (c *Conn) resumeAfterThrottle() error {
	if !c.throttlePending {
		return nil
	}
	c.throttlePending = false
	c.awaitUnmuted()

	if !c.onBytesRead(0, false) {
		return c.readErr
	}
	return nil
}

// readPlain is the reader of connections that have no file descriptor of their own (TLS, in-memory pipes).
func (c *Conn) readPlain() error {
	in := &c.in
	secure, encrypted := c.nc.(*secureConn)
	for {
		// The wait for input needs a buffer. Taking it anew lets it grow with the connection's load, and shrink if others
		// are waiting for memory. One that is too large for the pools is kept, unless it holds the overdraft: all other
		// large frames may be waiting for that.
		withinClass := in.buf != nil && len(in.buf.b) <= bufferClasses[in.class]
		if withinClass || in.reservation.hasOverdraft {
			c.releaseEmptyBuffer()
		}
		space, err := c.readSpace()
		if err != nil {
			return err
		}

		n, err := c.nc.Read(space)
		if n > 0 {
			full := n == len(space)
			if encrypted && secure.filled() {
				full = true // the encrypted bytes filled the space, and decryption has shrunk them
			}
			if !c.onBytesRead(n, full) {
				return c.readErr
			}
		}
		if err != nil {
			return err
		}
	}
}

// onBytesRead is called after n bytes were read. It handles all complete frames, and sends the ready responses. The
// parameter full is true if the read filled its buffer. onBytesRead returns false if reading must stop, with the reason
// in readErr.
func (c *Conn) onBytesRead(n int, full bool) bool {
	in := &c.in
	in.w += n
	if full {
		in.raiseClassAfterFullRead()
	}

	now := c.srv.clock()
	c.lastRead.Store(c.srv.nanosOf(now))
	if c.idle.Load() {
		c.idle.Store(false)
	}

	handledAny, muted := c.handleFrames(now)
	if c.discardInput.Load() {
		in.r, in.w, in.need = 0, 0, 0
	}

	// What is left in the buffer must become a request within the frame timeouts.
	switch {
	case in.buffered() == 0:
		c.frameCompleted()
	case handledAny || c.frameSince.Load() == 0:
		c.frameStarted(c.srv.nanos()) // read the clock again, because handlers may have run since it was last read
	default:
		c.frameContinued(c.srv.nanosOf(now))
	}

	c.flush()

	switch {
	case c.isDead():
		c.readErr = errConnectionClosed
		return false
	case muted:
		c.readErr = errMuted
		return false
	}
	return true
}

// handleFrames handles the complete frames in the buffer, in order. now is when their last bytes were read. muted
// reports that it has left input unhandled because the client is throttled.
func (c *Conn) handleFrames(now time.Time) (handledAny, muted bool) {
	flushedAt := now
	for !c.discardInput.Load() {
		hasRequest := c.in.buffered() > 0
		if c.lingers() {
			hasRequest = c.skipAbandonedRequests()
		}
		if hasRequest && c.muted() {
			return handledAny, true
		}
		frame, err := c.nextFrame()
		if err == nil && frame == nil {
			break // the next frame hasn't arrived completely
		}

		// Ready responses wait for the remaining frames so that all share one write, but slow handlers must not delay them.
		if handledAny {
			if t := c.srv.clock(); t.Sub(flushedAt) > flushAfter {
				c.flush()
				flushedAt = t
			}
		}

		handledAny = true
		c.frameCompleted()
		if err == nil {
			err = c.handleFrame(frame, now)
		}
		if err != nil {
			c.reject(err)
		}
	}
	return handledAny, false
}

// frameStarted restarts the timeouts of the frame that is arriving.
func (c *Conn) frameStarted(now int64) {
	c.in.bytesAtProgress = c.in.buffered()
	c.frameProgressAt.Store(now)
	c.frameSince.Store(now)
	c.holdsReservation.Store(c.in.reservation.n > 0)
}

// frameContinued records that more of an incomplete frame has arrived. A trickle of bytes doesn't count as progress.
func (c *Conn) frameContinued(now int64) {
	in := &c.in
	if in.buffered()-in.bytesAtProgress >= minProgressBytes {
		in.bytesAtProgress = in.buffered()
		c.frameProgressAt.Store(now)
	}
	c.holdsReservation.Store(in.reservation.n > 0)
}

// frameCompleted stops the frame timeouts, which don't apply while the handler runs.
func (c *Conn) frameCompleted() {
	if c.frameSince.Load() != 0 {
		c.frameSince.Store(0)
		c.holdsReservation.Store(false)
	}
}

// reject closes the connection because of a protocol error, once the responses to earlier requests have been sent.
// Further input is read and discarded, because closing a socket with unread input would make the kernel drop responses
// that are still in flight.
func (c *Conn) reject(err error) {
	r := &Request{Conn: c} // only takes the place in the queue behind the earlier requests
	c.enqueue(r)
	r.Close(err)
}
