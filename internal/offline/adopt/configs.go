package adopt

import (
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

// retainAllConfigs are the configs for topics whose own configs aren't known. They prevent all deletion and compaction.
var retainAllConfigs = map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}

// chooseConfigs determines a topic's configs. They come from the output of Kafka's tools, or else from Kafka's
// metadata. Configs that the user gave individually override both.
func (r *run) chooseConfigs(t *topic) error {
	t.configs = map[string]string{}
	kafkaConfigs, known := r.o.TopicSettings.Described[t.name]
	if !known && r.metadata != nil {
		kafkaConfigs, known = r.metadata.configs[metadata.ConfigResource{Type: metadata.ResourceTopic, Name: t.name}], true
	}
	internal, isInternal := metadata.InternalTopic(t.name, r.o.Static, &metadata.Image{})
	switch {
	case isInternal && r.metadata == nil:
		for _, c := range internal.Configs {
			t.configs[c.Key] = *c.Value
		}
		if _, set := t.configs["min.insync.replicas"]; set {
			t.configs["min.insync.replicas"] = "1" // an imported partition has only one replica
		}
	case !known:
		t.configsUnknown = true
		for key, value := range retainAllConfigs {
			t.configs[key] = value
		}
	}
	t.tiered = strings.EqualFold(strings.TrimSpace(kafkaConfigs["remote.storage.enable"]), "true")
	for key, value := range kafkaConfigs {
		if reason := unsupportedConfig(key, value); reason != "" {
			r.note("%s: %s=%s is not imported: %s", t.name, key, value, reason)
			continue
		}
		t.configs[key] = value
	}
	for key, value := range r.o.TopicSettings.Given[t.name] {
		k, known := config.Lookup(config.Topic, key)
		if !known {
			return fmt.Errorf("topic-config: %s: unknown topic config %q", t.name, key)
		}
		if err := k.Check(value); err != nil {
			return fmt.Errorf("topic-config: %s: %w", t.name, err)
		}
		t.configs[key] = value
	}
	return nil
}

// unsupportedConfig returns the reason why a Kafka topic config can't be imported, or "" if it can.
func unsupportedConfig(key, value string) string {
	k, known := config.Lookup(config.Topic, key)
	if !known {
		return "unknown config"
	}
	if err := k.Check(value); err != nil {
		return err.Error()
	}
	if key == "remote.storage.enable" && strings.EqualFold(strings.TrimSpace(value), "true") {
		return "set it again once the broker runs with --tiered-storage"
	}
	return ""
}

// printUnknownConfigs prints which topics have unknown configs, and how to set them.
func (r *run) printUnknownConfigs() {
	var names []string
	for _, t := range r.topics {
		if t.configsUnknown && !t.registered {
			names = append(names, t.name)
		}
	}
	if len(names) == 0 {
		return
	}
	r.printf("note: the Kafka configs of %d topics are unknown: %s\n", len(names), joinNames(names))
	r.printf(
		"      These topics are not subject to retention or compaction until you set retention.ms, retention.bytes and " +
			"cleanup.policy (kafka-configs --alter).\n")
	r.printf(
		"      To import Kafka's configs, also pass its metadata.log.dir with --from, or give --topic-config a " +
			"file with the output of\n" +
			"      kafka-configs --describe --entity-type topics\n")
}

// joinNames joins at most maxNamed names.
func joinNames(names []string) string {
	if len(names) > maxNamed {
		return strings.Join(names[:maxNamed], ", ") + " ..."
	}
	return strings.Join(names, ", ")
}
