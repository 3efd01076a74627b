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

// sizePrefixBytes is the length of the size that precedes each request and response.
const sizePrefixBytes = 4

// freeRetainedBytes is how much memory a connection's parked requests may use before it counts towards the budget. A
// request is parked if its handler has returned but it has no response yet.
const freeRetainedBytes = 64 << 10

// buffers are pools of read buffers, one per class.
type buffers struct {
	pools [len(bufferClasses)]sync.Pool
}

// buffer is a read buffer.
type buffer struct {
	b     []byte
	class int // the index in bufferClasses, or notPooled
}

const notPooled = -1

func (p *buffers) get(class int) *buffer {
	if b, ok := p.pools[class].Get().(*buffer); ok {
		return b
	}
	return &buffer{b: make([]byte, bufferClasses[class]), class: class}
}

func (p *buffers) put(b *buffer) {
	if b != nil && b.class != notPooled {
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

// buffered returns the number of bytes that have arrived but haven't been handled.
func (in *input) buffered() int { return in.w - in.r }

// raiseClassAfterFullRead makes the next buffer larger, up to busyBufferBytes. A read that fills the buffer suggests
// that more input is waiting.
func (in *input) raiseClassAfterFullRead() {
	classBytes := bufferClasses[in.class]
	if classBytes < busyBufferBytes && len(in.buf.b) >= classBytes {
		in.class = classFor(min(4*classBytes, busyBufferBytes))
	}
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
	if in.buffered() == 0 {
		in.r, in.w = 0, 0
	}

	// If the incomplete frame reaches beyond the buffer's end, move it to the front. Grow only if that leaves no space.
	reachesEnd := in.w == len(in.buf.b) || in.r+in.need > len(in.buf.b)
	if reachesEnd && in.r > 0 {
		in.w = copy(in.buf.b, in.buf.b[in.r:in.w])
		in.r = 0
	}
	if in.w == len(in.buf.b) {
		if err := c.growBuffer(); err != nil {
			return nil, err
		}
	}

	if in.need <= retainFrameBytes {
		return in.buf.b[in.w:], nil
	}
	wanted := in.need
	// A read over TLS rarely ends with a frame, so with room for only one, it would never get a second. The holder of the
	// overdraft must stop at the frame's end, because only an empty buffer is released.
	_, encrypted := c.nc.(*secureConn)
	if encrypted && !in.reservation.hasOverdraft {
		frames := max(1, (len(in.buf.b)-in.r)/in.need)
		wanted = frames*in.need + tlsOverheadBytes
	}
	return in.buf.b[in.w:min(len(in.buf.b), in.r+wanted)], nil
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

	// Grow in steps, so that a client can't claim memory with a size prefix alone.
	size := min(max(in.need, 1), 4*len(old.b))
	class := classFor(size)
	pooled := class < len(bufferClasses)
	if pooled {
		size = bufferClasses[class]
	} else {
		size = min(in.need, 2*len(old.b))
	}
	if size <= len(old.b) {
		return errBufferCannotGrow // unreachable: the buffer is only full if the frame is larger
	}

	// Both buffers exist during the copy, so the old one stays reserved until that is done.
	oldReserved := in.reservation.n
	if size > freeBufferBytes {
		if err := c.awaitMemory(c.srv.budget, &in.reservation, int64(size)); err != nil {
			return err
		}
	}

	if pooled {
		in.buf = c.srv.buffers.get(class)
	} else {
		in.buf = &buffer{b: make([]byte, size), class: notPooled}
	}
	in.w = copy(in.buf.b, old.b[in.r:in.w])
	in.r = 0

	c.srv.buffers.put(old)
	if oldReserved > 0 {
		c.srv.budget.releasePart(&in.reservation, oldReserved)
	}
	return nil
}

// awaitMemory reserves n bytes of budget b for the reservation s. Before it waits for that memory, it sends the
// responses that are ready.
func (c *Conn) awaitMemory(b *budget, s *reservation, n int64) error {
	forReadBuffer := s == &c.in.reservation // otherwise the frame is already complete

	if w := b.reserveOrWait(s, n, c.srv.nanos()); w != nil {
		if !c.awaitGrant(w) {
			return errWaitCanceled
		}
		now := c.srv.nanos()
		c.lastRead.Store(now)
		if forReadBuffer {
			c.frameStarted(now)
		}
	}

	if forReadBuffer {
		c.holdsReservation.Store(true) // set it here, because onBytesRead runs only if more bytes arrive
	}
	return nil
}

// awaitGrant sends the ready responses, and waits until w gets its memory. It returns false if the connection is killed
// first.
func (c *Conn) awaitGrant(w *budgetWaiter) bool {
	c.flush()

	c.mu.Lock()
	dead := c.dead
	c.waiter = w
	c.mu.Unlock()
	if dead {
		w.cancel() // killLocked ran before it could see the waiter
	}

	c.frameSince.Store(0) // stop the frame timeout, because the delay isn't the client's fault
	granted := <-w.ready

	c.mu.Lock()
	c.waiter = nil
	c.mu.Unlock()
	return granted
}

// releaseEmptyBuffer returns the buffer to its pool if it is empty.
func (c *Conn) releaseEmptyBuffer() {
	if c.in.buf != nil && c.in.buffered() == 0 {
		c.dropBuffer()
	}
}

// dropBuffer releases the buffer and its reservation, and with them any unhandled input.
func (c *Conn) dropBuffer() {
	in := &c.in
	c.srv.buffers.put(in.buf)
	in.buf, in.r, in.w = nil, 0, 0
	c.srv.budget.release(&in.reservation)
}

// shrinkBuffer moves an idle connection's incomplete frame into the smallest buffer that holds it.
func (c *Conn) shrinkBuffer() {
	in := &c.in
	in.class = 0
	in.reads = 0
	if in.buf == nil {
		return
	}
	if in.buffered() == 0 {
		c.dropBuffer()
		return
	}

	class := classFor(in.buffered() + 1) // with space for the next read
	if class >= len(bufferClasses) || bufferClasses[class] >= len(in.buf.b) {
		return // no smaller buffer holds the input
	}
	size := bufferClasses[class]

	old := in.buf
	in.buf = &buffer{b: make([]byte, size), class: class}
	in.w = copy(in.buf.b, old.b[in.r:in.w])
	in.r = 0
	c.srv.buffers.put(old)

	if size > freeBufferBytes {
		c.srv.budget.releasePart(&in.reservation, in.reservation.n-int64(size))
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
	in.need = 0
	if in.buffered() < sizePrefixBytes {
		return nil, nil
	}

	input := in.buf.b[in.r:in.w]
	size := int(int32(binary.BigEndian.Uint32(input)))
	limit := c.srv.limits.Load().MaxRequestBytes
	if size < 0 || size > limit {
		err := fmt.Errorf("%w: %d bytes; socket.request.max.bytes is %d", errFrameSize, size, limit)
		return nil, invalidFrame(input, err)
	}

	end := sizePrefixBytes + size
	if len(input) < end {
		if err := c.checkIncompleteFrame(input, size); err != nil {
			return nil, invalidFrame(input, err)
		}
		in.need = end
		return nil, nil
	}

	frame := input[sizePrefixBytes:end:end]
	c.awaitQueueMemory(frame)
	in.r += end
	if class := classFor(end); class > in.class { // let the next buffer hold such a frame without growing
		in.class = min(class, len(bufferClasses)-1)
	}
	return frame, nil
}

// checkIncompleteFrame returns an error if the start of a frame already shows that the frame will be rejected, so that
// the reader needn't wait for the rest. input starts with the size prefix, whose value is size.
func (c *Conn) checkIncompleteFrame(input []byte, size int) error {
	if sasl := c.in.sasl; sasl != nil { // the frame may be a raw SASL token, which has no API key
		if sasl.tooLong(size) {
			return sasl.frameTooLarge(size)
		}
		return nil
	}

	frame := input[sizePrefixBytes:]
	if len(frame) < 2 {
		return nil // the API key hasn't arrived
	}
	key := frameAPIKey(frame)

	// A TLS ClientHello starts with record type 22, version 3.x, a length, and handshake type 1. That parses as a Fetch
	// request of 352 MiB, which socket.request.max.bytes may allow, but no real Fetch request is that large.
	isClientHello := input[0] == 22 && input[1] == 3 && input[5] == 1
	if c.srv.api(key) == nil || isClientHello {
		return c.srv.unsupportedError(key, frameAPIVersion(frame))
	}
	return nil
}

// retainFrame makes the frame that nextFrame last returned safe for the handler to retain, and returns it. If the frame
// is large and fills most of the buffer, the buffer and its reservation are handed over to the request. Otherwise the
// frame is copied.
func (c *Conn) retainFrame(frame []byte) (kept []byte, s reservation, err error) {
	in := &c.in
	worthTheBuffer := len(frame) >= retainFrameBytes && 2*len(frame) >= len(in.buf.b)
	if !worthTheBuffer {
		if err := c.reserveRetained(&s, int64(len(frame))); err != nil {
			return nil, s, err
		}
		return append([]byte(nil), frame...), s, nil
	}

	// The request takes the buffer, so the input that follows the frame needs a new one.
	taken := in.reservation
	following := in.buf.b[in.r:in.w]
	in.buf, in.r, in.w = nil, 0, 0
	in.reservation = reservation{}
	if len(following) > 0 {
		size := bufferClasses[classFor(min(len(following), freeBufferBytes))]
		in.buf = &buffer{b: make([]byte, max(len(following), size)), class: notPooled}
		in.w = copy(in.buf.b, following)
	}
	return frame, taken, nil
}
