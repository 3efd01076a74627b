package brokers

import (
	"context"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/sim/events"
)

// Topology describes a cluster with fixed members. With the zero value, the cluster has three to six brokers, which a
// simulated operator adds and removes.
type Topology struct {
	// Controllers is the number of dedicated controllers: 0 or 3.
	Controllers int
	Brokers     int
}

// racks holds the rack of each node, in the order in which the nodes start. The fourth and fifth node share the first
// node's rack, so a controller that ignores racks gives that rack a majority of the voters. Dedicated controllers and
// brokers each start at the beginning of the list, so that both span all racks.
var racks = []string{"a", "b", "c", "a", "a", "b", "c", "b", "c", "a"}

func (t Topology) fixed() bool { return t.Brokers > 0 }

// beginFixed starts the nodes of a Topology: three form the cluster, the others join it in two waves.
func (w *world) beginFixed() {
	t := w.cfg.Topology
	for i := range t.Controllers + t.Brokers {
		n := w.newNode(int32(i+1), nil)
		n.controllerOnly, n.rack = i < t.Controllers, racks[i]
		if !n.controllerOnly {
			n.rack = racks[i-t.Controllers]
		}
		w.nodes = append(w.nodes, n)
		switch {
		case i < minVoters:
			n.voters = []int32{1, 2, 3}
			w.After(w.Between(0, 300*events.Millisecond), "start", n.start)
		case i < 5 || t.Controllers > 0:
			w.After(w.Delay(), "join", n.join)
		default:
			w.After(5*events.Second, "join", n.join)
		}
	}
}

// brokers returns the present nodes that are brokers.
func (w *world) brokers() []*node {
	return slices.DeleteFunc(w.present(), func(n *node) bool { return n.controllerOnly })
}

// ready reports whether a node is running, and is an unfenced broker or a registered controller.
func (n *node) ready() bool {
	switch l := n.life; {
	case l == nil:
		return false
	case n.controllerOnly:
		c := l.img.Controller(n.id)
		return c != nil && c.Incarnation == quorum.IncarnationOf(l.instance())
	default:
		return l.member.life.State() == quorum.BrokerUnfenced
	}
}

// registeredRack is the rack that the node registers with.
func (n *node) registeredRack() string {
	if n.w.cfg.Faulty.IgnoreRacks {
		return ""
	}
	return n.rack
}

// registerController keeps a dedicated controller registered.
func (l *life) registerController() {
	if l.registering || l.n.ready() {
		return
	}
	l.registering = true
	l.Decide(metadata.RegisterController{Controller: metadata.ControllerInfo{ID: l.n.id, Internal: "localhost:1",
		Directory: l.n.directory, Incarnation: quorum.IncarnationOf(l.instance()), Rack: l.n.registeredRack()}},
		func(any, error) { l.registering = false })
}

// wantedVoters returns the number of voters that the quorum should have.
func (w *world) wantedVoters() int {
	if t := w.cfg.Topology; t.Controllers > 0 {
		return t.Controllers
	}
	n := min(len(w.present()), maxVoters)
	return n - 1 + n%2
}

// majorityRack returns the rack that holds a majority of the voters, or "".
func (w *world) majorityRack(voters []int32) string {
	count := map[string]int{}
	for _, id := range voters {
		rack := w.nodes[id-1].rack
		count[rack]++
		if rack != "" && 2*count[rack] > len(voters) {
			return rack
		}
	}
	return ""
}

// killRack kills all nodes of a rack. They stay down for away µs, or a random time if that is 0.
func (w *world) killRack(rack string, away int64) {
	for _, n := range w.nodes {
		if l := n.life; l != nil && n.rack == rack {
			n.away = away
			l.Die(false)
			l.onExit()
		}
	}
}

// instance identifies the process, as on the inter-broker port.
func (l *life) instance() uint64 { return uint64(l.n.id)<<32 | uint64(l.number) }

// meet is called for each Raft message from another node. If the sender has restarted, it reports the exit of the
// sender's previous process, which this node can have missed if it had no connection to that process.
func (l *life) meet(from *life) {
	if previous := l.peers[from.n.id]; previous != nil && previous.number < from.number {
		l.reportExit(previous, true)
	}
	if !from.Dead {
		l.peers[from.n.id] = from
	}
}

func (l *life) reportExit(of *life, replaced bool) {
	exit := quorum.ProcessExit{Node: of.n.id, Instance: of.instance(), Replaced: replaced}
	if l.w.cfg.Faulty.AnonymousExits {
		exit = quorum.ProcessExit{Node: of.n.id}
	}
	if l.peers[of.n.id] == of {
		delete(l.peers, of.n.id)
	}
	l.member.q.Lost(exit)
}

// terminate stops a node as SIGTERM does.
func (l *life) terminate() {
	if !l.n.controllerOnly {
		l.member.life.Stop(l.member.now())
		l.live()
		l.stop(l.w.Now + 6*events.Second)
		return
	}
	if change := l.member.q.Successor(); change != nil && !l.member.q.Busy() {
		l.member.q.Propose(quorum.NewChange(context.Background(), change))
		l.turn()
	}
	l.Later(200*events.Millisecond, "stop", func() { l.stop(l.w.Now) })
}
