package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
)

// bufferClasses are the sizes of pooled read buffers. Up to 64 KiB, each size is twice the previous one, so a frame
// wastes at most half of its buffer. That matters because thousands of small frames may be waiting to be handled.
// Larger buffers hold several frames, which saves reads. Buffers up to freeBufferBytes don't count towards the server's
// memory budget, so small requests are never blocked.
var bufferClasses = [...]int{4 << 10, 8 << 10, 16 << 10, 32 << 10, 64 << 10, 256 << 10, 1 << 20}

const (
	freeBufferBytes = 16 << 10
	// busyBufferBytes is the maximum buffer size for a connection that sends many small frames at a time.
	busyBufferBytes = 64 << 10
)

// freeRetainedBytes is how much memory a connection's parked requests may use before it counts towards the budget. A
// request is parked if its handler has returned but it has no response yet.
const freeRetainedBytes = 64 << 10

// buffers are pools of read buffers, one per class.
type buffers struct {
	pools [len(bufferClasses)]sync.Pool
}

// buffer is a read buffer. class is its index in bufferClasses, or -1 if it isn't pooled.
type buffer struct {
	b     []byte
	class int
}

func (p *buffers) get(class int) *buffer {
	if b, ok := p.pools[class].Get().(*buffer); ok {
		return b
	}
	return &buffer{b: make([]byte, bufferClasses[class]), class: class}
}

func (p *buffers) put(b *buffer) {
	if b != nil && b.class >= 0 {
		p.pools[b.class].Put(b)
	}
}

// classFor returns the smallest class of at least n bytes, or len(bufferClasses) if all are smaller.
func classFor(n int) int {
	for i, size := range bufferClasses {
		if n <= size {
			return i
		}
	}
	return len(bufferClasses)
}

// input is the read side of a connection: the bytes that have arrived but haven't been handled yet. Only the reader
// uses it.
type input struct {
	// buf is nil while there is no unhandled input. The exception is a connection that is read through net.Conn, such as a
	// TLS connection, which needs a buffer while it waits for input.
	buf  *buffer
	r, w int // buf.b[r:w] is the unhandled input
	// need is the size of the incomplete frame that starts at index r, including its size prefix. It is 0 if there is no
	// such frame, or if its size isn't known yet.
	need int
	// class is the size class with which the next buffer starts. It adapts to the sizes of completely received frames. A
	// size prefix alone doesn't change it.
	class int
	// reservation is the part of the server's memory budget that is reserved for buf.
	reservation reservation
	// bytesAtProgress is how many bytes of the current frame had arrived at the time Conn.frameProgressAt.
	bytesAtProgress int
	// reads counts the reads since the connection was last idle.
	reads int
	// sasl handles all frames until the client has authenticated. After that it is nil, unless the session has an expiry
	// time and the client must re-authenticate.
	sasl *saslSession
}

var (
	errFrameSize        = errors.New("invalid request size")
	errWaitCanceled     = errors.New("the connection closed while it was waiting for memory")
	errBufferCannotGrow = errors.New("internal error: the read buffer is full and cannot grow")

	errUnexpectedTLS  = errors.New("the client started a TLS handshake, but the listener doesn't use TLS")
	errUnexpectedHTTP = errors.New("the client sent an HTTP request to a Kafka listener")
)

// readSpace returns the unused part of the buffer. The buffer grows if an incomplete frame fills it. For a large frame,
// readSpace returns no more than the frame needs, so that the next frame starts in a new buffer and doesn't have to be
// moved. Over TLS, it returns room for a whole number of such frames.
func (c *Conn) readSpace() ([]byte, error) {
	in := &c.in
	if in.buf == nil {
		c.takeBuffer(in.class)
	}
	if in.r == in.w {
		in.r, in.w = 0, 0
	}
	if in.r > 0 && (in.w == len(in.buf.b) || in.r+in.need > len(in.buf.b)) {
		copy(in.buf.b, in.buf.b[in.r:in.w])
		in.r, in.w = 0, in.w-in.r
	}
	if in.w == len(in.buf.b) {
		if err := c.growBuffer(); err != nil {
			return nil, err
		}
	}
	end := len(in.buf.b)
	if in.need > retainFrameBytes {
		wanted := in.need
		// A read over TLS rarely ends with a frame, so with room for only one, it would never get a second. The holder of
		// the overdraft must stop at the frame's end, because only an empty buffer is released.
		if _, encrypted := c.nc.(*secureConn); encrypted && !in.reservation.hasOverdraft {
			wanted = max(1, (end-in.r)/in.need)*in.need + tlsOverheadBytes
		}
		end = min(end, in.r+wanted)
	}
	return in.buf.b[in.w:end], nil
}

