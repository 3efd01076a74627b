package groupcoord

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/base/groups"
)

// commitsBesideMembers reports whether a cluster link commits offsets that no member of an existing group uses.
func (s *Shard) commitsBesideMembers(r *kmsg.OffsetCommitRequest, rows []partitionCommit) bool {
	if r.Generation != groups.LinkGeneration {
		return false
	}
	var subscribes func(topic string) bool
	if m := s.modernGroup(r.Group); m != nil && m.Type() != modern.Share {
		subscribes = m.Subscribes
	} else if g := s.groups[r.Group]; g != nil && g.usesConsumerProtocol() {
		subscribes = g.subscribesTo
	} else {
		return false
	}
	return !slices.ContainsFunc(rows, func(row partitionCommit) bool { return subscribes(row.topic) })
}
