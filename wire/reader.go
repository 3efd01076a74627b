package wire

import (
	"errors"
	"os"
	"time"
)

// run is the reader: it reads requests until the connection closes. When the connection becomes idle, run restarts
// itself in a new goroutine. That frees the old goroutine's stack, which may have grown while handlers ran.
func (c *Conn) run() {
	err := c.resume()
	switch {
	case err != nil:
	case c.raw != nil:
		c.readErr = nil
		if err = c.raw.Read(c.readFn); err == nil {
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
	if errors.Is(err, os.ErrDeadlineExceeded) {
		if err = c.nc.SetReadDeadline(time.Time{}); err == nil && !c.isDead() {
			c.shrinkBuffer()
			go c.run()
			return
		}
	}
	c.kill(err)
	c.teardown()
}

// resume handles the buffered requests of a throttled client when the throttle time is over.
func (c *Conn) resume() error {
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
	secure, encrypted := c.nc.(*secureConn)
	for {
		// The wait for input needs a buffer. Taking it anew lets it grow with the connection's load, and shrink if others
		// are waiting for memory. One that is too large for the pools is kept, unless it holds the overdraft: all other
		// large frames may be waiting for that.
		if in := &c.in; in.reservation.hasOverdraft || in.buf != nil && len(in.buf.b) <= bufferClasses[in.class] {
			c.releaseEmptyBuffer()
		}
		space, err := c.readSpace()
		if err != nil {
			return err
		}
		n, err := c.nc.Read(space)
		if n > 0 {
			full := n == len(space) || encrypted && secure.input.filled // decryption shrinks the input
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
	if begin := bufferClasses[in.class]; full && begin < busyBufferBytes && len(in.buf.b) >= begin {
		in.class = classFor(min(4*begin, busyBufferBytes))
	}
	now := c.srv.clock()
	c.lastRead.Store(c.srv.nanosOf(now))
	if c.idle.Load() {
		c.idle.Store(false)
	}
	handled, flushed := false, now
	muted := false
	for !c.discardInput.Load() {
		muted = in.r < in.w && c.muted()
		if muted {
			break
		}
		frame, err := c.nextFrame()
		if err == nil && frame == nil {
			break
		}
		if handled { // another frame follows; don't let slow handlers delay the ready responses
			if t := c.srv.clock(); t.Sub(flushed) > flushAfter {
				c.flush()
				flushed = t
			}
		}
		handled = true
		c.frameCompleted()
		if err == nil {
			err = c.handleFrame(frame, now)
		}
		if err != nil {
			c.reject(err)
		}
	}
	if c.discardInput.Load() {
		in.r, in.w, in.need = 0, 0, 0
	}
	switch partial := in.r < in.w; {
	case !partial:
		c.frameCompleted()
	case handled || c.frameSince.Load() == 0:
		c.frameStarted(c.srv.nanos()) // read the clock again, because handlers may have run since it was last read
	default:
		if in.w-in.r-in.bytesAtProgress >= minProgressBytes {
			in.bytesAtProgress = in.w - in.r
			c.frameProgressAt.Store(c.srv.nanosOf(now))
		}
		c.holdsReservation.Store(in.reservation.n > 0)
	}
	c.flush()
	switch {
	case c.isDead():
		c.readErr = errConnectionClosed
	case muted:
		c.readErr = errMuted
	default:
		return true
	}
	return false
}

// frameStarted restarts the timeouts of the frame that is arriving.
func (c *Conn) frameStarted(now int64) {
	c.in.bytesAtProgress = c.in.w - c.in.r
	c.frameProgressAt.Store(now)
	c.frameSince.Store(now)
	c.holdsReservation.Store(c.in.reservation.n > 0)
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
	r := &Request{Conn: c}
	c.enqueue(r)
	r.Close(err)
}
