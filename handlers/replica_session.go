package handlers

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// replicaSessions holds the fetch sessions of followers, one per broker.
type replicaSessions struct {
	mu        sync.Mutex
	byReplica map[int32]*replicaSession

	quota replica.ReplicationQuota // limits throttled replicas to leader.replication.throttled.rate
}

// replicaSession is the fetch session of one follower. mu guards its fields, except for those that queueMu guards. mu
// is locked before queueMu. Wake may wait for queueMu, but never for mu.
type replicaSession struct {
	h                *Handlers
	replica          int32
	id               int32
	idleReadInterval time.Duration

	mu            sync.Mutex
	closed        bool
	epoch         int32 // expected epoch of the next request
	brokerEpoch   int64
	partitions    map[sessionKey]*replicaPartition
	all           []*replicaPartition // the same partitions, in a deterministic order
	deferred      []*replicaPartition // partitions to read next time, even without a change
	pass          uint64              // counts the calls of readQueue
	parked        *replicaFetch       // the parked request, or nil
	timer         coord.Alarm
	lingerUntil   time.Time           // when to send delayed high watermark updates; zero if there are none
	refreshAt     time.Time           // when to read all partitions again
	rowPartitions []*replicaPartition // the partition of each entry that readQueue returned

	queueMu sync.Mutex
	queue   []*replicaPartition // partitions that have changed
	spare   []*replicaPartition // an empty slice that is reused as the next queue
	awake   bool                // no request is parked, or it is already being woken
}

// replicaPartition is a partition in a follower's session.
type replicaPartition struct {
	s    *replicaSession
	at   int       // its index in s.all
	part Partition // nil until it is looked up, and after an error

	// What the follower has reported.
	fetchPartition
	logStart                int64 // the follower's log start offset
	servesFrom, unconfirmed int64 // see replica.ReplicaRead
	rewindID                int64
	namesRewind             bool

	// What was last sent to the follower, or -1 if the next response must include the partition.
	highWatermark, leaderStart int64

	pass            uint64      // the last replicaSession.pass in which it was read
	listed          bool        // a request has listed the partition, but the follower's position isn't recorded yet
	sent            bool        // records were sent, and no request has listed the partition since
	refetching      bool        // the follower fetches the same records again, because it couldn't append them
	removed         bool        // the partition has left the session, but may still be in its queue
	awaitingRequest atomic.Bool // nothing is sent until a request lists the partition; written under s.mu

	queued bool // guarded by s.queueMu
}

// open finds the session of a request, or creates one. A nonzero code is a top-level error.
func (c *replicaSessions) open(h *Handlers, r *wire.Request, req *kmsg.FetchRequest,
	replicaID int32) (s *replicaSession, code int16) {
	if req.SessionEpoch > initialEpoch {
		c.mu.Lock()
		defer c.mu.Unlock()
		s = c.byReplica[replicaID]
		if s == nil || s.id != req.SessionID {
			return nil, kerr.FetchSessionIDNotFound.Code
		}
		return s, 0
	}

	// The sender isn't a broker, or its registration hasn't reached this broker's metadata yet.
	if h.Metadata.Image().Broker(replicaID) == nil {
		return nil, kerr.BrokerIDNotRegistered.Code
	}
	return c.create(h, r.Conn, replicaID), 0
}

// create creates a session that replaces the follower's previous one, and that is closed with the connection.
func (c *replicaSessions) create(h *Handlers, conn *wire.Conn, replicaID int32) *replicaSession {
	// Idle partitions are read well within replica.lag.time.max.ms, after which the follower would leave their ISRs.
	idleReadInterval := min(maxIdleReadInterval, h.settings.replicaLagMax/4)
	s := &replicaSession{
		h:                h,
		replica:          replicaID,
		id:               rand.Int32N(math.MaxInt32-1) + 1,
		idleReadInterval: idleReadInterval,
		partitions:       map[sessionKey]*replicaPartition{},
		refreshAt:        h.Now().Add(idleReadInterval),
		awake:            true,
	}

	c.mu.Lock()
	previous := c.byReplica[replicaID]
	if c.byReplica == nil {
		c.byReplica = map[int32]*replicaSession{}
	}
	c.byReplica[replicaID] = s
	c.mu.Unlock()
	if previous != nil {
		previous.close()
	}

	conn.OnClose(func() {
		c.mu.Lock()
		if c.byReplica[replicaID] == s {
			delete(c.byReplica, replicaID)
		}
		c.mu.Unlock()
		s.close()
	})
	return s
}

