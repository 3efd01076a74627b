package handlers

import (
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
)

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
