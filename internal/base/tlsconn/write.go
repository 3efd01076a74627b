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
	gathered *[]byte // nil unless records are being coalesced
	pool     *sync.Pool
}

// maxOverheadBytes is what TLS may add to the payload of a record.
const maxOverheadBytes = 128

var (
	writeBuffers = sync.Pool{New: func() any { return bufferFor(WriteBytes) }}
	batchBuffers = sync.Pool{New: func() any { return bufferFor(BatchBytes) }}
)

// bufferFor returns an empty buffer that can hold the TLS records for a payload of this size.
func bufferFor(bytes int) *[]byte {
	return new(make([]byte, 0, bytes+bytes/RecordBytes*maxOverheadBytes))
}

// gather starts to coalesce records in a buffer from the pool. It returns false if they are being coalesced already.
func (r *recordCoalescer) gather(pool *sync.Pool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.gathered != nil {
		return false
	}
	r.gathered, r.pool = pool.Get().(*[]byte), pool
	return true
}

// flush writes the coalesced records.
func (r *recordCoalescer) flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.gathered == nil {
		return nil
	}
	err := r.send()
	r.pool.Put(r.gathered)
	r.gathered = nil
	return err
}

func (r *recordCoalescer) send() error {
	if len(*r.gathered) == 0 {
		return nil
	}
	_, err := r.Conn.Write(*r.gathered)
	*r.gathered = (*r.gathered)[:0]
	return err
}

// Write writes a record, or buffers it until flush.
func (r *recordCoalescer) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.gathered == nil {
		return r.Conn.Write(p)
	}
	if len(*r.gathered)+len(p) > cap(*r.gathered) {
		if err := r.send(); err != nil {
			return 0, err
		}
	}
	if len(p) > cap(*r.gathered) {
		return r.Conn.Write(p)
	}
	*r.gathered = append(*r.gathered, p...)
	return len(p), nil
}
