package consumer

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
)

const controlReason = "caused through the control API"

// Revoke starts a new epoch whose target assignment is the current one, without some partitions of a member. To the
// member, it looks as if another member had joined. The partitions have no owner until the assignor next runs.
func (g *Group) Revoke(out *coord.Output, memberID string, revoked assign.Partitions) {
	if g.Members[memberID] == nil {
		return
	}
	target := assign.Partitions{}
	for topic, partitions := range g.targets[memberID] {
		kept := slices.DeleteFunc(slices.Clone(partitions), func(p int32) bool { return slices.Contains(revoked[topic], p) })
		if len(kept) > 0 {
			target[topic] = kept
		}
	}
	epoch := g.epoch + 1
	out.Write(coord.Write{Records: []coord.Record{
		g.metadataRecord(epoch, g.topicsHash),
		g.targetRecord(memberID, target),
		g.NewAssignmentRecord(out, epoch, out.Wall),
	}, Appended: g.Rebalancing(modern.Cause{Reason: controlReason, Member: memberID})})
}

// BumpEpoch starts a new group epoch, so that the assignor runs again.
func (g *Group) BumpEpoch(out *coord.Output) {
	out.Write(coord.Write{Records: []coord.Record{g.metadataRecord(g.epoch+1, g.topicsHash)},
		Appended: g.Rebalancing(modern.Cause{Reason: controlReason})})
}
