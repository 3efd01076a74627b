package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListGroups (key 16), versions 0 to 5. A broker lists the groups that it coordinates and that the client is authorized
// to describe.
//
//	v3  flexible   v4  group state and state filter (KIP-518)   v5  group type and type filter (KIP-848)
func (h *Handlers) listGroups(r *wire.Request) {
	h.Groups.ListGroups(groupCaller(r), r.Body.(*kmsg.ListGroupsRequest),
		func(resp *kmsg.ListGroupsResponse) {
			if !h.hasClusterPermission(r, kmsg.ACLOperationDescribe) {
				resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
					return !h.hasPermission(r, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, g.Group)
				})
			}
			r.Reply(resp)
		})
}
