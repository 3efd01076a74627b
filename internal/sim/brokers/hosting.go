package brokers

import (
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"

	"github.com/kbroker/kbroker/cluster/hosting"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// This file connects hosting.Replicas to the simulation's events, as package cluster connects it to goroutines.

// hostedReplica is a partition of a process, and what the invariants remember about it.
type hostedReplica struct {
	tp  storage.TopicPartition
	p   *replica.Partition
	key storage.TopicPartition // the result of logKey
	// epoch is the leader epoch that was last applied to the replica.
	epoch         int32
	highWatermark int64
	// polled is the high watermark after the last event. inherited is the one after the last fetch or metadata change.
	polled, inherited int64
	// wonWith is the high watermark with which it has won the latest unclean election, or 0.
	wonWith int64
	// producersChecked is the log end offset at which its producers were last compared.
	producersChecked int64
	truncations      int
	// reported is its latest report that a controller has confirmed.
	reported deliveredReport
	// mustAcceptRepair is set if the latest attempt to repair it had only intact copies to choose from.
	mustAcceptRepair bool
	// copiedCleaned is how far all logs were compacted from which this process has copied the replica from its start.
	copiedCleaned int64
	// catchingUp is set if checkCaughtUp has yet to check the replica.
	catchingUp bool
}

// log returns the replica's log, or nil while it isn't open.
func (r *hostedReplica) log() *storage.Log { return r.p.OpenedLog() }

// sorted returns the replicas in a fixed order. The caller must not change the slice.
func (l *life) sorted() []*hostedReplica { return l.inOrder }

func (l *life) sortReplicas() {
	l.inOrder = slices.SortedFunc(maps.Values(l.replicas), func(a, b *hostedReplica) int { return a.tp.Compare(b.tp) })
}

// replicaOn returns a running broker's replica, or nil.
func (w *world) replicaOn(id int32, tp storage.TopicPartition) *hostedReplica {
	if l := w.nodes[id-1].life; l != nil {
		return l.replicas[tp]
	}
	return nil
}

// counterpart is like replicaOn, but ignores the replica of another topic with the same name.
func (w *world) counterpart(id int32, r *hostedReplica) *hostedReplica {
	if other := w.replicaOn(id, r.tp); other != nil && other.key == r.key {
		return other
	}
	return nil
}

// host creates the process's hosting.Replicas.
func (l *life) host(logger *slog.Logger) {
	w := l.w
	later := func(f func()) { l.afterSync("sync", f) }
	l.diskSpace = l.newDiskSpace()
	host := &replica.Host{
		Disk:   l.diskSpace,
		NodeID: l.n.id, Fsync: w.fsync, NowMillis: l.now, WallMillis: l.n.wall, LagMillis: w.lagMillis,
		Contacts: &l.contacts, UnreachableMillis: quorum.SessionMillis(w.static) + fetchWaitMillis,
		Background:        later,
		FlushLater:        func(p *replica.Partition, _ int64) { later(p.Flush) },
		HasLease:          func() bool { return l.member.life.MayLead(l.member.now()) },
		Registered:        func() bool { return l.ownEpoch != 0 || w.cfg.Faulty.ServeUnregistered },
		OnISRChange:       l.isrChanged,
		OnOpen:            l.onOpen,
		OnLocalDeletion:   l.followLater,
		OnConflict:        l.onConflict,
		OnResignation:     l.onResignation,
		OnAbandonedEpochs: func() { l.Later(0, "abandoned epochs", l.report) },
	}
	l.hosting = hosting.New(hosting.Config{
		Host: host, Manager: l.manager, MetadataDir: dataDir, Static: w.static, Logger: logger, InCluster: true,
		Latest: l.Image, OpenLogs: l.openLogs,
	})
	host.EndRecoveryWait() // a request can't block in a simulation

	keepTruncated := host.KeepTruncated
	host.KeepTruncated = func(log *storage.Log, from int64) {
		l.truncatedCopies++
		l.expectAlarmIf(l.maySetAside(log, from), func() { keepTruncated(log, from) })
	}
	if w.cfg.Faulty.TruncateCommitted {
		host.Metadata = alwaysUnclean{host.Metadata}
	}
}

// maySetAside reports whether a follower may keep a copy of truncated records although no disk has had a fault.
func (l *life) maySetAside(log *storage.Log, from int64) bool {
	// After a crash, a log without any committed record looks like a directory that was put back.
	looksPutBack := l.crashed && from == 0
	// If the only in-sync replica has restarted and was elected alone, nobody knows whether its disk was rolled back.
	uncompared := l.img.UncomparedEpochs(log.TopicID(), log.Partition().Partition).Contains(log.EpochOf(from))
	return looksPutBack || uncompared
}

func (l *life) onOpen(p *replica.Partition) {
	l.foundEnds[p.Name()] = p.LogEndOffset()
	l.followLater(p)
}

// alwaysUnclean reports an unclean election after every leader epoch, which permits every truncation.
type alwaysUnclean struct{ replica.Metadata }

func (alwaysUnclean) UncleanEpoch(metadata.TopicID, int32) int32 { return math.MaxInt32 }

// openLogs implements hosting.Config.OpenLogs.
func (l *life) openLogs(partitions []*replica.Partition) {
	for _, p := range partitions {
		if _, err := p.Log(); err != nil && !errors.Is(err, replica.ErrNotLeader) && !l.Dead {
			l.w.Broken("Recovery", "node %d can't open %v: %v", l.n.id, p.Name(), err)
		}
	}
}

// openAll opens the logs that no request has needed yet, once the broker has registered.
func (l *life) openAll() {
	l.openLogs(slices.Collect(l.eachPartition))
	l.followAll()
}

func (l *life) followAll() {
	for _, r := range l.sorted() {
		l.follow(r.p)
	}
}

// replayDeletion implements quorum.MemberConfig.ReplayDeletion.
func (l *life) replayDeletion(topic metadata.TopicID) {
	l.replayed = append(l.replayed, topic)
	l.hosting.ReplayDeletion(topic)
}

// loadImage applies the first image of the process.
func (l *life) loadImage(d metadata.Delta, img *metadata.Image) {
	l.w.observe(img)
	l.img = img
	l.reporter = replica.NewReporter(l.n.id, replica.ReadShutdownRecord(l.n.fs, dataDir), l.brokerEpoch())
	l.expectAlarmIf(slices.ContainsFunc(l.leavingLogs(), l.mayBeStray), func() { l.hosting.Load(d, img) })
	l.trackReplicas(d)
	l.notify(d, func() {
		l.serve()
		l.member.life.SetReady(l.member.now())
	})
}

// mayBeStray reports whether a starting broker can't tell why a log is leaving. The replica may have moved, or a
// snapshot may hide its deletion.
func (l *life) mayBeStray(stored dirs.StoredLog) bool {
	return !slices.Contains(l.replayed, stored.TopicID)
}

// applyChange applies a later change of the metadata.
func (l *life) applyChange(d metadata.Delta, img *metadata.Image) {
	l.w.checkStability(d, l.img, img)
	l.w.observe(img)
	for _, r := range l.sorted() {
		r.inherited = r.p.HighWatermark()
		t := img.TopicByID(r.p.TopicID())
		if t == nil || !slices.Contains(t.Partitions[r.tp.Partition].Replicas, l.n.id) {
			l.awaitCleaning(r)
		}
		l.trackWinner(r, img)
	}
	l.img = img
	if l.w.cfg.Faulty.TruncateToHighWatermark {
		l.truncateToHighWatermarks(d)
	}
	if l.w.cfg.Faulty.IgnoreDeletions {
		d.DeletedTopics = nil
	}
	l.expectAlarmIf(slices.ContainsFunc(d.Partitions, l.movesUncomparedReplica), func() { l.hosting.Apply(d, img) })
	l.trackReplicas(d)
	l.notify(d, func() { l.server.Changed(d, img) })
}

// movesUncomparedReplica reports whether a change removes the broker's out-of-sync replica, after the only in-sync one
// has restarted and was elected alone. Nobody knows whether its disk was rolled back, so the broker may keep a stray.
func (l *life) movesUncomparedReplica(c metadata.PartitionChange) bool {
	uncompared := l.img.UncomparedEpochs(c.Topic.ID, c.Partition)
	if c.Old == nil || uncompared == (metadata.UncomparedEpochs{}) {
		return false
	}
	inSyncSince := c.Old.LeaderEpoch >= uncompared.Before && slices.Contains(c.Old.ISR, l.n.id)
	return !inSyncSince && slices.Contains(c.Old.Replicas, l.n.id) && !slices.Contains(c.New.Replicas, l.n.id)
}

// leavingLogs returns the stored logs that the current image doesn't assign to the broker.
func (l *life) leavingLogs() (leaving []dirs.StoredLog) {
	for _, stored := range l.manager.Existing() {
		tp := stored.TP
		info := l.img.Partition(tp.Topic, tp.Partition)
		assigned := info != nil && slices.Contains(info.Replicas, l.n.id)
		hasID := stored.TopicID != storage.TopicID{} // a crash may have come before the ID was written
		ofOtherTopic := assigned && hasID && l.img.Topic(tp.Topic).ID != stored.TopicID
		if tp.Topic != storage.MetadataTopic && (!assigned || ofOtherTopic) {
			leaving = append(leaving, stored)
		}
	}
	return leaving
}

// trackReplicas updates life.replicas after a change, and checks that no log is left over and no leader epoch
// has fallen.
func (l *life) trackReplicas(d metadata.Delta) {
	w := l.w
	if left := l.leavingLogs(); len(left) > 0 && !l.Dead {
		w.Broken("Removed", "node %d keeps %v, of which it has no replica", l.n.id, left[0].TP)
	}
	for _, r := range l.sorted() {
		if r.p.Stopped() {
			delete(l.replicas, r.tp)
			l.unfollow(r.p)
		}
	}
	for _, c := range d.Partitions {
		tp := storage.TopicPartition{Topic: c.Topic.Name, Partition: c.Partition}
		key := logKey(tp, c.Topic.ID)
		w.latestEpoch[key] = max(w.latestEpoch[key], c.New.LeaderEpoch)
		w.Note("node %d hears: %v leader %d epoch %d isr %v of %v", l.n.id, tp, c.New.Leader, c.New.LeaderEpoch, c.New.ISR,
			c.New.Replicas)
		p, err := l.hosting.Partition(tp.Topic, tp.Partition)
		if err != nil {
			continue
		}
		r := l.replicas[tp]
		if r == nil {
			r = &hostedReplica{tp: tp, p: p, key: key}
			l.replicas[tp] = r
		}
		if c.New.LeaderEpoch < r.epoch {
			w.Broken("One leader", "%v: the leader epoch fell from %d to %d", tp, r.epoch, c.New.LeaderEpoch)
		}
		r.epoch = c.New.LeaderEpoch
	}
	l.sortReplicas()
	for _, r := range l.sorted() {
		l.measureLoss(r)
	}
}

// notify tells the other parts of the broker about a change that the partitions reflect. notifyServer is the handlers'
// turn.
func (l *life) notify(d metadata.Delta, notifyServer func()) {
	if l.registered() {
		l.ownEpoch = l.brokerEpoch()
		l.Later(0, "report", l.report)
	}
	for _, id := range d.Brokers {
		if b := l.img.Broker(id); b != nil && !b.Fenced {
			l.n.unfenced[id] = b.Epoch
		}
	}
	if len(d.Brokers) > 0 {
		for _, r := range l.sorted() {
			r.p.Tick(l.now())
		}
	}

	l.coordinators.follow(d)
	notifyServer()
	if l.w.cfg.swarm.lateFetchers {
		l.Later(l.w.Between(0, 300*events.Millisecond), "follow", l.followAll)
	} else {
		l.followAll()
	}

	waiting := l.waiting
	l.waiting = nil
	l.waiting = append(slices.DeleteFunc(waiting, func(f func() bool) bool { return f() }), l.waiting...)
}

// awaitIndex calls f once the node has applied the metadata log up to an index.
func (l *life) awaitIndex(index uint64, f func()) {
	if l.img.Index >= index {
		f()
		return
	}
	l.waiting = append(l.waiting, func() bool {
		if l.img.Index < index {
			return false
		}
		f()
		return true
	})
}

// truncateToHighWatermarks injects Faulty.TruncateToHighWatermark before a change is applied.
func (l *life) truncateToHighWatermarks(d metadata.Delta) {
	for _, c := range d.Partitions {
		r := l.replicas[storage.TopicPartition{Topic: c.Topic.Name, Partition: c.Partition}]
		if r == nil || r.log() == nil || c.New.Leader == l.n.id || c.New.LeaderEpoch <= r.epoch {
			continue
		}
		if _, highWatermark, _ := r.p.Offsets(); highWatermark < r.log().LogEndOffset() {
			_ = r.log().TruncateTo(highWatermark)
		}
	}
}
