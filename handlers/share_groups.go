package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareGroups is the part of the group coordinator that serves share groups (*groupcoord.Service). Each method calls
// its done callback exactly once, from any goroutine, possibly before the method returns.
type ShareGroups interface {
	ShareGroupHeartbeat(c GroupCaller, r *kmsg.ShareGroupHeartbeatRequest, done func(*kmsg.ShareGroupHeartbeatResponse))
	ShareGroupDescribe(c GroupCaller, r *kmsg.ShareGroupDescribeRequest, done func(*kmsg.ShareGroupDescribeResponse))
	DescribeShareGroupOffsets(r *kmsg.DescribeShareGroupOffsetsRequest,
		done func(*kmsg.DescribeShareGroupOffsetsResponse))
	AlterShareGroupOffsets(r *kmsg.AlterShareGroupOffsetsRequest, done func(*kmsg.AlterShareGroupOffsetsResponse))
	DeleteShareGroupOffsets(r *kmsg.DeleteShareGroupOffsetsRequest, done func(*kmsg.DeleteShareGroupOffsetsResponse))
}

// shareGroupAPIs lists the APIs that share group members and admin clients send to the group coordinator.
func shareGroupAPIs() []API {
	return []API{
		api(kmsg.ShareGroupHeartbeat, 1, 1, (*Handlers).shareGroupHeartbeat),
		api(kmsg.ShareGroupDescribe, 1, 1, (*Handlers).shareGroupDescribe),
		api(kmsg.DescribeShareGroupOffsets, 0, 1, (*Handlers).describeShareGroupOffsets).listing(listsShareOffsets),
		api(kmsg.AlterShareGroupOffsets, 0, 0, (*Handlers).alterShareGroupOffsets),
		api(kmsg.DeleteShareGroupOffsets, 0, 0, (*Handlers).deleteShareGroupOffsets),
	}
}

// checkShareOffsetsRequest returns an error if share groups are disabled, or if the client isn't authorized to perform
// op on the group.
func (h *Handlers) checkShareOffsetsRequest(r *wire.Request, op kmsg.ACLOperation, group string) *kerr.Error {
	switch {
	case !h.hasShareGroups():
		return kerr.UnsupportedVersion
	case !h.mayGroup(r, op, group):
		return kerr.GroupAuthorizationFailed
	}
	return nil
}

// hasShareGroups reports whether the feature share.version is enabled.
func (h *Handlers) hasShareGroups() bool {
	return h.featureLevel(h.Metadata.Image(), "share.version") > 0
}
