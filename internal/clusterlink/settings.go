package clusterlink

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/config"
)

// sourceSettings returns the topic configs that the mirrors should have, and how those configs differ from the
// source's. A topic whose configs cannot be read appears only in differences.
func (l *link) sourceSettings(ctx context.Context, img *metadata.Image, topics []string) (
	settings map[string]map[string]string, differences map[string]string) {
	settings, differences = map[string]map[string]string{}, map[string]string{}
	defaults := img.Layers(l.Static, l.Node.NodeID(), "")
	canTier := img.CheckTieringAvailable(metadata.Env{Static: l.Static}) == nil
	for some := range slices.Chunk(topics, maxTopicsPerRequest) {
		r := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range some {
			r.Resources = append(r.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic,
				ResourceName: name})
		}
		resp, err := r.RequestWith(ctx, l.source)
		for _, name := range some {
			differences[name] = describe(cmp.Or(err, errOmitted))
		}
		for _, t := range resp.Resources {
			if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
				differences[t.ResourceName] = describe(err)
				continue
			}
			copied, unsupported := mirroredSettings(t.Configs, defaults, canTier)
			keepDefaultTiering(copied, img.Layers(l.Static, l.Node.NodeID(), t.ResourceName))
			settings[t.ResourceName] = copied
			delete(differences, t.ResourceName)
			if len(unsupported) > 0 {
				differences[t.ResourceName] = "not supported here: " + strings.Join(unsupported, ", ")
			}
		}
	}
	return settings, differences
}

const (
	// timestampDifference is the config that Kafka 3.6 split into timestampBefore and timestampAfter.
	timestampDifference = "message.timestamp.difference.max.ms"
	timestampBefore     = "message.timestamp.before.max.ms"
	timestampAfter      = "message.timestamp.after.max.ms"
	noLimit             = "9223372036854775807"
)

// mirroredSettings returns the topic configs that give a mirror the source's effective values: the topic's overrides,
// and each inherited value that differs from this cluster's default. unsupported lists the values that cannot be
// applied. Tiered storage configs are included only if the source's topic is tiered and canTier is set.
func mirroredSettings(entries []kmsg.DescribeConfigsResponseResourceConfig, defaults config.Layers, canTier bool) (
	settings map[string]string, unsupported []string) {
	settings = map[string]string{}
	values, own := map[string]string{}, map[string]bool{}
	tiered := canTier && slices.ContainsFunc(entries, func(e kmsg.DescribeConfigsResponseResourceConfig) bool {
		return e.Name == metadata.RemoteStorageEnable && e.Value != nil && strings.EqualFold(*e.Value, "true")
	})
	for _, e := range entries {
		portable := !isSourceSpecific(e.Name) || (tiered && isTieringSetting(e.Name))
		if portable && e.Value != nil {
			values[e.Name] = *e.Value
			own[e.Name] = e.Source == kmsg.ConfigSourceDynamicTopicConfig
		}
	}

	if limit, ok := values[timestampDifference]; ok {
		delete(values, timestampDifference)
		for _, name := range []string{timestampBefore, timestampAfter} {
			if cmp.Or(values[name], noLimit) == noLimit {
				values[name] = limit
			}
		}
	}

	for _, name := range mapkeys.Sorted(values) {
		value := values[name]
		switch k, known := config.Lookup(config.Topic, name); {
		case !own[name] && (!known || !k.Effect || value == defaults.Effective(config.Topic, name)):
		case !known || k.Check(value) != nil:
			unsupported = append(unsupported, name+"="+value)
		default:
			settings[name] = value
		}
	}
	return settings, unsupported
}

// isTieringSetting reports whether a topic config is one of Kafka's tiered storage configs.
func isTieringSetting(name string) bool {
	_, known := config.Lookup(config.Topic, name)
	return known && (strings.HasPrefix(name, "remote.") || strings.HasPrefix(name, "local.retention."))
}

// keepDefaultTiering keeps tiered storage enabled for a mirror topic if it was enabled by config.TieredByDefault,
// unless the topic has become compacted. The mirror argument holds the topic's current configs, and settings is updated
// in place.
func keepDefaultTiering(settings map[string]string, mirror config.Layers) {
	enable, has := mirror.Topic[metadata.RemoteStorageEnable]
	if !has || !mirror.Bool(config.Broker, config.TieredByDefault) {
		return
	}
	mirror.Topic = settings
	if _, copied := settings[metadata.RemoteStorageEnable]; !copied &&
		!slices.Contains(mirror.List(config.Topic, "cleanup.policy"), "compact") {
		settings[metadata.RemoteStorageEnable] = enable
	}
}

// isSourceSpecific reports whether a topic config is specific to the source's brokers, disks or old message formats,
// and is therefore not copied.
func isSourceSpecific(name string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return name == metadata.MinInsyncReplicas || strings.HasSuffix(name, ".throttled.replicas") ||
		slices.ContainsFunc([]string{"remote.", "local.retention.", "message.format.version", "message.downconversion.",
			"confluent.placement.", "confluent.tier.", "redpanda.remote."}, hasPrefix)
}
