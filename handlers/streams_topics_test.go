package handlers

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/streams"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// missingTopicsGroup is a streams group whose internal topics are always missing.
type missingTopicsGroup struct {
	StreamsGroups
	missing []metadata.NewTopic
}

func (n missingTopicsGroup) StreamsGroupHeartbeat(_ GroupCaller, r *kmsg.StreamsGroupHeartbeatRequest,
	done streams.HeartbeatCallback) {
	resp := r.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{
		{StatusCode: statusMissingInternalTopics, StatusDetail: "lacks"}}
	done(resp, n.missing)
}

// TestStreamsGroupHeartbeat_STRM_02_internal_topics checks that a heartbeat gets its response immediately, while its
// topics are being created. A topic that can't be created is reported in later responses, and retried.
func TestStreamsGroupHeartbeat_STRM_02_internal_topics(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		value := "no number"
		group := &missingTopicsGroup{missing: []metadata.NewTopic{
			{Name: "good", Partitions: 3, ReplicationFactor: -1},
			{Name: "bad", Partitions: 1, ReplicationFactor: -1,
				Configs: []metadata.ConfigValue{{Key: "retention.ms", Value: &value}}},
		}}
		b.h.StreamsGroups = group
		c := b.dial()
		beat := func() string {
			r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
			detail := do[*kmsg.StreamsGroupHeartbeatResponse](c, 1, r).Status[0].StatusDetail
			synctest.Wait()
			return detail
		}
		if got := beat(); got != "lacks" {
			t.Errorf("the first answer says %q", got)
		}
		if topic := b.node.Image().Topic("good"); topic == nil || len(topic.Partitions) != 3 {
			t.Errorf("the topic is %v", topic)
		}
		if got := beat(); !strings.HasPrefix(got, "lacks; Creation failed: bad (") {
			t.Errorf("after a failure the answer says %q", got)
		}
		time.Sleep(streamsRetryBackoff)
		value = "1000"
		if got := beat(); got != "lacks" || b.node.Image().Topic("bad") == nil {
			t.Errorf("later the answer says %q, and the topic is %v", got, b.node.Image().Topic("bad"))
		}
	})
}

// TestStreamsGroups_can_be_turned_off covers the cluster's feature and the broker config.
func TestStreamsGroups_can_be_turned_off(t *testing.T) {
	const unsupported = 35
	bubble(t, func(t *testing.T, b *dataBroker) {
		c := b.dial()
		beat := do[*kmsg.StreamsGroupHeartbeatResponse](c, 1, kmsg.NewPtrStreamsGroupHeartbeatRequest())
		if beat.ErrorCode != unsupported {
			t.Errorf("the heartbeat got %d", beat.ErrorCode)
		}
		r := kmsg.NewPtrStreamsGroupDescribeRequest()
		r.Groups = []string{"g"}
		groups := do[*kmsg.StreamsGroupDescribeResponse](c, 1, r).Groups
		if len(groups) != 1 || groups[0].ErrorCode != unsupported {
			t.Errorf("the group is described as %v", groups)
		}
	}, "group.coordinator.rebalance.protocols", "classic,consumer")
}
