package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/kbroker/kbroker/cluster/fetcher"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/replication"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
)

// newReplication returns the replicator for partitions that other brokers lead; nil for a standalone node.
func (n *Node) newReplication() *replication.Replicator {
	if n.cfg.DialReplica == nil {
		return nil
	}
	s := n.cfg.Static
	throttled := metadata.NewTopicSetting(n.Settings(), "follower.replication.throttled.replicas", config.Layers.List)
	r := replication.New(replication.Config{
		Self: n.cfg.NodeID, Dial: n.cfg.DialReplica, Log: n.log, Now: n.nowMillis, Fsync: n.host.Fsync,
		BrokerEpoch: func() int64 {
			if b := n.latest.Load().Broker(n.cfg.NodeID); b != nil {
				return b.Epoch
			}
			return -1
		},
		Throttled: func(tp storage.TopicPartition) bool {
			return replica.ThrottledReplica(throttled.Of(tp.Topic), tp.Partition, n.cfg.NodeID)
		},
		Fetcher:         fetcher.Settings(s),
		SocketTimeout:   time.Duration(s.Int("replica.socket.timeout.ms")) * time.Millisecond,
		MaxRequestBytes: s.Int("socket.request.max.bytes"),
	})
	n.Settings().OnChange(func(l config.Layers) {
		r.SetRate(l.Long(config.Broker, "follower.replication.throttled.rate"))
	})
	return r
}

// followLeaders makes this node's followers fetch from the leaders in the metadata. It is registered with Subscribe.
func (n *Node) followLeaders(d metadata.Delta, _ *metadata.Image) {
	r := n.replication
	for _, t := range d.DeletedTopics {
		for i := range t.Partitions {
			r.Unfollow(t.ID, int32(i))
		}
	}
	for _, c := range d.Partitions {
		if p, err := n.Partition(c.Topic.Name, c.Partition); err == nil {
			r.Follow(p)
		} else {
			r.Unfollow(c.Topic.ID, c.Partition)
		}
	}
	for _, c := range d.Configs {
		if c.Type == metadata.ResourceTopic {
			n.followTopic(c.Name)
		}
	}
}

// followTopic updates this node's follower replicas of a topic, since the list of throttled replicas may have changed.
func (n *Node) followTopic(name string) {
	for _, p := range n.replicas.OfTopic(name) {
		n.replication.Follow(p)
	}
}

// alterPartitions is the send function of replica.ISRChanges.
func (n *Node) alterPartitions(ctx context.Context, changes []metadata.AlterPartition) ([]metadata.AlteredPartition,
	error) {
	b := n.latest.Load().Broker(n.cfg.NodeID)
	if b == nil {
		return nil, errNotRegistered
	}
	result, err := n.Do(ctx, metadata.AlterPartitions{BrokerID: b.ID, BrokerEpoch: b.Epoch, Partitions: changes})
	if err != nil {
		return nil, err
	}
	rows, _ := result.([]metadata.AlteredPartition)
	return rows, nil
}

var errNotRegistered = errors.New("this broker isn't registered with the controller")

// RecordReplicaFetch records that another broker is fetching from this one.
func (n *Node) RecordReplicaFetch(broker int32) { n.contacts.Add(broker) }
