package admission

import "github.com/kbroker/kbroker/storage/vfs"

// sharedShare limits the shared buffers that responses keep in memory to 1/sharedShare of the limit, unless the
// responses use them up. Within that part, a few quick clients cause no copying, and many clients of the same records
// share them.
const sharedShare = 4

// Hold is the memory of one read's records.
type Hold struct {
	// OwnBytes is set if only the records' own bytes are charged. Records in a shared buffer must then be copied out of
	// it.
	OwnBytes bool

	bytes   int64
	buffers []*vfs.SharedBuffer
}

// memory is what reads hold.
type memory struct {
	bytes int64
	// sharedBytes is the part of bytes that is in buffers. buffers counts the references to each; its size counts once.
	sharedBytes int64
	buffers     map[*vfs.SharedBuffer]int
}

// Take charges the records that a read has found. It returns false if they don't fit, for example because one batch
// exceeds the allowance. The read must then drop them, and the place waits for its turn.
func (l *Line[T]) Take(p *Place[T], records []vfs.Chunk) (Hold, bool) {
	hold, bytes := l.chooseHold(records)
	if !l.Admit(p, bytes) {
		return Hold{}, false
	}
	l.endTurn(p)
	p.wanted = 0
	l.held.add(hold)
	return hold, true
}

// chooseHold decides whether records stay in their shared buffers, and returns how much more memory they take.
func (l *Line[T]) chooseHold(records []vfs.Chunk) (hold Hold, bytes int64) {
	var ownBytes, newBufferBytes int64
	var buffers []*vfs.SharedBuffer
	for _, chunk := range records {
		ownBytes += chunk.Len()
		if chunk.Buffer == nil {
			continue
		}
		buffers = append(buffers, chunk.Buffer)
		if l.held.buffers[chunk.Buffer] == 0 {
			newBufferBytes += chunk.Buffer.Size
		}
	}

	allShared := len(buffers) == len(records)
	copyingSavesNothing := newBufferBytes <= ownBytes
	affordable := len(l.waiting) == 0 && newBufferBytes <= l.free(admitEighths) &&
		l.held.sharedBytes+newBufferBytes <= l.Limit/sharedShare
	if allShared && (copyingSavesNothing || affordable) {
		return Hold{buffers: buffers}, newBufferBytes
	}
	return Hold{OwnBytes: true, bytes: ownBytes}, ownBytes
}

// Release ends a hold.
func (l *Line[T]) Release(h Hold) { l.held.remove(h) }

func (m *memory) add(h Hold) {
	if m.buffers == nil {
		m.buffers = map[*vfs.SharedBuffer]int{}
	}
	m.bytes += h.bytes
	for _, b := range h.buffers {
		m.buffers[b]++
		if m.buffers[b] == 1 {
			m.bytes += b.Size
			m.sharedBytes += b.Size
		}
	}
}

func (m *memory) remove(h Hold) {
	m.bytes -= h.bytes
	for _, b := range h.buffers {
		m.buffers[b]--
		if m.buffers[b] == 0 {
			delete(m.buffers, b)
			m.bytes -= b.Size
			m.sharedBytes -= b.Size
		}
	}
}
