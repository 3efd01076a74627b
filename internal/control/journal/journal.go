// Package journal keeps the last requests of clients, with their answers, so that tests and people can look at them.
//
// A Journal belongs to a cluster, and Record connects it with a broker. Requests are kept encoded, as they came; only
// who looks at them decodes them. Secrets aren't kept, nor are large batches of records, of which only numbers and
// sizes are. A request is in the journal as soon as its answer is on its way: whoever has an answer finds the request.
//
// The newest maxRequests are kept, within maxBytes. Produce, fetches and heartbeats have a share of their own, so that
// they can't push out what is rarer.
//
// Most requests are always recorded, so that a test can ask about them afterwards. Those that carry records are
// recorded only once somebody has asked for any request, since that slows them down. The journal refuses to count them
// if some were missed.
package journal

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxRequests is how many requests each share holds.
	maxRequests = 5000
	// maxBytes bounds the bytes of a share's requests and answers.
	maxBytes = 4 << 20
	// maxMessageBytes bounds a single request or answer. Larger ones aren't kept.
	maxMessageBytes = 64 << 10
	// keptRecordBytes is up to what size record batches are kept as they are.
	keptRecordBytes = 4 << 10
	// outlineBytes is up to what size the batches of an answer are read, to learn their offsets.
	outlineBytes = 64 << 10
)

// Journal has the last requests. Any goroutine may use it.
type Journal struct {
	bulk bulk
	// attached says that some broker records its requests here.
	attached atomic.Bool
	// positions is nil unless a reset waits for members.
	positions atomic.Pointer[Positions]

	mu       sync.Mutex
	last     uint64 // number of the newest request
	shares   [2]share
	watchers map[chan struct{}]struct{}
	clients  map[*wire.Conn]*client
	// deleted has the names of deleted topics by their ids; deletedIDs lists these ids, the oldest first.
	deleted    map[[16]byte]string
	deletedIDs [][16]byte
}

// New makes an empty Journal.
func New() *Journal { return &Journal{} }

// entry is a request that has ended. It doesn't change.
type entry struct {
	number       uint64
	time         time.Time
	took         time.Duration
	broker       int32
	key, version int16
	clientID     string
	client       *client
	end          wire.Outcome
	request      body
	answer       body
}

// body is an encoded request or answer.
type body struct {
	version int16
	bytes   []byte
	// left says that the body was too large to be kept.
	left bool
}

// size is about how many bytes an entry takes.
func (e *entry) size() int { return 250 + len(e.request.bytes) + len(e.answer.bytes) }

// share is a part of the journal: the newest requests of some APIs, the oldest first.
type share struct {
	entries []*entry
	bytes   int
	gone    uint64 // how many have left entries
	cleared uint64 // the value of gone when the journal was last cleared
}

func (s *share) add(e *entry) {
	s.entries = append(s.entries, e)
	s.bytes += e.size()
	for len(s.entries) > maxRequests || s.bytes > maxBytes {
		s.bytes -= s.entries[0].size()
		s.entries[0] = nil
		s.entries = s.entries[1:]
		s.gone++
	}
}

// frequent lists the APIs that a busy or a waiting client calls all the time.
var frequent = map[int16]bool{
	int16(kmsg.Produce): true, int16(kmsg.Fetch): true, int16(kmsg.Heartbeat): true,
	int16(kmsg.ConsumerGroupHeartbeat): true, int16(kmsg.ShareGroupHeartbeat): true, int16(kmsg.ShareFetch): true,
	int16(kmsg.ShareAcknowledge): true, int16(kmsg.StreamsGroupHeartbeat): true,
}

// add takes up a request and wakes who waits for one.
func (j *Journal) add(e *entry) {
	s := &j.shares[0]
	if frequent[e.key] {
		s = &j.shares[1]
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.last++
	e.number = j.last
	s.add(e)
	j.tell()
}

// tell wakes those who watch. j.mu is held.
func (j *Journal) tell() {
	for w := range j.watchers {
		wake.Signal(w)
	}
}

// Watch signals woken, which needs room for one signal, after each request and when a client has gone, until stop is
// called.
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

// Clear forgets all requests.
func (j *Journal) Clear() {
	j.bulk.missed.Store(0)
	j.mu.Lock()
	defer j.mu.Unlock()
	for i := range j.shares {
		s := &j.shares[i]
		s.gone += uint64(len(s.entries))
		s.cleared = s.gone
		s.entries, s.bytes = nil, 0
	}
}

// reader is how far somebody has read.
type reader struct{ next [2]uint64 }

// read returns the requests that came since the last call, the oldest first, and how many of them are gone already.
func (j *Journal) read(r *reader) (entries []*entry, gone uint64) {
	j.mu.Lock()
	for i := range j.shares {
		s := &j.shares[i]
		from := max(r.next[i], s.cleared)
		if from < s.gone {
			gone += s.gone - from
			from = s.gone
		}
		entries = append(entries, s.entries[from-s.gone:]...)
		r.next[i] = s.gone + uint64(len(s.entries))
	}
	j.mu.Unlock()
	slices.SortFunc(entries, func(a, b *entry) int { return int(int64(a.number - b.number)) })
	return entries, gone
}
