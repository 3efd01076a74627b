package config

import (
	"cmp"
	"slices"
)

// This file lists the settings that differ between Kafka releases in ways that clients notice.

// noLimitMillis is Long.MAX_VALUE, which Kafka uses as the default of a time limit to mean "no limit".
const noLimitMillis = "9223372036854775807"

// formerDefault is the default that a setting had before a release.
type formerDefault struct {
	before KafkaVersion
	value  string
}

// formerDefaults lists the former defaults of broker, topic and group settings, oldest first.
var formerDefaults = map[string][]formerDefault{
	"group.coordinator.rebalance.protocols":     {{Kafka40, "classic"}, {Kafka41, "classic,consumer"}},
	"group.consumer.migration.policy":           {{Kafka40, "disabled"}},
	"group.consumer.assignment.interval.ms":     {{Kafka43, "0"}},
	"group.share.assignment.interval.ms":        {{Kafka43, "0"}},
	"group.streams.assignment.interval.ms":      {{Kafka43, "0"}},
	"consumer.assignment.interval.ms":           {{Kafka43, "0"}},
	"share.assignment.interval.ms":              {{Kafka43, "0"}},
	"streams.assignment.interval.ms":            {{Kafka43, "0"}},
	"log.message.timestamp.after.max.ms":        {{Kafka40, noLimitMillis}},
	"message.timestamp.after.max.ms":            {{Kafka40, noLimitMillis}},
	"transaction.partition.verification.enable": {{Kafka36, "false"}},
}

// defaultOf returns the default of a setting in the release that the broker emulates.
func (s *Static) defaultOf(k *Key) string {
	if release := s.KafkaVersion(); release < LatestKafka {
		for _, former := range formerDefaults[k.Name] {
			if release < former.before {
				return former.value
			}
		}
	}
	return k.Default
}

// isELRDefault reports whether a cluster-wide min.insync.replicas must be ignored because an older release is emulated.
// Eligible leader replicas (ELR) require a cluster-wide value, so Kafka 4.1 and later copy the broker's static value to
// a cluster-wide default. Earlier releases don't create that copy, so it is hidden when they are emulated.
func (s *Static) isELRDefault(name, value string) bool {
	if name != "min.insync.replicas" || s.KafkaVersion() >= Kafka41 {
		return false
	}
	static, _ := s.Get(name)
	return value == static
}

// topicKeysAdded holds the release that introduced each topic setting, for the settings that are newer than
// OldestKafka.
var topicKeysAdded = map[string]KafkaVersion{
	"local.retention.bytes": Kafka36, "local.retention.ms": Kafka36, "remote.storage.enable": Kafka36,
	"message.timestamp.after.max.ms": Kafka36, "message.timestamp.before.max.ms": Kafka36,
	"compression.gzip.level": Kafka38, "compression.lz4.level": Kafka38, "compression.zstd.level": Kafka38,
	"remote.log.copy.disable": Kafka39, "remote.log.delete.on.disable": Kafka39,
	"internal.segment.bytes":              Kafka41,
	"max.decompressed.message.bytes":      Kafka42, // since the patch releases 4.2.2 and 4.3.2
	"errors.deadletterqueue.group.enable": Kafka44,
	"remote.copy.lag.bytes":               Kafka44, "remote.copy.lag.ms": Kafka44,
}

// groupKeysAdded holds the release that introduced each group config. The ones that aren't listed need LatestKafka.
var groupKeysAdded = map[string]KafkaVersion{
	"consumer.heartbeat.interval.ms": Kafka40, "consumer.session.timeout.ms": Kafka40,
	"share.auto.offset.reset": Kafka40, "share.heartbeat.interval.ms": Kafka40,
	"share.record.lock.duration.ms": Kafka40, "share.session.timeout.ms": Kafka40,

	"share.isolation.level": Kafka41, "streams.heartbeat.interval.ms": Kafka41,
	"streams.num.standby.replicas": Kafka41, "streams.session.timeout.ms": Kafka41,

	"streams.initial.rebalance.delay.ms": Kafka42,

	"consumer.assignment.interval.ms": Kafka43, "share.assignment.interval.ms": Kafka43,
	"share.delivery.count.limit": Kafka43, "share.partition.max.record.locks": Kafka43,
	"share.renew.acknowledge.enable": Kafka43, "streams.assignment.interval.ms": Kafka43,
}

// HasGroupKey reports whether a group config exists in this release.
func (v KafkaVersion) HasGroupKey(name string) bool {
	_, known := Lookup(Group, name)
	return known && cmp.Or(groupKeysAdded[name], LatestKafka) <= v
}

// Topic settings that Kafka 4.0 removed.
const (
	DownConversionEnable   = "message.downconversion.enable"
	messageFormatVersion   = "message.format.version"
	timestampDifferenceMax = "message.timestamp.difference.max.ms"
)

