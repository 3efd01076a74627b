package fetcher

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
)

// Fetcher is the state machine for replication from one leader. It tracks which of the leader's partitions this node
// follows and from which offset, their state in the leader's fetch session, and which of them are backing off. Its
// methods must not be called concurrently.
//
// It uses an incremental fetch session: a request lists only the partitions whose position changed. A fetch offset
// acknowledges all records below it, so a partition is listed again only after the records of its last response are
// appended (and synced, with fsync durability).
//
// Unlike in Kafka, the leader sends no more records for a partition until the partition is listed again. This makes the
// partitions of a session independent: while one is being appended to, the others continue.
//
// Up to fetchesInFlight requests are in flight. A fetch that is waiting on the leader for new records is called parked.
// The leader completes a parked fetch as soon as the next fetch arrives, so a long poll doesn't delay other partitions.
type Fetcher struct {
	cfg Config

	partitions map[Key]*followedPartition
	changed    []*followedPartition // partitions to list in the next request, in this order
	waiting    []*followedPartition // partitions that are backing off or throttled
	lookups    []*followedPartition // partitions that need a ListOffsets lookup after an out-of-range fetch
	forgotten  []Key                // partitions that are no longer followed, but still in the fetch session

	connected bool
	retryAt   int64 // earliest time of the next request, in milliseconds
	failures  int   // consecutive failures
	session   int32 // fetch session ID, or 0
	epoch     int32 // session epoch of the next request
	opening   bool  // a request that creates a session is in flight
	// urgent forces a fetch even if no partition has changed. The new fetch makes the leader complete the parked one,
	// which would otherwise delay an offset lookup.
	urgent bool

	serial   int64 // sequence number of the last fetch that was sent
	fetches  int   // fetches in flight
	inFlight []sentRequest

	request      kmsg.FetchRequest // request and response are reused across fetches
	response     kmsg.FetchResponse
	topicIndexes map[metadata.TopicID]int // index of each topic in a large request
}

// fetchesInFlight is how many fetches to one leader may be in flight.
const fetchesInFlight = 2

const (
	fetchVersion       = 18
	listOffsetsVersion = 9
)

// maxLinearSearchTopics is the largest number of topics in a request for which topics are looked up by linear search.
// Larger requests use a map.
const maxLinearSearchTopics = 16

// throttleCheckMillis is how often a throttled partition checks its quota, since the rate may be raised meanwhile.
const throttleCheckMillis = 1000

// minFetchBackoffMillis is the backoff after a first failure. It doubles up to replica.fetch.backoff.ms.
const minFetchBackoffMillis = 10

// Config configures a Fetcher.
type Config struct {
	// Self is this broker's ID. Leader is the ID of the broker to fetch from.
	Self, Leader int32
	// The replica.fetch.* configs.
	MaxWaitMillis, MinBytes, MaxBytes, ResponseMaxBytes int32
	BackoffMillis                                       int64
	// BrokerEpoch returns this broker's epoch according to the metadata (KIP-903).
	BrokerEpoch func() int64
	// Quota limits the rate of throttled partitions. If it is nil, there is no limit.
	Quota *replica.ReplicationQuota
}

// Settings returns the fetcher configuration for a broker's configs. The lower bounds prevent a follower from fetching
// in a busy loop.
func Settings(s *config.Static) Config {
	return Config{
		MaxWaitMillis:    int32(max(s.Int("replica.fetch.wait.max.ms"), minFetchBackoffMillis)),
		MinBytes:         int32(s.Int("replica.fetch.min.bytes")),
		MaxBytes:         int32(s.Int("replica.fetch.max.bytes")),
		ResponseMaxBytes: int32(s.Int("replica.fetch.response.max.bytes")),
		BackoffMillis:    max(s.Long("replica.fetch.backoff.ms"), minFetchBackoffMillis),
	}
}

// sentRequest is a request in flight.
type sentRequest struct {
	serial    int64 // sequence number of the fetch, or 0 for a lookup
	session   int32 // session ID in the request
	timestamp int64 // timestamp that a lookup asks for
	requested []lookupOf
}

