package metadata

import (
	"strconv"

	"github.com/kbroker/kbroker/internal/config"
)

// minSegmentBytes is the smallest valid segment.bytes. The broker's configs for internal topics accept less.
const minSegmentBytes = 1 << 20

// InternalTopic returns the definition of an internal topic, which is created on first use. Its partition count,
// replication factor and configs come from the broker's configs, but the replication factor is capped at the number of
// registered brokers. ok is false if name isn't an internal topic.
func InternalTopic(name string, static *config.Static, img *Image) (t NewTopic, ok bool) {
	t = NewTopic{Name: name, ClampReplicas: true}
	set := func(key, value string) { t.Configs = append(t.Configs, ConfigValue{Key: key, Value: &value}) }
	size := func(prefix string) {
		t.Partitions = int32(static.Int(prefix + ".num.partitions"))
		t.ReplicationFactor = int16(static.Int(prefix + ".replication.factor"))
		set("segment.bytes", strconv.Itoa(max(static.Int(prefix+".segment.bytes"), minSegmentBytes)))
	}
	// A topic whose replication factor was capped must still be writable while one replica is down, so its
	// min.insync.replicas is capped too.
	minISR := func(key string) {
		n := min(static.Int(key), int(t.ReplicationFactor))
		if brokers := len(img.brokers); brokers > 0 && brokers < int(t.ReplicationFactor) {
			n = min(n, max(brokers-1, 1))
		}
		set(MinInsyncReplicas, strconv.Itoa(n))
	}
	switch name {
	case ConsumerOffsetsTopic:
		size("offsets.topic")
		set("cleanup.policy", "compact")
		set("compression.type", "producer")
	case TransactionStateTopic:
		size("transaction.state.log")
		set("cleanup.policy", "compact")
		set("compression.type", "uncompressed")
		set(uncleanElection, "false")
		minISR("transaction.state.log.min.isr")
	case ShareGroupStateTopic:
		size("share.coordinator.state.topic")
		set("cleanup.policy", "delete")
		set("compression.type", "producer")
		set("retention.ms", "-1")
		minISR("share.coordinator.state.topic.min.isr")
	default:
		return NewTopic{}, false
	}
	return t, true
}
