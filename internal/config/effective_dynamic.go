package config

import (
	"slices"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// WithChanges returns the effective settings with the dynamic configuration applied. Secrets are masked.
func WithChanges(list []EffectiveSetting, layers Layers) []EffectiveSetting {
	for _, layer := range []struct {
		origin   string
		settings map[string]string
	}{{"kafka-configs, for all brokers", layers.Cluster}, {"kafka-configs, for this broker", layers.Broker}} {
		for _, name := range mapkeys.Sorted(layer.settings) {
			k, known := LookupBroker(name)
			s := EffectiveSetting{Name: name, Value: layer.settings[name], Origin: layer.origin, Kafka: true,
				Ignored: !known || !k.Effect || k.AtStart}
			if !known || k.Sensitive {
				s.Value = hiddenSecret
			}
			i := slices.IndexFunc(list, func(e EffectiveSetting) bool { return e.Kafka && e.Name == name })
			// If kbroker ignores the dynamic value but uses the value from startup, list both.
			if i < 0 || (s.Ignored && !list[i].Ignored) {
				list = append(list, s)
			} else {
				list[i] = s
			}
		}
	}
	return list
}
