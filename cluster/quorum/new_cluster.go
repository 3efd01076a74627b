package quorum

import (
	"log/slog"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

// NewFormat returns the operation that formats a cluster of this many brokers. It has no effect, and nothing is logged,
// if img already belongs to a cluster.
func NewFormat(log *slog.Logger, img *metadata.Image, static *config.Static, clusterID string,
	brokers int) metadata.FormatCluster {
	reason := static.NewCluster().KafkaMinISR
	if reason == "" {
		return metadata.FormatCluster{ClusterID: clusterID,
			MinInSyncReplicas: strconv.Itoa(metadata.InitialMinISR(brokers, static))}
	}
	if img.ClusterID == "" {
		log.Info("the new cluster has Kafka's default min.insync.replicas=1, whatever its number of brokers, "+
			"unless its first broker sets another value", "reason", reason)
	}
	return metadata.FormatCluster{ClusterID: clusterID, MinInSyncReplicas: "1", MinISRChosen: true}
}