// takeBuffer gets a buffer of the given size class, or a smaller one if the budget is nearly exhausted.
func (c *Conn) takeBuffer(class int) {
	for ; bufferClasses[class] > freeBufferBytes; class-- {
		if c.srv.budget.tryReserve(&c.in.reservation, int64(bufferClasses[class])) {
			break
		}
	}
	c.in.buf = c.srv.buffers.get(class)
}

// growBuffer replaces a full buffer by a larger one, and waits for its memory if necessary.
func (c *Conn) growBuffer() error {
	in := &c.in
	old := in.buf
	size := min(max(in.need, 1), 4*len(old.b))
	class := classFor(size)
	if class < len(bufferClasses) {
		size = bufferClasses[class]
	} else {
		class, size = -1, min(in.need, 2*len(old.b))
	}
	if size <= len(old.b) {
		return errBufferCannotGrow // unreachable: the buffer is only full if the frame is larger
	}
	had := in.reservation.n
	if size > freeBufferBytes {
		if err := c.awaitMemory(c.srv.budget, &in.reservation, int64(size)); err != nil {
			return err
		}
	}
	var grown *buffer
	if class >= 0 {
		grown = c.srv.buffers.get(class)
	} else {
		grown = &buffer{b: make([]byte, size), class: -1}
	}
	in.w = copy(grown.b, old.b[in.r:in.w])
	in.r = 0
	in.buf = grown
	c.srv.buffers.put(old)
	if had > 0 {
		c.srv.budget.releasePart(&in.reservation, had)
	}
	return nil
}

// awaitMemory reserves n bytes of budget b for the reservation s. Before it waits for that memory, it sends the
// responses that are ready.
func (c *Conn) awaitMemory(b *budget, s *reservation, n int64) error {
	w := b.reserveOrWait(s, n, c.srv.nanos())
	if w != nil {
		c.flush()
		c.mu.Lock()
		dead := c.dead
		c.waiter = w
		c.mu.Unlock()
		if dead {
			w.cancel()
		}
		c.frameSince.Store(0) // stop the frame timeout, because the delay isn't the client's fault
		granted := <-w.ready
		c.mu.Lock()
		c.waiter = nil
		c.mu.Unlock()
		if !granted {
			return errWaitCanceled
		}
		now := c.srv.nanos()
		c.lastRead.Store(now)
		// Restart the frame timeouts if the memory is for the read buffer. In all other cases the frame is already complete.
		if s == &c.in.reservation {
			c.frameStarted(now)
		}
	}
	if s == &c.in.reservation {
		c.holdsReservation.Store(true) // set it here, because onBytesRead runs only if more bytes arrive
	}
	return nil
}

// releaseEmptyBuffer returns the buffer to its pool if it is empty.
func (c *Conn) releaseEmptyBuffer() {
	in := &c.in
	if in.buf == nil || in.r < in.w {
		return
	}
	c.dropBuffer()
}

func (c *Conn) dropBuffer() {
	in := &c.in
	c.srv.buffers.put(in.buf)
	in.buf, in.r, in.w = nil, 0, 0
	c.srv.budget.release(&in.reservation)
}

// shrinkBuffer moves an idle connection's incomplete frame into the smallest buffer that holds it.
func (c *Conn) shrinkBuffer() {
	in := &c.in
	in.class, in.reads = 0, 0
	if in.buf == nil {
		return
	}
	n := in.w - in.r
	if n == 0 {
		c.dropBuffer()
		return
	}
	class := classFor(n + 1)
	if class >= len(bufferClasses) || bufferClasses[class] >= len(in.buf.b) {
		return
	}
	small := &buffer{b: make([]byte, bufferClasses[class]), class: class}
	copy(small.b, in.buf.b[in.r:in.w])
	old := in.reservation.n
	c.srv.buffers.put(in.buf)
	in.buf, in.r, in.w = small, 0, n
	if bufferClasses[class] > freeBufferBytes {
		c.srv.budget.releasePart(&in.reservation, old-int64(bufferClasses[class]))
	} else {
		c.srv.budget.release(&in.reservation)
	}
}

