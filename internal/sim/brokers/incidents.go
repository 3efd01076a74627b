package brokers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
)

// Incident is one scripted fault in an otherwise healthy cluster with default timeouts. Random faults check only that
// nothing is lost; an incident also checks how long the cluster is unavailable.
type Incident string

const (
	// RackLoss kills every node of one rack. Writes must resume within 5 s, and a topic that is created during the
	// outage must get replicas in that rack too.
	RackLoss Incident = "rack loss"
	// RollingRestart restarts every broker and then stops the controller. No running broker may be fenced.
	RollingRestart Incident = "rolling restart"
	// SlowElection kills the controller while fsyncs take up to 1 s. Writes must resume within 15 s.
	SlowElection Incident = "slow election"
	// HangingDisk makes a leader's or the controller's disk hang. Writes must resume within 10 s.
	HangingDisk Incident = "hanging disk"
	// BriefStall stalls a disk for 3 s during a metadata change. No broker may be fenced or leave an ISR.
	BriefStall Incident = "brief stall"
	// NarrowLinks makes each fetch response with records take seconds. No broker may be fenced or leave an ISR.
	NarrowLinks Incident = "narrow links"
	// Starvation repeatedly pauses nodes for up to 3.5 s. The controller must eventually stop fencing them.
	Starvation Incident = "starvation"
	// SlowTruncation makes a follower take 3 s to truncate one log. Its other partitions must continue to commit records,
	// and no broker may be fenced or leave an ISR.
	SlowTruncation Incident = "slow truncation"
	// QuorumOutage drops all Raft messages for 36 s, so that the leaders' leases expire. No broker may be fenced or leave
	// an ISR.
	QuorumOutage Incident = "quorum outage"
	// ClockJump advances a leader's wall clock by a minute. No broker may be fenced or leave an ISR.
	ClockJump Incident = "clock jump"
)

// awaitIncident starts the incident once the cluster is healthy.
func (w *world) awaitIncident() {
	if w.Now < 12*events.Second || w.unhealthy() != "" {
		w.After(500*events.Millisecond, "incident", w.awaitIncident)
		return
	}
	w.Note("-- incident: %s", w.cfg.Incident)
	w.incidentStarted = true
	w.keepWriting()
	w.After(w.Rand.Int64N(events.Second), "incident", map[Incident]func(){
		RackLoss: w.loseRack, RollingRestart: w.rollingRestart, SlowElection: w.slowElection,
		HangingDisk: w.hangingDisk, BriefStall: w.briefStall, NarrowLinks: w.narrowLinks, Starvation: w.starve,
		SlowTruncation: w.slowTruncation, QuorumOutage: w.quorumOutage, ClockJump: w.clockJump,
	}[w.cfg.Incident])
}

// unhealthy returns the reason why an incident can't start yet, or "" if it can.
func (w *world) unhealthy() string {
	if slices.ContainsFunc(w.nodes, func(n *node) bool { return !n.ready() }) || w.controller() == nil {
		return "a node is not ready"
	}
	if len(w.controller().member.q.Quorum().Voters) != w.wantedVoters() {
		return "the quorum is incomplete"
	}
	for _, tp := range w.partitions() {
		if info := w.latestImage().Partition(tp.Topic, tp.Partition); info == nil || len(info.ISR) < len(info.Replicas) {
			return tp.String() + " is under-replicated"
		}
	}
	return ""
}

// controller returns the process of the active controller, or nil.
func (w *world) controller() *life {
	for _, n := range w.nodes {
		if n.life != nil && n.life.member.leader == n.id {
			return n.life
		}
	}
	return nil
}

// keepWriting starts a new producer for each partition every second, except while the quorum is down.
func (w *world) keepWriting() {
	if w.Healing {
		return
	}
	if !w.quorumDown() {
		for _, tp := range w.partitions(topicName) {
			w.startProducer(tp)
		}
	}
	w.After(events.Second, "write", w.keepWriting)
}

// expectWrites checks that every partition commits new records between half a second from now and the deadline.
func (w *world) expectWrites(within int64) { w.expectWritesTo(w.partitions(topicName), within) }

// expectWritesTo is like expectWrites, for the given partitions.
func (w *world) expectWritesTo(partitions []storage.TopicPartition, within int64) {
	before := map[storage.TopicPartition]int{}
	w.After(500*events.Millisecond, "count", func() {
		for tp, values := range w.committed {
			before[tp] = len(values)
		}
	})
	w.After(within, "count", func() {
		for _, tp := range partitions {
			if len(w.committed[tp]) == before[tp] {
				w.Broken("Available", "%v has committed nothing for %d ms after the %s", tp, within/events.Millisecond,
					w.cfg.Incident)
			}
		}
	})
	w.length = w.Now + within + events.Second
}

// expectStability reports a violation from now on if a running broker is fenced. If isr is set, an ISR shrink is a
// violation too, and so is a lease that expires while the quorum is up.
func (w *world) expectStability(duration int64, isr bool) {
	w.noFencing, w.noShrinks, w.length = true, isr, w.Now+duration
}

// checkStability is called with each change that a node applies.
func (w *world) checkStability(d metadata.Delta, old, img *metadata.Image) {
	if w.Healing || img.Index <= w.checkedIndex {
		return
	}
	w.checkedIndex = img.Index
	for _, b := range img.Brokers() {
		was, l := old.Broker(b.ID), w.nodes[b.ID-1].life
		if !b.Fenced || was == nil || !was.Active() || was.Epoch != b.Epoch || l == nil || l.member.life.Epoch() != b.Epoch {
			continue
		}
		w.stats.Fencings++
		if w.noFencing || (w.limitFencings && w.stats.Fencings > maxFencings) {
			w.Broken("Stable", "broker %d is running and was fenced during the %s", b.ID, w.cfg.Incident)
		}
	}
	for _, c := range d.Partitions {
		if w.noShrinks && c.Old != nil && len(c.New.ISR) < len(c.Old.ISR) {
			w.Broken("Stable", "the ISR of %s-%d shrank to %v during the %s", c.Topic.Name, c.Partition, c.New.ISR,
				w.cfg.Incident)
		}
	}
}