func (r sentRequest) isLookup() bool { return r.serial == 0 }

// lookupOf identifies a partition in a lookup, with the generation for which the response is valid.
type lookupOf struct {
	key        Key
	generation int64
}

// New returns a disconnected fetcher without partitions.
func New(cfg Config) *Fetcher {
	return &Fetcher{cfg: cfg, partitions: map[Key]*followedPartition{}}
}

// Follow starts to replicate a partition from position at, the end of the local log. If the partition is already
// followed, its position is reset only if the leader epoch has changed or the partition has failed. A higher log start
// offset, or a change of the log's damage, is always passed on to the leader.
func (f *Fetcher) Follow(p *replica.Partition, at replica.FollowerPosition, throttled bool) {
	f.follow(p.Name(), p.TopicID(), positionOf(at), throttled)
}

// String describes the state of each partition.
func (f *Fetcher) String() string {
	var s strings.Builder
	fmt.Fprintf(&s, "session %d, %d in flight", f.session, len(f.inFlight))
	for _, p := range f.sorted() {
		fmt.Fprintf(&s, "; %v: state %d, fetch offset %d, leader epoch %d", p.tp, p.state, p.at.offset, p.at.leaderEpoch)
	}
	return s.String()
}

// Empty reports whether the fetcher has no partitions.
func (f *Fetcher) Empty() bool { return len(f.partitions) == 0 }

// Follows reports whether a partition is followed in the given leader epoch and hasn't failed.
func (f *Fetcher) Follows(key Key, leaderEpoch int32) bool {
	p := f.partitions[key]
	return p != nil && p.at.leaderEpoch == leaderEpoch && p.state != followedFailed
}

func (f *Fetcher) follow(tp storage.TopicPartition, topic metadata.TopicID, at position, throttled bool) {
	key := Key{topic, tp.Partition}
	p := f.partitions[key]
	if f.Follows(key, at.leaderEpoch) {
		p.throttled = throttled
		f.updateServedRange(p, at)
		return
	}

	if p == nil {
		p = &followedPartition{key: key, tp: tp}
		f.partitions[key] = p
		// If the partition was just unfollowed, the leader hasn't been told to forget it yet.
		if i := slices.Index(f.forgotten, key); i >= 0 {
			f.forgotten = slices.Delete(f.forgotten, i, i+1)
			p.inSession = true
		}
	}

	p.at = at
	p.throttled = throttled
	p.failures = 0
	p.firstListedIn = 0
	f.markChanged(p)
}

// updateServedRange passes a higher log start offset, or a change of the log's damage, on to the leader. It ignores a
// position with another log end offset, because only the result of a Work moves that.
func (f *Fetcher) updateServedRange(p *followedPartition, at position) {
	changed := at.logStart > p.at.logStart || at.servesFrom != p.at.servesFrom
	if !changed || at.offset != p.at.offset {
		return
	}

	p.at.logStart = max(at.logStart, p.at.logStart)
	p.at.servesFrom = at.servesFrom
	if p.state == followedRequested { // in the other states, it will be listed again anyway
		f.markChanged(p)
	}
}

// Unfollow stops following a partition and invalidates its work in progress.
func (f *Fetcher) Unfollow(key Key) {
	p := f.partitions[key]
	if p == nil {
		return
	}
	f.dequeue(p)
	delete(f.partitions, key)
	if p.inSession && f.session != 0 {
		f.forgotten = append(f.forgotten, key)
	}
}

// backoff returns how many milliseconds to wait after the given number of consecutive failures.
func (f *Fetcher) backoff(failures int) int64 {
	return min(f.cfg.BackoffMillis, minFetchBackoffMillis<<min(failures-1, 16))
}

// Connect records that a connection was established. It has no fetch session yet.
func (f *Fetcher) Connect() {
	f.connected = true
	f.discardInFlight()
}

