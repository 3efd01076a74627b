package handlers

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestShareGroups_AV_10_turned_off: with the feature share.version at 0 there are no share groups.
func TestShareGroups_AV_10_turned_off(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.change(func(*metadata.Image) []metadata.Record {
			return []metadata.Record{metadata.FeatureRecord{Name: "share.version", Level: 0}}
		})
		off := kerr.UnsupportedVersion.Code
		wantCode(t, "heartbeat",
			do[*kmsg.ShareGroupHeartbeatResponse](b.client, 1, kmsg.NewPtrShareGroupHeartbeatRequest()).ErrorCode, off)
		describe := kmsg.NewPtrShareGroupDescribeRequest()
		describe.GroupIDs = []string{"g"}
		wantCode(t, "describe", do[*kmsg.ShareGroupDescribeResponse](b.client, 1, describe).Groups[0].ErrorCode, off)
		offsets := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		offsets.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}
		wantCode(t, "offsets",
			do[*kmsg.DescribeShareGroupOffsetsResponse](b.client, 1, offsets).Groups[0].ErrorCode, off)
		wantCode(t, "alter",
			do[*kmsg.AlterShareGroupOffsetsResponse](b.client, 0, kmsg.NewPtrAlterShareGroupOffsetsRequest()).ErrorCode, off)
		wantCode(t, "delete",
			do[*kmsg.DeleteShareGroupOffsetsResponse](b.client, 0, kmsg.NewPtrDeleteShareGroupOffsetsRequest()).ErrorCode, off)
	})
}
