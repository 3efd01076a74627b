package netproxy

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

const (
	chunkBytes = 32 << 10
	// maxChunks is how many chunks may be on their way in one direction of a connection. A sender of more has to wait.
	maxChunks = 128
)

// chunk is the result of one read: bytes, or the end of this direction (io.EOF), or the end of the connection (any
// other error).
type chunk struct {
	data []byte
	end  error
	sent time.Time
}

// stream is one connection through a front. It consists of the caller's connection and the one to the backend.
type stream struct {
	caller, place string
	near          net.Conn // the caller's
	there, back   *link    // from the caller's place to the front's, and back
	over          chan struct{}
	ended         chan struct{} // closed when the caller's side has been read to its end
	once          sync.Once

	mu  sync.Mutex
	far net.Conn // nil until the backend is connected
}

// reset aborts the connection on both sides immediately.
func (s *stream) reset() {
	s.once.Do(func() { close(s.over) })
	abort(s.near)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.far != nil {
		abort(s.far)
	}
}

// abort closes a connection with a reset.
func abort(c net.Conn) {
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.SetLinger(0) // it may be closed
	}
	_ = c.Close()
}

// run connects to the backend with dial, and forwards bytes until both sides have ended.
func (s *stream) run(dial func() (net.Conn, error)) {
	defer s.reset()
	var readers sync.WaitGroup
	defer readers.Wait()
	defer s.reset()
	request := make(chan chunk, maxChunks)
	readers.Go(func() {
		defer close(s.ended)
		s.read(s.near, request)
	})
	if !s.there.pass(s.over, time.Now(), 0) {
		return
	}
	select {
	case <-s.ended: // the caller no longer waits
		return
	default:
	}
	far, err := dial()
	if err != nil {
		return
	}
	s.mu.Lock()
	s.far = far
	s.mu.Unlock()
	select {
	case <-s.over: // reset didn't know of it
		abort(far)
		return
	default:
	}
	responses := make(chan chunk, maxChunks)
	readers.Go(func() { s.read(far, responses) })
	var writers sync.WaitGroup
	writers.Go(func() { s.write(s.near, far, s.there, s.back, request) })
	writers.Go(func() { s.write(far, s.near, s.back, s.there, responses) })
	writers.Wait()
	_ = s.near.Close() // what was written arrives; where a side was aborted this does nothing
	_ = far.Close()
}

// read passes on what one side sends, and at last the end.
func (s *stream) read(from net.Conn, to chan<- chunk) {
	defer close(to)
	for {
		buf := make([]byte, chunkBytes)
		n, err := from.Read(buf)
		now := time.Now()
		if n > 0 {
			select {
			case to <- chunk{data: buf[:n], sent: now}:
			case <-s.over:
				return
			}
		}
		if err != nil {
			select {
			case to <- chunk{end: err, sent: now}:
			case <-s.over:
			}
			return
		}
	}
}

// write forwards what came from one side, over its link. That the other side is gone is reported over the link back.
func (s *stream) write(from, to net.Conn, by, back *link, chunks <-chan chunk) {
	for c := range chunks {
		if !by.pass(s.over, c.sent, len(c.data)) {
			return
		}
		if c.end != nil {
			if t, ok := to.(*net.TCPConn); ok && errors.Is(c.end, io.EOF) {
				_ = t.CloseWrite() // fails only if the peer is gone
			} else {
				abort(to)
			}
			return
		}
		if _, err := to.Write(c.data); err != nil {
			if back.pass(s.over, time.Now(), 0) {
				abort(from)
			}
			return
		}
	}
}
