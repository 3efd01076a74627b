package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/streams"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StreamsGroupHeartbeat (key 88), versions 0 and 1 (KIP-1071). Instances of a Kafka Streams application use it to join,
// to receive their task assignment, and to leave. The application's missing internal topics are created in the
// background.
//
//	v1  64-bit acceptable recovery lag; a status code for missing client tags
func (h *Handlers) streamsGroupHeartbeat(r *wire.Request) {
	req := r.Body.(*kmsg.StreamsGroupHeartbeatRequest)
	var rejected *kerr.Error
	if h.streamsGroupsDisabled() {
		rejected = kerr.UnsupportedVersion
	} else if !h.mayGroup(r, kmsg.ACLOperationRead, req.Group) {
		rejected = kerr.GroupAuthorizationFailed
	} else if h.Authorizer != nil && req.Topology != nil && !h.mayDescribeTopology(r, req.Topology) {
		rejected = kerr.TopicAuthorizationFailed
	} else if req.MemberEpoch == 0 && h.holdsJoin(req.Group) {
		rejected = kerr.CoordinatorLoadInProgress
	}
	if rejected != nil {
		resp := streams.ErrorResponse(req, metadata.NewAPIError(rejected, ""))
		resp.ErrorMessage = nil
		r.Reply(resp)
		return
	}
	before44 := h.release(r) < config.Kafka44
	if before44 {
		if kafkaErr := streams.CheckBefore44(req); kafkaErr != nil {
			r.Reply(streams.ErrorResponse(req, kafkaErr))
			return
		}
	}
	isMember := req.MemberEpoch > 0
	h.StreamsGroups.StreamsGroupHeartbeat(groupCaller(r), req,
		func(resp *kmsg.StreamsGroupHeartbeatResponse, missing []metadata.NewTopic) {
			if len(missing) > 0 && h.mayCreateForStreams(r, resp, missing) {
				h.createForStreams(r, resp, missing)
			}
			if before44 {
				resp.TaskOffsetIntervalMillis = 0 // these releases don't ask for task offsets
			}
			resp.ErrorCode = h.rejoinIfMoved(isMember, resp.ErrorCode)
			r.Reply(resp)
		})
}

// mayDescribeTopology reports whether the client is authorized to describe all topics of a topology. It also returns
// true if the topology has an invalid topic name or a Kafka internal topic, so that the client gets the coordinator's
// error for the invalid topology.
func (h *Handlers) mayDescribeTopology(r *wire.Request, t *kmsg.StreamsGroupHeartbeatRequestTopology) bool {
	var topics []string
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		topics = append(append(topics, s.SourceTopics...), s.RepartitionSinkTopics...)
		for _, infos := range [][]kmsg.TopicInfo{s.RepartitionSourceTopics, s.StateChangelogTopics} {
			for _, info := range infos {
				topics = append(topics, info.Topic)
			}
		}
	}
	return slices.ContainsFunc(topics, func(name string) bool {
		return metadata.IsInternalTopic(name) || metadata.CheckTopicName(name) != nil
	}) || h.mayDescribeAll(r, topics)
}
