package brokers

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/sim/server"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
)

const (
	// copyGroup is the group that copies the log.
	copyGroup = "copiers"
	// readGroup is the group whose members only read. For Config.Streams it is the application.
	readGroup = "readers"
)

// recoveryTimeout is how soon after the last fault the cluster must have recovered. It allows for the 120 s that the
// controller waits before it removes a voter that is not a registered broker.
const recoveryTimeout = 150 * events.Second

// Run runs one seed. Raft draws its election timeouts from crypto/rand's Reader, which Run replaces with the run's own
// generator, so a process can execute only one run at a time.
func Run(cfg Config) Result {
	old := rand.Reader
	defer func() { rand.Reader = old }()
	w := newWorld(cfg)
	cfg = w.cfg
	if cfg.Incident == "" {
		w.nemesis()
	} else {
		w.awaitIncident()
	}
	w.progress()
	for w.step(w.length) { // an incident changes the length
	}
	w.Now = w.length
	if cfg.Incident != "" && !w.incidentStarted {
		w.Broken("Progress", "the incident cannot begin: %s", w.unhealthy())
	}
	w.heal()
	if w.copying {
		w.expectCopies()
	}
	if cfg.swarm.acksOne {
		w.checkLeaderAcks()
	}
	w.excuseAppends()
	w.excuseMissedTransactions()
	w.checkLossless()
	violations := append(w.Violations, history.Check(&w.History)...)
	w.Sum()
	for _, v := range violations {
		w.Note("VIOLATION %v", v)
	}
	result := Result{Hash: w.Hash, Digest: w.digest.Sum(), Violations: violations, Stats: w.totalStats()}
	w.Stop() // not deferred: after a panic, it may wait forever for a lock
	return result
}

// newWorld returns a world whose nodes and clients are about to start, without any fault. It replaces rand.Reader.
func newWorld(cfg Config) *world {
	if cfg.Swarm {
		cfg = cfg.drawFeatures()
	}
	w := &world{
		World: clients.World{Queue: events.New(cfg.Seed, 0xb0b, cfg.Trace), Timeout: 3 * events.Second, OneAtFirst: true},
		cfg:   cfg, replication: cfg.replication(), cut: map[[2]int32]int64{},
		leaders: map[leadership]int32{}, latestEpoch: map[storage.TopicPartition]int32{},
		committed: map[storage.TopicPartition]map[int64]record{}, controllers: map[int32]int32{},
		unreplicated: map[storage.TopicPartition]storage.OffsetSet{}, newest: &metadata.Image{},
		committedEnd: map[storage.TopicPartition]int64{}, losses: map[storage.TopicPartition]*permittedLoss{},
		deletionsRemovedBelow: map[storage.TopicPartition]int64{}, fetches: map[followership]seenFetches{},
		groupGoal: map[storage.TopicPartition]int64{}, highestCommit: map[storage.TopicPartition]int64{},
		committedEpoch: map[storage.TopicPartition]int32{}, givenUp: map[storage.TopicPartition]storage.OffsetSet{},
		markers: map[storage.TopicPartition][]record{},
	}
	w.Cluster, w.Recreated, w.Expired = w, temporaryName, map[storage.TopicPartition]int64{}
	w.WithLoss = map[storage.TopicPartition]bool{}
	w.History = history.History{Forgotten: map[string]int64{}, Truncations: map[string][]*history.Truncation{},
		MarkerLost: map[history.Place]bool{}}
	rand.Reader = seeded{w.Rand}
	w.choose()
	if cfg.Topology.fixed() {
		w.beginFixed()
	} else {
		w.begin()
	}
	w.After(events.Second, "topics", w.createTopics)
	w.clients()
	if cfg.swarm.mirror {
		w.startMirroring()
	}
	return w
}

