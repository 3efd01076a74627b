package fetcher

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// Key identifies a partition in a fetch session.
type Key struct {
	topic     metadata.TopicID
	partition int32
}

// KeyOf returns the key of a topic's partition.
func KeyOf(topic metadata.TopicID, partition int32) Key { return Key{topic, partition} }

// followedPartition is a partition that this node follows.
type followedPartition struct {
	key       Key
	tp        storage.TopicPartition
	at        position
	throttled bool

	state         followedState
	inSession     bool  // the partition is in the leader's fetch session
	listedIn      int64 // sequence number of the fetch that listed the current position
	firstListedIn int64 // sequence number of the first fetch that listed it in this leader epoch, or 0
	// generation is incremented to invalidate pending responses and work in progress.
	generation  int64
	retryAt     int64 // when a waiting partition is fetched again, in milliseconds
	failures    int   // consecutive failures
	errorLogged bool  // the current error was logged; reset by the next success

	// leaderStart and leaderEnd are the leader's log start offset and log end offset, as returned by ListOffsets.
	leaderStart, leaderEnd int64
	leaderEndEpoch         int32
	// lookupsDone is how many of the two offset lookups (log start, then log end) have completed.
	lookupsDone    int
	lookupInFlight bool
}

// position is the end of a follower's log, where its next fetch starts.
type position struct {
	leaderEpoch      int32
	offset, logStart int64
	cleanedBelow     int64
	copiedFrom       replica.Compaction
	servesFrom       int64
	unconfirmed      int64
	rewindID         int64
	lastFetchedEpoch int32 // -1 if the log is empty
	skipsRemote      bool  // the local log should restart at the end of the remote (tiered) log
}

func positionOf(at replica.FollowerPosition) position {
	return position{
		leaderEpoch:      at.LeaderEpoch,
		offset:           at.Offset,
		logStart:         at.LogStart,
		cleanedBelow:     at.CleanedBelow,
		copiedFrom:       at.CopiedFrom,
		servesFrom:       at.ServesFrom,
		unconfirmed:      at.Unconfirmed,
		rewindID:         at.RewindID,
		lastFetchedEpoch: at.LastFetchedEpoch,
		skipsRemote:      at.SkipsRemote,
	}
}

// followedState is a partition's state in the fetch cycle: it is listed in a request, gets a response, and has its
// records appended.
type followedState int8

const (
	followedIdle      followedState = iota // not in any of the states below
	followedChanged                        // to be listed in the next request
	followedRequested                      // listed in a request; awaiting the leader's response
	followedBusy                           // its response is being processed
	followedWaiting                        // to be tried again later
	followedLookup                         // the leader's offset range is being looked up
	followedFailed                         // failed with a non-retriable error; not fetched until Follow is called again
)

// dequeue removes a partition from the list for its current state, and invalidates its work in progress.
func (f *Fetcher) dequeue(p *followedPartition) {
	p.generation++
	switch p.state {
	case followedChanged:
		f.changed = without(f.changed, p)
	case followedWaiting:
		f.waiting = without(f.waiting, p)
	case followedLookup:
		f.lookups = without(f.lookups, p)
	case followedIdle, followedRequested, followedBusy, followedFailed:
	}
	p.state = followedIdle
}

func without(list []*followedPartition, p *followedPartition) []*followedPartition {
	if i := slices.Index(list, p); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

// markChanged marks a partition to be listed in the next request.
func (f *Fetcher) markChanged(p *followedPartition) {
	if p.state == followedChanged {
		p.generation++
		return
	}
	f.dequeue(p)
	p.state = followedChanged
	f.changed = append(f.changed, p)
}

// delayPartition delays a partition's next fetch, with exponential backoff.
func (f *Fetcher) delayPartition(now int64, p *followedPartition) {
	f.dequeue(p)
	p.failures++
	p.state = followedWaiting
	p.retryAt = now + f.backoff(p.failures)
	f.waiting = append(f.waiting, p)
}

// markFailed stops fetching a partition, and has the next request remove it from the session.
func (f *Fetcher) markFailed(p *followedPartition) {
	if p.inSession && f.session != 0 {
		f.forgotten = append(f.forgotten, p.key)
		p.inSession = false
	}
	f.dequeue(p)
	p.state = followedFailed
}
