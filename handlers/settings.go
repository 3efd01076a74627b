package handlers

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

// settings holds the broker configs that the handlers use. They are parsed at startup and whenever they change.
type settings struct {
	autoCreateTopics bool
	deleteTopics     bool
	// maxDescribedPartitions is the maximum number of partitions in a DescribeTopicPartitions response.
	maxDescribedPartitions int

	fetchMaxBytes    int64
	maxFetchSessions int
	// remoteFetchMaxWait and remoteListOffsetsTimeout are how long requests wait for tiered storage. They hold
	// time.Duration values.
	remoteFetchMaxWait, remoteListOffsetsTimeout atomic.Int64
	// rackAware is set if leaders direct consumers to a replica in the consumer's rack.
	rackAware     bool
	replicaLagMax time.Duration

	transactionMaxTimeoutMillis int64
	verifyTransactions          atomic.Bool

	conversions conversionSlots

	throttledReplicas *metadata.TopicSetting[[]string]
}

// startSettings reads the broker's static configs, and subscribes to changes of the dynamic ones.
func (h *Handlers) startSettings() {
	node := metadata.NodeSettings{NodeID: h.NodeID, Static: h.Static, Subscribe: h.Metadata.Subscribe}
	h.settings = settings{
		autoCreateTopics:            h.Static.Bool("auto.create.topics.enable"),
		deleteTopics:                h.Static.Bool("delete.topic.enable"),
		maxDescribedPartitions:      h.Static.Int("max.request.partition.size.limit"),
		fetchMaxBytes:               int64(h.Static.Int("fetch.max.bytes")),
		maxFetchSessions:            h.Static.Int("max.incremental.fetch.session.cache.slots"),
		rackAware:                   h.Static.String("replica.selector.class") == config.RackAwareReplicaSelector,
		replicaLagMax:               time.Duration(h.Static.Long("replica.lag.time.max.ms")) * time.Millisecond,
		transactionMaxTimeoutMillis: int64(h.Static.Int("transaction.max.timeout.ms")),

		conversions:       make(conversionSlots, maxConversions),
		throttledReplicas: metadata.NewTopicSetting(node, "leader.replication.throttled.replicas", config.Layers.List),
	}
	h.readBrokerSettings(config.Layers{Static: h.Static})
	node.OnChange(h.readBrokerSettings)
}

// readBrokerSettings reads the broker's dynamic configs.
func (h *Handlers) readBrokerSettings(l config.Layers) {
	h.settings.verifyTransactions.Store(l.Bool(config.Broker, "transaction.partition.verification.enable"))
	wait := func(name string) int64 {
		return min(l.Long(config.Broker, name), math.MaxInt32) * int64(time.Millisecond)
	}
	h.settings.remoteFetchMaxWait.Store(wait("remote.fetch.max.wait.ms"))
	h.settings.remoteListOffsetsTimeout.Store(wait("remote.list.offsets.request.timeout.ms"))
	h.replicas.quota.SetRate(l.Long(config.Broker, "leader.replication.throttled.rate"))
}
