package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteGroups (key 42), versions 0 to 3, deletes groups and their offsets.
//
//	v2  flexible   v3  error message
func (h *Handlers) deleteGroups(r *wire.Request) {
	req := r.Body.(*kmsg.DeleteGroupsRequest)
	allowed, rejected := permitted(h, req.Groups,
		func(g *string) bool { return h.mayGroup(r, kmsg.ACLOperationDelete, *g) })
	req.Groups = allowed
	slices.Sort(rejected)
	rejected = slices.Compact(rejected) // a group that is listed twice gets one entry
	changes := h.changesBy(r)
	h.Groups.DeleteGroups(groupCaller(r), req, func(resp *kmsg.DeleteGroupsResponse) {
		for _, g := range resp.Groups {
			if g.ErrorCode == 0 {
				changes.GroupDeleted(g.Group)
			}
		}
		for _, id := range rejected {
			g := kmsg.NewDeleteGroupsResponseGroup()
			g.Group, g.ErrorCode = id, kerr.GroupAuthorizationFailed.Code
			resp.Groups = append(resp.Groups, g)
		}
		r.Reply(resp)
	})
}
