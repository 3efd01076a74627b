package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/groupcoord/share"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Rebalance forces all members of a classic group to rejoin. It fails with GROUP_ID_NOT_FOUND if the group does not
// exist, with INVALID_REQUEST for other group types, or with an error of coord.Runtime.Do.
func (s *Service) Rebalance(group, reason string) error {
	var kafkaErr error
	err := s.runtime.Do(s.PartitionFor(group), func(m *Shard, out *coord.Output) {
		switch g := m.groups[group]; {
		case m.modernGroup(group) != nil:
			kafkaErr = kerr.InvalidRequest
		case g == nil:
			kafkaErr = kerr.GroupIDNotFound
		case g.in(stable, completingRebalance):
			m.prepareRebalance(out, g, modern.Cause{Reason: reason})
		}
	})
	if err != nil {
		return err
	}
	return kafkaErr
}

// Revoke takes partitions from a member of a consumer group (KIP-848), until the next BumpEpoch or change of the group.
// It ignores other types of groups, and doesn't wait for its write.
func (s *Service) Revoke(group, memberID string, partitions assign.Partitions) error {
	return s.runtime.Do(s.PartitionFor(group), func(m *Shard, out *coord.Output) {
		if g := m.consumerGroup(group); g != nil {
			g.Revoke(out, memberID, partitions)
		}
	})
}

// BumpEpoch makes a consumer group (KIP-848) compute a new assignment. It ignores other types of groups, and doesn't
// wait for its write.
func (s *Service) BumpEpoch(group string) error {
	return s.runtime.Do(s.PartitionFor(group), func(m *Shard, out *coord.Output) {
		if g := m.consumerGroup(group); g != nil {
			g.BumpEpoch(out)
		}
	})
}

// CommitMissing commits those of the offsets whose partitions have none yet, even if the group has members. It doesn't
// wait for its write.
func (s *Service) CommitMissing(group string, offsets []CommittedOffset) error {
	return s.commitIf(group, offsets, func(m *Shard, o CommittedOffset) bool {
		return m.offsets.committed[group].get(o.Topic, o.Partition) == nil
	})
}

// ReplaceOffsets is like CommitMissing, and also replaces existing offsets.
func (s *Service) ReplaceOffsets(group string, offsets []CommittedOffset) error {
	return s.commitIf(group, offsets, func(*Shard, CommittedOffset) bool { return true })
}

func (s *Service) commitIf(group string, offsets []CommittedOffset, wanted func(*Shard, CommittedOffset) bool) error {
	return s.runtime.Do(s.PartitionFor(group), func(m *Shard, out *coord.Output) {
		var rows []partitionCommit
		for _, o := range offsets {
			id, exists := s.topicID(o.Topic)
			if !exists || !wanted(m, o) {
				continue
			}
			partition := kmsg.OffsetCommitRequestTopicPartition{Partition: o.Partition, Offset: o.Offset}
			rows = append(rows, partitionCommit{topic: o.Topic, topicID: id, partition: partition})
		}
		if len(rows) > 0 {
			records := m.offsetRecords(out, group, rows, make([]int16, len(rows)), offsetOptions{expireWall: groupRetention})
			out.Write(coord.Write{Records: records, AllowSplit: true, Appended: m.scheduleCleanup})
		}
	})
}

// AwaitCommitted calls done once all earlier writes to the group's shard are committed. It writes nothing itself.
func (s *Service) AwaitCommitted(group string, done func(error)) {
	err := s.runtime.Do(s.PartitionFor(group), func(_ *Shard, out *coord.Output) {
		out.Write(coord.Write{Done: func(out *coord.Output, err error) { out.Reply(func() { done(err) }) }})
	})
	if err != nil {
		done(err)
	}
}

// SharePartitions calls fn for each topic of a share group, with the partitions whose state is initialized.
func (s *Shard) SharePartitions(group string, fn func(topic [16]byte, partitions []int32)) {
	if g, ok := s.modernGroup(group).(*share.Group); ok {
		g.EachReady(fn)
	}
}
