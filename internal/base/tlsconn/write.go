package tlsconn

import (
	"net"
	"sync"
)

// recordCoalescer is the connection that a tls.Conn writes to. It coalesces the TLS records of a write, each of
// which would otherwise need a system call.
type recordCoalescer struct {
	net.Conn
	mu       sync.Mutex
	gathered *[gatheredBytes]byte // nil unless records are being coalesced
	n        int                  // bytes in gathered
}

// gatheredBytes is the size of a buffer that can hold the TLS records for WriteBytes bytes.
const gatheredBytes = WriteBytes + WriteBytes/RecordBytes*128

var gatheredBuffers = sync.Pool{New: func() any { return new([gatheredBytes]byte) }}

func (r *recordCoalescer) gather() {
	r.mu.Lock()
	r.gathered = gatheredBuffers.Get().(*[gatheredBytes]byte)
	r.mu.Unlock()
}

// flush writes the coalesced records.
func (r *recordCoalescer) flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.gathered == nil {
		return nil
	}
	err := r.send()
	gatheredBuffers.Put(r.gathered)
	r.gathered = nil
	return err
}

func (r *recordCoalescer) send() error {
	if r.n == 0 {
		return nil
	}
	_, err := r.Conn.Write(r.gathered[:r.n])
	r.n = 0
	return err
}

// Write writes a record, or buffers it until flush.
func (r *recordCoalescer) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.gathered == nil {
		return r.Conn.Write(p)
	}
	if r.n+len(p) > len(r.gathered) {
		if err := r.send(); err != nil {
			return 0, err
		}
	}
	if len(p) > len(r.gathered) {
		return r.Conn.Write(p)
	}
	r.n += copy(r.gathered[r.n:], p)
	return len(p), nil
}
