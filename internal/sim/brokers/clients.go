package brokers

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
)

// Find queries any running broker for a partition's leader or a transaction's coordinator. Clients can reach every
// running broker. Like real clients, they ignore leaders with an older epoch than the latest they have seen.
func (w *world) Find(c *clients.Client, to clients.To) (id int32, ok bool) {
	var up []*life
	for _, n := range w.nodes {
		if n.life != nil && !n.controllerOnly && n.life.member.q.CaughtUp() {
			up = append(up, n.life)
		}
	}
	if len(up) == 0 {
		return -1, false
	}
	l, tp := up[w.Rand.IntN(len(up))], to.Partition
	switch {
	case to.Group != "":
		tp = clients.OffsetsPartition
	case to.ID != "":
		tp = storage.TopicPartition{Topic: txncoord.StateTopic,
			Partition: coord.PartitionFor(to.ID, int32(len(w.partitions(txncoord.StateTopic))))}
	case tp.Topic == "": // any broker
		return l.n.id, true
	}
	info := l.img.Partition(tp.Topic, tp.Partition)
	checksEpoch := to.Partition == tp || to.NotOlder
	switch {
	case info == nil:
		return -1, false
	case to.Follower:
		return info.Replicas[w.Rand.IntN(len(info.Replicas))], true
	case info.Leader < 0:
		return -1, false
	case tp.Topic == temporaryName: // a new topic's epochs start over
		return info.Leader, true
	case checksEpoch && info.LeaderEpoch < c.Epochs[tp]:
		return -1, false
	}
	c.Epochs[tp] = max(c.Epochs[tp], info.LeaderEpoch)
	return info.Leader, true
}

// Dial is part of clients.Cluster.
func (w *world) Dial(cn *clients.Conn, id int32) bool { return w.nodes[id-1].accept(cn, false) }

// accept accepts a connection if the node's broker is serving.
func (n *node) accept(cn *clients.Conn, internal bool) bool {
	l := n.life
	if l == nil || l.Dead || l.server == nil {
		return false
	}
	cn.Socket, l.conns = diskBoundSocket{l.server.Accept(cn, internal), l}, append(l.conns, cn)
	return true
}

// WallMillis is part of clients.Cluster.
func (w *world) WallMillis() int64 { return wallMillis + w.Now/1000 }

// Recorded is part of clients.Cluster.
func (w *world) Recorded(topic string) bool {
	return topic == topicName || topic == copyName || topic == internalTopics[0]
}

// Compacted is part of clients.Cluster.
func (w *world) Compacted(string) bool { return w.cfg.Compaction }
