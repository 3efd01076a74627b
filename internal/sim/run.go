package sim

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/sim/server"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Config configures one run.
type Config struct {
	Seed uint64
	// Lossy causes power losses although acknowledged records aren't synced (--durability os). Only the coordinators'
	// topics are synced, as if other brokers led them. So the run tests transactions in partitions that have lost their
	// tail.
	Lossy bool
	// HeldFiles adds a program that keeps the broker's files open, as on Windows.
	HeldFiles bool
	// Groups replaces transactions with a group whose members read a topic, using the classic and the consumer protocol.
	Groups bool
	// Streams replaces transactions with a group whose members are instances of a Kafka Streams application.
	Streams bool
	// Faulty selects the bugs to inject.
	Faulty Faulty
	// Trace, if set, receives a line for each event.
	Trace io.Writer
}

// Faulty lists bugs that the simulation can inject, to prove that it detects them.
type Faulty struct {
	server.Mistakes
	// SkipVerified ignores the producer's state at the time of transaction verification, so a late record reopens the
	// transaction (TXN-20).
	SkipVerified bool
	// EarlyLastStable moves the last stable offset when a marker is written, before it is committed.
	EarlyLastStable bool
	// LastStableAtHighWatermark sometimes lets read_committed readers read up to the high watermark.
	LastStableAtHighWatermark bool
	// AckBeforeSync acknowledges records before they are synced, despite fsync durability.
	AckBeforeSync bool
	// ForgetProducers drops the state of producers without an open transaction at each startup.
	ForgetProducers bool
	// DecideBeforeCommit writes a transaction's markers before the decision is committed.
	DecideBeforeCommit bool
	// ReportUnwrittenMarkers tells the coordinator that some markers are written although they aren't.
	ReportUnwrittenMarkers bool
	// OverlookBegun tells the coordinator that a marker was written when it was in fact rejected because the next
	// transaction has begun.
	OverlookBegun bool
	// OweNothing makes the coordinator treat lazily written markers as committed immediately.
	OweNothing bool
	// EndAnyEpoch lets an earlier producer with the same transactional ID end the transaction.
	EndAnyEpoch bool
	// GroupsBeforeCommit responds to group members before their changes are committed.
	GroupsBeforeCommit bool
	// AnyMemberCommits lets members commit offsets for partitions that other members own.
	AnyMemberCommits bool
	// GivenUpAtOnce makes coordinators treat tasks as revoked while members of a streams group still own them.
	GivenUpAtOnce bool
	// OffsetsBeforeMarker makes a transaction's offsets visible before it is committed.
	OffsetsBeforeMarker bool
	// AnyFirstSequence lets a transaction begin at any sequence number if the log doesn't know the producer, although
	// each transaction has its own epoch.
	AnyFirstSequence bool
}

// Result is the outcome of a run.
type Result = history.Result[Stats]

const (
	producerExpiryMillis = 120_000
	copyGroup            = "copiers"
	// healTimeout is how long after the last fault all work must be complete.
	healTimeout = 120 * second
)

// Run runs one seed.
func Run(cfg Config) Result {
	w := &world{
		World: clients.World{Queue: events.New(cfg.Seed, 0x51b, cfg.Trace), Timeout: second}, cfg: cfg,
		wallBase: 1_700_000_000_000, cuts: map[string]int64{},
		lastHighWatermarks: map[storage.TopicPartition]int64{},
	}
	w.Cluster = w
	w.choose()
	w.History.Lossy = cfg.Lossy
	w.disk.fs = vfs.NewMem(vfs.MemOptions{TrackSync: true,
		Now: func() time.Time { return time.UnixMilli(w.WallMillis()) }})
	defer w.Stop()
	w.start()
	w.clients()
	w.nemesis()
	if cfg.HeldFiles {
		w.holdFiles()
	}
	for w.step(w.length) {
	}
	w.Now = w.length
	w.heal()
	if !w.reads() {
		w.History.Copies = []history.Copy{{From: names(w.topic("in").all()), To: names(w.topic("out").all()),
			Value: clients.Original}}
	}
	w.History.Compacted = map[string]bool{w.keyed.String(): true}
	violations := append(w.Violations, history.Check(&w.History)...)
	w.Sum()
	for _, v := range violations {
		w.Note("VIOLATION %v", v)
	}
	return Result{Hash: w.Hash, Violations: violations, Stats: w.totalStats()}
}