func (w *world) loseRack() {
	rack := w.majorityRack(w.controller().member.q.Quorum().Voters)
	if rack == "" {
		rack = racks[w.Rand.IntN(numRacks)]
	}
	w.killRack(rack, 7*events.Second)
	w.expectWrites(5 * events.Second)
	w.After(5*events.Second, "topics", w.createTopicInAllRacks)
}

// createTopicInAllRacks creates a topic, and checks that each of its partitions has a replica in every rack.
func (w *world) createTopicInAllRacks() {
	const name, partitions = "late", 2
	c := w.controller()
	if c == nil { // expectWrites reports the outage
		return
	}
	create := metadata.CreateTopics{Topics: []metadata.NewTopic{
		{Name: name, Partitions: partitions, ReplicationFactor: numRacks}}}
	var op metadata.Operation = create
	if w.cfg.Faulty.PlaceOnActiveBrokers {
		op = withoutInactiveBrokers{create}
	}
	c.Decide(op, func(any, error) {})
	w.await("the topic is created", func() bool { return w.latestImage().Topic(name) != nil }, func() {
		w.topics = append(w.topics, clients.Topic{Name: name, Partitions: partitions})
		for _, tp := range w.partitions(name) {
			used := map[string]bool{}
			for _, id := range w.info(tp).Replicas {
				used[w.nodes[id-1].rack] = true
			}
			if len(used) < numRacks {
				w.Broken("Placement", "the replicas %v of %v are in only %d racks", w.info(tp).Replicas, tp, len(used))
			}
		}
	})
}

// withoutInactiveBrokers decides an operation as if the fenced and stopping brokers weren't registered.
type withoutInactiveBrokers struct{ metadata.Operation }

// Decide implements metadata.Operation.
func (op withoutInactiveBrokers) Decide(img *metadata.Image, env metadata.Env) (metadata.Decision, error) {
	var removals []metadata.Record
	for _, b := range img.Brokers() {
		if !b.Active() {
			removals = append(removals, metadata.RemoveBrokerRecord{BrokerID: b.ID})
		}
	}
	active, _, err := img.Apply(img.Index+1, removals)
	if err != nil {
		return metadata.Decision{}, err
	}
	return op.Operation.Decide(active, env)
}

func (w *world) rollingRestart() {
	// Treat all nodes as having been connected to each other before.
	for _, n := range w.nodes {
		for _, other := range w.nodes {
			n.life.peers[other.id] = other.life
		}
	}
	w.roll(w.brokers())
}

// roll restarts the brokers one at a time, except for the controller, which it stops at the end.
func (w *world) roll(left []*node) {
	switch {
	case w.unhealthy() != "":
	case len(left) == 0:
		w.After(3*events.Second, "roll", func() {
			w.expectStability(5*events.Second, false)
			w.controller().terminate()
		})
		return
	default:
		if n := left[0]; n.life != w.controller() {
			n.away = 100 * events.Millisecond
			n.life.terminate()
		}
		left = left[1:]
	}
	w.After(events.Second, "roll", func() { w.roll(left) })
}

func (w *world) slowElection() {
	mixed := w.Chance(0.4)
	for _, n := range w.nodes {
		if !mixed || w.Chance(0.6) {
			w.slowDisk(n, []int64{400, 500, 1000, 1000}[w.cfg.Seed%4]*events.Millisecond, 20*events.Second)
		}
	}
	c := w.controller()
	c.n.away = 17 * events.Second
	c.Die(false)
	c.onExit()
	// Writes continue until the leaders' leases expire, so start checking after that. Only then do writes depend on the
	// election.
	w.After(2*events.Second, "count", func() { w.expectWrites(13 * events.Second) })
}

// victim returns the controller or the leader of a partition.
func (w *world) victim() *node {
	if c := w.controller(); !c.n.controllerOnly && w.Chance(0.4) {
		return c.n
	}
	return w.nodes[w.latestImage().Partition(topicName, w.Rand.Int32N(3)).Leader-1]
}

func (w *world) hangingDisk() {
	w.hangDisk(w.victim(), 45*events.Second)
	w.expectWrites(10 * events.Second)
}

func (w *world) briefStall() {
	n := w.victim()
	if w.Chance(0.4) {
		n = w.controller().n
	}
	w.hangDisk(n, 3*events.Second)
	w.brokers()[0].life.Decide(metadata.AllocateProducerIDs{}, func(any, error) {})
	w.expectStability(8*events.Second, true)
}

func (w *world) narrowLinks() {
	for _, n := range w.nodes {
		n.narrowUntil = w.Now + 12*events.Second
	}
	w.expectStability(20*events.Second, true)
}

func (w *world) starve() {
	var pause func(n *node)
	pause = func(n *node) {
		if w.Healing {
			return
		}
		duration := 500*events.Millisecond + w.Rand.Int64N(3*events.Second)
		n.life.Pause(w.Now + duration)
		w.After(duration+events.Second+w.Rand.Int64N(8*events.Second), "starve", func() { pause(n) })
	}
	for _, n := range w.nodes {
		w.After(w.Rand.Int64N(4*events.Second), "starve", func() { pause(n) })
	}
	w.limitFencings, w.length = true, w.Now+90*events.Second
}

// maxFencings is the total number of times that running brokers may be fenced during Starvation, while the session
// timeout grows.
const maxFencings = 7
