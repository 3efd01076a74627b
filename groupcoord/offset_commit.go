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

// commitCodes collects the per-partition error codes of an offset commit.
type commitCodes struct {
	codes []int16
	done  func(codes []int16)
}

// reject responds with the same error for all partitions.
func (c commitCodes) reject(out *coord.Output, code int16) {
	for i := range c.codes {
		c.codes[i] = code
	}
	out.Reply(func() { c.done(c.codes) })
}

// onWriteDone sends the response. It is the Done callback of the write.
func (c commitCodes) onWriteDone(out *coord.Output, err error) {
	if err != nil {
		c.reject(out, responseCode(err))
		return
	}
	out.Reply(func() { c.done(c.codes) })
}

// commitOffsets writes the offsets of the given partitions, and responds once the records are committed. done receives
// one error code per partition, in the same order. The offsets take effect in replayOffset.
func (s *Shard) commitOffsets(out *coord.Output, r *kmsg.OffsetCommitRequest, partitions []partitionCommit,
	done func(codes []int16)) {
	result := commitCodes{codes: make([]int16, len(partitions)), done: done}
	if invalid := s.admitCommit(out, r, partitions); invalid != nil {
		result.reject(out, invalid.Code)
		return
	}

	options := offsetOptions{expireWall: groupRetention, hasLeaderEpoch: r.Version >= 6}
	if r.Version >= 2 && r.Version <= 4 && r.RetentionTimeMillis != -1 {
		options.expireWall = out.Wall + r.RetentionTimeMillis // the client has chosen its own retention time (OFFS-14)
	}
	out.Write(coord.Write{
		Records:    s.offsetRecords(out, r.Group, partitions, result.codes, options),
		AllowSplit: true, // partitions are committed independently
		Appended:   s.scheduleCleanup,
		Done:       result.onWriteDone,
	})
}

// admitCommit checks whether the client may commit offsets. If it may, and is a member that uses the classic protocol,
// its commit also counts as a heartbeat (CGRP-25).
func (s *Shard) admitCommit(out *coord.Output, r *kmsg.OffsetCommitRequest, partitions []partitionCommit) *kerr.Error {
	if s.commitsBesideMembers(r, partitions) {
		return nil
	}

	if g := s.modernGroup(r.Group); g != nil {
		commit := modern.Commit{MemberID: r.MemberID, InstanceID: r.InstanceID, Epoch: r.Generation, Version: r.Version}
		if invalid := s.checkModern(g, partitions, commit); invalid != nil {
			return invalid
		}
		g.Renew(out, r.MemberID)
		return nil
	}

	g := s.groups[r.Group]
	if g == nil {
		return s.checkCommitWithoutGroup(r.Generation, r.Version >= 9)
	}
	return s.admitClassicCommit(out, g, r)
}

// admitClassicCommit is admitCommit for a classic group (rules OFFS-02, OFFS-03 in kafka-rules.md).
func (s *Shard) admitClassicCommit(out *coord.Output, g *group, r *kmsg.OffsetCommitRequest) *kerr.Error {
	// An admin client, or a consumer that assigns its own partitions, has no generation. It may commit only while the
	// group has no members.
	hasGeneration := r.Generation >= 0
	if !hasGeneration && g.state == empty {
		return nil
	}
	if !hasGeneration && r.MemberID == "" && r.InstanceID == nil {
		return kerr.UnknownMemberID
	}

	m, invalid := g.validate(r.MemberID, r.InstanceID)
	if invalid != nil {
		return invalid
	}
	if r.Generation != g.generation {
		return kerr.IllegalGeneration
	}
	// In the join phase, a member still owns its partitions, and commits their offsets before it rejoins. In the sync
	// phase, it has the new generation but not its assignment.
	if g.state == completingRebalance {
		return kerr.RebalanceInProgress
	}

	s.renewSession(out, g, m)
	return nil
}

// checkCommitWithoutGroup validates a commit for a group that doesn't exist (OFFS-02). It is accepted from a client
// without a generation, and replaying its records then creates the group. hasGroupIDNotFound is set if the request's
// version has that error code.
func (s *Shard) checkCommitWithoutGroup(generation int32, hasGroupIDNotFound bool) *kerr.Error {
	switch {
	case generation >= 0 && hasGroupIDNotFound:
		return kerr.GroupIDNotFound
	case generation >= 0:
		return kerr.IllegalGeneration
	case s.isFull():
		return kerr.GroupMaxSizeReached
	}
	return nil
}

// checkModern validates a commit against a consumer, share or streams group. As in Kafka, the whole request is rejected
// if the member may not commit one of the partitions. Partitions that already have another error are not checked.
func (s *Shard) checkModern(g modern.Group, partitions []partitionCommit, c modern.Commit) *kerr.Error {
	_, isConsumerGroup := g.(*consumer.Group)
	c.ExactEpoch = isConsumerGroup && s.cfg.ExactCommitEpoch

	checkPartition, invalid := g.CheckCommit(c)
	if invalid == nil && checkPartition != nil {
		for _, p := range partitions {
			if s.metadataTooLarge(p) {
				continue
			}
			if invalid = checkPartition(p.topicID, p.partition.Partition); invalid != nil {
				break
			}
		}
	}

	// Earlier versions of TxnOffsetCommit report a stale epoch as a wrong generation.
	if invalid == kerr.StaleMemberEpoch && c.Transactional && c.Version < txnCommitByID {
		return kerr.IllegalGeneration
	}
	return invalid
}

// metadataTooLarge reports whether an offset's metadata exceeds offset.metadata.max.bytes (OFFS-04).
func (s *Shard) metadataTooLarge(p partitionCommit) bool {
	metadata := orEmpty(p.partition.Metadata)
	limit := int(s.cfg.OffsetMetadataMaxChars)
	// A string has at least as many bytes as UTF-16 units, so short strings needn't be decoded.
	return len(metadata) > limit && utf16Len(metadata) > limit
}

// offsetOptions holds what all offsets of one request have in common.
type offsetOptions struct {
	expireWall     int64 // see offset.expireWall
	hasLeaderEpoch bool  // the request's version has leader epochs
}

// offsetRecords returns the records for the partitions that have no error code yet, and sets the error codes of those
// that it rejects.
func (s *Shard) offsetRecords(out *coord.Output, group string, partitions []partitionCommit, codes []int16,
	options offsetOptions) []coord.Record {
	records := make([]coord.Record, 0, len(partitions))
	for i, p := range partitions {
		if codes[i] != 0 {
			continue
		}
		if s.metadataTooLarge(p) {
			codes[i] = kerr.OffsetMetadataTooLarge.Code
			continue
		}

		o := &offset{
			offset:      p.partition.Offset,
			leaderEpoch: -1,
			metadata:    orEmpty(p.partition.Metadata),
			commitWall:  out.Wall,
			expireWall:  options.expireWall,
			topicID:     p.topicID,
		}
		if options.hasLeaderEpoch {
			o.leaderEpoch = p.partition.LeaderEpoch
		}
		records = append(records, s.cfg.offsetRecord(group, p.topic, p.partition.Partition, o))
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
