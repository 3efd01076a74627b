package handlers

import (
	"time"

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
//
// This file has the course of a request, replica_session.go the state that lasts between requests, and replica_read.go
// the reading of the queued partitions.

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

// replicaFetch is one request of a session.
type replicaFetch struct {
	fetchCall
	deadline time.Time
}

// Wake is called when the partition has changed (replica.Watcher).
func (p *replicaPartition) Wake(_ int64, mayServe bool) {
	s := p.s
	if p.awaitingRequest.Load() {
		return // the request that lists the partition will queue it
	}
	if mustWake := s.enqueue(p, true); !mustWake {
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

	if !wake || s.awake {
		return false
	}
	s.awake = true
	return true
}

// replicaFetch handles another broker's fetch.
func (h *Handlers) replicaFetch(r *wire.Request, req *kmsg.FetchRequest, replicaID int32, brokerEpoch int64) {
	f := &replicaFetch{fetchCall: fetchCall{
		h:         h,
		r:         r,
		replicaID: replicaID,
		minBytes:  int64(req.MinBytes),
		maxBytes:  int64(req.MaxBytes),
		maxWait:   min(time.Duration(req.MaxWaitMillis)*time.Millisecond, maxReplicaWait),
	}}

	s, code := h.replicas.open(h, r, req, replicaID)
	if code != 0 {
		f.respondError(code, nil)
		return
	}
	h.Replicas.RecordReplicaFetch(replicaID)
	s.handle(f, req, brokerEpoch)
}

// completeParked completes the parked request, if there is one, with an empty response. s.mu is held.
func (s *replicaSession) completeParked() {
	f := s.parked
	if f == nil {
		return
	}
	s.parked = nil
	s.timer.Stop()
	f.reply(s.id, nil)
}

// handle handles a request. It responds to the previous request, records the follower's fetch offsets from the new
// request, and then either responds to the new request or parks it.
func (s *replicaSession) handle(f *replicaFetch, req *kmsg.FetchRequest, brokerEpoch int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		f.respondError(kerr.FetchSessionIDNotFound.Code, nil)
		return
	}
	if req.SessionEpoch > initialEpoch && req.SessionEpoch != s.epoch {
		f.respondError(kerr.InvalidFetchSessionEpoch.Code, nil)
		return
	}

	s.completeParked()
	s.epoch = nextEpoch(max(req.SessionEpoch, initialEpoch))
	newBrokerEpoch := brokerEpoch != s.brokerEpoch
	s.brokerEpoch = brokerEpoch
	if !s.recordListed(req) {
		f.respondError(kerr.PolicyViolation.Code, nil)
		return
	}

	// The follower's position must be recorded again in every partition if it has a new broker epoch, and periodically, so
	// that it counts as caught up in the idle ones.
	now := s.h.Now()
	if newBrokerEpoch || !now.Before(s.refreshAt) {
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
		expired := !now.Before(f.deadline)
		if enough || expired {
			if s.timer != nil {
				s.timer.Stop()
			}
			s.recordSent(rows, now)
			f.reply(s.id, rows)
			return
		}

		// The entries aren't sent yet, so their partitions must be read again even if they don't change.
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
	changed := len(s.queue) > 0
	s.awake = changed
	s.queueMu.Unlock()
	if changed {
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

// reply sends the response.
func (f *replicaFetch) reply(session int32, rows []fetchRow) {
	f.r.ReplyBody(f.body(session, rows))
}
