package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/share"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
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
			m.prepareRebalance(out, g, reason)
		}
	})
	if err != nil {
		return err
	}
	return kafkaErr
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
