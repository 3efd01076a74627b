package kbrokertest_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// tieredSettingsBroker returns a broker on which only RetainTopic copies and deletes segments.
func tieredSettingsBroker(t *testing.T, opts ...kbrokertest.Option) *settingsBroker {
	k := &settingsBroker{b: kbrokertest.Start(t, append(opts, kbrokertest.TieredStorage())...)}
	k.connect(t)
	return k
}

// fillAndRetain writes four segments of 160 bytes that are 4, 3, 2 and 0 hours old, and applies the topic's settings.
func (k *settingsBroker) fillAndRetain(t *testing.T, topic string) {
	t.Helper()
	for _, hours := range []time.Duration{4, 3, 2, 0} {
		k.mustSend(t, topic, segmentBatch(time.Now().Add(-hours*time.Hour), int(hours)))
	}
	k.b.RetainTopic(t, topic)
}

// hasOffsets checks the log start offset, the local log start offset and the last tiered offset.
func (k *settingsBroker) hasOffsets(t *testing.T, topic string, want ...int64) {
	t.Helper()
	var got []int64
	for _, timestamp := range []int64{earliestOffset, earliestLocalOffset, latestTieredOffset} {
		got = append(got, listOffset(t, k.b.Addr(), topic, timestamp).Offset)
	}
	if !slices.Equal(got, want) {
		t.Errorf("log start, local log start and last tiered offset are %v, want %v", got, want)
	}
}

func TestTieredSettings_CFGT_22_23_decide_which_segments_are_copied_and_kept_locally(t *testing.T) {
	const twoAndAHalfHours = "9000000"
	k := tieredSettingsBroker(t)
	for _, c := range []struct {
		key, value, broker string
		others             []string
		want               []int64
	}{
		{key: "remote.storage.enable", value: "true", want: []int64{0, 0, 2}},
		{key: "remote.storage.enable", value: "false", others: []string{"local.retention.ms=1"}, want: []int64{0, 0, -1}},
		{key: "remote.log.copy.disable", value: "true", want: []int64{0, 0, -1}},
		{key: "local.retention.ms", value: twoAndAHalfHours, broker: "log.local.retention.ms", want: []int64{0, 2, 2}},
		{key: "local.retention.bytes", value: "400", broker: "log.local.retention.bytes", want: []int64{0, 1, 2}},
		{key: "remote.copy.lag.ms", value: twoAndAHalfHours, broker: "log.remote.copy.lag.ms", want: []int64{0, 0, 1}},
		{key: "remote.copy.lag.bytes", value: "400", broker: "log.remote.copy.lag.bytes",
			others: []string{"remote.copy.lag.ms=-1"}, want: []int64{0, 0, 0}},
	} {
		t.Run(c.key+"="+c.value, func(t *testing.T) {
			topic := k.topic(t, tieredConfig(append(c.others, c.key+"="+c.value)...))
			k.fillAndRetain(t, topic)
			k.hasOffsets(t, topic, c.want...)
			if c.broker == "" {
				return
			}
			k.set(t, clusterDefault, c.broker, c.value)
			defer k.unset(t, clusterDefault, c.broker)
			topic = k.topic(t, tieredConfig(c.others...))
			k.fillAndRetain(t, topic)
			k.hasOffsets(t, topic, c.want...)
		})
	}
}

// Kafka 4.4.0 copies nothing after tiering is enabled again, and local retention then deletes the only copy.
func TestTieredStorageCopiesAgainAfterItIsDisabledAndEnabled(t *testing.T) {
	k := tieredSettingsBroker(t)
	topic := k.topic(t, tieredConfig("local.retention.bytes=1"))
	k.fillAndRetain(t, topic)
	//nolint:errorlint // it is kerr's own
	if err := k.alter(t, ofTopic(topic), "remote.storage.enable", nil); err != kerr.InvalidConfig {
		t.Errorf("disabling without remote.log.delete.on.disable: got error %v, want INVALID_CONFIG", err)
	}
	k.hasOffsets(t, topic, 0, 3, 2)
	k.set(t, ofTopic(topic), "remote.log.delete.on.disable", "true")
	k.set(t, ofTopic(topic), "remote.storage.enable", "false")
	k.hasOffsets(t, topic, 3, 3, -1)
	k.set(t, ofTopic(topic), "remote.storage.enable", "true")
	k.hasOffsets(t, topic, 3, 3, -1)
	k.fillAndRetain(t, topic)
	k.hasOffsets(t, topic, 3, 7, 6)
	if got := consume(t, k.b, topic, 5); got[0] != segmentValue(0) || got[1] != segmentValue(4) {
		t.Errorf("records: got %q, want the last of the first fill, and then the second fill", got)
	}
}

func TestTieredByDefaultAppliesToNewTopicsUnlessCompacted(t *testing.T) {
	k := tieredSettingsBroker(t, kbrokertest.Set(config.TieredByDefault, "true"), kbrokertest.Topic("seeded", 1))
	k.b.ProduceText(t, "seeded", "a")
	testkit.Produce(t, client(t, k.b, kgo.AllowAutoTopicCreation()), &kgo.Record{Topic: "auto"})
	for _, topic := range []string{"seeded", "auto", k.topic(t, nil)} {
		k.shows(t, ofTopic(topic), "remote.storage.enable", "true", config.SourceDynamicTopic)
	}
	compacted := k.topic(t, map[string]string{"cleanup.policy": "compact"})
	k.shows(t, ofTopic(compacted), "remote.storage.enable", "false", config.SourceDefault)
	k.set(t, clusterDefault, config.TieredByDefault, "false")
	k.shows(t, ofTopic(k.topic(t, nil)), "remote.storage.enable", "false", config.SourceDefault)
	k.shows(t, ofTopic("seeded"), "remote.storage.enable", "true", config.SourceDynamicTopic)
}

func TestReleasesBeforeTieredStorageDoNotKnowItsSettings(t *testing.T) {
	k := tieredSettingsBroker(t, kbrokertest.KafkaVersion("3.5"))
	//nolint:errorlint // it is kerr's own
	if err := k.alter(t, ofTopic(k.topic(t, nil)), "remote.storage.enable", new("true")); err != kerr.InvalidConfig {
		t.Errorf("enabling tiered storage: got error %v, want INVALID_CONFIG", err)
	}
}