// Disconnect records that a connection attempt failed or the connection closed. The responses in flight are lost. It
// returns the time at which to reconnect.
func (f *Fetcher) Disconnect(now int64) (retryAt int64) {
	f.discardInFlight()
	f.connected = false
	f.failures++
	f.retryAt = now + f.backoff(f.failures)
	return f.retryAt
}

// discardInFlight discards the session and all in-flight requests.
func (f *Fetcher) discardInFlight() {
	f.inFlight = f.inFlight[:0]
	f.fetches = 0
	f.opening = false
	f.urgent = false
	f.resetSession()

	for _, p := range f.sorted() {
		if p.state == followedLookup { // the response to the lookup will never arrive
			f.markChanged(p)
		}
	}
}

// resetSession makes the next request create a new session.
func (f *Fetcher) resetSession() {
	f.session, f.epoch = 0, 0
	f.forgotten = f.forgotten[:0]
	for _, p := range f.sorted() {
		p.inSession = false
		if p.state == followedRequested {
			f.markChanged(p)
		}
	}
}

// sorted lists the partitions in a fixed order, so that simulations are reproducible.
func (f *Fetcher) sorted() []*followedPartition {
	all := make([]*followedPartition, 0, len(f.partitions))
	for _, p := range f.partitions {
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b *followedPartition) int {
		if c := slices.Compare(a.key.topic[:], b.key.topic[:]); c != 0 {
			return c
		}
		return int(a.key.partition - b.key.partition)
	})
	return all
}

// Next returns the request to send now, or nil if there is none. wakeAt is when to call Next again if no other event
// occurs, or 0 for never. The request is valid until the next call.
func (f *Fetcher) Next(now int64) (req kmsg.Request, wakeAt int64) {
	f.requeueAfterBackoff(now)
	f.throttle(now)

	if f.connected {
		if now < f.retryAt {
			return nil, f.retryAt
		}
		if r := f.nextLookup(); r != nil {
			return r, 0
		}
		if f.mayFetch() {
			return f.nextFetch(), 0
		}
	}

	for _, p := range f.waiting {
		if wakeAt == 0 || p.retryAt < wakeAt {
			wakeAt = p.retryAt
		}
	}
	return nil, wakeAt
}

// requeueAfterBackoff queues the waiting partitions whose backoff has elapsed.
func (f *Fetcher) requeueAfterBackoff(now int64) {
	left := f.waiting[:0]
	for _, p := range f.waiting {
		if p.retryAt > now {
			left = append(left, p)
			continue
		}
		p.generation++
		p.state = followedChanged
		f.changed = append(f.changed, p)
	}
	clear(f.waiting[len(left):])
	f.waiting = left
}

// throttle makes throttled partitions wait while their quota is used up.
func (f *Fetcher) throttle(now int64) {
	until := f.cfg.Quota.Until(now)
	if until <= now {
		return
	}
	left := f.changed[:0]
	for _, p := range f.changed {
		if !p.throttled {
			left = append(left, p)
			continue
		}
		p.generation++
		p.state = followedWaiting
		p.retryAt = min(until, now+throttleCheckMillis)
		f.waiting = append(f.waiting, p)
	}
	clear(f.changed[len(left):])
	f.changed = left
}

// mayFetch reports whether to send a fetch now. The fetcher always keeps one fetch waiting on the leader. It sends a
// second one when a partition's position has changed or a partition was removed.
func (f *Fetcher) mayFetch() bool {
	switch {
	case f.opening || f.fetches >= fetchesInFlight:
		return false
	case f.session == 0: // a new session starts once the responses of the old one have arrived
		return f.fetches == 0 && len(f.changed) > 0
	case f.fetches == 0:
		return len(f.partitions) > 0 || len(f.forgotten) > 0
	}
	return len(f.changed) > 0 || len(f.forgotten) > 0 || f.urgent
}

// HasInFlight reports whether a request is in flight.
func (f *Fetcher) HasInFlight() bool { return len(f.inFlight) > 0 }
