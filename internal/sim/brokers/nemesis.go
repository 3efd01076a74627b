package brokers

import (
	"path"
	"syscall"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// fault is a failure of a broker, or something that an operator does to it. weight is its relative frequency.
type fault struct {
	weight int
	name   string
	f      func(l *life)
}

// nemesis injects one fault at a time, at random moments, until the healing phase starts.
func (w *world) nemesis() {
	onDisks := 1
	if w.cfg.SoundDisks {
		onDisks = 0
	}
	faults := []fault{
		{6, "kill", func(l *life) { l.Die(w.losesPower()); l.onExit() }},
		{3, "crash in an operation", func(l *life) { l.DieWithin(l.n.fs, w.losesPower()) }},
		{4, "pause", func(l *life) {
			l.Pause(w.Now + w.Between(0, 6*events.Second))
			w.stats.Pauses++
		}},
		{4, "cut off", func(l *life) {
			w.isolate(l.n, w.Now+w.Between(0, 8*events.Second))
			w.stats.Cuts++
		}},
		{4, "one way", func(l *life) {
			until := w.Now + w.Between(0, 8*events.Second)
			o := w.nodes[w.Rand.IntN(len(w.nodes))]
			w.cut[[2]int32{l.n.id, o.id}] = until
			w.stats.Cuts++
		}},
		{4, "restart", (*life).terminate},
		{3, "clock", func(l *life) {
			w.trackClocks()
			l.n.jump += w.Rand.Int64N(20_000) - 10_000
			w.trackClocks()
			w.stats.Jumps++
		}},
		{3, "false alarm", func(l *life) {
			w.stats.FalseAlarms++
			l.member.q.Lost(quorum.ProcessExit{Node: w.nodes[w.Rand.IntN(len(w.nodes))].id})
			l.turn()
		}},
		{3, "elect", func(l *life) {
			l.Decide(metadata.ElectLeaders{Type: metadata.PreferredElection}, func(_ any, err error) {
				if err == nil {
					w.stats.Elections++
				}
			})
		}},
		{3, "reassign", w.reassign},
		{3 * onDisks, "full disk", w.fullDisk},
		{2 * onDisks, "slow disk", func(l *life) {
			w.slowDisk(l.n, w.Between(0, events.Second), w.Between(0, 10*events.Second))
		}},
		{2 * onDisks, "hanging disk", func(l *life) {
			w.hangDisk(l.n, w.Rand.Int64N(12*events.Second))
		}},
		{2, "narrow link", func(l *life) {
			l.n.narrowUntil = w.Now + w.Between(0, 12*events.Second)
			w.stats.NarrowLinks++
		}},
	}
	if w.cfg.Topology.fixed() {
		faults = append(faults, fault{4, "rack loss", func(l *life) { w.killRack(l.n.rack, 0) }})
	} else if w.cfg.allowsMemberChanges() && w.Chance(0.5) {
		// Change the membership. The operator waits until the cluster is healthy.
		w.calm = max(w.calm, 3*events.Second)
		faults = append(faults, []fault{{15, "add", w.add}, {20, "replace", w.replace}, {15, "unregister", w.unregister},
			{20, "dismiss", w.dismiss}}...)
	}
	if w.cfg.Cancellations {
		faults = append(faults, fault{weight: 50, name: "reassign and cancel", f: w.reassignAndCancel})
	}
	if len(w.cfg.Damage) > 0 {
		faults = append(faults, w.damageFaults()...)
		w.copyDisks()
	}
	if w.cfg.Compaction {
		faults = append(faults, w.compactionFaults()...)
	}
	if w.cfg.CleanUp {
		faults = append(faults, fault{60, "clean up", w.cleanUp})
	}
	if w.cfg.Deletions {
		faults = append(faults, fault{20, "delete the topic", w.deleteTopic})
	}
	if w.cfg.UncleanElections {
		faults = append(faults, fault{30, "strand a leader", w.strandLeader})
		w.rescueLossy()
	}
	if w.cfg.Handovers {
		faults = append(faults, fault{40, "handover", w.handOver})
	}
	if w.cfg.LateMetadata {
		faults = append(faults, fault{80, "late metadata", w.delayMetadata})
	}
	if w.cfg.Swarm {
		w.drawWeights(faults)
		faults = append(faults, w.swarmFaults()...)
	}
	if w.cfg.Swarm && w.cfg.damagesStorage() && w.Chance(0.7) {
		w.After(3*events.Second, "false epoch", w.falsifyEpochs)
	}
	if w.cfg.Faulty.ElectOutsideISR {
		faults = append(faults, fault{8, "elect anyone",
			func(l *life) { l.Decide(electAnyone{w.Rand.Int32N(3)}, func(any, error) {}) }})
	}
	if w.cfg.Faulty.ForgetVotes {
		faults = append(faults, fault{20, "election", w.election})
	}
	total := 0
	for _, f := range faults {
		total += f.weight
	}
	var next func()
	next = func() {
		if w.Healing {
			return
		}
		l := w.nodes[w.Rand.IntN(len(w.nodes))].life
		n := w.Rand.IntN(total)
		if l != nil && !l.Dead && !l.Paused() && w.Now > max(2*events.Second, w.absence.until) {
			for _, f := range faults {
				n -= f.weight
				if n < 0 {
					w.Note("-- %s: node %d", f.name, l.n.id)
					f.f(l)
					if l.Dead {
						l.onExit()
					}
					break
				}
			}
		}
		w.After(w.Between(0, w.calm), "nemesis", next)
	}
	w.After(w.Between(0, w.calm), "nemesis", next)
}

// allowsMemberChanges reports whether no other fault can take a second copy of records while a disk is replaced.
func (c Config) allowsMemberChanges() bool {
	return !c.damagesStorage() && !c.UncleanElections && !c.swarm.uncleanElections && !c.swarm.brokenMinority
}

// isolate cuts a node off from all others until the given time.
func (w *world) isolate(n *node, until int64) {
	for _, o := range w.nodes {
		w.cut[[2]int32{n.id, o.id}], w.cut[[2]int32{o.id, n.id}] = until, until
	}
}

// losesPower decides whether a crash is a power failure.
func (w *world) losesPower() bool { return w.fsync && !w.cfg.SoundDisks && w.Chance(0.6) }

// handOver isolates the group coordinator from the other nodes, and tells the controller that its process has exited.
// Another broker then takes over, but the old coordinator doesn't learn that, and clients can still reach it.
func (w *world) handOver(l *life) {
	p := l.img.Partition(clients.OffsetsPartition.Topic, clients.OffsetsPartition.Partition)
	controller := l.member.q.Quorum().LeaderID
	if p == nil || p.Leader < 0 || controller < 0 || controller == p.Leader {
		return
	}
	w.isolate(w.nodes[p.Leader-1], w.Now+w.Between(0, 4*events.Second))
	if c := w.nodes[controller-1].life; c != nil {
		c.Do(func() {
			c.member.q.Lost(quorum.ProcessExit{Node: p.Leader})
			c.turn()
		})
	}
}

// election makes two nodes that cannot reach each other start an election. Both need the vote of a third node, which is
// killed and restarted several times meanwhile.
func (w *world) election(l *life) {
	leader, between := l.member.q.Quorum().LeaderID, w.nodes[w.Rand.IntN(minVoters)]
	for _, n := range w.nodes {
		for _, o := range w.nodes {
			if n != between && o != between {
				w.cut[[2]int32{n.id, o.id}] = w.Now + events.Second
			}
		}
		if o := n.life; o != nil {
			o.Later(w.Between(0, 20*events.Millisecond), "lost", func() {
				o.member.q.Lost(quorum.ProcessExit{Node: leader})
				o.turn()
			})
		}
	}
	for range 5 {
		w.After(w.Rand.Int64N(events.Second), "kill in an election", func() {
			if o := between.life; o != nil {
				o.Do(func() { o.Die(false) })
			}
		})
	}
}

// fullDisk makes appends fail for a while, some of them after a partial write. The metadata log has reserved space, and
// the files that a log rewrites at startup still fit.
func (w *world) fullDisk(l *life) {
	w.stats.FullDisks++
	full := map[string]bool{}
	for _, r := range l.sorted() {
		if r.log() != nil && r.log().DurableEndOffset() >= r.log().LogEndOffset() {
			full[path.Join(dataDir, r.tp.String())] = true
		}
	}
	l.n.fs.SetFault(func(op vfs.Op) error {
		if op.Kind != vfs.OpWrite || path.Ext(op.Name) != ".log" || !full[path.Dir(op.Name)] {
			return nil
		}
		return &vfs.PartialWrite{N: w.Rand.IntN(int(op.Len) + 1), Err: syscall.ENOSPC}
	})
	l.Later(w.Between(0, 6*events.Second), "room again", func() { l.n.fs.SetFault(nil) })
}

// reassign reorders a partition's replicas, or removes one of them.
func (w *world) reassign(l *life) {
	replicas := w.someReplicas()
	if len(replicas) < w.replication.Replicas { // the brokers have not all joined yet
		return
	}
	if w.Chance(0.3) {
		replicas = replicas[:w.replication.reduced()]
	}
	all := w.partitions()
	w.reassignTo(l, all[w.Rand.IntN(len(all))], replicas)
}

// reassignAndCancel moves the first partition to fewer brokers, and then cancels that or chooses others.
func (w *world) reassignAndCancel(l *life) {
	first := w.someReplicas()
	second := w.someReplicas()
	if len(first) < w.replication.Replicas {
		return
	}
	second = second[:w.replication.reduced()]
	if w.Chance(0.5) {
		second = nil
	}
	tp := w.partitions(topicName)[0]
	w.reassignTo(l, tp, first[:w.replication.reduced()])
	l.Later(w.Between(0, 2*events.Second), "cancel", func() { w.reassignTo(l, tp, second) })
}

func (w *world) reassignTo(l *life, tp storage.TopicPartition, replicas []int32) {
	op := metadata.AlterReassignments{Topics: []metadata.TopicReassignment{{Topic: tp.Topic,
		Partitions: []metadata.Reassignment{{Partition: tp.Partition, Replicas: replicas}}}}}
	l.Decide(op, func(_ any, err error) {
		if err == nil {
			w.stats.Reassignments++
		}
	})
}

// electAnyone elects an out-of-sync replica, which a correct controller must not do.
type electAnyone struct{ Partition int32 }

// Decide returns the record of the election.
func (op electAnyone) Decide(img *metadata.Image, _ metadata.Env) (metadata.Decision, error) {
	t := img.Topic(topicName)
	if t == nil {
		return metadata.Decision{}, nil
	}
	next := *t.Partitions[op.Partition]
	for _, id := range next.Replicas {
		in := false
		for _, member := range next.ISR {
			in = in || member == id
		}
		if b := img.Broker(id); !in && b != nil && !b.Fenced {
			next.Leader, next.ISR = id, []int32{id}
			next.LeaderEpoch++
			next.PartitionEpoch++
			return metadata.Decision{Records: []metadata.Record{metadata.PartitionRecord{TopicID: t.ID, Partition: op.Partition,
				PartitionInfo: next}}}, nil
		}
	}
	return metadata.Decision{}, nil
}
