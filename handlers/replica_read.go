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
	queue := s.takeQueue()
	s.pass++
	s.rowPartitions = s.rowPartitions[:0]
	pass := replicaReadPass{
		s:               s,
		bytesLeft:       f.maxBytes,
		atLeastOne:      true,
		singlePartition: len(queue) == 1,
		throttledUntil:  s.h.replicas.throttle(now),
	}
	for _, p := range queue {
		alreadyRead := p.pass == s.pass // a partition can be both deferred and queued
		if alreadyRead || p.removed || p.awaitingRequest.Load() {
			continue
		}
		p.pass = s.pass
		rows = pass.read(p, rows)
	}
	clear(queue)
	s.spare = queue[:0]

	if pass.throttled {
		rereadAt = time.UnixMilli(pass.throttledUntil)
	}
	enoughRecords := pass.bytes > 0 && pass.bytes >= f.minBytes
	if enoughRecords || pass.urgent {
		return rows, true, rereadAt
	}
	if len(rows) == 0 {
		return nil, false, rereadAt
	}

	// There are only new high watermarks, or fewer records than min_bytes. They wait for highWatermarkLinger.
	if s.lingerUntil.IsZero() {
		s.lingerUntil = now.Add(highWatermarkLinger)
	}
	if !now.Before(s.lingerUntil) {
		return rows, true, rereadAt
	}
	if rereadAt.IsZero() || s.lingerUntil.Before(rereadAt) {
		rereadAt = s.lingerUntil
	}
	return rows, false, rereadAt
}

// takeQueue returns the deferred and the queued partitions, and leaves both lists empty. s.mu is held.
func (s *replicaSession) takeQueue() []*replicaPartition {
	s.queueMu.Lock()
	queued := s.queue
	s.queue = s.spare[:0]
	for _, p := range queued {
		p.queued = false
	}
	s.queueMu.Unlock()

	if len(s.deferred) == 0 {
		return queued
	}
	all := append(s.deferred, queued...) // the deferred partitions have waited longer, so they come first
	s.deferred = queued[:0]              // reuses the memory
	return all
}

// replicaReadPass is the state of one pass over the queue.
type replicaReadPass struct {
	s               *replicaSession
	bytes           int64 // bytes of the records that were read
	bytesLeft       int64 // what remains of the request's max_bytes
	atLeastOne      bool  // no partition has had records yet, so one batch may exceed the limits
	singlePartition bool  // the queue has only one partition
	urgent          bool  // the response must not wait
	// throttledUntil is when throttled partitions may be read again, in Unix milliseconds, or 0 if they may be read now.
	throttledUntil int64
	throttled      bool // a partition was skipped because of throttling
}

// read reads a partition, and appends a response entry to rows if there is something to send.
func (pass *replicaReadPass) read(p *replicaPartition, rows []fetchRow) []fetchRow {
	s := pass.s
	if pass.bytesLeft <= 0 && !p.listed { // no space for records, and no new position to record
		s.deferred = append(s.deferred, p)
		return rows
	}

	row := fetchRow{request: &p.fetchPartition, code: s.find(p)}
	if row.code == 0 {
		row.part = p.part
		row.read, row.code = pass.readRecords(p)
	}
	p.listed = false
	p.refetching = false

	switch {
	case row.code != 0 || row.read.Diverging != nil:
		pass.urgent = true
	case row.hasRecords():
		pass.bytes += row.read.Records.Bytes
		pass.bytesLeft = max(0, pass.bytesLeft-row.read.Records.Bytes)
		pass.atLeastOne = false
	case row.read.LogStartOffset != p.leaderStart:
		pass.urgent = true
	case row.read.HighWatermark == p.highWatermark:
		return rows // nothing has changed for the follower
	}
	s.rowPartitions = append(s.rowPartitions, p)
	return append(rows, row)
}

// readRecords reports the follower's position to the partition, and reads the records from there on. The position may
// advance the high watermark, which completes the produce requests that wait for it (produce_parked.go).
func (pass *replicaReadPass) readRecords(p *replicaPartition) (read replica.ReadResult, code int16) {
	s := pass.s
	req := replica.ReplicaRead{
		ReplicaID:          s.replica,
		ReplicaEpoch:       s.brokerEpoch,
		Offset:             p.offset,
		LogStart:           p.logStart,
		ServesFrom:         p.servesFrom,
		Unconfirmed:        p.unconfirmed,
		RewindID:           p.rewindID,
		NamesRewind:        p.namesRewind,
		MaxBytes:           min(int64(p.maxBytes), pass.bytesLeft),
		AtLeastOne:         pass.atLeastOne,
		CurrentLeaderEpoch: p.currentLeaderEpoch,
		LastFetchedEpoch:   p.lastFetchedEpoch,
		Again:              p.refetching,
		SinglePartition:    pass.singlePartition,
	}
	throttled := pass.throttledUntil > 0 && s.throttled(p)
	if throttled { // only report the position
		req.MaxBytes, req.AtLeastOne = 0, false
	}

	read, err := p.part.ReadAsReplica(req)
	if err != nil || read.Diverging != nil {
		return read, s.h.code(err)
	}
	p.unconfirmed = 0 // the logs agree, so the reads of an idle partition needn't compare them again

	if read.Records.Bytes == 0 && p.offset < read.LogEndOffset {
		s.deferred = append(s.deferred, p) // the records didn't fit; read them next time
		pass.throttled = pass.throttled || throttled
	}
	return read, 0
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
