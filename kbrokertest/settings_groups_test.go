package kbrokertest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/kbroker/kbroker/storage/batch"
)

// coordinator waits until a group has a coordinator.
func (k *settingsBroker) coordinator(t *testing.T, group string) {
	t.Helper()
	coordinatorOf(t, k.cl, 0, group)
	until(t, "the coordinator serves", func() bool {
		req := kmsg.NewPtrDescribeGroupsRequest()
		req.Groups = []string{group}
		code := ask[*kmsg.DescribeGroupsResponse](t, k.cl, req).Groups[0].ErrorCode
		return code != kerr.CoordinatorLoadInProgress.Code && code != kerr.NotCoordinator.Code
	})
}

func TestCFGB_09_offsets_topic_is_created_with_its_configs(t *testing.T) {
	for _, c := range []struct {
		options      []kbrokertest.Option
		partitions   int
		segmentBytes string
	}{
		{nil, 50, "104857600"},
		{[]kbrokertest.Option{kbrokertest.Set("offsets.topic.num.partitions", "3"),
			kbrokertest.Set("offsets.topic.segment.bytes", "2000000")}, 3, "2000000"},
	} {
		k := newSettingsBroker(t, append(c.options, kbrokertest.Set("offsets.topic.replication.factor", "3"))...)
		k.coordinator(t, "g")
		k.hasInternal(t, offsetsTopic, c.partitions, map[string]string{"segment.bytes": c.segmentBytes,
			"cleanup.policy": "compact", "compression.type": "producer"})
	}
}

func TestCFGB_09_offsets_topic_compression_codec_compresses_commits(t *testing.T) {
	for value, want := range map[string]batch.Codec{"": batch.None, "0": batch.None, "1": batch.Gzip, "2": batch.Snappy,
		"3": batch.LZ4, "4": batch.Zstd} {
		options := []kbrokertest.Option{kbrokertest.Set("offsets.topic.num.partitions", "1"), kbrokertest.Topic("t", 1)}
		if value != "" {
			options = append(options, kbrokertest.Set("offsets.topic.compression.codec", value))
		}
		k := newSettingsBroker(t, options...)
		k.coordinator(t, "g")
		testkit.Check(t, k.commit(t, "g", "", -1))
		if h, _ := k.lastBatch(t, offsetsTopic); h.Codec() != want {
			t.Errorf("%q: codec %v, want %v", value, h.Codec(), want)
		}
		k.restart(t, options...)
		k.coordinator(t, "g")
		if got := k.committed(t, "g"); got != 7 {
			t.Errorf("codec %q: got the committed offset %d after a restart, want 7", value, got)
		}
	}
}

// commit commits an offset of partition 0 of topic t. keep is how long to keep it; -1 uses the broker's settings.
func (k *settingsBroker) commit(t *testing.T, group, metadata string, keep int64) error {
	t.Helper()
	req := testkit.CommitRequest(group, "t", 0, 7)
	req.RetentionTimeMillis, req.Topics[0].Partitions[0].Metadata = keep, &metadata
	versions := kversion.V3_0_0()
	versions.SetMaxKeyVersion(8, 4) // the last version in which the client sets the retention time
	resp := ask[*kmsg.OffsetCommitResponse](t, client(t, k.b, kgo.MaxVersions(versions)), req)
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// committed returns the group's committed offset; -1 if there is none.
func (k *settingsBroker) committed(t *testing.T, group string) int64 {
	t.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.Topics = group, []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}
	return ask[*kmsg.OffsetFetchResponse](t, k.cl, req).Topics[0].Partitions[0].Offset
}

func TestCFGB_10_offset_metadata_max_bytes_rejects_longer_metadata(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("offset.metadata.max.bytes", "10"), kbrokertest.Topic("t", 1))
	k.coordinator(t, "g")
	expect.ErrorIs(t, "committing 11 bytes of metadata", k.commit(t, "g", strings.Repeat("m", 11), -1),
		kerr.OffsetMetadataTooLarge)
	if err := k.commit(t, "g", strings.Repeat("m", 10), -1); err != nil {
		t.Errorf("committing 10 bytes of metadata: %v", err)
	}
}

func TestCFGT_04_max_message_bytes_of_the_offsets_topic_applies_immediately(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("message.max.bytes", "500"), kbrokertest.Topic("t", 1))
	k.coordinator(t, "g")
	large := strings.Repeat("m", 1000)
	refused := func(when string) {
		t.Helper()
		if err := k.commit(t, "g", large, -1); err == nil {
			t.Errorf("%s: a commit that is too large is accepted", when)
		}
	}
	refused("at the start")
	k.set(t, ofTopic(offsetsTopic), "max.message.bytes", "5000")
	if err := k.commit(t, "g", large, -1); err != nil {
		t.Errorf("committing with a higher limit of the topic: %v", err)
	}
	k.unset(t, ofTopic(offsetsTopic), "max.message.bytes")
	refused("once the limit is removed")
	k.set(t, clusterDefault, "message.max.bytes", "5000")
	if err := k.commit(t, "g", large, -1); err != nil {
		t.Errorf("committing with a higher limit of the cluster: %v", err)
	}
}

