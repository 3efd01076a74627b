package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/consumer"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// partitionCommit is one partition of an OffsetCommit request. The partition is known to exist.
type partitionCommit struct {
	topic     string
	topicID   [16]byte
	partition kmsg.OffsetCommitRequestTopicPartition
}

// validateCommit checks whether the client may commit (rules OFFS-02, OFFS-03 in kafka-rules.md). The group is nil if
// it doesn't exist yet.
func (s *Shard) validateCommit(r *kmsg.OffsetCommitRequest) (*group, *kerr.Error) {
	g := s.groups[r.Group]
	switch {
	case g == nil && r.Generation < 0:
		return nil, nil // the client isn't a member; replaying its offset record creates the group
	case g == nil && r.Version >= 9:
		return nil, kerr.GroupIDNotFound
	case g == nil:
		return nil, kerr.IllegalGeneration
	case r.Generation < 0 && g.state == empty:
		return g, nil
	}
	if r.Generation >= 0 || r.MemberID != "" || r.InstanceID != nil {
		if _, invalid := g.validate(r.MemberID, r.InstanceID); invalid != nil {
			return nil, invalid
		}
		if r.Generation != g.generation {
			return nil, kerr.IllegalGeneration
		}
	} else if g.state != empty {
		return nil, kerr.UnknownMemberID
	}
	if g.state == completingRebalance {
		return nil, kerr.RebalanceInProgress
	}
	return g, nil
}

// commitCodes collects the per-partition error codes of an offset commit.
type commitCodes struct {
	codes []int16
	done  func(codes []int16)
}

// reject responds with the same error for all partitions.
func (a commitCodes) reject(out *coord.Output, code int16) {
	for i := range a.codes {
		a.codes[i] = code
	}
	out.Reply(func() { a.done(a.codes) })
}

// onWriteDone sends the response. It is the Done callback of the write.
func (a commitCodes) onWriteDone(out *coord.Output, err error) {
	if err != nil {
		a.reject(out, responseCode(err))
		return
	}
	out.Reply(func() { a.done(a.codes) })
}

// commitOffsets writes the offsets of the given partitions. done receives one error code per partition, in the same
// order.
func (s *Shard) commitOffsets(out *coord.Output, r *kmsg.OffsetCommitRequest, rows []partitionCommit,
	done func(codes []int16)) {
	a := commitCodes{codes: make([]int16, len(rows)), done: done}
	var g *group
	var invalid *kerr.Error
	switch m := s.modernGroup(r.Group); {
	case s.commitsBesideMembers(r, rows):
	case m != nil:
		invalid = s.checkModern(m, rows, modern.Commit{MemberID: r.MemberID, InstanceID: r.InstanceID, Epoch: r.Generation,
			Version: r.Version})
		if invalid == nil {
			m.Renew(out, r.MemberID)
		}
	default:
		if g, invalid = s.validateCommit(r); invalid == nil && g == nil && s.isFull() {
			invalid = kerr.GroupMaxSizeReached
		}
	}
	if invalid != nil {
		a.reject(out, invalid.Code)
		return
	}
	if g != nil && g.in(stable, preparingRebalance) {
		if m := g.byID[r.MemberID]; m != nil {
			s.renewSession(out, g, m) // a commit also counts as a heartbeat (CGRP-25)
		}
	}
	expireWall := int64(-1)
	if r.Version >= 2 && r.Version <= 4 && r.RetentionTimeMillis != -1 {
		expireWall = out.Wall + r.RetentionTimeMillis // the client has chosen its own retention time (OFFS-14)
	}
	records := s.offsetRecords(out, r.Group, rows, a.codes, expireWall, r.Version >= 6)
	out.Write(coord.Write{
		Records:    records,
		AllowSplit: true, // partitions are committed independently
		Appended:   s.scheduleCleanup,
		Done:       a.onWriteDone,
	})
}

// checkModern validates a commit against a consumer, share or streams group. As in Kafka, the whole request is rejected
// if the member may not commit one of the partitions. Partitions that already have another error are not checked.
func (s *Shard) checkModern(g modern.Group, rows []partitionCommit, c modern.Commit) *kerr.Error {
	_, isConsumerGroup := g.(*consumer.Group)
	c.ExactEpoch = isConsumerGroup && s.cfg.ExactCommitEpoch
	check, kafkaErr := g.CheckCommit(c)
	for i := 0; kafkaErr == nil && check != nil && i < len(rows); i++ {
		if !s.metadataTooLarge(rows[i]) {
			kafkaErr = check(rows[i].topicID, rows[i].partition.Partition)
		}
	}
	if kafkaErr == kerr.StaleMemberEpoch && c.Transactional && c.Version < txnCommitByID {
		return kerr.IllegalGeneration
	}
	return kafkaErr
}

func (s *Shard) metadataTooLarge(row partitionCommit) bool {
	metadata, limit := orEmpty(row.partition.Metadata), int(s.cfg.OffsetMetadataMaxChars)
	return len(metadata) > limit && utf16Len(metadata) > limit
}

// offsetRecords returns the records for the partitions that have no error code yet, and sets the error codes of those
// that it rejects.
func (s *Shard) offsetRecords(out *coord.Output, group string, rows []partitionCommit, codes []int16, expireWall int64,
	hasEpoch bool) []coord.Record {
	records := make([]coord.Record, 0, len(rows))
	for i, row := range rows {
		if codes[i] != 0 {
			continue
		}
		if s.metadataTooLarge(row) {
			codes[i] = kerr.OffsetMetadataTooLarge.Code // see rule OFFS-04 in kafka-rules.md
			continue
		}
		o := &offset{
			offset: row.partition.Offset, leaderEpoch: -1, metadata: orEmpty(row.partition.Metadata), commitWall: out.Wall,
			expireWall: expireWall, topicID: row.topicID,
		}
		if hasEpoch {
			o.leaderEpoch = row.partition.LeaderEpoch
		}
		records = append(records, s.cfg.offsetRecord(group, row.topic, row.partition.Partition, o))
	}
	return records
}

// replayOffset applies an offset commit record. If the group doesn't exist, replayOffset creates a classic group
// without members, which Kafka calls a simple group (CGRP-45).
func (s *Shard) replayOffset(at coord.Position, r *replayedOffset) {
	if r.value == nil {
		s.offsets.remove(r.group, r.topic, r.partition)
		return
	}
	if s.modernGroup(r.group) == nil {
		g := s.groups[r.group]
		if g == nil {
			g = newGroup(r.group, r.value.commitWall)
			s.put(g)
		}
		g.inLog = true
	}
	r.value.logOffset = at.Offset
	s.offsets.put(at.ProducerID, r.group, r.topic, r.partition, r.value)
}
