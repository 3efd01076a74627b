package handlers

import (
	"container/list"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Fetch sessions (KIP-227): the broker caches the partitions that a client fetches. A request then lists only the
// partitions that changed, and the response lists only the partitions that have updates. A session isn't tied to a
// connection, so a client can continue it after reconnecting (rule SESS-14 in kafka-rules.md).

const (
	finalEpoch   int32 = -1 // the request has no session, or closes it
	initialEpoch int32 = 0  // the request opens a session

	// sessionEvictionAge is how long a session must be idle before a new session may evict it (SESS-11).
	sessionEvictionAge = 2 * time.Minute
	// maxSessionPartitions limits the total number of partitions in all sessions. A fetch that would exceed the limit is
	// still served, but without a session.
	maxSessionPartitions = 300_000
	// maxSessionTopicName is the longest topic name that a session stores. Longer names are not valid topic names.
	maxSessionTopicName = 249
)

// sessionKey identifies a partition in a request: by topic ID from v13 on, before that by name.
type sessionKey struct {
	topic     string
	id        metadata.TopicID
	partition int32
}

// fetchSession is one session. mu guards its fields, except for those that fetchSessionCache.mu guards.
type fetchSession struct {
	host    Host
	id      int32
	byID    bool
	created time.Time

	// fetchSessionCache.mu guards the fields in this block.
	size      int // this session's share of the total in fetchSessionCache.partitions
	lastUsed  time.Time
	used      *list.Element
	evictable bool // the session was older than sessionEvictionAge when last used, so a larger session may evict it

	mu    sync.Mutex
	epoch int32 // expected epoch of the next request
	sessionPartitions
	// parked is the session's parked request, if any. Only one is allowed, because a small incremental request can wait on
	// thousands of partitions and so use a lot of memory.
	parked     *parkedFetch
	fullReadAt time.Time // when a fetch has to read the idle partitions again
	dropped    bool      // the session is no longer in the cache
}

// fetchContext describes how a fetch uses sessions.
type fetchContext struct {
	h       *Handlers
	session *fetchSession // nil unless the fetch is incremental
	epoch   int32         // the session must still have this epoch when the response is sent
	creates bool          // the fetch opens a session
	byID    bool
	// skipsIdle is true if the fetch has started without some of its session's partitions.
	skipsIdle bool
}

func nextEpoch(epoch int32) int32 {
	if epoch == math.MaxInt32 {
		return 1 // after an overflow, the epoch wraps around to 1 (SESS-07)
	}
	return epoch + 1
}

// openSession finds the session of a request, applies the request's changes to it, and returns the partitions to read.
// A nonzero code is a top-level error.
func (f *fetchCall) openSession(req *kmsg.FetchRequest, img *metadata.Image) (requested []fetchPartition, code int16) {
	f.ctx = fetchContext{h: f.h, byID: req.Version >= fetchTopicIDsSince}
	supportsSessions := req.Version >= fetchSessionsSince
	incremental := supportsSessions && req.SessionEpoch != initialEpoch && req.SessionEpoch != finalEpoch
	if incremental {
		return f.continueSession(req, img)
	}

	// A full fetch closes the session that it names (SESS-02, SESS-03). A new one is created with the response, whose
	// offsets it must remember.
	if req.SessionID != 0 {
		f.h.fetches.remove(req.SessionID)
	}
	f.ctx.creates = supportsSessions && req.SessionEpoch == initialEpoch
	return f.fullFetch(req), 0
}

// continueSession is openSession for an incremental fetch.
func (f *fetchCall) continueSession(req *kmsg.FetchRequest, img *metadata.Image) ([]fetchPartition, int16) {
	cache := &f.h.fetches
	s := cache.find(req.SessionID)
	if s == nil {
		return nil, kerr.FetchSessionIDNotFound.Code
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != req.SessionEpoch {
		return nil, kerr.InvalidFetchSessionEpoch.Code
	}
	if s.byID != f.ctx.byID {
		return nil, kerr.FetchSessionTopicIDError.Code // see rule SESS-06 in kafka-rules.md
	}

	if !s.update(req) {
		cache.remove(s.id)
		return nil, kerr.FetchSessionIDNotFound.Code
	}
	if len(s.partitions) == 0 { // a session without partitions is closed (SESS-10)
		cache.remove(s.id)
		return f.fullFetch(req), 0
	}
	now := f.h.Now()
	if !cache.touch(s, len(s.partitions), now) {
		return nil, kerr.FetchSessionIDNotFound.Code
	}

	// This request becomes the session's latest one.
	s.epoch = nextEpoch(s.epoch)
	f.ctx.session, f.ctx.epoch = s, s.epoch
	if s.parked != nil {
		// Reject the session's earlier request. This needs a goroutine, because superseded locks s.mu, which is held here.
		f.h.Host.Go(s.parked.superseded)
		s.parked = nil
	}

	// Only a consumer's fetch that can wait leaves out the idle partitions (fetch_session_idle.go).
	maySkipIdle := f.maxWait > 0 && f.replicaID == consumerReplica && now.Before(s.fullReadAt)
	if !maySkipIdle {
		s.fullReadAt = now.Add(fullReadInterval)
		s.activateAll()
	}
	requested := s.takeActive(img)
	f.ctx.skipsIdle = len(requested) < len(s.partitions)
	return requested, 0
}

// fullFetch lists the partitions in a request. If a partition is listed more than once, it keeps the position of its
// first occurrence and gets the values of its last.
func (f *fetchCall) fullFetch(req *kmsg.FetchRequest) []fetchPartition {
	n := 0
	for i := range req.Topics {
		n += len(req.Topics[i].Partitions)
	}
	requested := f.newRequested(n)

	topicNumbers := map[sessionKey]int32{}
	for i := range req.Topics {
		t := &req.Topics[i]
		topic := sessionKey{topic: t.Topic, id: t.TopicID}
		number, seen := topicNumbers[topic]
		if !seen && len(t.Partitions) > 0 {
			number = int32(i)
			topicNumbers[topic] = number
		}

		for j := range t.Partitions {
			fp := requestedPartition(t, &t.Partitions[j])
			if at := f.earlierOccurrence(requested, number, &fp); at >= 0 {
				requested[at] = fp
			} else {
				requested = append(requested, fp)
			}
		}
	}
	return requested
}

// earlierOccurrence returns the index of p in requested. If it returns -1, the caller must append p. A small request is
// searched linearly, which allocates nothing.
func (f *fetchCall) earlierOccurrence(requested []fetchPartition, topicNumber int32, p *fetchPartition) int {
	if f.buffers != nil {
		key := [2]int32{topicNumber, p.partition}
		if at, ok := f.buffers.indexes[key]; ok {
			return at
		}
		f.buffers.indexes[key] = len(requested)
		return -1
	}
	return slices.IndexFunc(requested, func(other fetchPartition) bool {
		return other.partition == p.partition && sameTopic(&other, p)
	})
}

func requestedPartition(t *kmsg.FetchRequestTopic, p *kmsg.FetchRequestTopicPartition) fetchPartition {
	return fetchPartition{
		topic: t.Topic, id: t.TopicID, partition: p.Partition, offset: p.FetchOffset, maxBytes: p.PartitionMaxBytes,
		currentLeaderEpoch: p.CurrentLeaderEpoch, lastFetchedEpoch: p.LastFetchedEpoch,
	}
}

func (p *fetchPartition) key() sessionKey { return sessionKey{p.topic, p.id, p.partition} }

// update applies a request to the session: it adds, changes and removes partitions (SESS-04). It returns false if a
// topic name is too long. The session's mutex must be held.
func (s *fetchSession) update(req *kmsg.FetchRequest) bool {
	for i := range req.Topics {
		t := &req.Topics[i]
		if len(t.Topic) > maxSessionTopicName {
			return false
		}
		for j := range t.Partitions {
			fp := requestedPartition(t, &t.Partitions[j])
			if at := s.find(fp.topic, fp.id, fp.partition); at >= 0 {
				s.order[at].applyRequest(&fp)
				s.activate(&s.order[at])
				continue
			}
			s.add(&fp)
		}
	}

	for _, t := range req.ForgottenTopics {
		for _, partition := range t.Partitions {
			if at := s.find(t.Topic, t.TopicID, partition); at >= 0 {
				s.remove(at)
			}
		}
	}
	s.compact()
	return true
}

// finish records a response in the fetch's session, or creates the session. It returns the entries that the response
// must include, and its session ID. A nonzero code is a top-level error.
func (c *fetchContext) finish(rows []fetchRow) (included []fetchRow, sessionID int32, code int16) {
	switch {
	case c.session != nil:
		return c.session.finish(c.epoch, rows)
	case c.creates:
		return rows, c.h.fetches.create(c, rows), 0
	default:
		return rows, 0, 0
	}
}

// setParked records that p is waiting. It returns false if a later request of the session has arrived.
func (c *fetchContext) setParked(p *parkedFetch) bool {
	if c.session == nil {
		return true
	}
	c.session.mu.Lock()
	defer c.session.mu.Unlock()
	if c.session.epoch != c.epoch {
		return false
	}
	c.session.parked = p
	return true
}

// clearParked records that p is no longer waiting.
func (c *fetchContext) clearParked(p *parkedFetch) {
	if c.session == nil {
		return
	}
	c.session.mu.Lock()
	defer c.session.mu.Unlock()
	if c.session.parked == p {
		c.session.parked = nil
	}
}

// finish is fetchContext.finish for an incremental fetch, whose response omits the partitions without changes
// (SESS-08). The result reuses the memory of rows.
func (s *fetchSession) finish(epoch int32, rows []fetchRow) (included []fetchRow, sessionID int32, code int16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != epoch { // a newer request has arrived for this session (SESS-13)
		return nil, 0, kerr.InvalidFetchSessionEpoch.Code
	}

	included = rows[:0]
	var withRecords []int // indexes into s.order
	for _, row := range rows {
		at := s.find(row.request.topic, row.request.id, row.request.partition)
		if at < 0 {
			included = append(included, row)
			continue
		}

		p := &s.order[at]
		s.updateActivity(p, &row)
		if p.recordSent(&row) {
			included = append(included, row)
		} else {
			row.release()
		}
		if row.hasRecords() {
			withRecords = append(withRecords, at)
		}
	}

	// The next fetch reads these partitions last, so that they can't use up max_bytes every time (FETCH-35).
	for _, at := range withRecords {
		s.moveToEnd(at)
	}
	s.compact()
	return included, s.id, 0
}
