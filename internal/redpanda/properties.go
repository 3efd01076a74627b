// Package redpanda translates Redpanda's cluster properties to Kafka's broker settings, so that kbroker can replace
// Redpanda in a Docker Compose file. Package admin serves the Redpanda Admin API endpoints that such files commonly
// call.
package redpanda

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/internal/config"
)

// settings maps Redpanda's properties to the broker settings with the same meaning and unit.
var settings = map[string]string{
	"auto_create_topics_enabled":    "auto.create.topics.enable",
	"default_topic_partitions":      "num.partitions",
	"default_topic_replication":     "default.replication.factor",
	"default_topic_replications":    "default.replication.factor",
	"delete_retention_ms":           "log.retention.ms",
	"group_initial_rebalance_delay": "group.initial.rebalance.delay.ms",
	"group_max_session_timeout_ms":  "group.max.session.timeout.ms",
	"group_min_session_timeout_ms":  "group.min.session.timeout.ms",
	"group_topic_partitions":        "offsets.topic.num.partitions",
	"kafka_batch_max_bytes":         "message.max.bytes",
	"kafka_request_max_bytes":       "socket.request.max.bytes",
	"log_cleanup_policy":            "log.cleanup.policy",
	"log_message_timestamp_type":    "log.message.timestamp.type",
	"log_retention_ms":              "log.retention.ms",
	"log_segment_ms":                "log.roll.ms",
	"log_segment_size":              "log.segment.bytes",
	"retention_bytes":               "log.retention.bytes",
	"transaction_max_timeout_ms":    "transaction.max.timeout.ms",
}

// tuning lists properties that tune Redpanda's internals, and that Kafka clients can't observe.
var tuning = []string{"core_balancing_continuous", "core_balancing_on_core_count_change", "developer_mode",
	"disable_metrics", "disable_public_metrics", "enable_metrics_reporter", "enable_usage",
	"fetch_reads_debounce_timeout", "log_segment_size_min", "partition_autobalancing_mode", "storage_min_free_bytes",
	"topic_memory_per_partition", "topic_partitions_per_shard", "topic_partitions_reserve_shard0",
	"write_caching_default"}

// fixed maps each property that can't be configured in kbroker to the values that match kbroker's behavior. A topic's
// schema validation always works, with Redpanda's and with Confluent's configs.
var fixed = map[string][]string{
	"enable_idempotence":          {"true"},
	"enable_schema_id_validation": {"redpanda", "compat"},
	"enable_transactions":         {"true"},
}

// Setting returns the Kafka broker setting that corresponds to a Redpanda property.
func Setting(property string) (*config.Key, bool) {
	return config.Lookup(config.Broker, settings[property])
}

// Properties lists the properties that have a broker setting, sorted.
func Properties() []string { return slices.Sorted(maps.Keys(settings)) }

// NeedsNoSetting reports whether a property with this value can be ignored without any effect on clients.
func NeedsNoSetting(property, value string) bool {
	return slices.Contains(tuning, property) || AlwaysHolds(property, value)
}

// AlwaysHolds reports whether kbroker behaves as Redpanda does with this value of a property, without any setting.
func AlwaysHolds(property, value string) bool { return slices.Contains(fixed[property], value) }

// Format converts a YAML or JSON value to a config string. ok is false for null.
func Format(value any) (s string, ok bool) {
	switch v := value.(type) {
	case nil:
		return "", false
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64), true
	case []any:
		parts := make([]string, len(v))
		for i := range v {
			parts[i], _ = Format(v[i])
		}
		return strings.Join(parts, ","), true
	}
	return fmt.Sprint(value), true
}

// ParseValue parses a property value from a command line. As in rpk, the value is YAML.
func ParseValue(s string) any {
	var value any
	if err := yaml.Unmarshal([]byte(s), &value); err != nil {
		return s
	}
	return value
}
