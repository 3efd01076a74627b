package broker

import (
	"context"
	"errors"
	"net"
	"strconv"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
)

// coordinators holds the group and transaction coordinators, and their connections to other brokers.
type coordinators struct {
	groups       *groupcoord.Service
	transactions *txncoord.Service
	// markers writes transaction markers, on whichever broker leads the partition.
	markers txncoord.MarkersWriter
	// local writes markers only into partitions that this broker leads.
	local *txncoord.LocalMarkers
	// admission adds partitions to a transaction, or verifies that they were added, before records are appended. It calls
	// the transaction's coordinator, which may be on another broker.
	admission *txncoord.Admission
	// queries is the client for requests that other brokers respond to immediately, without waiting for a commit.
	queries interbroker.Requester
	// dial opens a Kafka protocol connection to another broker. It is nil for a standalone broker.
	dial func(ctx context.Context, node int32) (net.Conn, error)
	// clients holds the clients that newPeerClient has created.
	clients []*interbroker.Client
	// maxBatchBytes is max.message.bytes, for the coordinators' topics.
	maxBatchBytes *metadata.TopicSetting[int]
}

// newCoordinators creates the coordinators. dial connects to another broker with the Kafka protocol; it is nil if there
// are no others.
func (s *state) newCoordinators(dial func(ctx context.Context, node int32) (net.Conn, error)) {
	c := &s.coordinators
	c.dial = dial
	host := coord.HostOf(s.broker.options.Clock)

	c.groups = groupcoord.New(host, groupConfig(s.broker.cfg.Static), s.broker.loggers.Logger("groupcoord"),
		groupcoord.ImageTopics(s.node.Image, s.broker.cfg.Static, s.broker.cfg.NodeID))
	c.groups.SetReadBarrier(s.node.AwaitLatestMetadata)
	c.groups.OnRebalance(s.broker.reportRebalance)
	if s.broker.isControlled() {
		c.groups.OnSubscription(s.broker.control.NoteSubscription)
	}

	c.local = &txncoord.LocalMarkers{
		Partition: func(tp storage.TopicPartition) (txncoord.MarkerPartition, error) {
			p, err := s.node.Partition(tp.Topic, tp.Partition)
			if err != nil {
				return nil, err
			}
			return p, nil
		},
		OffsetsTopic:   groupcoord.OffsetsTopic,
		EndTransaction: c.groups.EndTransaction,
		WallMillis:     s.broker.options.Clock.NowMillis,
	}
	c.markers = txncoord.NewClusterMarkers(s.broker.cfg.NodeID, c.local, s.leadershipOf,
		s.newPeerClient(interbroker.Config{}))

	// If own is set, the transaction coordinator omits some records from __transaction_state, which saves fsyncs. The
	// drawback concerns downgrades: kbroker's first release can't reconstruct the omitted records after a crash. So own is
	// not set if the data is on disk and fsync is disabled, where the saving would be small.
	var own txncoord.OwnMarkers
	standalone := dial == nil
	if standalone && (s.broker.cfg.InMemory() || s.broker.cfg.Durability == config.DurabilityFsync) {
		own = c.local
	}
	c.queries = s.newPeerClient(interbroker.Config{})
	epochs := &txncoord.ClusterEpochs{NodeID: s.broker.cfg.NodeID, Leader: s.leadershipOf, Producers: s.producersOf,
		Peers: c.queries, Do: s.node.Do}
	c.transactions = txncoord.New(txnConfig(s.broker.cfg.Static), s.broker.loggers.Logger("txncoord"), txncoord.Deps{
		Partitions:  func() int32 { return s.numPartitions(txncoord.StateTopic) },
		ProducerIDs: s.node,
		Markers:     c.markers,
		Own:         own,
		Epochs:      epochs,
		Host:        host,

		AdmitTransaction: s.node.AdmitTransaction,
	})

	var coordinator txncoord.Coordinator = c.transactions
	if s.carryover != nil {
		s.clientHandler = reset.NewClientHandler(s.carryover, s.node, c.transactions, s.broker.log)
		coordinator = s.clientHandler.Transactions()
	}
	coordinatorOf := func(partition int32) (node int32, ok bool) {
		return s.leaderOf(storage.TopicPartition{Topic: txncoord.StateTopic, Partition: partition})
	}
	c.admission = txncoord.NewAdmission(s.broker.cfg.NodeID, coordinator, coordinatorOf, c.queries, coord.Host{})
}

