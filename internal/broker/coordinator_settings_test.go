package broker

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/storage/batch"
)

// Each setting reaches the coordinator. The coordinator's own tests show what it does with them.
func TestGroupConfig_CFGB_10_CFGB_11_settings_reach_the_coordinator(t *testing.T) {
	static := metadatatest.Static(t,
		"offsets.topic.num.partitions", "3", "group.initial.rebalance.delay.ms", "4", "group.min.session.timeout.ms", "5",
		"group.max.session.timeout.ms", "60", "group.max.size", "7",
		"offsets.retention.minutes", "8", "offsets.retention.check.interval.ms", "9", "offset.metadata.max.bytes", "10",
		"offsets.commit.timeout.ms", "11", "offsets.topic.compression.codec", "4")
	want := groupcoord.Config{
		NumPartitions: 3, InitialRebalanceDelayMillis: 4, MinSessionTimeoutMillis: 5, MaxSessionTimeoutMillis: 60,
		MaxSize: 7, OffsetsRetentionMillis: 8 * 60_000,
		OffsetsRetentionCheckMillis: 9, OffsetMetadataMaxChars: 10, CommitTimeoutMillis: 11, Codec: batch.Zstd,
		Limits: groupcoord.DefaultConfig().Limits,
	}
	if got := groupConfig(static); got != want {
		t.Errorf("%+v\nwant\n%+v", got, want)
	}
	if got := groupConfig(nil); got != groupcoord.DefaultConfig() {
		t.Errorf("by default %+v\nwant\n%+v", got, groupcoord.DefaultConfig())
	}
}
