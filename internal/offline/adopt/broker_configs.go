package adopt

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
)

// This file decides which of Kafka's dynamic broker configs are imported. Per-broker configs belong to brokers that the
// new cluster doesn't have, but three of them decide which records Kafka kept. Those become cluster-wide defaults.

var clusterDefaults = metadata.ConfigResource{Type: metadata.ResourceBroker}

// cleanupConfig is a topic config that decides which records are deleted, with the dynamic broker config that it
// inherits.
type cleanupConfig struct {
	topic, broker string
	// safest returns the one of two values that keeps all records that either keeps. ok is false if neither does.
	safest func(a, b string) (value string, ok bool)
}

// cleanupConfigs starts with the policy, because the limits that a topic has of its own affect the choice of a policy.
var cleanupConfigs = []cleanupConfig{
	{"cleanup.policy", "log.cleanup.policy", samePolicy},
	{"retention.ms", "log.retention.ms", largerLimit},
	{"retention.bytes", "log.retention.bytes", largerLimit},
}

func samePolicy(a, b string) (string, bool) {
	policies := func(list string) []string {
		return slices.Compact(slices.Sorted(slices.Values(config.SplitList(list))))
	}
	return a, slices.Equal(policies(a), policies(b))
}

func largerLimit(a, b string) (string, bool) {
	if limitOf(b) > limitOf(a) {
		return b, true
	}
	return a, true
}

// limitOf parses a retention time or size. A negative or invalid one is unlimited.
func limitOf(value string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if err != nil || n < 0 {
		return math.MaxInt64
	}
	return n
}

// sourceBroker is a Kafka broker whose records are imported.
type sourceBroker struct {
	// name is the broker's node ID, or "unknown".
	name   string
	layers config.Layers
}

