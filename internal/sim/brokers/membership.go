package brokers

import (
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// newNode creates a machine with an empty disk. voters are the initial voters of its metadata log.
func (w *world) newNode(id int32, voters []int32) *node {
	n := &node{w: w, id: id, voters: voters, rate: 0.95 + 0.1*w.Rand.Float64(), jump: w.Rand.Int64N(2000)}
	n.install()
	return n
}

// install gives the node an empty disk.
func (n *node) install() {
	n.w.machines++
	n.copies, n.unfenced = nil, map[int32]int64{}
	n.agreed = map[storage.TopicPartition]int32{}
	n.supersededUpTo = map[storage.TopicPartition]int64{}
	n.copyReach = map[storage.TopicPartition]int64{}
	n.directory = metadata.DirectoryID{13: byte(n.w.machines), 14: 1, 15: byte(n.id)}
	n.fs = vfs.NewMem(vfs.MemOptions{TrackSync: true, Digest: &n.w.digest,
		Now: func() time.Time { return time.UnixMilli(n.wall()) }})
}

// minBrokers returns the number of brokers that a cluster without a Topology begins with, and keeps.
func (w *world) minBrokers() int { return max(minVoters, w.replication.Replicas, w.cfg.swarm.brokers) }

// maxBrokers returns how far that cluster grows. The voters can reach their maximum, and a broker can leave.
func (w *world) maxBrokers() int { return max(maxVoters, w.minBrokers()+1) }

// begin starts the first brokers. Three of them bootstrap a cluster together, or one does, and the others join it.
func (w *world) begin() {
	first := []int32{1, 2, 3}
	if w.Chance(0.3) {
		first = first[:1]
	}
	for id := int32(1); int(id) <= w.minBrokers(); id++ {
		if len(first) < int(id) {
			w.add(nil)
			continue
		}
		n := w.newNode(id, first)
		w.nodes = append(w.nodes, n)
		w.After(w.Between(0, 300*events.Millisecond), "start", n.start)
	}
}

// add makes a new broker join.
func (w *world) add(*life) {
	if len(w.nodes) == w.maxBrokers() {
		return
	}
	n := w.newNode(int32(len(w.nodes)+1), nil)
	w.nodes = append(w.nodes, n)
	w.After(w.Delay(), "join", n.join)
}

// join sends join requests until the node is admitted.
func (n *node) join() {
	w := n.w
	if n.voters != nil {
		return
	}
	w.After(w.Between(50*events.Millisecond, 500*events.Millisecond), "join", n.join)
	l := w.nodes[w.Rand.IntN(len(w.nodes))].life
	if l == nil {
		return
	}
	if c := l.member.q.Quorum().LeaderID; c > 0 {
		w.message(l, c, "join", func(c *life) {
			a, in, err := c.member.join(quorum.JoinRequest{NodeID: n.id, Directory: n.directory, Internal: "localhost:1",
				New: true})
			if err == nil {
				c.turn()
			}
			if !in || n.voters != nil {
				return
			}
			w.Note("node %d may join: %+v", n.id, a)
			w.stats.Joins++
			n.voters, n.joinedExisting, n.joining, n.waited = a.Voters, true, true, 0
			w.After(w.Delay(), "start", n.start)
		})
	}
}

const (
	// rejoinMillis is how often a node without a leader requests to join again.
	rejoinMillis = 2000
	// readyWithin is how long a broker that has joined may take to become ready while there are no faults.
	readyWithin = 20 * events.Second
)

// rejoin sends a join request to the known nodes if the node has no leader, because the cluster may have removed it
// while it was down.
func (l *life) rejoin() {
	l.Later(l.Virtual(rejoinMillis), "rejoin", l.rejoin)
	q := l.member.q.Quorum()
	if q.LeaderID >= 0 {
		return
	}
	var discovered []int32
	for _, n := range l.w.present() {
		discovered = append(discovered, n.id)
	}
	for _, id := range q.JoinTargets(discovered) {
		if id == l.n.id {
			continue
		}
		l.w.message(l, id, "rejoin", func(o *life) {
			if c := o.member.q.Quorum().LeaderID; c > 0 {
				l.w.message(o, c, "rejoin", func(c *life) {
					_, _, err := c.member.join(quorum.JoinRequest{NodeID: l.n.id, Directory: l.n.directory, Internal: "localhost:1"})
					if err == nil {
						c.turn()
					}
				})
			}
		})
	}
}

// progress checks that brokers that have joined become ready while all brokers are up and connected.
func (w *world) progress() {
	const step = 100 * events.Millisecond
	w.After(step, "progress", w.progress)
	whole := true
	for _, n := range w.nodes {
		expected := !n.gone && n.voters != nil
		down := n.life == nil || n.life.Paused()
		diskImpaired := max(n.disk.hangsUntil, n.disk.slowUntil) > w.Now
		if (expected && down) || diskImpaired || n.broken != notBroken {
			whole = false
		}
	}
	for _, until := range w.cut {
		whole = whole && until <= w.Now
	}
	for _, n := range w.nodes {
		switch {
		case !n.joining:
		case n.gone, n.ready():
			n.joining = false
		case !whole:
			n.waited = 0
		default:
			n.waited += step
			if n.waited >= readyWithin {
				n.joining = false
				w.Broken("Progress", "node %d was let in and isn't ready after %d ms in which nothing stood in its way", n.id,
					readyWithin/events.Millisecond)
			}
		}
	}
}

// changeable reports whether an operator may replace, unregister or remove a broker. Doing that to more than one broker
// at a time could lose data that only they have.
func (w *world) changeable(n *node) bool {
	if w.leaving != nil && !w.left {
		return false
	}
	for _, o := range w.nodes {
		if !o.gone && !o.ready() {
			return false
		}
	}
	if w.checkVoters() != "" {
		return false
	}
	img := w.latestImage()
	for _, tp := range w.partitions() {
		if info := img.Partition(tp.Topic, tp.Partition); info != nil && slices.Contains(info.Replicas, n.id) &&
			len(info.ISR) < info.EffectiveMinISR(w.replication.MinISR) {
			return false
		}
	}
	return true
}

// latestImage returns the latest metadata image that any node has.
func (w *world) latestImage() *metadata.Image {
	img := &metadata.Image{}
	for _, n := range w.nodes {
		if n.life != nil && n.life.img.Index > img.Index {
			img = n.life.img
		}
	}
	return img
}

// replace replaces a broker's machine with an empty one that has the same node ID.
func (w *world) replace(l *life) {
	n := l.n
	if !w.replication.survivesDiskLoss() || !w.changeable(n) {
		return
	}
	w.stats.Replacements++
	l.Die(false)
	l.onExit()
	n.install()
	n.voters = nil
	w.After(w.Between(0, 3*events.Second), "join", n.join)
}

// unregister removes the registration of a broker, usually while it is down. The broker later restarts with its data.
func (w *world) unregister(l *life) {
	if !w.changeable(l.n) {
		return
	}
	if w.Chance(0.8) {
		l.n.away = w.Between(events.Second, 16*events.Second)
		l.Die(false)
		l.onExit()
	}
	w.After(w.Between(0, 3*events.Second), "unregister", func() {
		if l.missesOnlyReplica() {
			return
		}
		if o := w.nodes[w.Rand.IntN(len(w.nodes))].life; o != nil && o.member.q.CaughtUp() {
			o.Decide(metadata.UnregisterBroker{BrokerID: l.n.id}, func(_ any, err error) {
				if err == nil {
					w.stats.Unregistrations++
				}
			})
		}
	})
}

// missesOnlyReplica reports whether a broker has become a new partition's only replica since it last heard of the
// metadata. Once it is unregistered, nothing tells the missing directory from a lost disk, so the partition would stay
// offline until an unclean election.
func (l *life) missesOnlyReplica() bool {
	for t := range l.w.latestImage().Topics() {
		isOnlyReplica := func(p *metadata.PartitionInfo) bool { return slices.Equal(p.Replicas, []int32{l.n.id}) }
		if l.img.TopicByID(t.ID) == nil && slices.ContainsFunc(t.Partitions, isOnlyReplica) {
			return true
		}
	}
	return false
}

// dismiss removes a broker permanently if there are more than needed. That happens at most once in a run.
func (w *world) dismiss(l *life) {
	if w.leaving == nil && len(w.nodes) > w.minBrokers() && w.changeable(l.n) {
		w.leaving = l.n
		w.leave()
	}
}

// leave removes a broker as an operator would: its replicas move to others, then it stops, then it is unregistered.
// Steps that fail are repeated.
func (w *world) leave() {
	n := w.leaving
	if w.left {
		return
	}
	w.After(500*events.Millisecond, "leave", w.leave)
	var l *life
	caughtUp := 0
	for _, other := range w.nodes {
		// Use the latest metadata image among a majority of the nodes, because older images may list replicas that have since
		// moved.
		if o := other.life; o != nil && o.member.q.CaughtUp() {
			caughtUp++
			if l == nil || o.img.Index > l.img.Index {
				l = o
			}
		}
	}
	if caughtUp <= len(w.nodes)/2 {
		return
	}
	var move []metadata.TopicReassignment
	hosts := false
	for _, tp := range w.partitions() {
		info := l.img.Partition(tp.Topic, tp.Partition)
		switch {
		case info == nil: // the topics don't exist yet, and may be placed on this broker
			hosts = true
		case slices.Contains(info.Replicas, n.id):
			hosts = true
			if !slices.Contains(info.Removing, n.id) {
				move = append(move, metadata.TopicReassignment{Topic: tp.Topic,
					Partitions: []metadata.Reassignment{{Partition: tp.Partition, Replicas: w.someReplicas()}}})
			}
		}
	}
	switch {
	case len(move) > 0:
		l.Decide(metadata.AlterReassignments{Topics: move}, func(any, error) {})
	case hosts:
	case !n.gone:
		n.gone = true
		if l := n.life; l != nil {
			l.Do(l.terminate)
		}
	case n.life != nil:
	case l.img.Broker(n.id) != nil:
		l.Decide(metadata.UnregisterBroker{BrokerID: n.id}, func(any, error) {})
	default:
		w.stats.MemberChanges++
		w.Note("node %d has left", n.id)
		w.left = true
	}
}

// present returns the nodes that have joined and have not left permanently.
func (w *world) present() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.gone || n.voters == nil })
}

// someReplicas randomly selects a partition's replicas among the nodes that will stay.
func (w *world) someReplicas() []int32 {
	var replicas []int32
	nodes := w.brokers()
	for _, i := range w.Rand.Perm(len(nodes)) {
		if n := nodes[i]; n != w.leaving && len(replicas) < w.replication.Replicas {
			replicas = append(replicas, n.id)
		}
	}
	return replicas
}

// checkVoters describes what is wrong with the voters, or returns "". There must be as many voters as the present nodes
// allow. A node that has left may remain a learner for a while.
func (w *world) checkVoters() string {
	if w.leaving != nil && !w.left {
		return "a node is still about to leave"
	}
	nodes := w.present()
	for _, n := range nodes {
		q := n.life.member.q.Quorum()
		departedNodeVotes := w.left && slices.Contains(q.Voters, w.leaving.id)
		if len(q.Voters) != w.wantedVoters() || departedNodeVotes {
			return "the quorum isn't what it should be"
		}
		if rack := w.majorityRack(q.Voters); rack != "" && !w.cfg.Faulty.IgnoreRacks {
			return "rack " + rack + " holds a majority of the voters"
		}
	}
	return ""
}
