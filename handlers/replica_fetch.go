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

// This file handles follower fetches, which arrive on the inter-broker listener (rule REPL-16 in kafka-rules.md). They
// use Kafka's Fetch API with a fetch session, plus two rules that Kafka doesn't have. These rules make the partitions
// of a session independent of each other, and avoid any work for idle partitions:
//
//  - After the leader has sent records or an error for a partition, it sends nothing more for that partition until a
//     request lists the partition again, because the follower is still processing the response. If that request has the
//     same offset as before, the follower could not append the records.
//  - When a new request arrives, the leader immediately responds to the previous one, so that a follower can report its
//     new position without waiting for a long poll to end.
//
// A session watches its partitions until it is closed. A partition that changes is added to a queue, and a fetch reads
// only the queued partitions. The cost of a fetch therefore depends on how many partitions have changed, not on how
// many the follower replicates. All partitions are still read periodically, so that the leader records that the
// follower is caught up.
//
// Unlike a consumer's fetch, a parked follower fetch isn't completed early when the broker starts to shut down, because
// the follower would immediately send another one. It ends when its connection closes.
//
// The follower's position is always recorded for every partition that a request lists, even if the request's size limit
// leaves no space for the partition's records.

const (
	// highWatermarkLinger is how long the leader delays a response that has only a new high watermark, in case records
	// arrive that can be sent with it.
	highWatermarkLinger = 5 * time.Millisecond
	// maxReplicaWait caps the max_wait of a follower fetch.
	maxReplicaWait = 10 * time.Second
	// maxReplicaPartitions is the maximum number of partitions in a follower's session.
	maxReplicaPartitions = 1_000_000
	// maxIdleReadInterval is the maximum interval between two reads of an idle partition.
	maxIdleReadInterval = 3 * time.Second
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

// replicaFetch is one request of a session.
type replicaFetch struct {
	fetchCall
	deadline time.Time
}

// Wake is called when the partition has changed (replica.Watcher).
func (p *replicaPartition) Wake(_ int64, mayServe bool) {
	s := p.s
	if p.awaitingRequest.Load() || !s.enqueue(p, true) {
		return
	}
	// Respond on this goroutine if possible, which is cheaper than starting a new one.
	if mayServe && s.mu.TryLock() {
		defer s.mu.Unlock()
		s.onWakeLocked()
		return
	}
	s.h.Host.Go(s.onWake)
}

// enqueue puts a partition into the queue. If wake is set, it reports whether the caller must wake the parked request.
func (s *replicaSession) enqueue(p *replicaPartition, wake bool) bool {
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	if !p.queued {
		p.queued = true
		s.queue = append(s.queue, p)
	}
	wake = wake && !s.awake
	s.awake = s.awake || wake
	return wake
}

// replicaFetch handles another broker's fetch.
func (h *Handlers) replicaFetch(r *wire.Request, req *kmsg.FetchRequest, replica int32, brokerEpoch int64) {
	f := &replicaFetch{fetchCall: fetchCall{
		h: h, r: r, replicaID: replica, minBytes: int64(req.MinBytes), maxBytes: int64(req.MaxBytes),
		maxWait: min(time.Duration(req.MaxWaitMillis)*time.Millisecond, maxReplicaWait),
	}}
	s, code := h.replicas.open(h, r, req, replica)
	if code != 0 {
		f.respondError(code, nil)
		return
	}
	h.Replicas.RecordReplicaFetch(replica)
	s.handle(f, req, brokerEpoch)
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

// release completes the parked request, if there is one, with an empty response. s.mu is held.
func (s *replicaSession) release() {
	f := s.parked
	if f == nil {
		return
	}
	s.parked = nil
	s.timer.Stop()
	f.reply(s.id, nil)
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

// handle handles a request. It responds to the previous request, records the follower's fetch offsets from the new
// request, and then either responds to the new request or parks it.
func (s *replicaSession) handle(f *replicaFetch, req *kmsg.FetchRequest, brokerEpoch int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		f.respondError(kerr.FetchSessionIDNotFound.Code, nil)
		return
	case req.SessionEpoch > initialEpoch && req.SessionEpoch != s.epoch:
		f.respondError(kerr.InvalidFetchSessionEpoch.Code, nil)
		return
	}
	s.release()
	s.epoch = nextEpoch(max(req.SessionEpoch, initialEpoch))
	// If the follower has a new broker epoch, its position must be recorded again in every partition.
	registered := brokerEpoch != s.brokerEpoch
	s.brokerEpoch = brokerEpoch
	if !s.recordListed(req) {
		f.respondError(kerr.PolicyViolation.Code, nil)
		return
	}
	now := s.h.Now()
	if registered || !now.Before(s.refreshAt) {
		s.refreshAt = now.Add(s.idleReadInterval)
		for _, p := range s.all {
			if !p.awaitingRequest.Load() {
				p.listed = true
				s.enqueue(p, false)
			}
		}
	}
	f.deadline = now.Add(f.maxWait)
	s.tryComplete(f, now)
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

// onWake re-evaluates the parked request after a partition has changed or a timer has fired.
func (s *replicaSession) onWake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onWakeLocked()
}

// onWakeLocked is like onWake, for callers that hold s.mu.
func (s *replicaSession) onWakeLocked() {
	if f := s.parked; f != nil {
		s.tryComplete(f, s.h.Now())
	}
}

// tryComplete reads the queued partitions. It responds if there is enough data or the request has timed out, and
// otherwise parks the request. s.mu is held.
func (s *replicaSession) tryComplete(f *replicaFetch, now time.Time) {
	s.parked = nil
	for {
		rows, enough, rereadAt := s.readQueue(f, now)
		if enough || !now.Before(f.deadline) {
			if s.timer != nil {
				s.timer.Stop()
			}
			s.recordSent(rows, now)
			f.reply(s.id, rows)
			return
		}
		for i, p := range s.rowPartitions {
			rows[i].release()
			s.deferred = append(s.deferred, p)
		}
		if s.park(f, now, rereadAt) {
			return
		}
	}
}

// park parks a request until a partition changes or the request times out. If rereadAt is not zero, the request is
// woken no later than that. park returns false if a partition has already changed. s.mu is held.
func (s *replicaSession) park(f *replicaFetch, now, rereadAt time.Time) bool {
	s.queueMu.Lock()
	s.awake = len(s.queue) > 0
	awake := s.awake
	s.queueMu.Unlock()
	if awake {
		return false
	}
	s.parked = f
	wait := f.deadline.Sub(now)
	if !rereadAt.IsZero() {
		wait = max(min(wait, rereadAt.Sub(now)), 0)
	}
	if s.timer == nil {
		s.timer = s.h.Host.AfterFunc(wait, s.onWake)
	} else {
		s.timer.Reset(wait)
	}
	return true
}

// readQueue reads the queued partitions. It returns the response entries. enough reports whether the response should be
// sent now. If not, rereadAt is when to read again, or zero if the next read can wait until a partition changes. The
// partition of each entry is in s.rowPartitions. s.mu is held.
func (s *replicaSession) readQueue(f *replicaFetch, now time.Time) (rows []fetchRow, enough bool, rereadAt time.Time) {
	s.queueMu.Lock()
	queue := s.queue
	s.queue = s.spare[:0]
	for _, p := range queue {
		p.queued = false
	}
	s.queueMu.Unlock()
	if n := len(s.deferred); n > 0 { // the partitions in s.deferred have waited longer, so they come first
		s.deferred = append(s.deferred, queue...)
		queue, s.deferred = s.deferred, queue[:0]
	}
	s.pass++
	s.rowPartitions = s.rowPartitions[:0]
	l := replicaReadPass{s: s, left: f.maxBytes, atLeastOne: true, singlePartition: len(queue) == 1,
		throttledUntil: s.h.replicas.throttle(now)}
	for _, p := range queue {
		if p.removed || p.pass == s.pass || p.awaitingRequest.Load() {
			continue
		}
		p.pass = s.pass
		rows = l.read(p, rows)
	}
	clear(queue)
	s.spare = queue[:0]
	if l.throttled {
		rereadAt = time.UnixMilli(l.throttledUntil)
	}
	switch {
	case l.urgent || l.bytes > 0 && l.bytes >= f.minBytes:
		return rows, true, rereadAt
	case len(rows) == 0:
		return nil, false, rereadAt
	case s.lingerUntil.IsZero():
		s.lingerUntil = now.Add(highWatermarkLinger)
	case !now.Before(s.lingerUntil):
		return rows, true, rereadAt
	}
	if rereadAt.IsZero() || s.lingerUntil.Before(rereadAt) {
		rereadAt = s.lingerUntil
	}
	return rows, false, rereadAt
}

// replicaReadPass is the state of one pass over the queue.
type replicaReadPass struct {
	s               *replicaSession
	left, bytes     int64
	atLeastOne      bool
	singlePartition bool // the queue has only one partition
	urgent          bool // the response must not wait
	// throttledUntil is when throttled partitions may be read again, in Unix milliseconds, or 0 if they may be read now.
	throttledUntil int64
	throttled      bool // a partition was skipped because of throttling
}

// read records the follower's position in a partition, and reads from there. It appends a response entry if there is
// something to send.
func (l *replicaReadPass) read(p *replicaPartition, rows []fetchRow) []fetchRow {
	s := l.s
	if l.left <= 0 && !p.listed {
		s.deferred = append(s.deferred, p)
		return rows
	}
	row := fetchRow{request: &p.fetchPartition}
	if row.code = s.find(p); row.code == 0 {
		row.part = p.part
		held := l.throttledUntil > 0 && s.throttled(p)
		r := replica.ReplicaRead{
			ReplicaID: s.replica, ReplicaEpoch: s.brokerEpoch, Offset: p.offset, LogStart: p.logStart,
			ServesFrom: p.servesFrom, MaxBytes: min(int64(p.maxBytes), l.left),
			AtLeastOne: l.atLeastOne && !held, CurrentLeaderEpoch: p.currentLeaderEpoch, LastFetchedEpoch: p.lastFetchedEpoch,
			Again: p.refetching, SinglePartition: l.singlePartition,
		}
		if held {
			r.MaxBytes = 0
		}
		var err error
		row.read, err = p.part.ReadAsReplica(r)
		row.code = s.h.code(err)
		if err == nil && row.read.Diverging == nil && row.read.Records.Bytes == 0 && row.read.EndSegment > p.offset {
			s.deferred = append(s.deferred, p) // some records didn't fit; read them next time
			l.throttled = l.throttled || held
		}
	}
	p.listed, p.refetching = false, false
	switch {
	case row.code != 0 || row.read.Diverging != nil:
		l.urgent = true
	case row.read.Records.Bytes > 0:
		l.bytes += row.read.Records.Bytes
		l.left, l.atLeastOne = max(0, l.left-row.read.Records.Bytes), false
	case row.read.LogStartOffset != p.leaderStart:
		l.urgent = true
	case row.read.HighWatermark == p.highWatermark:
		return rows
	}
	s.rowPartitions = append(s.rowPartitions, p)
	return append(rows, row)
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

// reply sends the response.
func (f *replicaFetch) reply(session int32, rows []fetchRow) {
	f.r.ReplyBody(f.body(session, rows))
}

// throttle returns the time until which throttled partitions must wait, in Unix milliseconds, or 0 if they may be read
// now.
func (c *replicaSessions) throttle(now time.Time) int64 {
	if until := c.quota.Until(now.UnixMilli()); until > now.UnixMilli() {
		return until
	}
	return 0
}

// throttled reports whether sending this partition to the follower is throttled (KIP-73): the topic's
// leader.replication.throttled.replicas includes this broker, and the follower isn't in sync.
func (s *replicaSession) throttled(p *replicaPartition) bool {
	img := s.h.Metadata.Image()
	t := img.TopicByID(p.id)
	if t == nil || int(p.partition) >= len(t.Partitions) || slices.Contains(t.Partitions[p.partition].ISR, s.replica) {
		return false
	}
	return replica.ThrottledReplica(s.h.settings.throttledReplicas.Of(t.Name), p.partition, s.h.NodeID)
}
