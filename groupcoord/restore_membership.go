package groupcoord

import "github.com/kbroker/kbroker/internal/coord"

// Membership is the generation, members and assignment of a stable classic group. When a test broker is reset, the
// Membership is carried over to the new coordinator, so that the members need not rejoin.
type Membership struct {
	group  string
	record coord.Record
}

// Membership returns the membership of a group. It returns nil unless the group is a stable classic group with the
// protocol type "consumer".
func (s *Shard) Membership(id string) *Membership {
	g := s.groups[id]
	if g == nil || !g.in(stable) || !g.usesConsumerProtocol() {
		return nil
	}
	return &Membership{group: id, record: groupRecord(id, g.metadata())}
}

// RestoreMembership restores a group's members and returns once the change is committed. The group must be empty or not
// exist.
func (s *Service) RestoreMembership(m *Membership) error {
	done := make(chan error, 1)
	err := s.runtime.Do(s.PartitionFor(m.group), func(shard *Shard, out *coord.Output) {
		if g := shard.groups[m.group]; g != nil {
			shard.drop(g)
		}
		out.Write(coord.Write{Records: []coord.Record{m.record},
			Appended: func(out *coord.Output) {
				g := shard.groups[m.group]
				for _, member := range g.members {
					shard.renewSession(out, g, member)
				}
				shard.scheduleCleanup(out)
			},
			Done: func(out *coord.Output, err error) { out.Reply(func() { done <- err }) }})
	})
	if err != nil {
		return err
	}
	return <-done
}