// sourceBrokers returns the brokers that have partitions in the source directories. A directory without a node ID may
// belong to any broker, with or without configs of its own.
func (r *run) sourceBrokers() (brokers []sourceBroker) {
	names := map[string]bool{}
	for _, s := range r.sources {
		hasRecords := slices.ContainsFunc(slices.Collect(maps.Keys(s.partitions)), r.isImported)
		switch {
		case !hasRecords:
		case s.NodeID >= 0:
			names[strconv.Itoa(int(s.NodeID))] = true
		default:
			names["unknown"] = true
			for resource := range r.metadata.configs {
				if isPerBroker(resource) {
					names[resource.Name] = true
				}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		brokers = append(brokers, sourceBroker{name, config.Layers{
			Broker:  r.metadata.configs[metadata.ConfigResource{Type: metadata.ResourceBroker, Name: name}],
			Cluster: r.metadata.configs[clusterDefaults],
			Static:  r.o.Static,
		}})
	}
	return brokers
}

func (r *run) isImported(tp storage.TopicPartition) bool { return r.selectsTopic(tp.Topic) }

func isPerBroker(resource metadata.ConfigResource) bool {
	return resource.Type == metadata.ResourceBroker && resource.Name != ""
}

// chooseBrokerConfigs sets r.defaults, so that the imported topics keep every record that a source broker would have
// kept. Where a cluster-wide default can't do that, it gives the topics configs of their own.
func (r *run) chooseBrokerConfigs() {
	if r.metadata == nil || r.recovery {
		return
	}
	r.defaults = map[string]string{}
	if r.targetEmpty {
		maps.Copy(r.defaults, r.metadata.configs[clusterDefaults])
	}

	brokers := r.sourceBrokers()
	for _, c := range cleanupConfigs {
		r.chooseCleanupConfig(c, brokers)
	}
	r.noteSkippedConfigs()
}

func (r *run) chooseCleanupConfig(c cleanupConfig, brokers []sourceBroker) {
	isDynamic := func(b sourceBroker) bool {
		_, own := b.layers.Broker[c.broker]
		_, shared := b.layers.Cluster[c.broker]
		return own || shared
	}
	if !slices.ContainsFunc(brokers, isDynamic) {
		return
	}

	valueOf := func(b sourceBroker) string { return b.layers.Effective(config.Topic, c.topic) }
	want, hasSafest, agreed := valueOf(brokers[0]), true, true
	var each []string
	for _, b := range brokers {
		safest, ok := c.safest(want, valueOf(b))
		agreed = agreed && c.keepsAll(want, valueOf(b)) && c.keepsAll(valueOf(b), want)
		want, hasSafest = safest, hasSafest && ok
		each = append(each, fmt.Sprintf("%q on broker %s", valueOf(b), b.name))
	}
	if !hasSafest {
		r.retainInheritingTopics(brokers, strings.Join(each, ", "))
		return
	}
	if !agreed {
		r.note("%s is %s, so the largest limit applies", c.broker, strings.Join(each, ", "))
	}

	for _, b := range brokers {
		if _, own := b.layers.Broker[c.broker]; own && r.targetEmpty && c.keepsAll(valueOf(b), want) {
			r.defaults[c.broker] = want
			r.note("%s=%s of broker %s is imported as the default for all brokers", c.broker, want, b.name)
			break
		}
	}
	if c.keepsAll(r.targetLayers().Effective(config.Topic, c.topic), want) {
		return
	}
	if names := r.setOnInheritingTopics(c.topic, want); len(names) > 0 {
		r.note("the data directory has another default than Kafka's %s=%s, so these topics get %s=%s: %s", c.broker, want,
			c.topic, want, joinNames(names))
	}
}

// keepsAll reports whether the value a keeps all records that b keeps.
func (c cleanupConfig) keepsAll(a, b string) bool {
	safest, ok := c.safest(a, b)
	return ok && safest == a
}

// targetLayers returns the broker configs that apply after the import.
func (r *run) targetLayers() config.Layers {
	layers := r.image.Layers(r.o.Static, r.o.NodeID, "")
	merged := map[string]string{}
	maps.Copy(merged, layers.Cluster)
	maps.Copy(merged, r.defaults)
	layers.Cluster = merged
	return layers
}

// inheritingTopics returns the topics to import that don't have a config of their own.
func (r *run) inheritingTopics(key string) []*topic {
	return slices.DeleteFunc(slices.Clone(r.topics), func(t *topic) bool {
		_, own := t.configs[key]
		return own || t.registered
	})
}

func (r *run) setOnInheritingTopics(key, value string) (names []string) {
	for _, t := range r.inheritingTopics(key) {
		t.configs[key] = value
		names = append(names, t.name)
	}
	return names
}

// retainInheritingTopics disables the cleanup of topics whose policy depended on the broker. A topic's own limits stay.
func (r *run) retainInheritingTopics(brokers []sourceBroker, policies string) {
	someIgnoredLimits := slices.ContainsFunc(brokers, func(b sourceBroker) bool {
		return !slices.Contains(b.layers.List(config.Topic, "cleanup.policy"), "delete")
	})

	var names []string
	for _, t := range r.inheritingTopics("cleanup.policy") {
		own := t.configs
		t.configs = maps.Clone(retainAllConfigs)
		maps.Copy(t.configs, own)
		hasLimit := min(limitOf(t.configs["retention.ms"]), limitOf(t.configs["retention.bytes"])) < math.MaxInt64
		if hasLimit && someIgnoredLimits {
			t.configs["cleanup.policy"] = "" // with delete, the limit would remove records that a broker had kept
		}
		names = append(names, t.name)
	}
	if len(names) > 0 {
		r.note("log.cleanup.policy is %s. These topics have no policy of their own, so they are not compacted and inherit "+
			"no retention until you set cleanup.policy, retention.ms and retention.bytes: %s", policies, joinNames(names))
	}
}

// noteSkippedConfigs names the dynamic configs that aren't imported, except those of topics, which chooseConfigs names.
// It prints no values, because some are passwords.
func (r *run) noteSkippedConfigs() {
	resources := slices.SortedFunc(maps.Keys(r.metadata.configs), func(a, b metadata.ConfigResource) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name))
	})
	for _, resource := range resources {
		var owner string
		imported := r.image.Configs(resource)
		switch {
		case resource.Type == metadata.ResourceTopic, resource.Type == metadata.ResourceGroup && r.targetEmpty:
			continue
		case resource.Type == metadata.ResourceGroup:
			owner = "group " + resource.Name
		case resource == clusterDefaults:
			owner, imported = "the cluster", r.targetLayers().Cluster
		case resource.Type == metadata.ResourceBroker:
			owner, imported = "broker "+resource.Name, r.targetLayers().Cluster
		default:
			owner = "the client metrics subscription " + resource.Name
		}

		var skipped []string
		for key, value := range r.metadata.configs[resource] {
			if is, set := imported[key]; !set || is != value {
				skipped = append(skipped, key)
			}
		}
		if len(skipped) > 0 {
			slices.Sort(skipped)
			r.note("these dynamic configs of %s are not imported: %s", owner, strings.Join(skipped, ", "))
		}
	}
}