// close closes a session. A parked request gets a response, since its connection may still be open.
func (s *replicaSession) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	for _, p := range slices.Backward(s.all) { // backward, because remove moves the last element
		s.remove(p)
	}
	s.completeParked()
}

// recordListed adds, updates and removes the partitions that a request lists, and queues them to be read. It returns
// false if the session would exceed maxReplicaPartitions. s.mu is held.
func (s *replicaSession) recordListed(req *kmsg.FetchRequest) bool {
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			listed := &t.Partitions[j]
			fp := requestedPartition(t, listed)
			p := s.partitions[fp.key()]
			if p == nil {
				if len(s.partitions) >= maxReplicaPartitions {
					return false
				}
				p = &replicaPartition{s: s, at: len(s.all), highWatermark: -1, leaderStart: -1}
				s.partitions[fp.key()] = p
				s.all = append(s.all, p)
			}
			p.applyRequest(&fp, listed)
			s.enqueue(p, false)
		}
	}

	for _, t := range req.ForgottenTopics {
		for _, partition := range t.Partitions {
			if p := s.partitions[sessionKey{t.Topic, t.TopicID, partition}]; p != nil {
				s.remove(p)
			}
		}
	}
	return true
}

// applyRequest stores what a request reports for the partition. s.mu is held.
func (p *replicaPartition) applyRequest(fp *fetchPartition, listed *kmsg.FetchRequestTopicPartition) {
	logStart := listed.LogStartOffset
	servesFrom, unconfirmed := replica.DecodeOwnFields(listed.ReplicaDirectoryID)

	sameEpoch := p.currentLeaderEpoch == fp.currentLeaderEpoch
	if !sameEpoch {
		p.highWatermark, p.leaderStart = -1, -1
	}

	// If a follower requests the same offset again, it has usually failed to append the records that were sent. If its log
	// start offset or gaps have changed, however, it may have sent this request before it received those records.
	sameLog := p.offset == fp.offset && p.logStart == logStart && p.servesFrom == servesFrom
	p.refetching = p.sent && sameEpoch && sameLog

	p.fetchPartition = *fp
	p.logStart = logStart
	p.servesFrom = servesFrom
	p.unconfirmed = unconfirmed
	p.rewindID, p.namesRewind = replica.DecodeRewindID(listed.HighWatermark)

	p.listed = true
	p.sent = false
	p.awaitingRequest.Store(false)
}

// find looks up the partition and starts watching it, unless that has been done. s.mu is held.
func (s *replicaSession) find(p *replicaPartition) (code int16) {
	if p.part != nil {
		return 0
	}
	t := s.h.Metadata.Image().TopicByID(p.id)
	if t == nil {
		return kerr.UnknownTopicID.Code
	}
	part, err := s.h.Partitions.Partition(t.Name, p.partition)
	switch {
	case err != nil:
		return s.h.code(err)
	case part.TopicID() != p.id: // the topic was re-created
		return kerr.InconsistentTopicID.Code
	}
	p.part = part
	part.WatchEnd(p)
	return 0
}

// remove removes a partition from the session. s.mu is held.
func (s *replicaSession) remove(p *replicaPartition) {
	p.removed = true
	p.awaitingRequest.Store(true) // makes Wake ignore it
	delete(s.partitions, p.key())

	// Fill its place with the last partition.
	last := s.all[len(s.all)-1]
	last.at = p.at
	s.all[p.at] = last
	s.all = slices.Delete(s.all, len(s.all)-1, len(s.all))

	p.drop()
}

// drop stops watching the partition. The partition is looked up again when a request next lists it.
func (p *replicaPartition) drop() {
	if p.part != nil {
		p.part.UnwatchEnd(p)
		p.part = nil
	}
}

// recordSent records what the response sends to the follower. s.mu is held.
func (s *replicaSession) recordSent(rows []fetchRow, now time.Time) {
	s.lingerUntil = time.Time{}
	for i, p := range s.rowPartitions {
		row := &rows[i]
		failed, diverged := row.code != 0, row.read.Diverging != nil
		p.sent = row.hasRecords()
		if failed || diverged || p.sent {
			p.awaitingRequest.Store(true) // the follower must process this entry first
		}

		if failed {
			p.highWatermark, p.leaderStart = -1, -1
			p.drop()
			continue
		}
		p.highWatermark, p.leaderStart = row.read.HighWatermark, row.read.LogStartOffset
		if diverged {
			p.highWatermark = -1
		}

		if p.sent && s.h.replicas.quota.Limited() && s.throttled(p) {
			s.h.replicas.quota.Take(now.UnixMilli(), row.read.Records.Bytes)
		}
	}
}
