package adopt

import (
	"fmt"
	"maps"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

// retainAllConfigs are set on topics whose Kafka configs aren't known. They disable retention and compaction, so that
// no records are deleted.
var retainAllConfigs = map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}

// chooseConfigs determines a topic's configs. They come from the output of kafka-configs or kafka-topics if the user
// provided it, or else from Kafka's metadata log. Configs given as NAME:KEY=VALUE override both.
func (r *run) chooseConfigs(t *topic) error {
	t.configs = map[string]string{}
	if r.recovery { // the recovered metadata keeps the configs that aren't overridden
		maps.Copy(t.configs, r.metadata.configs[metadata.ConfigResource{Type: metadata.ResourceTopic, Name: t.name}])
	}
	recovered := maps.Clone(t.configs)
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
		if reason := unsupportedConfig(key, value); reason != "" && !r.recovery {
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
	return r.checkTieredConfigs(t, recovered)
}

// unsupportedConfig returns the reason why a Kafka topic config can't be imported, or "" if it can.
func unsupportedConfig(key, value string) string {
	k, known := config.Lookup(config.Topic, key)
	if !known {
		return "kbroker does not support this config"
	}
	if err := k.Check(value); err != nil {
		return err.Error()
	}
	if key == "remote.storage.enable" && strings.EqualFold(strings.TrimSpace(value), "true") {
		return "start the broker with --tiered-storage, and then set this config again"
	}
	return ""
}

// printUnknownConfigs lists the topics whose Kafka configs couldn't be determined, and explains how to provide those
// configs.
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
		"      To import the configs, also pass Kafka's metadata.log.dir with --from, or pass --topic-config FILE, " +
			"where FILE has the output of\n" +
			"      kafka-configs --describe --entity-type topics\n")
}

// joinNames joins at most maxNamed names.
func joinNames(names []string) string {
	if len(names) > maxNamed {
		return strings.Join(names[:maxNamed], ", ") + " ..."
	}
	return strings.Join(names, ", ")
}
