package sim

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/server"
	"github.com/kbroker/kbroker/storage"
)

// Durations in virtual microseconds.
const (
	millisecond = events.Millisecond
	second      = events.Second
)

// world is one run.
type world struct {
	clients.World
	cfg Config

	// The parameters that choose selected.
	fsync                                                    bool
	length, syncTime, calm, txnTimeoutMillis, idExpiryMillis int64
	topics                                                   []*topic
	trimmed, keyed                                           storage.TopicPartition

	// wallBase is the wall-clock time at time 0, in ms; jumps move it.
	wallBase int64

	broker *broker // nil while it is down
	disk   disk
	cuts   map[string]int64 // clients that are partitioned from the broker, and until when

	lives       int
	leaderEpoch int32
	static      *config.Static
	img         *metadata.Image
	// lastHighWatermarks are the high watermarks of the previous incarnation.
	lastHighWatermarks map[storage.TopicPartition]int64
	stats              Stats

	nextProducerID int64
}

// Stats counts events, so that a run that does nothing is noticed.
type Stats struct {
	Events, Kills, PowerCuts, DiskErrors                             int
	Writes, Commits, Aborts, Fenced, Copied, Rebalances, OffsetReads int
	Cleanings, Deletions, Jumps, Resends, FullDisks                  int
	// Begun counts markers that a partition rejected because the next transaction has begun there.
	Begun int
}

// step runs the next event. It returns false if there is none before the given time.
func (w *world) step(before int64) bool {
	if !w.Step(before) {
		return false
	}
	w.stats.Events++
	if b := w.broker; b != nil && b.Dead {
		w.onBrokerDeath(b)
	}
	return true
}

// Find implements clients.Cluster.
func (w *world) Find(*clients.Client, clients.To) (id int32, ok bool) { return nodeID, true }

// Dial implements clients.Cluster.
func (w *world) Dial(cn *clients.Conn, _ int32) bool {
	b := w.broker
	if b == nil || b.Dead || w.cuts[cn.Client] > w.Now {
		return false
	}
	cn.Socket, b.conns = b.server.Accept(cn, false), append(b.conns, cn)
	return true
}

// WallMillis implements clients.Cluster.
func (w *world) WallMillis() int64 { return w.wallBase + w.Now/1000 }

// create adds a topic to the metadata.
func (w *world) create(t *topic) { w.img = server.WithTopic(w.img, t.name, t.id, t.partitions, nodeID) }