// invalidFrame returns a more specific error than err if the input looks like TLS or HTTP, and otherwise err. The input
// must have at least 4 bytes.
func invalidFrame(input []byte, err error) error {
	const tlsHandshake = "\x16\x03"
	if bytes.HasPrefix(input, []byte(tlsHandshake)) {
		return errUnexpectedTLS
	}
	switch string(input[:4]) {
	case "GET ", "HEAD", "POST", "PUT ", "PRI ":
		return errUnexpectedHTTP
	}
	return err
}

// nextFrame returns the next complete frame in the buffer, without its size prefix, or nil. It may block while the
// request queues of all connections exceed their memory limit.
func (c *Conn) nextFrame() ([]byte, error) {
	in := &c.in
	have := in.w - in.r
	in.need = 0
	if have < 4 {
		return nil, nil
	}
	b := in.buf.b[in.r:in.w]
	size := int(int32(binary.BigEndian.Uint32(b)))
	if limit := c.srv.limits.Load().MaxRequestBytes; size < 0 || size > limit {
		return nil, invalidFrame(b, fmt.Errorf("%w: %d bytes; socket.request.max.bytes is %d", errFrameSize, size, limit))
	}
	if have < 4+size {
		if in.sasl != nil && in.sasl.tooLong(size) {
			return nil, invalidFrame(b, in.sasl.frameTooLarge(size))
		}
		if in.sasl == nil && c.srv.cannotBeRequest(b) {
			return nil, invalidFrame(b, c.srv.unsupportedError(frameAPIKey(b[4:]), frameAPIVersion(b[4:])))
		}
		in.need = 4 + size
		return nil, nil
	}
	c.awaitQueueMemory(b[4 : 4+size])
	in.r += 4 + size
	if class := classFor(4 + size); class > in.class {
		in.class = min(class, len(bufferClasses)-1)
	}
	return b[4 : 4+size : 4+size], nil
}

// cannotBeRequest reports whether an incomplete frame can't be a valid request, so that the reader needn't wait for the
// rest. That is the case if the API key isn't supported, or if the bytes are a TLS ClientHello (record type 22, version
// 3.x, a length, and handshake type 1). A ClientHello parses as a Fetch request of 352 MiB, which
// socket.request.max.bytes may allow, but no real Fetch request is that large.
func (s *Server) cannotBeRequest(b []byte) bool {
	return len(b) >= 6 && (s.api(int16(binary.BigEndian.Uint16(b[4:]))) == nil || b[0] == 22 && b[1] == 3 && b[5] == 1)
}

// retainFrame makes the frame that nextFrame last returned safe for the handler to retain, and returns it. If the frame
// is large and fills most of the buffer, the buffer and its reservation are handed over to the request. Otherwise the
// frame is copied. The copy counts towards the budget only once the connection retains more than freeRetainedBytes.
func (c *Conn) retainFrame(frame []byte) (kept []byte, s reservation, err error) {
	in := &c.in
	if len(frame) < retainFrameBytes || 2*len(frame) < len(in.buf.b) {
		c.mu.Lock()
		all := c.retainedBytes + int64(len(frame))
		c.mu.Unlock()
		if all > freeRetainedBytes {
			if err := c.awaitMemory(c.srv.budget, &s, int64(len(frame))); err != nil {
				return nil, s, err
			}
		}
		return append([]byte(nil), frame...), s, nil
	}
	old, taken := in.buf, in.reservation
	left := old.b[in.r:in.w]
	in.buf, in.reservation, in.r, in.w = nil, reservation{}, 0, 0
	if len(left) > 0 {
		size := bufferClasses[classFor(min(len(left), freeBufferBytes))]
		in.buf = &buffer{b: make([]byte, max(len(left), size)), class: -1}
		in.w = copy(in.buf.b, left)
	}
	return frame, taken, nil
}
