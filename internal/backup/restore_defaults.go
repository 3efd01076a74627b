package backup

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

const cleanupPolicy = "cleanup.policy"

// pinnedDefaults has, by topic, the former brokers' defaults that have become its configs.
type pinnedDefaults map[string]map[string]string

// describe returns a note for each topic that still has some of them. KeepExpired and tiered storage replace configs.
func (pinned pinnedDefaults) describe(restored *metadata.Image) (notes []string) {
	for _, topic := range slices.Sorted(maps.Keys(pinned)) {
		configs := restored.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic})
		var kept []string
		for name, value := range pinned[topic] {
			if final, ok := configs[name]; ok && final == value {
				kept = append(kept, name+"="+value)
			}
		}
		if slices.Sort(kept); len(kept) > 0 {
			notes = append(notes, fmt.Sprintf("These defaults of the former brokers have become configs of %s: %s.", topic,
				strings.Join(kept, " ")))
		}
	}
	return notes
}

// pinDefaults turns the former brokers' defaults into configs of the topics that were requested by name. Such a restore
// is usually for a temporary broker, which lacks the cluster's settings.
func (pl *planner) pinDefaults() (err error) {
	pl.pinned = pinnedDefaults{}
	var records []metadata.Record
	for _, p := range pl.plan.partitions {
		if p.Partition > 0 || !slices.Contains(pl.Topics, p.Topic) || metadata.IsInternalTopic(p.Topic) {
			continue
		}
		pinned := pl.formerDefaults(p)
		maps.DeleteFunc(pinned, func(name, value string) bool { return !pl.pins(p.Topic, name, value) })
		pl.pinned[p.Topic] = pinned

		resource := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: p.Topic}
		for _, name := range slices.Sorted(maps.Keys(pinned)) {
			records = append(records, metadata.ConfigRecord{Resource: resource, Key: name, Value: new(pinned[name])})
		}
	}
	if len(records) == 0 {
		return nil
	}
	if pl.source, _, err = pl.source.Apply(pl.source.Index, records); err != nil {
		return fmt.Errorf("the backup's metadata is %w: %w", errCorrupt, err)
	}
	return nil
}

// formerDefaults returns the values that applied to a partition unless its topic had its own.
func (pl *planner) formerDefaults(p *partition) map[string]string {
	defaults := map[string]string{}
	if p.Compact { // all that a backup from before format version 18 shows
		defaults[cleanupPolicy] = "compact"
		if p.RetentionMillis != nil && *p.RetentionMillis >= 0 {
			defaults[cleanupPolicy] = "compact,delete"
		}
	}
	maps.Copy(defaults, pl.backup.TopicDefaults)

	// An inherited compact has no effect on a tiered topic, and is invalid as its config.
	if policy, ok := defaults[cleanupPolicy]; ok && pl.isTiered(p) {
		others := slices.DeleteFunc(config.SplitList(policy), func(s string) bool { return s == "compact" })
		defaults[cleanupPolicy] = strings.Join(others, ",")
	}
	delete(defaults, metadata.MinInsyncReplicas) // it depends on the number of replicas
	return defaults
}

// pins reports whether a former default becomes a config of a topic.
func (pl *planner) pins(topic, name, value string) bool {
	k, known := config.Lookup(config.Topic, name)
	if !known || k.Check(value) != nil {
		return false
	}
	// The broker may be started without the settings that the restore was given.
	withoutSettings := pl.source.Layers(nil, -1, topic)
	if _, own := withoutSettings.Topic[name]; own || withoutSettings.Effective(config.Topic, name) == value {
		return false
	}
	given := config.Layers{Static: pl.Static}
	asksForOther := given.IsSet(config.Topic, name) && given.Effective(config.Topic, name) != value
	return !asksForOther
}
