package sharing

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/share/sharecoord"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/process"
	"github.com/kbroker/kbroker/internal/sim/server"
)

// broker is a broker and its current process.
type broker struct {
	*process.Process
	w  *world
	id int
	// data and states are the broker's view of the leaders of the data partitions and state partitions.
	data, states []leadership

	coordinator *sharecoord.Service
	router      *sharecoord.Router
	shares      *share.Service
	// logs are the partitions that groups read.
	logs   []*hostedLog
	server *server.Server
	conns  []*clients.Conn
}

func (b *broker) start() {
	w := b.w
	b.Process = process.Start(w.Queue, 1)
	w.Cleanup(b.Release)
	host := b.CoordinatorHost(func() int64 { return w.Now / events.Millisecond })
	cfg := sharecoord.DefaultConfig()
	cfg.UpdatesPerSnapshot, cfg.ColdSnapshotMillis, cfg.PruneMillis = 10, 2000, 1000
	b.coordinator = sharecoord.New(cfg, w.log, sharecoord.Deps{
		Partitions: func() int32 { return statePartitions },
		Topics:     func([16]byte) (int32, bool) { return dataPartitions, true },
		Prune:      func(partition int32, before int64) { w.states[partition].prune(before) },
		Host:       host,
	})
	b.router = sharecoord.NewRouter(int32(b.id), b.coordinator, b,
		server.NewPeers(&w.World, b.Process, b.dial), host)
	b.shares = b.newShares(host)
	b.logs, b.conns = nil, nil
	b.startHandlers()
	for n, l := range w.data {
		b.data[n] = leadership{leader: -1}
		b.logs = append(b.logs, &hostedLog{dataLog: l, b: b, partition: n})
	}
	for n := range b.states {
		b.states[n] = leadership{leader: -1}
	}
	b.Later(w.Between(0, 500*events.Millisecond), "metadata", b.applyMetadata)
}

// restart starts the next process. Partitions that it still leads get a new leader epoch.
func (b *broker) restart() {
	if !b.Dead {
		return
	}
	b.start()
	for n, l := range b.w.data {
		if l.leader == b.id {
			b.w.lead(n, true, b.id)
		}
	}
	for n, l := range b.w.states {
		if l.leader == b.id {
			b.w.lead(n, false, b.id)
		}
	}
}

// crash kills the process. Other brokers take over its partitions after a delay.
func (b *broker) crash() {
	b.w.Note("broker %d is killed", b.id)
	b.w.stats.Crashes++
	b.Dead = true
	for _, c := range b.conns {
		c.Cut()
	}
	b.w.After(b.w.Between(50*events.Millisecond, events.Second), "elect", b.w.elect)
}

// applyMetadata applies the latest metadata.
func (b *broker) applyMetadata() {
	for n, l := range b.w.states {
		known := l.now()
		if b.states[n] == known {
			continue
		}
		b.states[n] = known
		if known.leader != b.id {
			b.coordinator.Runtime().Unload(int32(n))
			continue
		}
		b.coordinator.Runtime().Load(int32(n), known.epoch, leaderLog{l, known.epoch})
	}
	for n, l := range b.w.data {
		known := l.now()
		if b.data[n] == known {
			continue
		}
		b.data[n] = known
		b.logs[n].wake(0)
	}
}

// Leader implements sharecoord.Cluster.
func (b *broker) Leader(partition int32) (node int32, ok bool) {
	return int32(b.states[partition].leader), true
}

// CreateTopic implements sharecoord.Cluster. The topic exists from the beginning.
func (b *broker) CreateTopic(func()) { panic("the state topic is there") }

// DataLeader implements sharecoord.Cluster.
func (b *broker) DataLeader(key sharecoord.Key) int32 { return int32(b.data[key.Partition].leader) }

// Reload implements sharecoord.Cluster.
func (b *broker) Reload(key sharecoord.Key) {
	b.seesReload(keyOf(key.Group, key.Partition))
	b.shares.Reload(key.Group, share.Key{Topic: key.TopicID, Partition: key.Partition})
}

// dial connects to another broker. It returns nil if that broker is down.
func (b *broker) dial(node int32) *clients.Conn {
	to := b.w.brokers[node]
	if to.Dead {
		return nil
	}
	cn := b.w.NewConn(fmt.Sprint("broker-", b.id), clients.Route{Loss: 0.03, Do: b.Do})
	cn.Socket, b.conns, to.conns = to.server.Accept(cn, true), append(b.conns, cn), append(to.conns, cn)
	return cn
}

// stateKey returns the coordinator's key for a share partition.
func stateKey(k partitionKey) sharecoord.Key {
	return sharecoord.Key{Group: groupID(k.group), TopicID: topicID, Partition: int32(k.partition)}
}

var _ sharecoord.Cluster = (*broker)(nil)
