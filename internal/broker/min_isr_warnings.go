package broker

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

// minISRWarnings warns when the cluster's min.insync.replicas isn't what the operator probably expects. Each warning is
// logged when its condition starts to hold. Only the goroutine that applies metadata uses it.
type minISRWarnings struct {
	log    *slog.Logger
	static *config.Static
	nodeID int32

	// clusterValue is the latest effective value, or 0 before the first image.
	clusterValue int
	// offsetsNeedBoth is set while a partition of __consumer_offsets has two replicas, and needs both.
	offsetsNeedBoth bool
}

// update checks the image after a change.
func (w *minISRWarnings) update(d metadata.Delta, img *metadata.Image) {
	if len(d.Configs) > 0 {
		w.checkStatic(img)
	}
	if len(d.Configs) > 0 || len(d.Partitions) > 0 {
		w.checkOffsetsTopic(img)
	}
}

// checkStatic warns if this broker's static config has no effect. As in Kafka, a cluster stores the value that it was
// formed with as a dynamic default.
func (w *minISRWarnings) checkStatic(img *metadata.Image) {
	before := w.clusterValue
	w.clusterValue = metadata.MinInSyncReplicasOf(img.Layers(w.static, w.nodeID, ""))
	origin, configured := w.static.Origin(metadata.MinInsyncReplicas), w.static.Int(metadata.MinInsyncReplicas)
	if origin.Kind < config.FromFile || w.clusterValue == configured || w.clusterValue == before {
		return
	}
	w.log.Warn("this broker's min.insync.replicas has no effect, because the cluster has another value",
		"configured", configured, "source", origin.String(), "cluster", w.clusterValue,
		"to_change", fmt.Sprintf("kbroker config set broker %s=%d", metadata.MinInsyncReplicas, configured))
}

func (w *minISRWarnings) checkOffsetsTopic(img *metadata.Image) {
	before := w.offsetsNeedBoth
	w.offsetsNeedBoth = false
	if t := img.Topic(metadata.ConsumerOffsetsTopic); t != nil {
		minISR := metadata.MinInSyncReplicasOf(img.Layers(w.static, w.nodeID, t.Name))
		w.offsetsNeedBoth = slices.ContainsFunc(t.Partitions, func(p *metadata.PartitionInfo) bool {
			return len(p.Replicas) == 2 && p.EffectiveMinISR(minISR) == 2
		})
	}
	if w.offsetsNeedBoth && !before {
		w.log.Warn("__consumer_offsets has two replicas and needs both, so consumer groups stall while a broker is down; "+
			"add a replica, or lower the topic's min.insync.replicas",
			"to_change", fmt.Sprintf("kbroker config set topic %s %s=1", metadata.ConsumerOffsetsTopic,
				metadata.MinInsyncReplicas))
	}
}
