package metadata

import "github.com/kbroker/kbroker/internal/config"

// OverridePrefix is the prefix of a cluster-wide dynamic setting that overrides one of overridable. Kafka can change
// these only by a restart, but Redpanda's setup scripts change them on a running cluster.
const OverridePrefix = "kbroker."

const autoCreateTopics = "auto.create.topics.enable"

var overridable = []string{autoCreateTopics, "num.partitions", defaultReplicationFactor}

// WithOverrides returns a broker's static settings with the cluster's overrides.
func (i *Image) WithOverrides(static *config.Static) *config.Static {
	for _, name := range overridable {
		value, set := i.Configs(clusterDefaults)[OverridePrefix+name]
		if !set {
			continue
		}
		// An older controller doesn't validate these settings. An invalid one is ignored.
		if overridden, err := static.With(config.Setting{Name: name, Value: value}); err == nil {
			static = overridden
		}
	}
	return static
}

// AutoCreatesTopics reports whether topics are created on first use. configured is the broker's static setting.
func (i *Image) AutoCreatesTopics(configured bool) bool {
	if _, set := i.Configs(clusterDefaults)[OverridePrefix+autoCreateTopics]; !set {
		return configured
	}
	return i.WithOverrides(nil).Bool(autoCreateTopics)
}