// removedTopicKeys returns the topic settings that exist in this release but were removed in Kafka 4.0.
func (v KafkaVersion) removedTopicKeys() []*Key {
	if v >= Kafka40 {
		return nil
	}
	return []*Key{
		{Name: DownConversionEnable, Type: TypeBoolean, Default: "true", HasDefault: true, Effect: true,
			Doc: "Whether records are down-converted for consumers that use an old message format."},
		{Name: messageFormatVersion, Type: TypeString, Default: v.messageFormatVersion(), HasDefault: true,
			Doc: "Has no effect: records are always stored in message format 2."},
		{Name: timestampDifferenceMax, Type: TypeLong, Default: noLimitMillis, HasDefault: true, Valid: "[0,...]",
			Effect: true, Doc: "How far a record's timestamp may differ from the broker's time."},
	}
}

func (v KafkaVersion) messageFormatVersion() string {
	if v < Kafka30 {
		return "2.8-IV1"
	}
	return "3.0-IV1"
}

// interBrokerProtocols are the defaults of inter.broker.protocol.version.
var interBrokerProtocols = map[KafkaVersion]string{
	Kafka28: "2.8-IV1", Kafka30: "3.0-IV1", Kafka31: "3.1-IV0", Kafka32: "3.2-IV0", Kafka33: "3.3-IV3",
	Kafka34: "3.4-IV0", Kafka35: "3.5-IV2", Kafka36: "3.6-IV2", Kafka37: "3.7-IV4", Kafka38: "3.8-IV0",
	Kafka39: "3.9-IV0",
}

// RemovedBrokerKeys returns the broker settings that tools read to detect the version of a broker older than 4.0.
// DescribeConfigs returns these settings, but they have no effect.
func (v KafkaVersion) RemovedBrokerKeys() []*Key {
	if v >= Kafka40 {
		return nil
	}
	return []*Key{
		{Scope: Broker, Name: "inter.broker.protocol.version", Type: TypeString, Default: interBrokerProtocols[v],
			HasDefault: true, Doc: "The protocol version of the release that --kafka-version selects."},
		{Scope: Broker, Name: "log.message.format.version", Type: TypeString, Default: v.messageFormatVersion(),
			HasDefault: true, Doc: "Has no effect: records are always stored in message format 2."},
	}
}

// Key returns k with the range of valid values that k has in this release. Before 4.1, Kafka allowed tiny segments,
// which tests of retention and compaction rely on.
func (v KafkaVersion) Key(k *Key) *Key {
	isSegmentSize := k.Name == "segment.bytes" || k.Name == "log.segment.bytes"
	if v >= Kafka41 || !isSegmentSize {
		return k
	}
	former := *k
	former.Valid = "[14,...]"
	return &former
}

// TopicKey is like Lookup, but finds only the topic configs that exist in this release.
func (v KafkaVersion) TopicKey(name string) (*Key, bool) {
	if k, ok := Lookup(Topic, name); ok {
		return v.Key(k), topicKeysAdded[name] <= v
	}
	removed := v.removedTopicKeys()
	if i := slices.IndexFunc(removed, func(k *Key) bool { return k.Name == name }); i >= 0 {
		return removed[i], true
	}
	return nil, false
}

// Shown is like the package-level Shown, for this release. A setting from a newer release is listed only if it is set.
func (v KafkaVersion) Shown(scope Scope, set map[string]string) []*Key {
	keys := Shown(scope, set)
	if v == LatestKafka {
		return keys
	}
	keys = slices.DeleteFunc(keys, func(k *Key) bool {
		_, isSet := set[k.Name]
		newerTopicKey := scope == Topic && topicKeysAdded[k.Name] > v
		newerGroupKey := scope == Group && !v.HasGroupKey(k.Name)
		return !isSet && (newerTopicKey || newerGroupKey)
	})
	if scope != Topic {
		return keys
	}
	keys = append(keys, v.removedTopicKeys()...)
	slices.SortFunc(keys, func(a, b *Key) int { return cmp.Compare(a.Name, b.Name) })
	return keys
}

// timestampLimit applies a fallback to the resolved value of a topic config: before Kafka 4.0, an unlimited
// message.timestamp.before.max.ms or message.timestamp.after.max.ms falls back to message.timestamp.difference.max.ms.
// Other values are returned unchanged.
func (l Layers) timestampLimit(name, resolved string) string {
	hasFallback := name == "message.timestamp.after.max.ms" || name == "message.timestamp.before.max.ms"
	if resolved != noLimitMillis || l.Static.KafkaVersion() >= Kafka40 || !hasFallback {
		return resolved
	}
	return cmp.Or(trim(l.Topic[timestampDifferenceMax]), resolved)
}
