package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// topologyNotStored is the TopologyDescriptionStatus that reports that no description is stored. Storing descriptions
// requires a Java plugin, which kbroker can't load.
const topologyNotStored = 1

// StreamsGroupDescribe (key 89), versions 0 and 1 (KIP-1071).
//
//	v1  the assignor's name; a description of the topology, which requires a Java plugin
func (h *Handlers) streamsGroupDescribe(r *wire.Request) {
	req := r.Body.(*kmsg.StreamsGroupDescribeRequest)
	if h.streamsGroupsDisabled() {
		resp := req.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
		for _, id := range req.Groups {
			resp.Groups = append(resp.Groups, streamsGroupError(id, kerr.UnsupportedVersion))
		}
		r.Reply(resp)
		return
	}
	allowed, rejected := h.describableGroups(r, req.Groups)
	req.Groups = allowed
	h.StreamsGroups.StreamsGroupDescribe(groupCaller(r), req, func(resp *kmsg.StreamsGroupDescribeResponse) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			g.AuthorizedOperations = operationsOmitted
			if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = h.groupOperations(r, g.Group)
			}
			if req.IncludeTopologyDescription && g.ErrorCode == 0 {
				g.TopologyDescriptionStatus = topologyNotStored
			}
		}
		if h.Authorizer != nil {
			h.hideStreamsGroups(r, resp)
		}
		for _, id := range rejected {
			resp.Groups = append(resp.Groups, streamsGroupError(id, kerr.GroupAuthorizationFailed))
		}
		r.Reply(resp)
	})
}

// hideStreamsGroups replaces a group's description with an error if the client isn't authorized to describe a topic of
// its topology.
func (h *Handlers) hideStreamsGroups(r *wire.Request, resp *kmsg.StreamsGroupDescribeResponse) {
	permissions := topicPermissions{h: h, r: r, op: kmsg.ACLOperationDescribe}
	hidden := func(topic string) bool { return !permissions.may(topic) }
	hiddenInfo := func(t kmsg.TopicInfo) bool { return !permissions.may(t.Topic) }
	for i := range resp.Groups {
		g := &resp.Groups[i]
		if g.Topology != nil && slices.ContainsFunc(g.Topology.Subtopologies,
			func(s kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology) bool {
				return slices.ContainsFunc(s.SourceTopics, hidden) || slices.ContainsFunc(s.RepartitionSinkTopics, hidden) ||
					slices.ContainsFunc(s.RepartitionSourceTopics, hiddenInfo) ||
					slices.ContainsFunc(s.StateChangelogTopics, hiddenInfo)
			}) {
			*g = streamsGroupError(g.Group, kerr.TopicAuthorizationFailed)
			g.ErrorMessage = text("The described group uses topics that the client is not authorized to describe.")
		}
	}
}

func streamsGroupError(id string, err *kerr.Error) kmsg.StreamsGroupDescribeResponseGroup {
	g := kmsg.NewStreamsGroupDescribeResponseGroup()
	g.Group, g.ErrorCode = id, err.Code
	return g
}
