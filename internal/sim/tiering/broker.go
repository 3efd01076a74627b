package tiering

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/hosting"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// broker is a broker's disk, and its process if one is running. Every topic has one partition, on all brokers.
type broker struct {
	id      int32
	cluster *cluster
	disk    *vfs.Mem
	process *process
}

func (b *broker) String() string { return fmt.Sprintf("%s/%d", b.cluster.name, b.id) }

// process is one run of a broker. It implements tier.Node. After a kill, its calls in progress go on, but they reach
// neither the disk, the controller nor the store.
type process struct {
	sim      *simulation
	broker   *broker
	dead     bool
	image    *metadata.Image
	replicas *hosting.Replicas
	manager  *tier.Manager
	hosted   []*hosted
}

// hosted is a replica, and the records that it had after the last check.
type hosted struct {
	*replica.Partition
	start, end int64
	damaged    []storage.OffsetRange
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func nowMillis() int64 { return time.Now().UnixMilli() }

const dataDir = "/data"

func logDir(topic string) string { return dataDir + "/" + topic + "-0" }

func (b *broker) start() {
	c, s := b.cluster, b.cluster.sim
	inCluster := len(c.brokers) > 1
	s.note("%v starts", b)
	p := &process{sim: s, broker: b, image: c.image}
	log := slog.New(slog.DiscardHandler)
	if s.Config.Trace != nil {
		log = slog.New(slog.NewTextHandler(s.Config.Trace, nil)).With("broker", b.String())
	}
	p.manager = tier.New(tier.Config{Node: p, Store: p.connect(), Static: c.static, Clock: clock.New(),
		Log: log, Standalone: !inCluster, Random: s.Rand.Uint64, ParallelRequests: 1})
	logs := must(dirs.OpenManager(s.ctx, dirs.ManagerConfig{FS: b.disk, Dirs: []string{dataDir}, ClusterID: "sim",
		NodeID: b.id, Logger: log, NowMillis: nowMillis, Replicated: inCluster, CheckViews: true}))
	host := &replica.Host{NodeID: b.id, NowMillis: nowMillis, Tier: p.manager, LagMillis: time.Hour.Milliseconds(),
		Background: func(f func()) { f() }, FlushLater: func(*replica.Partition, int64) {}}
	p.replicas = hosting.New(hosting.Config{Host: host, Manager: logs, MetadataDir: dataDir, Static: c.static,
		Logger: log, InCluster: inCluster, Latest: p.Image, OpenLogs: openLogs})
	if s.HideDamage {
		host.Open = p.openIgnoringGaps
	}
	b.process = p

	d := p.image.FullDelta()
	p.replicas.Load(d, p.image)
	p.track(d)
}

func openLogs(added []*replica.Partition) {
	for _, r := range added {
		must(r.Log())
	}
}

func (b *broker) kill() {
	if b.process == nil {
		return
	}
	b.cluster.sim.note("%v is killed", b)
	b.halt()
	b.cluster.undisturbed = false
	b.cluster.fence(b)
}

func (b *broker) halt() {
	if b.process != nil {
		b.process.dead = true
		b.process, b.disk = nil, b.disk.Clone()
	}
}

func (b *broker) step(task tier.Task) {
	p := b.process
	if p == nil {
		return
	}
	p.sim.note("%v runs task %d", b, task)
	p.manager.Step(p.sim.ctx, task)
	p.checkLocalDeletions()
}

func (p *process) replica(topic string) *hosted {
	if p == nil {
		return nil
	}
	if i := slices.IndexFunc(p.hosted, func(h *hosted) bool { return h.Name().Topic == topic }); i >= 0 {
		return p.hosted[i]
	}
	return nil
}

// apply applies a change of the metadata.
func (p *process) apply(d metadata.Delta, img *metadata.Image) {
	p.image = img
	p.replicas.Apply(d, img)
	p.track(d)
}

// track updates process.hosted after a change that the partitions reflect, and passes the change to tiered storage.
func (p *process) track(d metadata.Delta) {
	p.hosted = slices.DeleteFunc(slices.Clone(p.hosted), (*hosted).Stopped)
	for _, t := range d.CreatedTopics {
		h := &hosted{Partition: must(p.replicas.Partition(t.Name, 0))}
		h.remember(must(h.Log()))
		p.hosted = append(p.hosted, h)
	}
	p.manager.Changed(d, p.image)
}

func (h *hosted) remember(l *storage.Log) {
	h.start, h.end, h.damaged = l.LogStartOffset(), l.LogEndOffset(), l.Integrity().Damaged()
}

func (p *process) NodeID() int32 { return p.broker.id }

func (p *process) Image() *metadata.Image { return p.image }

func (p *process) CatchUp(context.Context) error {
	if p.dead {
		return errDead
	}
	return nil
}

func (p *process) Partitions(fn func(*replica.Partition) bool) {
	for _, h := range p.hosted {
		if !fn(h.Partition) {
			return
		}
	}
}

// Do sends an operation to the controller. The request or its response may be lost.
func (p *process) Do(_ context.Context, op metadata.Operation) (any, error) {
	s := p.sim
	if !p.dead {
		s.interleave(p.broker)
	}
	lost := !s.quiet && !s.store.reliable && s.Chance(0.03)
	if p.dead || (lost && s.Chance(0.5)) {
		return nil, context.DeadlineExceeded
	}
	err := p.broker.cluster.decide(op)
	s.note("%v: %T: %v", p.broker, op, err)
	s.interleave(p.broker)
	if lost || p.dead {
		return nil, context.DeadlineExceeded
	}
	return nil, err
}

// fetch replicates a partition from its leader, and reports whether this replica has caught up.
func (p *process) fetch(h *hosted, leader *hosted) bool {
	defer p.checkLocalDeletions()
	for range 100 {
		at, following := h.Following()
		if !following {
			return false
		}
		if p.sim.Sabotage == HideLongerReplicas {
			at.LogStart = max(at.LogStart, leader.LocalLogStartOffset())
		}
		result, err := leader.ReadAsReplica(replica.ReplicaRead{ReplicaID: p.broker.id, ReplicaEpoch: -1, Offset: at.Offset,
			LogStart: at.LogStart, MaxBytes: 1 << 20, AtLeastOne: true, CurrentLeaderEpoch: at.LeaderEpoch,
			LastFetchedEpoch: -1})
		outOfRange := errors.Is(err, replica.ErrOffsetMovedToTieredStorage) || errors.Is(err, storage.ErrOffsetOutOfRange)
		if err == nil && at.SkipsRemote {
			result.Records.Release()
		}
		switch {
		case at.SkipsRemote || outOfRange:
			if !p.skipAhead(h, at.LeaderEpoch, leader.LocalLogStartOffset()) {
				return false
			}
		case err != nil:
			return false
		default:
			var records []byte
			if result.Records.Release != nil {
				records = must(metadata.AppendRecords(nil, result.Records))
			}
			check(h.Replicated(at.LeaderEpoch, records, result.HighWatermark, result.LogStartOffset))
			if len(records) == 0 {
				return at.Offset == leader.LogEndOffset()
			}
		}
	}
	return false
}

// skipAhead restarts a follower's log at the end of the remote log, or else at the start of the leader's log.
func (p *process) skipAhead(h *hosted, leaderEpoch int32, leaderStart int64) bool {
	end, err := h.LoadRemoteEnd(p.sim.ctx, leaderStart)
	switch {
	case err != nil:
		return false
	case end != nil:
		return h.StartAtRemoteEnd(leaderEpoch, end) == nil
	}
	h.FetchRemoteRecords(leaderEpoch)
	return h.LogEndOffset() < leaderStart && h.StartAt(leaderEpoch, leaderStart) == nil
}