// choose randomly chooses the parameters of the run.
func (w *world) choose() {
	w.fsync = w.Chance(0.4) && !w.cfg.swarm.blackout
	w.length = 10*events.Second + w.Rand.Int64N(16*events.Second)
	if w.cfg.swarm.blackout {
		w.length += blackoutTime
	}
	w.Slow = []int64{2 * events.Millisecond, 20 * events.Millisecond, 100 * events.Millisecond}[w.Rand.IntN(3)]
	w.syncTime = []int64{events.Millisecond, 20 * events.Millisecond, 100 * events.Millisecond}[w.Rand.IntN(3)]
	w.Loss = []float64{0, 0.002, 0.01}[w.Rand.IntN(3)]
	w.calm = []int64{800 * events.Millisecond, 3 * events.Second, 8 * events.Second}[w.Rand.IntN(3)]

	if w.cfg.Swarm {
		w.Note("%+v", w.cfg)
		w.drawTopics()
	} else {
		w.chooseTopics()
	}
	if w.cfg.Streams {
		for _, name := range internalTopics {
			w.topics = append(w.topics, clients.Topic{Name: name, Partitions: w.topics[0].Partitions})
		}
	}
	if w.hasTable() {
		w.topics = append(w.topics, clients.Topic{Name: table.Topic, Partitions: 1})
	}
	if w.cfg.Deletions {
		w.topics = append(w.topics, clients.Topic{Name: temporaryName, Partitions: 2})
	}
	if w.cfg.UncleanElections {
		w.topics = append(w.topics, clients.Topic{Name: lossy.Topic, Partitions: 1})
	}

	if w.cfg.swarm.mirror {
		w.topics = append(w.topics, clients.Topic{Name: mirrored.Topic, Partitions: 1})
		w.length = max(w.length, minMirrorRun)
	}

	if w.cfg.Retention {
		w.retentionMillis = 2000 + w.Rand.Int64N(8000)
	}
	if w.cfg.Compaction {
		w.History.Compacted = map[string]bool{}
		for _, name := range names(w.partitions()) {
			w.History.Compacted[name] = !strings.HasPrefix(name, copyName)
		}
	}

	w.txnTimeoutMillis = 2000 + w.Rand.Int64N(6000)
	w.lagMillis = 1500
	if w.cfg.Topology.fixed() {
		w.length += 8 * events.Second
		w.lagMillis = []int64{1500, 30_000}[w.Rand.IntN(2)]
	}
	if len(w.cfg.Damage) > 0 || w.cfg.UncleanElections {
		w.length += 10 * events.Second
	}
	if w.cfg.LateMetadata {
		w.calm = 3 * events.Second // the cluster must mostly recover between two faults, for its coordinators to move
	}
	if w.cfg.Incident != "" {
		w.length, w.lagMillis, w.Timeout = 150*events.Second, 30_000, 2*events.Second
		w.Loss, w.Slow, w.syncTime = 0, min(w.Slow, 20*events.Millisecond), min(w.syncTime, 20*events.Millisecond)
		// Don't sync records during SlowElection. Its time limit is meant to test the election, and slow fsyncs would also
		// delay every acknowledgement.
		w.fsync = w.fsync && w.cfg.Incident != SlowElection
	}

	settings := []config.Setting{
		{Name: "min.insync.replicas", Value: fmt.Sprint(w.replication.MinISR)},
		{Name: "default.replication.factor", Value: fmt.Sprint(w.replication.Replicas)},
		{Name: "replica.lag.time.max.ms", Value: fmt.Sprint(w.lagMillis)},
		{Name: "leader.imbalance.check.interval.seconds", Value: "5"},
		{Name: "log.index.interval.bytes", Value: "200"},
		{Name: "log.segment.delete.delay.ms", Value: "1000"},
		{Name: "replica.selector.class", Value: config.RackAwareReplicaSelector},
	}
	if w.cfg.Compaction {
		settings = append(settings, w.compactionSettings()...)
	}
	if expiry := w.cfg.swarm.expiryMillis; expiry > 0 {
		settings = append(settings, config.Setting{Name: "producer.id.expiration.ms", Value: fmt.Sprint(expiry)})
	}
	if w.cfg.LateMetadata || w.cfg.swarm.healthyClients {
		settings = append(settings, config.Setting{Name: "group.consumer.session.timeout.ms", Value: "60000"})
	}
	// A growing session timeout makes fencings rare, so half of the runs with random faults use a fixed one.
	if w.cfg.Faulty.FixedSession || (w.cfg.Incident == "" && w.Chance(0.5)) {
		settings = append(settings, config.Setting{Name: "broker.session.timeout.ms", Value: "2000"})
	}
	w.static = server.Settings(settings...)
	w.controllerStatic = server.Settings(append(settings, config.Setting{Name: "process.roles", Value: "controller"})...)
	w.Note("seed %d: fsync %v, length %d ms, delays up to %d µs, syncs up to %d µs, loss %v, a fault each %d ms at most",
		w.cfg.Seed, w.fsync, w.length/events.Millisecond, w.Slow, w.syncTime, w.Loss, w.calm/events.Millisecond)
	w.Note("%d replicas, min.insync.replicas=%d", w.replication.Replicas, w.replication.MinISR)
}

// chooseTopics chooses the topics that the clients of a fixed configuration need.
func (w *world) chooseTopics() {
	w.topics = []clients.Topic{{Name: topicName, Partitions: 3}, {Name: txncoord.StateTopic, Partitions: 2}}
	if w.reads() || w.cfg.LateMetadata {
		w.topics = append(w.topics, clients.Topic{Name: groupcoord.OffsetsTopic, Partitions: 1})
	} else if w.copiesByChance() || w.cfg.Handovers {
		w.copying = true
		w.topics = append(w.topics, clients.Topic{Name: copyName, Partitions: 2},
			clients.Topic{Name: groupcoord.OffsetsTopic, Partitions: 1})
	}
}

