package clients

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// A window covers the current period and those before it: the last 50 to 60 seconds.
const (
	period  = 10 * time.Second
	periods = 6
)

// window has a value for each period, the current one first.
type window [periods]int64

// shift ends some periods.
func (w *window) shift(ended int) {
	copy(w[ended:], w[:])
	clear(w[:ended])
}

func (w *window) sum() (total int64) {
	for _, n := range w {
		total += n
	}
	return total
}

// direction tells produced from fetched bytes.
type direction uint8

const (
	produced direction = iota
	fetched
)

// traffic has a client's bytes in one topic, by direction.
type traffic [2]window

func (t *traffic) shift(ended int) {
	t[produced].shift(ended)
	t[fetched].shift(ended)
}

func (t *traffic) bytes() Bytes { return Bytes{Produced: t[produced].sum(), Fetched: t[fetched].sum()} }

// row is a client in a Table.
type row struct {
	key   Key
	pairs *atomic.Int64 // Table.pairs

	// Table.mu guards these.
	connections int
	departure   *list.Element // its place among the rows without a connection, or nil
	// lastRead and software are those of the connections that have left.
	lastRead time.Time
	software Software

	// mu guards the rest. No lock is taken while it is held.
	mu sync.Mutex
	// latest is the entry of topics for latestTopic, or nil. It spares most requests the lookup.
	latest      *traffic
	latestTopic [16]byte
	topics      map[[16]byte]*traffic
	otherTopics traffic // beyond maxPairs
	throttles   window  // the longest throttle time, in milliseconds
	failure     *Failure
	released    bool // the table no longer has the row
}

// trafficIn returns where to count a topic's bytes. r.mu must be held.
func (r *row) trafficIn(topic [16]byte) *traffic {
	t := r.topics[topic]
	if t == nil {
		if r.released || !r.reservePair() {
			return &r.otherTopics
		}
		if r.topics == nil {
			r.topics = map[[16]byte]*traffic{}
		}
		t = new(traffic)
		r.topics[topic] = t
	}
	r.latest, r.latestTopic = t, topic
	return t
}

func (r *row) reservePair() bool {
	for {
		used := r.pairs.Load()
		if used >= maxPairs {
			return false
		}
		if r.pairs.CompareAndSwap(used, used+1) {
			return true
		}
	}
}

// shift ends some periods, and frees the pairs that have no traffic left.
func (r *row) shift(ended int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.otherTopics.shift(ended)
	r.throttles.shift(ended)

	before := len(r.topics)
	for topic, t := range r.topics {
		t.shift(ended)
		if *t == (traffic{}) {
			delete(r.topics, topic)
		}
	}
	if len(r.topics) == before {
		return
	}
	r.pairs.Add(int64(len(r.topics) - before))

	// A map never shrinks, and neither does its clone.
	remaining := make(map[[16]byte]*traffic, len(r.topics))
	for topic, t := range r.topics {
		remaining[topic] = t
	}
	r.topics, r.latest = remaining, nil
}

// release frees the pairs of a row that is removed. A response may still be about to count in it.
func (r *row) release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pairs.Add(-int64(len(r.topics)))
	r.topics, r.latest, r.released = nil, nil, true
}

func (r *row) hasFailed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure != nil
}

// noteLeaving keeps what a connection knows about its client. Table.mu must be held.
func (r *row) noteLeaving(l *Link) {
	if read := l.conn.LastRead(); read.After(r.lastRead) {
		r.lastRead = read
	}
	r.software = l.Software()
}

// describe returns the client, without what its open connections know. Table.mu must be held.
func (r *row) describe(topicName func([16]byte) string) Client {
	c := Client{Principal: r.key.Principal, ClientID: r.key.ClientID, Connections: r.connections,
		Software: []Software{}, Topics: []Topic{}}
	if r.key.Host.IsValid() {
		c.Host = r.key.Host.String()
	}
	c.noteSeen(r.lastRead)
	if r.connections == 0 {
		c.addSoftware(r.software)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	c.LastFailure = r.failure
	for _, millis := range r.throttles {
		c.ThrottleMillis = max(c.ThrottleMillis, millis)
	}
	for id, t := range r.topics {
		if name := topicName(id); name != "" {
			c.Topics = append(c.Topics, Topic{Name: name, Bytes: t.bytes()})
		}
	}
	c.OtherTopics = r.otherTopics.bytes()
	c.sumUp()
	return c
}