// choose randomly chooses the parameters of the run.
func (w *world) choose() {
	w.fsync = w.Chance(0.5) && !w.cfg.Lossy
	w.length = 8*second + w.Rand.Int64N(12*second)
	w.Slow = []int64{2 * millisecond, 20 * millisecond, 150 * millisecond}[w.Rand.IntN(3)]
	w.syncTime = []int64{millisecond, 20 * millisecond, 200 * millisecond}[w.Rand.IntN(3)]
	w.Loss = []float64{0, 0.003, 0.02}[w.Rand.IntN(3)]
	w.calm = []int64{400 * millisecond, 1500 * millisecond, 5 * second}[w.Rand.IntN(3)]
	w.txnTimeoutMillis = 1000 + w.Rand.Int64N(3000)
	w.idExpiryMillis = []int64{7 * 24 * 3600 * 1000, 3000}[w.Rand.IntN(2)]
	add := func(name string, partitions int32, change func(c *storage.LogConfig)) {
		c := storage.DefaultLogConfig()
		c.SegmentBytes, c.IndexIntervalBytes = 400+w.Rand.IntN(4000), 100
		if change != nil {
			change(&c)
		}
		t := &topic{name: name, partitions: partitions, config: c}
		t.id[0], t.id[15] = 1, byte(len(w.topics)+1)
		w.topics = append(w.topics, t)
	}
	compact := func(c *storage.LogConfig) {
		c.Compact, c.Delete, c.MinCleanableRatio = true, false, 0
		c.DeleteRetentionMillis = int64(w.Rand.IntN(5000))
	}
	add("in", map[bool]int32{false: 2, true: 5}[w.reads()], nil)
	add("out", 2, nil)
	add("events", 2, func(c *storage.LogConfig) {
		if w.Chance(0.3) {
			c.RetentionBytes = 8000
		}
	})
	add("keyed", 1, compact)
	add(groupcoord.OffsetsTopic, 1, func(c *storage.LogConfig) {
		compact(c)
		c.SegmentBytes = max(c.SegmentBytes, 1000) // a group's record must fit
		if w.reads() {
			c.SegmentBytes += 2000
		}
	})
	add(txncoord.StateTopic, 1, compact)
	w.static, w.img = server.Settings(), server.NewImage()
	for _, t := range w.topics {
		w.create(t)
	}
	if w.cfg.Streams { // these are added to the metadata when the application requests them
		add(clients.Repartition(readGroup), w.topic("in").partitions, nil)
		add(clients.Changelog(readGroup), w.topic("in").partitions, compact)
	}
	w.trimmed = storage.TopicPartition{Topic: "events", Partition: 1}
	w.keyed = storage.TopicPartition{Topic: "keyed"}
	w.Note(
		"seed %d: fsync %v, length %d ms, delays up to %d µs, syncs up to %d µs, loss %v, a fault each %d ms at most, "+
			"transaction timeout %d ms",
		w.cfg.Seed, w.fsync, w.length/millisecond, w.Slow, w.syncTime, w.Loss, w.calm/millisecond, w.txnTimeoutMillis)
}

func (w *world) topic(name string) *topic {
	for _, t := range w.topics {
		if t.name == name {
			return t
		}
	}
	return nil
}

// Recorded implements clients.Cluster.
func (w *world) Recorded(topic string) bool {
	return topic != groupcoord.OffsetsTopic && topic != txncoord.StateTopic
}

// Compacted implements clients.Cluster.
func (w *world) Compacted(topic string) bool { return w.topic(topic).config.Compact }

func (t *topic) all() []storage.TopicPartition {
	var all []storage.TopicPartition
	for i := range t.partitions {
		all = append(all, storage.TopicPartition{Topic: t.name, Partition: i})
	}
	return all
}

func names(of []storage.TopicPartition) []string {
	var s []string
	for _, tp := range of {
		s = append(s, tp.String())
	}
	return s
}

// synced reports whether acknowledged records of a topic are synced.
func (w *world) synced(topic string) bool { return w.fsync || (w.cfg.Lossy && !w.Recorded(topic)) }

// losesPower randomly decides whether a crash is a power loss.
func (w *world) losesPower(chance float64) bool { return (w.fsync || w.cfg.Lossy) && w.Chance(chance) }

