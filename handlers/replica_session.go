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
	fetchPartition
	s        *replicaSession
	at       int       // its index in s.all
	part     Partition // nil until it is looked up, and after an error
	logStart int64     // the follower's log start offset
	// servesFrom is replica.ReplicaRead.ServesFrom.
	servesFrom int64

	highWatermark, leaderStart int64 // the values last sent to the follower
	listed                     bool  // a request has listed the partition, but the follower's position isn't recorded yet
	sent                       bool  // records were sent, and no request has listed the partition since
	refetching                 bool  // the follower fetches the same records again, because it couldn't append them
	removed                    bool
	pass                       uint64      // the last replicaSession.pass in which it was read
	awaitingRequest            atomic.Bool // nothing is sent until a request lists the partition; written under s.mu

	queued bool // guarded by s.queueMu
}

// open finds the session of a request, or creates one. A session is closed with the connection that created it.
func (c *replicaSessions) open(h *Handlers, r *wire.Request, req *kmsg.FetchRequest, replica int32) (s *replicaSession,
	code int16) {
	if req.SessionEpoch > initialEpoch {
		c.mu.Lock()
		defer c.mu.Unlock()
		s = c.byReplica[replica]
		if s == nil || s.id != req.SessionID {
			return nil, kerr.FetchSessionIDNotFound.Code
		}
		return s, 0
	}
	// The sender isn't a broker, or its registration hasn't reached this broker's metadata yet.
	if h.Metadata.Image().Broker(replica) == nil {
		return nil, kerr.BrokerIDNotRegistered.Code
	}
	s = &replicaSession{h: h, replica: replica, id: rand.Int32N(math.MaxInt32-1) + 1,
		partitions: map[sessionKey]*replicaPartition{}, awake: true}
	s.idleReadInterval = min(maxIdleReadInterval, h.settings.replicaLagMax/4)
	s.refreshAt = h.Now().Add(s.idleReadInterval)
	c.mu.Lock()
	old := c.byReplica[replica]
	if c.byReplica == nil {
		c.byReplica = map[int32]*replicaSession{}
	}
	c.byReplica[replica] = s
	c.mu.Unlock()
	if old != nil {
		old.close()
	}
	r.Conn.OnClose(func() {
		c.mu.Lock()
		if c.byReplica[replica] == s {
			delete(c.byReplica, replica)
		}
		c.mu.Unlock()
		s.close()
	})
	return s, 0
}

// close closes a session. A parked request gets a response, since its connection may still be open.
func (s *replicaSession) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	for _, p := range slices.Backward(s.all) {
		s.remove(p)
	}
	s.release()
}

// recordListed records the partitions that a request lists. It returns false if the session would exceed
// maxReplicaPartitions. s.mu is held.
func (s *replicaSession) recordListed(req *kmsg.FetchRequest) bool {
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			fp := requestedPartition(t, &t.Partitions[j])
			p := s.partitions[fp.key()]
			if p == nil {
				if len(s.partitions) >= maxReplicaPartitions {
					return false
				}
				p = &replicaPartition{s: s, at: len(s.all), highWatermark: -1, leaderStart: -1}
				s.partitions[fp.key()], s.all = p, append(s.all, p)
			} else if p.currentLeaderEpoch != fp.currentLeaderEpoch {
				p.highWatermark, p.leaderStart = -1, -1
			}
			// If a follower requests the same offset again, it has usually failed to append the records that were sent. If its
			// log start offset or gaps have changed, however, it may have sent this request before it received those records.
			logStart := t.Partitions[j].LogStartOffset
			servesFrom := replica.DecodeServesFrom(t.Partitions[j].ReplicaDirectoryID)
			p.refetching = p.sent && p.offset == fp.offset && p.logStart == logStart && p.servesFrom == servesFrom &&
				p.currentLeaderEpoch == fp.currentLeaderEpoch
			p.fetchPartition, p.logStart, p.listed, p.sent = fp, logStart, true, false
			p.servesFrom = servesFrom
			p.awaitingRequest.Store(false)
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

// find looks up the partition and starts watching it.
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

func (s *replicaSession) remove(p *replicaPartition) {
	p.removed = true
	p.awaitingRequest.Store(true)
	delete(s.partitions, p.key())
	last := len(s.all) - 1
	s.all[p.at], s.all[last].at = s.all[last], p.at
	s.all = slices.Delete(s.all, last, last+1)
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
		if row.code != 0 || row.read.Diverging != nil || row.read.Records.Bytes > 0 {
			p.awaitingRequest.Store(true)
		}
		p.sent = row.code == 0 && row.read.Records.Bytes > 0
		if row.code != 0 {
			p.highWatermark, p.leaderStart = -1, -1
			p.drop()
			continue
		}
		p.highWatermark, p.leaderStart = row.read.HighWatermark, row.read.LogStartOffset
		if row.read.Diverging != nil {
			p.highWatermark = -1
		}
		if row.read.Records.Bytes > 0 && s.h.replicas.quota.Limited() && s.throttled(p) {
			s.h.replicas.quota.Take(now.UnixMilli(), row.read.Records.Bytes)
		}
	}
}
