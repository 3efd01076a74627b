package wire

import (
	"container/list"
	"errors"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/kbroker/kbroker/storage/vfs"
)

// responseMemory bounds the memory of the responses that wait for their peers or for earlier responses
// (Limits.ResponseMemory). Records in a log take none.
//
// Nothing waits for this memory, because slow peers would then stall the others. As it fills, handlers make their
// responses smaller (Request.ResponseMemory). Beyond the limit, the connections whose responses have waited the longest
// are closed.
type responseMemory struct {
	used atomic.Int64 // changes only under mu

	mu      sync.Mutex
	holders list.List                 // of *responseCharge, oldest first
	buffers map[*vfs.SharedBuffer]int // how many times each buffer is charged; its size counts once
}

// responseCharge is the memory that a response, or a batch of responses, holds.
type responseCharge struct {
	conn    *Conn
	bytes   int64
	buffers []*vfs.SharedBuffer
	element *list.Element // in responseMemory.holders; nil once the charge is released
}

// responseShare limits one response to 1/responseShare of the free response memory.
const responseShare = 8

// chunkBytes is the memory of a chunk itself. A response for thousands of partitions has thousands.
const chunkBytes = int64(unsafe.Sizeof(vfs.Chunk{}))

var errResponseMemory = errors.New("the memory for unsent responses is exhausted, and this client's response " +
	"had waited the longest")

// ResponseMemory returns how much memory the response should hold at most, if the handler can choose its size.
func (r *Request) ResponseMemory() int64 {
	s := r.Conn.srv
	return max(s.limits.Load().ResponseMemory-s.responses.used.Load(), 0) / responseShare
}

// chargeResponse adds bytes and the chunks' shared buffers to a charge, which may be nil, and returns the charge. It
// closes other connections if that exceeds the limit.
func (c *Conn) chargeResponse(charge *responseCharge, bytes int64, chunks []vfs.Chunk) *responseCharge {
	if charge == nil {
		charge = &responseCharge{conn: c}
	}
	for _, slow := range c.srv.responses.add(charge, bytes, chunks, c.srv.limits.Load().ResponseMemory) {
		go slow.kill(errResponseMemory) // the caller holds its own connection's mutex
	}
	return charge
}

// add adds to a charge. It releases the oldest charges of other connections until the total is within limit, and
// returns those connections. One connection may therefore exceed the limit.
func (m *responseMemory) add(charge *responseCharge, bytes int64, chunks []vfs.Chunk, limit int64) (evicted []*Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if charge.element == nil {
		charge.element = m.holders.PushBack(charge)
	}
	charge.bytes += bytes
	m.used.Add(bytes)
	for _, chunk := range chunks {
		if chunk.Buffer != nil {
			m.addBuffer(charge, chunk.Buffer)
		}
	}

	for e := m.holders.Front(); e != nil && m.used.Load() > limit; {
		oldest := e.Value.(*responseCharge)
		e = e.Next()
		if oldest.conn != charge.conn {
			m.releaseLocked(oldest)
			evicted = append(evicted, oldest.conn)
		}
	}
	return evicted
}

func (m *responseMemory) addBuffer(charge *responseCharge, b *vfs.SharedBuffer) {
	if m.buffers == nil {
		m.buffers = map[*vfs.SharedBuffer]int{}
	}
	if m.buffers[b]++; m.buffers[b] == 1 {
		m.used.Add(b.Size)
	}
	charge.buffers = append(charge.buffers, b)
}

// release ends a charge, which may be nil or released already.
func (m *responseMemory) release(charge *responseCharge) {
	if charge == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.releaseLocked(charge)
}

func (m *responseMemory) releaseLocked(charge *responseCharge) {
	if charge.element == nil {
		return
	}
	m.holders.Remove(charge.element)
	m.used.Add(-charge.bytes)
	for _, b := range charge.buffers {
		if m.buffers[b]--; m.buffers[b] == 0 {
			delete(m.buffers, b)
			m.used.Add(-b.Size)
		}
	}
	charge.element, charge.bytes, charge.buffers = nil, 0, nil
}

// worthCharging reports whether responses with these bytes and chunks hold enough memory to be counted.
func worthCharging(bytes int64, chunks []vfs.Chunk) bool {
	for i := range chunks {
		if chunks[i].Buffer != nil {
			return true
		}
	}
	return bytes > freeResponseBytes
}