// clients starts all clients.
func (w *world) clients() {
	in, out, events := w.topic("in").all(), w.topic("out").all(), w.topic("events").all()
	if w.reads() {
		w.readers()
		return
	}
	if w.cfg.Lossy {
		for i := range 6 {
			id := fmt.Sprintf("txn-%d", i)
			w.Spawn(id, func(t *clients.Task) {
				clients.TransactionalProducer(t, id, true, w.txnTimeoutMillis, append(in, out...))
			})
		}
		return
	}
	for i := range 2 {
		w.Spawn(fmt.Sprintf("producer-%d", i),
			func(t *clients.Task) { clients.IdempotentProducer(t, in, 10+w.Rand.IntN(30)) })
	}
	w.Spawn("producer-keyed",
		func(t *clients.Task) { clients.IdempotentProducer(t, []storage.TopicPartition{w.keyed, events[0]}, 30) })
	for i := range 2 {
		v2 := w.Chance(0.5)
		to := append(append([]storage.TopicPartition(nil), events...), w.keyed)
		for _, instance := range []string{"a", "b"} {
			w.Spawn(fmt.Sprintf("txn-%d%s", i, instance), func(t *clients.Task) {
				clients.TransactionalProducer(t, fmt.Sprintf("txn-%d", i), v2, w.txnTimeoutMillis, to)
			})
		}
	}
	for i := range 1 + w.Rand.IntN(3) {
		v2 := w.Chance(0.5)
		w.Spawn(fmt.Sprintf("copier-%d", i), func(t *clients.Task) {
			clients.Copier(t, copyGroup, clients.Topic{Name: "in", Partitions: 2}, out, v2, w.txnTimeoutMillis)
		})
	}
	all := append(append(append([]storage.TopicPartition(nil), events...), out...), w.keyed)
	w.Spawn("uncommitted", func(t *clients.Task) { clients.Consumer(t, all, replica.ReadUncommitted, 0) })
	w.Spawn("committed", func(t *clients.Task) { clients.Consumer(t, all, replica.ReadCommitted, 0) })
	w.Spawn("committer", func(t *clients.Task) { clients.Committer(t, "plain", in[0], true) })
	w.Spawn("watcher", func(t *clients.Task) { clients.Committer(t, "plain", in[0], false) })
	w.Spawn("copy watcher", func(t *clients.Task) { clients.Committer(t, copyGroup, in[0], false) })
}

// heal ends all faults, waits until all work is complete, and records what the partitions contain.
func (w *world) heal() {
	w.Note("-- the faults end")
	w.Healing = true
	w.Loss, w.Slow = 0, min(w.Slow, 20*millisecond)
	clear(w.cuts)
	if w.broker != nil {
		w.broker.fs.SetFault(nil)
		for _, l := range w.broker.logs {
			if l.Err() != nil && !w.broker.Dead {
				w.broker.Die(false)
				w.onBrokerDeath(w.broker)
				break
			}
		}
	}
	w.settle()
	for _, t := range []string{"in", "events", "keyed"} {
		for _, tp := range w.topic(t).all() {
			w.Spawn("producer of "+tp.String(),
				func(t *clients.Task) { clients.IdempotentProducer(t, []storage.TopicPartition{tp}, 1) })
		}
	}
	w.settle()
	w.Over = true
	for limit := w.Now + 10*second; w.step(limit); {
	}
	if w.broker == nil || w.broker.Dead || w.broker.txns == nil {
		w.Broken("Progress", "the broker is down in the end")
		return
	}
	for _, t := range w.topics {
		if w.Recorded(t.name) {
			for _, tp := range t.all() {
				w.History.Finals = append(w.History.Finals, w.Final(w.broker.parts[tp]))
			}
		}
	}
}

// settle waits until all work is complete.
func (w *world) settle() {
	deadline := w.Now + healTimeout
	for w.Now < deadline {
		limit := w.Now + 500*millisecond
		for w.step(limit) {
		}
		w.Now = limit
		if w.settled() == "" {
			return
		}
	}
	w.Broken("Progress", "%d ms after the last fault %s", healTimeout/millisecond, w.settled())
}

// settled describes the work that is still incomplete, or returns "" if there is none.
func (w *world) settled() string {
	b := w.broker
	if b == nil || b.Dead || b.txns == nil {
		return "the broker isn't up"
	}
	for _, t := range w.Tasks {
		switch {
		case t.Done:
		case len(t.Name) > 3 && (t.Name[:4] == "prod" || t.Name[:3] == "txn"):
			return t.Name + " isn't done"
		}
	}
	// Don't wait for transactions to end, because one whose marker was lost stays open.
	if w.cfg.Lossy {
		return ""
	}
	for _, t := range w.topics {
		for _, tp := range t.all() {
			_, highWatermark, lastStable := b.parts[tp].Offsets()
			if end := b.logs[tp].LogEndOffset(); lastStable < highWatermark || highWatermark < end {
				return fmt.Sprintf("%v has last stable offset %d, high watermark %d and end %d", tp, lastStable, highWatermark, end)
			}
			if left := w.Unread(b.parts[tp]); left != "" {
				return left
			}
		}
	}
	left := ""
	if w.cfg.Streams {
		left = w.Unsettled(b.groups, readGroup)
	}
	for _, tp := range w.read() {
		_, highWatermark, _ := b.parts[tp].Offsets()
		left = cmp.Or(left, clients.Undone(b.groups, w.group(), tp, highWatermark))
	}
	return left
}

// totalStats returns the combined counters of the simulation and its clients.
func (w *world) totalStats() Stats {
	s := w.stats
	s.Writes, s.Commits, s.Aborts, s.Fenced, s.Resends = w.Count.Writes, w.Count.Commits, w.Count.Aborts, w.Count.Fenced,
		w.Count.Resends
	s.Copied, s.Rebalances, s.OffsetReads = w.Count.Copied, w.Count.Rebalances, w.Count.OffsetReads
	return s
}
