// Package journal is the request log: it keeps the latest client requests with their responses, for tests and the
// console.
//
// Each cluster has one Journal, and Record connects it to a broker. Requests are stored in encoded form, and decoded
// only when they are read. Secrets aren't stored, and large record batches are reduced to counts and sizes. A request
// is added before its response is sent, so a client that has received the response always finds the request in the log.
//
// The log has two buffers: one for Produce, Fetch and heartbeat requests, and one for all others, so that frequent
// requests can't evict rare ones. Each buffer keeps at most maxRequests requests and maxBytes bytes.
//
// Most APIs are always logged, so that a test can query them afterwards. APIs that carry record batches, such as
// Produce and Fetch, are logged only once the log has been queried or RecordAll has been called, because logging slows
// them down. A query that counts such requests fails if some of them were not logged.
//
// Apart from the log, a Journal counts the errors in all responses, logged or not, as incidents.
package journal

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/control/incidents"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxRequests is how many requests each buffer holds.
	maxRequests = 5000
	// maxBytes limits the size of a buffer's requests and responses.
	maxBytes = 4 << 20
	// maxMessageBytes limits a single request or response. Larger ones aren't kept.
	maxMessageBytes = 64 << 10
	// keptRecordBytes is the size up to which record batches are kept unchanged.
	keptRecordBytes = 4 << 10
	// outlineBytes limits the work of logging a response. If its record batches total at most this many bytes, the journal
	// reads the batch headers and logs the offsets. Otherwise it logs only the sizes.
	outlineBytes = 64 << 10
)

// Journal holds the most recent requests. It is safe for concurrent use.
type Journal struct {
	bulk      bulk
	incidents incidents.List
	// attached is set once a broker records its requests here.
	attached atomic.Bool
	// positions is nil unless a reset is waiting for group members to rejoin.
	positions atomic.Pointer[Positions]

	mu       sync.Mutex
	last     uint64 // sequence number of the latest request
	buffers  [2]buffer
	watchers map[chan struct{}]struct{}
	clients  map[*wire.Conn]*client
	// deleted has the names of deleted topics by ID; deletedIDs lists these IDs, oldest first.
	deleted    map[[16]byte]string
	deletedIDs [][16]byte
}

// New returns an empty Journal.
func New() *Journal { return &Journal{} }

// entry is a completed request. It is immutable, but its response may have yet to be sent (outcome.go).
type entry struct {
	number       uint64
	time         time.Time
	took         time.Duration // until the response was ready
	broker       int32
	key, version int16
	injected     int16 // the error that a fault or scenario has injected, or 0
	effects      wire.Effects
	clientID     string
	client       *client
	end          wire.Outcome
	delivery     *wire.Delivery // nil if it isn't tracked
	request      body
	response     body
}

// body is an encoded request or response.
type body struct {
	version int16
	bytes   []byte
	// omitted is set if the body was omitted because of its size.
	omitted bool
}

// size estimates the memory used by an entry.
func (e *entry) size() int { return 300 + len(e.request.bytes) + len(e.response.bytes) }

// buffer is one buffer of the journal: the latest requests of some APIs, oldest first.
type buffer struct {
	entries []*entry
	bytes   int
	evicted uint64 // how many were evicted from entries
	cleared uint64 // the value of evicted when the journal was last cleared
}

func (s *buffer) add(e *entry) {
	s.entries = append(s.entries, e)
	s.bytes += e.size()
	for len(s.entries) > maxRequests || s.bytes > maxBytes {
		s.bytes -= s.entries[0].size()
		s.entries[0] = nil
		s.entries = s.entries[1:]
		s.evicted++
	}
}

// frequent lists the APIs that clients call continuously.
var frequent = map[int16]bool{
	int16(kmsg.Produce): true, int16(kmsg.Fetch): true, int16(kmsg.Heartbeat): true,
	int16(kmsg.ConsumerGroupHeartbeat): true, int16(kmsg.ShareGroupHeartbeat): true, int16(kmsg.ShareFetch): true,
	int16(kmsg.ShareAcknowledge): true, int16(kmsg.StreamsGroupHeartbeat): true,
}

// add stores a request and wakes the watchers.
func (j *Journal) add(e *entry) {
	s := &j.buffers[0]
	if frequent[e.key] {
		s = &j.buffers[1]
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.last++
	e.number = j.last
	s.add(e)
	j.wakeWatchers()
}

// wakeWatchers wakes the watchers. The caller must hold j.mu.
func (j *Journal) wakeWatchers() {
	for w := range j.watchers {
		wake.Signal(w)
	}
}

// Watch sends a signal on the given channel after each request and each disconnect, until stop is called. The channel
// must have a buffer of one.
func (j *Journal) Watch(woken chan struct{}) (stop func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.watchers == nil {
		j.watchers = map[chan struct{}]struct{}{}
	}
	j.watchers[woken] = struct{}{}
	return func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		delete(j.watchers, woken)
	}
}

// Clear removes all requests. It keeps the incidents.
func (j *Journal) Clear() {
	j.bulk.missed.Store(0)
	j.mu.Lock()
	defer j.mu.Unlock()
	for i := range j.buffers {
		s := &j.buffers[i]
		s.evicted += uint64(len(s.entries))
		s.cleared = s.evicted
		s.entries, s.bytes = nil, 0
	}
}

// reader is a read position in the journal.
type reader struct{ next [2]uint64 }

// read returns the requests that were added since the last call with r, oldest first. gone is the number of requests
// that were evicted before r could read them.
func (j *Journal) read(r *reader) (entries []*entry, gone uint64) {
	j.mu.Lock()
	for i := range j.buffers {
		s := &j.buffers[i]
		from := max(r.next[i], s.cleared)
		if from < s.evicted {
			gone += s.evicted - from
			from = s.evicted
		}
		entries = append(entries, s.entries[from-s.evicted:]...)
		r.next[i] = s.evicted + uint64(len(s.entries))
	}
	j.mu.Unlock()
	slices.SortFunc(entries, func(a, b *entry) int { return int(int64(a.number - b.number)) })
	return entries, gone
}
