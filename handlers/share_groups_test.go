package handlers

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestShareGroups_AV_10_are_disabled_at_share_version_0(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.change(func(*metadata.Image) []metadata.Record {
			return []metadata.Record{metadata.FeatureRecord{Name: "share.version", Level: 0}}
		})
		disabled := kerr.UnsupportedVersion

		heartbeat := do[*kmsg.ShareGroupHeartbeatResponse](b.client, 1, kmsg.NewPtrShareGroupHeartbeatRequest())
		expect.ErrorCode(t, "ShareGroupHeartbeat", heartbeat.ErrorCode, disabled)

		describe := kmsg.NewPtrShareGroupDescribeRequest()
		describe.GroupIDs = []string{"g"}
		group := do[*kmsg.ShareGroupDescribeResponse](b.client, 1, describe).Groups[0]
		expect.ErrorCode(t, "ShareGroupDescribe", group.ErrorCode, disabled)

		describeOffsets := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		describeOffsets.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}
		offsets := do[*kmsg.DescribeShareGroupOffsetsResponse](b.client, 1, describeOffsets).Groups[0]
		expect.ErrorCode(t, "DescribeShareGroupOffsets", offsets.ErrorCode, disabled)

		altered := do[*kmsg.AlterShareGroupOffsetsResponse](b.client, 0, kmsg.NewPtrAlterShareGroupOffsetsRequest())
		expect.ErrorCode(t, "AlterShareGroupOffsets", altered.ErrorCode, disabled)
		deleted := do[*kmsg.DeleteShareGroupOffsetsResponse](b.client, 0, kmsg.NewPtrDeleteShareGroupOffsetsRequest())
		expect.ErrorCode(t, "DeleteShareGroupOffsets", deleted.ErrorCode, disabled)
	})
}
