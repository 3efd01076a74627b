package brokers

import (
	"errors"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
)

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

// applied applies a change of the metadata.
func (l *life) applied(d metadata.Delta, img *metadata.Image) {
	first := l.img.ClusterID == ""
	if !first {
		l.w.checkStability(d, l.img, img)
	}
	l.img = img
	if first {
		l.findMissing()
		l.reporter = replica.NewReporter(l.n.id, replica.ReadShutdownRecord(l.n.fs, dataDir), l.brokerEpoch())
	}
	for _, c := range d.Partitions {
		l.change(c, img, first)
	}
	if l.registered() {
		l.ownEpoch = l.brokerEpoch()
		l.Later(0, "report", l.report)
	}
	for _, id := range d.Brokers {
		if b := img.Broker(id); b != nil && !b.Fenced {
			l.n.unfenced[id] = b.Epoch
		}
	}
	if len(d.Brokers) > 0 {
		for _, r := range l.sorted() {
			r.host.ObserveBrokers(img.Brokers())
			r.p.Tick(l.now())
		}
	}
	l.coordinators.follow(d)
	if first {
		l.serve()
		l.member.life.SetReady(l.member.now())
	} else {
		l.server.Changed(d, img)
	}
	for _, r := range l.sorted() {
		r.p.Configure(l.logSettings(r))
		l.follow(r)
	}
	waiting := l.waiting
	l.waiting = nil
	l.waiting = append(slices.DeleteFunc(waiting, func(f func() bool) bool { return f() }), l.waiting...)
}

const minISR = 2

func (l *life) change(c metadata.PartitionChange, img *metadata.Image, first bool) {
	w, tp := l.w, storage.TopicPartition{Topic: c.Topic.Name, Partition: c.Partition}
	hosted := slices.Contains(c.New.Replicas, l.n.id)
	w.latestEpoch[tp] = max(w.latestEpoch[tp], c.New.LeaderEpoch)
	r := l.replicas[tp]
	w.Note("node %d hears: %v leader %d epoch %d isr %v of %v", l.n.id, tp, c.New.Leader, c.New.LeaderEpoch, c.New.ISR,
		c.New.Replicas)
	switch {
	case r == nil && hosted:
		if !l.missing[tp] {
			l.host(tp, c, first)
		}
		return
	case r != nil && !hosted:
		delete(l.replicas, tp)
		r.p.Stop(replica.ErrNotLeader)
		for _, id := range l.leaders() {
			l.fetchers[id].unfollow(r.p)
			l.fetchers[id].pump()
		}
		if err := l.manager.Delete(tp); err != nil && !l.Dead {
			w.Broken("Recovery", "node %d can't delete %v: %v", l.n.id, tp, err)
		}
		return
	case r == nil:
		if first { // the replica may have moved away meanwhile. A node keeps it as a stray if in doubt
			if err := l.manager.Delete(tp); err != nil && !l.Dead {
				w.Broken("Recovery", "node %d can't delete %v: %v", l.n.id, tp, err)
			}
		}
		return
	}
	if w.cfg.Faulty.TruncateToHighWatermark && c.New.Leader != l.n.id && c.New.LeaderEpoch > r.epoch && r.log != nil {
		_, highWatermark, _ := r.p.Offsets()
		if highWatermark < r.log.LogEndOffset() {
			_ = r.log.TruncateTo(highWatermark)
		}
	}
	if c.New.LeaderEpoch < r.epoch {
		w.Broken("One leader", "%v: the leader epoch fell from %d to %d", tp, r.epoch, c.New.LeaderEpoch)
	}
	r.leader, r.epoch = c.New.Leader, c.New.LeaderEpoch
	r.p.Update(c.New, minISR)
}

// host opens a replica.
func (l *life) host(tp storage.TopicPartition, c metadata.PartitionChange, known bool) {
	w := l.w
	r := &hostedReplica{tp: tp, leader: c.New.Leader, epoch: c.New.LeaderEpoch}
	later := func(f func()) { l.afterSync("sync", f) }
	host := &replica.Host{
		NodeID: l.n.id, Fsync: w.fsync, NowMillis: l.now, WallMillis: l.n.wall, LagMillis: w.lagMillis,
		Contacts: &l.contacts, UnreachableMillis: quorum.SessionMillis(w.static) + fetchWaitMillis,
		Metadata: metadatatest.ImageView(func() *metadata.Image { return l.img }),
		Open: func(*replica.Partition) (*storage.Log, error) {
			open := l.manager.Open
			if known {
				open = l.manager.OpenKnown
			}
			settings := l.logSettings(r)
			log, err := open(tp, c.Topic.ID, settings.Log)
			if err == nil {
				log.Losses().Set(settings.Losses)
			}
			r.log = log
			return log, err
		},
		Background:                later,
		FlushLater:                func(p *replica.Partition, _ int64) { later(p.Flush) },
		CheckpointedHighWatermark: l.manager.CheckpointedHighWatermark,
		CheckpointedRecoveryPoint: l.manager.CheckpointedRecoveryPoint,
		OnISRChange:               l.isrChanged,
		HasLease:                  func() bool { return l.member.life.MayLead(l.member.now()) },
	}
	r.host = host
	if known && l.crashed {
		host.Recover(1)
		host.EndRecoveryWait()
	}
	host.ObserveBrokers(l.img.Brokers())
	l.guardTruncations(host, tp)
	r.p = replica.NewPartition(host, tp, c.Topic.ID, c.New, minISR, &replica.TopicStats{})
	l.replicas[tp] = r
	if _, err := r.p.Log(); err != nil && !errors.Is(err, replica.ErrNotLeader) && !l.Dead {
		w.Broken("Recovery", "node %d can't open %v: %v", l.n.id, tp, err)
	}
}

// isrChanged schedules one request with all of the leaders' pending ISR changes.
func (l *life) isrChanged(p *replica.Partition) {
	l.isr = append(l.isr, p)
	if len(l.isr) == 1 && !l.isrBusy {
		l.Later(events.Millisecond, "isr", l.sendISR)
	}
}

func (l *life) sendISR() {
	if l.isrBusy || len(l.isr) == 0 {
		return
	}
	changed := l.isr
	l.isr = nil
	op := metadata.AlterPartitions{BrokerID: l.n.id, BrokerEpoch: l.brokerEpoch()}
	var of []*replica.Partition
	for _, p := range changed {
		if a, ok := p.ISRChange(); ok {
			op.Partitions, of = append(op.Partitions, a), append(of, p)
		}
	}
	if len(of) == 0 {
		return
	}
	l.isrBusy = true
	l.Decide(op, func(result any, err error) {
		l.isrBusy = false
		rows, _ := result.([]metadata.AlteredPartition)
		for i, p := range of {
			if err != nil || i >= len(rows) {
				p.OnISRResponse(l.now(), op.Partitions[i], nil)
				continue
			}
			if rows[i].Err == nil {
				l.w.stats.ISRChanges++
			}
			p.OnISRResponse(l.now(), op.Partitions[i], &rows[i])
		}
		if len(l.isr) > 0 {
			l.Later(events.Millisecond, "isr", l.sendISR)
		}
	})
}
