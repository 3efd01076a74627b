package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/share"
	"github.com/kbroker/kbroker/internal/coord"
)

// NumGroups returns how many groups the loaded shards on this broker have.
func (s *Service) NumGroups() (n int) {
	for _, p := range s.runtime.Partitions() {
		_ = s.runtime.DoLoaded(p, func(m *Shard, _ *coord.Output) { n += len(m.groups) + len(m.modern) })
	}
	return n
}

// NumOffsets returns for how many partitions a group has a committed offset, or a share group has a start offset. It
// returns 0 unless the group's shard is loaded on this broker.
func (s *Service) NumOffsets(group string) (n int) {
	_ = s.runtime.DoLoaded(s.PartitionFor(group), func(m *Shard, _ *coord.Output) {
		for _, partitions := range m.offsets.committed[group] {
			n += len(partitions)
		}
		if g, ok := m.modernGroup(group).(*share.Group); ok {
			g.EachReady(func(_ [16]byte, partitions []int32) { n += len(partitions) })
		}
	})
	return n
}