func (w *world) copiesByChance() bool {
	removesRecords := w.cfg.Compaction || w.cfg.CleanUp || w.cfg.Retention || w.cfg.Deletions
	return w.cfg.Incident == "" && !removesRecords && w.Chance(0.3)
}

// createTopics creates the topics as soon as there are brokers for them. A node may die before it responds, so the
// request is retried.
func (w *world) createTopics() {
	for _, n := range w.nodes {
		l := n.life
		if l == nil || !l.member.q.CaughtUp() {
			continue
		}
		// Wait for the brokers that start later, so that they get replicas too.
		if w.Now < 8*events.Second && len(l.img.Brokers()) < w.cfg.Topology.Brokers {
			break
		}
		var missing []metadata.NewTopic
		for _, t := range w.topics {
			createdByOthers := slices.Contains(internalTopics, t.Name) || t.Name == mirrored.Topic
			if l.img.Topic(t.Name) == nil && !createdByOthers {
				missing = append(missing, w.newTopic(t))
			}
		}
		if len(missing) > 0 {
			l.Decide(metadata.CreateTopics{Topics: missing}, func(any, error) {})
		} else if !w.cfg.Deletions {
			return
		}
		break
	}
	w.After(300*events.Millisecond, "topics", w.createTopics)
}

// newTopic returns the request that creates a topic. Its segments are small, so that a run has many.
func (w *world) newTopic(t clients.Topic) metadata.NewTopic {
	segmentBytes := fmt.Sprint(cmp.Or(w.cfg.swarm.segmentBytes, 2000))
	topic := metadata.NewTopic{Name: t.Name, Partitions: t.Partitions, ReplicationFactor: int16(w.replication.Replicas),
		Configs: []metadata.ConfigValue{{Key: "internal.segment.bytes", Value: &segmentBytes}}}
	if w.electsAutomatically(t.Name) {
		topic.Configs = append(topic.Configs, metadata.ConfigValue{Key: "unclean.leader.election.enable", Value: new("true")})
	}
	switch {
	case t.Name == copyName && w.cfg.Compaction: // compaction would hide a second copy of a record
		topic.Configs = append(topic.Configs, metadata.ConfigValue{Key: "cleanup.policy", Value: new("delete")})
	case t.Name == topicName && w.cfg.Retention:
		topic.Configs = append(topic.Configs, w.retentionConfig())
	case t.Name == lossy.Topic:
		topic.ReplicationFactor = 2
		topic.Configs = append(topic.Configs, metadata.ConfigValue{Key: "min.insync.replicas", Value: new("1")})
	}
	return topic
}

func (w *world) clients() {
	if w.cfg.Swarm {
		w.spawnSwarmClients()
		return
	}
	log := w.partitions(topicName)
	for i := range 3 {
		w.Spawn(fmt.Sprintf("producer-%d", i),
			func(t *clients.Task) { clients.IdempotentProducer(t, w.read(), 10+w.Rand.IntN(40)) })
	}
	if w.hasTable() {
		w.writeKeys(table)
	}
	if w.cfg.UncleanElections {
		w.writeKeys(lossy)
	}
	switch {
	case w.cfg.Incident != "":
		w.Spawn("uncommitted", func(t *clients.Task) { clients.Consumer(t, log, replica.ReadUncommitted, 0.3) })
		return
	case w.cfg.LateMetadata:
		w.spawnHealthyClients(6)
		w.Spawn("committed", func(t *clients.Task) { clients.Consumer(t, log, replica.ReadCommitted, 0.3) })
		return
	case w.cfg.Groups:
		clients.Readers(&w.World, readGroup, w.topics[0])
		return
	case w.cfg.Streams:
		clients.Streams(&w.World, readGroup, w.topics[0])
		return
	}
	for i := range 2 {
		v2 := w.Chance(0.5)
		if w.copying {
			w.Spawn(fmt.Sprintf("copier-%d", i), func(t *clients.Task) {
				clients.Copier(t, copyGroup, w.topics[0], w.partitions(copyName), v2, w.txnTimeoutMillis)
			})
			continue
		}
		for _, instance := range []string{"a", "b"} {
			w.Spawn(fmt.Sprintf("txn-%d%s", i, instance), func(t *clients.Task) {
				clients.TransactionalProducer(t, fmt.Sprintf("txn-%d", i), v2, w.txnTimeoutMillis,
					w.partitions(topicName, temporaryName))
			})
		}
	}
	w.spawnObservers()
}

