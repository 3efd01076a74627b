package metadata

import "github.com/kbroker/kbroker/internal/config"

// OverridePrefix is the prefix of the cluster-wide dynamic configs that override the static configs listed in
// overridable. Kafka needs a restart to change those configs. kbroker doesn't, because setup scripts written for
// Redpanda change them on a running cluster.
const OverridePrefix = "kbroker."

const autoCreateTopics = "auto.create.topics.enable"

var overridable = []string{autoCreateTopics, "num.partitions", defaultReplicationFactor}

// WithOverrides returns a broker's static configuration with the cluster-wide overrides applied.
func (i *Image) WithOverrides(static *config.Static) *config.Static {
	for _, name := range overridable {
		value, set := i.Configs(clusterDefaults)[OverridePrefix+name]
		if !set {
			continue
		}
		// Ignore an invalid value. It may have been stored by an older controller, which doesn't validate these configs.
		if overridden, err := static.With(config.Setting{Name: name, Value: value}); err == nil {
			static = overridden
		}
	}
	return static
}

// AutoCreatesTopics reports whether topics are created on first use. configured is the broker's static config.
func (i *Image) AutoCreatesTopics(configured bool) bool {
	if _, set := i.Configs(clusterDefaults)[OverridePrefix+autoCreateTopics]; !set {
		return configured
	}
	return i.WithOverrides(nil).Bool(autoCreateTopics)
}