func TestCFGB_10_offsets_retention_check_interval_ms_schedules_the_removal_of_expired_offsets(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("offsets.retention.check.interval.ms", checkMillis),
		kbrokertest.Topic("t", 1))
	k.coordinator(t, "g")
	for group, keep := range map[string]int64{"g": 1, "kept": -1} {
		testkit.Check(t, k.commit(t, group, "", keep))
	}
	until(t, "the offset expires", func() bool { return k.committed(t, "g") == -1 })
	expect.Equal(t, "the offset with the default retention", k.committed(t, "kept"), 7)
}

// The minimum is one minute. So the test writes offsets with timestamps 90 seconds ago, which expire after the next
// start.
func TestCFGB_10_offsets_retention_minutes_expires_older_offsets(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("offsets.topic.num.partitions", "1"), kbrokertest.Topic("t", 1))
	k.coordinator(t, "g")
	committed := time.Now().Add(-90 * time.Second)
	key := kmsg.OffsetCommitKey{Version: 1, Group: "g", Topic: "t"}
	value := kmsg.OffsetCommitValue{Version: 3, Offset: 7, LeaderEpoch: -1, CommitTimestamp: committed.UnixMilli()}
	// This client may write to the internal topic.
	writer := &settingsBroker{cl: client(t, k.b, kgo.MaxVersions(kversion.V3_0_0()), kgo.ClientID("__admin_client"))}
	writer.mustSend(t, offsetsTopic, batch.NewBuilder().Append(committed.UnixMilli(), key.AppendTo(nil),
		value.AppendTo(nil)).Build())
	k.restart(t, kbrokertest.Set("offsets.retention.minutes", "2"))
	k.coordinator(t, "g")
	expect.RequireEqual(t, "the committed offset within its retention", k.committed(t, "g"), 7)
	k.restart(t, kbrokertest.Set("offsets.retention.minutes", "1"),
		kbrokertest.Set("offsets.retention.check.interval.ms", checkMillis))
	k.coordinator(t, "g")
	until(t, "the offset expires", func() bool { return k.committed(t, "g") == -1 })
}

// join joins a group as a new member, with the last version that doesn't need a member id first.
func (k *settingsBroker) join(t *testing.T, group string, sessionMillis int32) error {
	t.Helper()
	versions := kversion.V3_0_0()
	versions.SetMaxKeyVersion(11, 3)
	cl := client(t, k.b, kgo.MaxVersions(versions))
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.ProtocolType, req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = group, "consumer", sessionMillis,
		60_000
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 0}}}
	return kerr.ErrorForCode(ask[*kmsg.JoinGroupResponse](t, cl, req).ErrorCode)
}

func TestCFGB_11_session_timeouts_outside_the_limits_are_rejected(t *testing.T) {
	for _, c := range []struct {
		options []kbrokertest.Option
		accepts []int32
		refuses []int32
	}{
		{nil, []int32{6000, 1800000}, []int32{5999, 1800001}},
		{[]kbrokertest.Option{kbrokertest.Set("group.min.session.timeout.ms", "100"),
			kbrokertest.Set("group.max.session.timeout.ms", "7000")}, []int32{100, 7000}, []int32{99, 7001}},
	} {
		k := newSettingsBroker(t, c.options...)
		k.coordinator(t, "g")
		for i, millis := range c.accepts {
			if err := k.join(t, "accepted"+string(rune('0'+i)), millis); err != nil {
				t.Errorf("joining with a session timeout of %d ms: %v", millis, err)
			}
		}
		for _, millis := range c.refuses {
			expect.ErrorIs(t, fmt.Sprintf("joining with a session timeout of %d ms", millis), k.join(t, "g", millis),
				kerr.InvalidSessionTimeout)
		}
	}
}

func TestCFGB_11_group_max_size_rejects_further_members(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("group.max.size", "1"))
	k.coordinator(t, "g")
	testkit.Check(t, k.join(t, "g", 6000))
	expect.ErrorIs(t, "joining as the second member", k.join(t, "g", 6000), kerr.GroupMaxSizeReached)
}

func TestCFGB_11_group_initial_rebalance_delay_ms_delays_the_first_join(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("group.initial.rebalance.delay.ms", "150"))
	k.coordinator(t, "g")
	begin := time.Now()
	testkit.Check(t, k.join(t, "g", 6000))
	if took := time.Since(begin); took < 150*time.Millisecond {
		t.Errorf("the first rebalance took %v, want at least 150ms", took)
	}
}
