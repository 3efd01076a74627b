package metadata

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/config"
)

// groupBounds maps each group config to the broker configs that set its minimum and maximum.
var groupBounds = []struct{ key, least, most string }{
	{"consumer.session.timeout.ms", "group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"},
	{"consumer.heartbeat.interval.ms", "group.consumer.min.heartbeat.interval.ms",
		"group.consumer.max.heartbeat.interval.ms"},
	{"consumer.assignment.interval.ms", "group.consumer.min.assignment.interval.ms",
		"group.consumer.max.assignment.interval.ms"},
	{"share.session.timeout.ms", "group.share.min.session.timeout.ms", "group.share.max.session.timeout.ms"},
	{"share.heartbeat.interval.ms", "group.share.min.heartbeat.interval.ms", "group.share.max.heartbeat.interval.ms"},
	{"share.record.lock.duration.ms", "group.share.min.record.lock.duration.ms",
		"group.share.max.record.lock.duration.ms"},
	{"share.delivery.count.limit", "group.share.min.delivery.count.limit", "group.share.max.delivery.count.limit"},
	{"share.partition.max.record.locks", "group.share.min.partition.max.record.locks",
		"group.share.max.partition.max.record.locks"},
	{"share.assignment.interval.ms", "group.share.min.assignment.interval.ms", "group.share.max.assignment.interval.ms"},
	{"streams.session.timeout.ms", "group.streams.min.session.timeout.ms", "group.streams.max.session.timeout.ms"},
	{"streams.heartbeat.interval.ms", "group.streams.min.heartbeat.interval.ms",
		"group.streams.max.heartbeat.interval.ms"},
	{"streams.assignment.interval.ms", "group.streams.min.assignment.interval.ms",
		"group.streams.max.assignment.interval.ms"},
	{"streams.num.standby.replicas", "", "group.streams.max.standby.replicas"},
}

// Bounds on streams group configs that Kafka does not expose as broker configs.
const (
	maxWarmupReplicas           = 20
	minTaskOffsetIntervalMillis = 15_000
)

// checkGroupConfigs validates a group's config overrides (Kafka's GroupConfig). A config of a later release than the
// emulated one may stay if it is already set.
func checkGroupConfigs(release config.KafkaVersion, current, set map[string]string, static *config.Static) *APIError {
	for _, name := range mapkeys.Sorted(set) {
		if before, had := current[name]; !release.HasGroupKey(name) && (!had || before != set[name]) {
			return NewAPIError(kerr.InvalidConfig, "Unknown group config name: %s", name)
		}
	}
	if r := checkValues(config.Group, set); r != nil {
		return r
	}
	for _, b := range groupBounds {
		if _, isSet := set[b.key]; !isSet {
			continue
		}
		value, most := longOf(config.Group, set, b.key), int64(static.Int(b.most))
		if b.least == "" {
			if value > most {
				return NewAPIError(kerr.InvalidConfig, "%s must be less than or equal to %d", b.key, most)
			}
			continue
		}
		if least := int64(static.Int(b.least)); value < least || value > most {
			return NewAPIError(kerr.InvalidConfig, "%s must be in the range %d to %d inclusive.", b.key, least, most)
		}
	}
	if value := longOf(config.Group, set, "streams.num.warmup.replicas"); value > maxWarmupReplicas {
		return NewAPIError(kerr.InvalidConfig, "streams.num.warmup.replicas must be less than or equal to %d",
			maxWarmupReplicas)
	}
	if value := longOf(config.Group, set, "streams.task.offset.interval.ms"); value < minTaskOffsetIntervalMillis {
		return NewAPIError(kerr.InvalidConfig, "streams.task.offset.interval.ms must be greater than or equal to %d",
			minTaskOffsetIntervalMillis)
	}
	tags := config.SplitList(set["streams.rack.aware.assignment.tags"])
	for i, tag := range tags {
		if slices.Contains(tags[:i], tag) {
			return NewAPIError(kerr.InvalidConfig, "streams.rack.aware.assignment.tags must not contain duplicate tag keys.")
		}
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		session, heartbeat := kind+".session.timeout.ms", kind+".heartbeat.interval.ms"
		if layers := (config.Layers{Group: set, Static: static}); layers.Long(config.Group,
			session) <= layers.Long(config.Group, heartbeat) {
			return NewAPIError(kerr.InvalidConfig, "%s must be greater than %s", session, heartbeat)
		}
	}
	if name, isSet := set["streams.assignor.name"]; isSet && !slices.Contains(streamsAssignors, strings.TrimSpace(name)) {
		return NewAPIError(kerr.InvalidConfig,
			"streams.assignor.name '%s' is not a registered task assignor. Registered assignors are: [%s].", name,
			joinTruncated(streamsAssignors, ", "))
	}
	if strings.HasPrefix(set["errors.deadletterqueue.topic.name"], "__") {
		return NewAPIError(kerr.InvalidConfig, "errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'")
	}
	return nil
}

var streamsAssignors = []string{"sticky"}
