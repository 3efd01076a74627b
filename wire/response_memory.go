package wire

import (
	"container/list"
	"errors"
	"sync"
	"time"
	"unsafe"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire/admission"
)

// responseMemory bounds the memory of the responses that wait for their peers or for earlier responses
// (Limits.ResponseMemory). Records in a log take none. Other records are admitted before they take memory
// (read_memory.go).
//
// The rest of a response, such as that to Metadata, can't wait, because its size is known only once it is encoded. It
// is charged afterwards. Beyond the limit, the connections whose charges are the oldest are closed.
type responseMemory struct {
	now func() time.Duration

	mu      sync.Mutex
	line    admission.Line[*Conn] // line.Other is the sum of the charges
	charges list.List             // of *responseCharge, oldest first
}

// responseCharge is the memory that the encoded bytes of a response, or of a batch of responses, hold.
type responseCharge struct {
	conn    *Conn
	bytes   int64
	element *list.Element // in responseMemory.charges; nil once the charge is released
}

// chunkBytes is the memory of a chunk itself. A response for thousands of partitions has thousands.
const chunkBytes = int64(unsafe.Sizeof(vfs.Chunk{}))

var errResponseMemory = errors.New("the memory for unsent responses is exhausted, and this client's response " +
	"had waited the longest")

// chargeResponse adds bytes to a charge, which may be nil, and returns the charge. It closes other connections if that
// exceeds the limit.
func (c *Conn) chargeResponse(charge *responseCharge, bytes int64) *responseCharge {
	if charge == nil {
		charge = &responseCharge{conn: c}
	}
	for _, slow := range c.srv.responses.add(charge, bytes) {
		go slow.kill(errResponseMemory) // the caller holds its own connection's mutex
	}
	return charge
}

// add adds to a charge. It releases the oldest charges of other connections until the total is within the limit, and
// returns those connections. One connection may therefore exceed the limit.
func (m *responseMemory) add(charge *responseCharge, bytes int64) (evicted []*Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if charge.element == nil {
		charge.element = m.charges.PushBack(charge)
		charge.conn.memoryHolds.Add(1)
	}
	charge.bytes += bytes
	m.line.Other += bytes

	for e := m.charges.Front(); e != nil && m.line.Other > m.line.OtherLimit(); {
		oldest := e.Value.(*responseCharge)
		e = e.Next()
		if oldest.conn != charge.conn {
			m.releaseLocked(oldest)
			evicted = append(evicted, oldest.conn)
		}
	}
	return evicted
}

// release ends a charge, which may be nil or released already.
func (m *responseMemory) release(charge *responseCharge) {
	if charge == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.releaseLocked(charge)
	m.startTurns()
}

func (m *responseMemory) releaseLocked(charge *responseCharge) {
	held.Check(&m.mu)
	if charge.element == nil {
		return
	}
	m.charges.Remove(charge.element)
	m.line.Other -= charge.bytes
	charge.conn.memoryHolds.Add(-1)
	charge.element, charge.bytes = nil, 0
}

func (m *responseMemory) setLimit(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.line.Limit = bytes
	m.startTurns()
}

// state returns the bytes in use, and the limit.
func (m *responseMemory) state() (used, limit int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.line.Used(), m.line.Limit
}
