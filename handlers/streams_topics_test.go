package handlers

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/streams"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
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

// A heartbeat gets its response immediately, while its topics are being created. A topic that can't be created is
// reported in later responses, and retried.
func TestStreamsGroupHeartbeat_STRM_02_creates_internal_topics_in_the_background(t *testing.T) {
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

		expect.Equal(t, "status detail of the first heartbeat", beat(), "lacks")
		good := b.node.Image().Topic("good")
		expect.RequireEqual(t, "the valid topic exists", good != nil, true)
		expect.Equal(t, "partitions of the valid topic", len(good.Partitions), 3)
		if got, want := beat(), "lacks; Creation failed: bad ("; !strings.HasPrefix(got, want) {
			t.Errorf("status detail after a failed creation: got %q, want the prefix %q", got, want)
		}

		time.Sleep(streamsRetryBackoff)
		value = "1000"
		expect.Equal(t, "status detail after the backoff", beat(), "lacks")
		expect.Equal(t, "the corrected topic exists", b.node.Image().Topic("bad") != nil, true)
	})
}

func TestStreamsGroups_are_disabled_unless_the_rebalance_protocols_list_them(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		c := b.dial()
		beat := do[*kmsg.StreamsGroupHeartbeatResponse](c, 1, kmsg.NewPtrStreamsGroupHeartbeatRequest())
		expect.ErrorCode(t, "StreamsGroupHeartbeat", beat.ErrorCode, kerr.UnsupportedVersion)

		r := kmsg.NewPtrStreamsGroupDescribeRequest()
		r.Groups = []string{"g"}
		groups := do[*kmsg.StreamsGroupDescribeResponse](c, 1, r).Groups
		expect.RequireEqual(t, "described groups", len(groups), 1)
		expect.ErrorCode(t, "StreamsGroupDescribe", groups[0].ErrorCode, kerr.UnsupportedVersion)
	}, "group.coordinator.rebalance.protocols", "classic,consumer")
}
