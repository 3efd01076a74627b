package tier

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// A partition's leader applies its own default retention, and what it deletes is gone for all replicas. The brokers
// therefore publish their defaults, so that the status can warn if they differ.

// defaultsLoop keeps this broker's defaults in the metadata while any topic is tiered, until ctx is done.
func (e *env) defaultsLoop(ctx context.Context) {
	for !e.cfg.Standalone && wake.Sleep(ctx, min(e.interval, retryInterval)) {
		img := e.node.Image()
		if img.NumTieredPartitions() == 0 {
			continue
		}
		defaults := img.Layers(e.cfg.Static, e.node.NodeID(), "")
		for _, name := range retentionConfigs() {
			_ = e.updateState(ctx, brokerKey(name, e.node.NodeID()), name+"="+effective(defaults, name)) // it is retried
		}
	}
}

// retentionWarnings describes the defaults that differ between brokers, and that a tiered topic inherits.
func retentionWarnings(img *metadata.Image) (warnings []string) {
	for _, name := range retentionConfigs() {
		var values, described []string
		for _, b := range img.Brokers() {
			if value := img.TieringState(brokerKey(name, b.ID)); value != "" && !slices.Contains(values, value) {
				values, described = append(values, value), append(described, fmt.Sprintf("%s on broker %d", value, b.ID))
			}
		}
		if len(values) < 2 {
			continue
		}
		topics := slices.DeleteFunc(slices.Clone(img.TopicNames()), func(topic string) bool {
			_, isSet := img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic})[name]
			return isSet || !img.Topic(topic).Partitions[0].Remote.Active()
		})
		if len(topics) > 0 {
			warnings = append(warnings, fmt.Sprintf("the brokers' default retentions differ (%s), and the shortest deletes "+
				"the tiered records of %s. Set %s on the topic, or the same default on all brokers",
				strings.Join(described, ", "), text.Some(topics, 3), name))
		}
	}
	return warnings
}