// newPeerClient creates a client for requests to other brokers. It is closed with the coordinators. Responses arrive in
// request order, so requests that wait for a commit need their own client, or they would block other requests.
func (s *state) newPeerClient(cfg interbroker.Config) interbroker.Requester {
	if s.dial == nil {
		return interbroker.NoPeers{}
	}
	cfg.Dial, cfg.ClientID = s.dial, "broker-"+strconv.Itoa(int(s.broker.cfg.NodeID))
	client := interbroker.New(cfg)
	s.clients = append(s.clients, client)
	return client
}

// leaderOf returns the leader of a partition, or -1 if it has none. ok is false if the partition doesn't exist. A
// partition that exists on this node but not yet in the metadata image is reported as leaderless.
func (s *state) leaderOf(tp storage.TopicPartition) (node int32, ok bool) {
	node, _, ok = s.leadershipOf(tp)
	return node, ok
}

// leadershipOf is like leaderOf, and returns the leader epoch too.
func (s *state) leadershipOf(tp storage.TopicPartition) (node, epoch int32, ok bool) {
	p := s.node.Image().Partition(tp.Topic, tp.Partition)
	if p == nil {
		_, err := s.node.Partition(tp.Topic, tp.Partition)
		return -1, -1, !errors.Is(err, replica.ErrUnknownTopicOrPartition)
	}
	return p.Leader, p.LeaderEpoch, true
}

// producersOf returns the producers of a partition that this broker hosts.
func (s *state) producersOf(tp storage.TopicPartition) ([]storage.ProducerInfo, error) {
	p, err := s.node.Partition(tp.Topic, tp.Partition)
	if err != nil {
		return nil, err
	}
	return p.Producers(), nil
}

// numPartitions returns how many partitions a topic has; 0 if it doesn't exist.
func (s *state) numPartitions(topic string) int32 { return s.node.Image().PartitionCount(topic) }

// startCoordinators loads the coordinators' partitions that this broker leads, and tracks later leadership changes. It
// also deletes the committed offsets of deleted topics.
func (s *state) startCoordinators() {
	c := &s.coordinators
	c.maxBatchBytes = metadata.NewTopicSetting(s.node.Settings(), "max.message.bytes", config.Layers.Int)
	offsets, transactions := s.coordinatorTopic(groupcoord.OffsetsTopic), s.coordinatorTopic(txncoord.StateTopic)

	// fresh is true if the partitions in a delta were just created. It is false for the first delta, which lists the
	// existing partitions.
	fresh := false
	s.node.Subscribe(func(d metadata.Delta, _ *metadata.Image) {
		coord.ApplyDelta(c.groups.Runtime(), offsets, d, fresh)
		coord.ApplyDelta(c.transactions.Runtime(), transactions, d, fresh)
		c.deleteOffsetsOfDeletedTopics(d)
		if fresh && s.broker.cfg.Profile == config.ProfileDev {
			c.rebalanceForCreatedTopics(d)
		}
		fresh = true
	})
	s.node.OnLeaseEnd(c.groups.LeaseEnded)

	c.groups.Runtime().AwaitLoads()
	c.transactions.Runtime().AwaitLoads()
}

// coordinatorTopic returns this broker's view of a coordinator's internal topic.
func (s *state) coordinatorTopic(name string) *coord.Topic {
	return &coord.Topic{
		Name: name, NodeID: s.broker.cfg.NodeID, MaxBatchBytes: func() int { return s.maxBatchBytes.Of(name) },
		AwaitLatestMetadata: s.node.AwaitLatestMetadata,
		Partition: func(partition int32) (coord.Partition, error) {
			p, err := s.node.Partition(name, partition)
			if err != nil {
				return nil, err
			}
			return p, nil
		},
		Failed: func(partition int32, err error) {
			s.broker.log.Error("failed to load a coordinator partition", "topic", name, "partition", partition, "error", err)
		},
	}
}

// deleteOffsetsOfDeletedTopics deletes the committed offsets of deleted topics.
func (c *coordinators) deleteOffsetsOfDeletedTopics(d metadata.Delta) {
	var gone []string
	for _, t := range d.DeletedTopics {
		gone = append(gone, t.Name)
	}
	if len(gone) > 0 {
		c.groups.DeletedTopics(gone)
	}
}

func (c *coordinators) rebalanceForCreatedTopics(d metadata.Delta) {
	var created []string
	for _, t := range d.CreatedTopics {
		created = append(created, t.Name)
	}
	if len(created) > 0 {
		c.groups.RebalanceForCreatedTopics(created)
	}
}

// close unloads all shards. The transaction coordinator is unloaded first, because its markers are written through the
// group coordinator. Requests that are waiting for other brokers are completed.
func (c *coordinators) close() {
	if c.groups == nil {
		return
	}
	c.admission.Close()
	c.transactions.Close()
	c.groups.Close()
	for _, client := range c.clients {
		client.Close()
	}
}