// spawnObservers starts the clients that read records and committed offsets.
func (w *world) spawnObservers() {
	log := w.partitions(topicName)
	if w.copying {
		w.Spawn("copy watcher", func(t *clients.Task) { clients.Committer(t, copyGroup, log[0], false) })
	}
	if w.cfg.Handovers {
		for i := range 4 {
			w.Spawn(fmt.Sprintf("committer-%d", i), func(t *clients.Task) { clients.Committer(t, "plain", log[0], i == 0) })
		}
	}
	all := w.partitions(topicName, copyName, temporaryName)
	w.Spawn("uncommitted", func(t *clients.Task) { clients.Consumer(t, all, replica.ReadUncommitted, 0.3) })
	w.Spawn("committed", func(t *clients.Task) { clients.Consumer(t, all, replica.ReadCommitted, 0.3) })
	w.spawnRackConsumers("early")
}

// spawnRackConsumers starts a consumer in each rack, if the brokers have racks. It reads the log from its start.
func (w *world) spawnRackConsumers(name string) {
	if !w.cfg.Topology.fixed() || w.cfg.Incident != "" {
		return
	}
	for _, rack := range racks[:numRacks] {
		isolation := replica.Isolation(w.Rand.IntN(2))
		w.Spawn(name+" in rack "+rack, func(t *clients.Task) {
			clients.RackConsumer(t, w.partitions(topicName), isolation, rack)
		})
	}
}

// heal ends all faults, waits until all work is complete, and records what the partitions contain.
func (w *world) heal() {
	w.Note("-- the faults end")
	w.Healing = true
	w.Loss, w.Slow = 0, min(w.Slow, 5*events.Millisecond)
	clear(w.cut)
	for _, n := range w.nodes {
		n.narrowUntil, n.metadataHeldUntil = 0, 0
		if n.broken != hanging {
			n.disk = disk{}
		}
		if n.life != nil {
			n.life.Resume()
			n.fs.SetFault(nil)
		}
	}
	if w.cfg.swarm.brokenMinority {
		w.outlastMinority()
	}
	// These consumers meet the gaps that the others had passed before they arose.
	w.spawnRackConsumers("late")
	if w.cfg.CleanUp || w.cfg.Swarm {
		w.Spawn("late", func(t *clients.Task) { clients.Consumer(t, w.partitions(topicName), replica.ReadCommitted, 0.3) })
	}
	if !w.settle() || !w.mirroring.settle() || !w.writeEverywhere() {
		return
	}
	w.Over = true
	for limit := w.Now + 5*events.Second; slices.ContainsFunc(w.Tasks, func(t *clients.Task) bool { return !t.Done }) &&
		w.step(limit); {
	}
	if !w.settle() { // preferred leader elections happen in the meantime
		return
	}
	w.oneImage()
	for _, tp := range append(w.read(), w.partitions(copyName, temporaryName)...) {
		w.final(tp)
	}
	if w.hasTable() {
		w.finalTable()
	}
	if w.mirroring != nil {
		w.mirroring.checkFinal()
	}
	if w.removed.End > 0 {
		w.finalLosses()
	}
	if w.cfg.UncleanElections {
		w.finalLastCopies()
	}
	w.finalScrub()
}

// writeEverywhere checks that each partition of the recovered cluster accepts records, and that consumers get them.
func (w *world) writeEverywhere() bool {
	for _, tp := range w.partitions(topicName, table.Topic) {
		w.Spawn("producer of "+tp.String(),
			func(t *clients.Task) { clients.IdempotentProducer(t, []storage.TopicPartition{tp}, 1) })
	}
	return w.settle()
}

func names(of []storage.TopicPartition) (names []string) {
	for _, tp := range of {
		names = append(names, tp.String())
	}
	return names
}

// settle waits until the cluster has recovered.
func (w *world) settle() bool {
	for deadline := w.Now + recoveryTimeout; w.settled() != "" && w.Now < deadline; {
		w.runUntil(w.Now + 500*events.Millisecond)
	}
	left := w.settled()
	if left != "" {
		w.Broken("Progress", "%d ms after the last fault %s", recoveryTimeout/events.Millisecond, left)
		w.describe()
	}
	return left == ""
}

// totalStats returns the combined counters of the simulation and its clients.
func (w *world) totalStats() Stats {
	s := w.stats
	s.Events = w.Ran
	s.Redirects = w.Count.Redirects
	s.Copied, s.Rebalances, s.OffsetReads = w.Count.Copied, w.Count.Rebalances, w.Count.OffsetReads
	s.Writes, s.Commits, s.Aborts, s.Fenced, s.Resends = w.Count.Writes, w.Count.Commits, w.Count.Aborts, w.Count.Fenced,
		w.Count.Resends
	return s
}
