package formation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// world has cores with their disks, the network between them, and gossip. It runs on one goroutine, driven by a test or
// by a seed.
type world struct {
	t     *testing.T
	now   int64
	nodes map[string]*testNode
	names []string
	calls []*testCall // in flight
	// sees reports whether one node hears of another by gossip; nil means of every running one.
	sees func(at, of string) bool
	// lose reports whether a request, or its response, is lost.
	lose func(from, to string, k Kind, answer bool) bool
	// delay returns how long a message takes; nil means no time.
	delay func() int64
	// exchanged, if set, is told of each call when it ends.
	exchanged func(c *testCall)
}

// testNode is a node: its disk, and its process while it runs.
type testNode struct {
	name   string
	cfg    coreConfig
	disk   state
	core   *core
	wakeAt int64
	said   []string

	formed  *Formed // what this process has found out
	refused string
}

type testCall struct {
	at       int64 // when it arrives
	from, to string
	life     *core
	id       uint64
	r        request
	back     bool      // it is on the way back
	answer   *response // nil: it times out
}

// dir returns a directory ID for a name; IDs sort like names.
func dir(name string) DirectoryID {
	var id [16]byte
	copy(id[:], name)
	return DirectoryText(id)
}

func newWorld(t *testing.T) *world {
	return &world{t: t, now: 1_000_000, nodes: map[string]*testNode{}}
}

// add adds a node that doesn't run yet. Its name is also its address.
func (w *world) add(name string) *testNode {
	proposals := 0
	n := &testNode{name: name, disk: state{Version: stateVersion, Directory: dir(name)}, cfg: coreConfig{nodeID: -1,
		internal: name, newClusterID: func() string { proposals++; return fmt.Sprint(strings.ToUpper(name), proposals) }}}
	w.nodes[name] = n
	w.names = append(w.names, name)
	slices.Sort(w.names)
	return n
}

// up starts nodes with the data on their disks.
func (w *world) up(names ...string) {
	for _, name := range names {
		n := w.nodes[name]
		cfg := n.cfg
		cfg.state = n.disk
		if cfg.state.Formed != nil {
			cfg.withData = true
		}
		n.core, n.formed, n.refused, n.wakeAt = newCore(cfg, w.now), nil, "", w.now
	}
	w.gossip()
}

// down kills nodes.
func (w *world) down(names ...string) {
	for _, name := range names {
		w.nodes[name].core = nil
	}
	w.gossip()
}

// gossip tells every node who is running.
func (w *world) gossip() {
	for _, at := range w.names {
		n := w.nodes[at]
		if n.core == nil {
			continue
		}
		var peers []peer
		for _, of := range w.names {
			m := w.nodes[of]
			if m.core == nil || of == at || w.sees != nil && !w.sees(at, of) {
				continue
			}
			p := peer{Directory: m.core.self(), NodeID: m.cfg.nodeID, ClusterID: m.cfg.clusterID, Expect: m.cfg.expect,
				Internal: of}
			if f := m.core.state.Formed; f != nil {
				p.Formed, p.NodeID, p.ClusterID = true, f.NodeID, f.ClusterID
			}
			peers = append(peers, p)
		}
		n.core.setMembers(w.now, peers, true)
		w.settle(n)
	}
}

// settle carries out the output of a node's core.
func (w *world) settle(n *testNode) {
	o := n.core.takeOutput()
	if o.store {
		n.disk = n.core.state
	}
	n.said = append(n.said, o.lines...)
	if o.wakeAt != 0 {
		n.wakeAt = o.wakeAt
	}
	if o.rejected != "" {
		n.refused = o.rejected
	}
	if o.done != nil {
		n.formed = o.done
	}
	for _, c := range o.calls {
		// Encode and decode, as between processes.
		r, err := decodeRequest(c.request.encode())
		if err != nil {
			w.t.Fatalf("decoding a request of %s: %v", n.name, err)
		}
		call := &testCall{at: w.now + w.latency(), from: n.name, to: c.address, life: n.core, id: c.id, r: r}
		if w.calls = append(w.calls, call); w.lose != nil && w.lose(n.name, c.address, r.kind, false) {
			call.at, call.back = w.now+callTimeout.Milliseconds(), true
		}
	}
}

func (w *world) latency() int64 {
	if w.delay == nil {
		return 1
	}
	return w.delay()
}

// deliver passes a message to its receiver.
func (w *world) deliver(c *testCall) {
	from, to := w.nodes[c.from], w.nodes[c.to]
	switch {
	case !c.back:
		c.at, c.back = w.now+callTimeout.Milliseconds(), true
		if to.core != nil {
			if a := w.answer(to, c.r); w.lose == nil || !w.lose(c.to, c.from, c.r.kind, true) {
				c.at, c.answer = w.now+w.latency(), &a
			}
		}
		w.calls = append(w.calls, c)
	case from.core == c.life:
		if w.exchanged != nil {
			w.exchanged(c)
		}
		from.core.onResponse(w.now, c.id, *cmp.Or(c.answer, &response{}), c.answer == nil)
		w.settle(from)
	}
	w.gossip()
}

// answer returns a node's response as it arrives.
func (w *world) answer(n *testNode, r request) (a response) {
	if r.kind == kindJoin {
		a = w.admit(n, r)
	} else {
		a = n.core.handleRequest(w.now, r)
		w.settle(n)
	}
	a, err := decodeResponse(a.encode())
	testkit.Check(w.t, err)
	return a
}

// admit answers a request to join. That takes a controller, so a quorum of the cluster's first voters has to be running
// and formed. A node that has no first voters was alone, and is its own controller.
func (w *world) admit(to *testNode, r request) response {
	f := to.core.state.Formed
	if f == nil {
		return response{Result: resultRetry, Reason: "it is not ready"}
	}
	if r.Join.NodeID == f.NodeID {
		return response{Result: resultRejected, Reason: "the node id is taken"}
	}
	if len(f.Voters) == 0 {
		f = &Formed{ClusterID: f.ClusterID, Voters: []int32{f.NodeID}}
	} else if !w.works(f) {
		return response{Result: resultRetry, Reason: "there is no controller"}
	}
	id := r.Join.NodeID
	for _, founder := range f.InitialVoters {
		if founder.Directory == r.Join.Directory {
			id = founder.NodeID
		}
	}
	if id < 0 {
		id = 100 + int32(slices.Index(w.names, r.Join.Internal))
	}
	return response{Result: resultJoined, Joined: &Formed{ClusterID: f.ClusterID, NodeID: id, Voters: f.Voters}}
}

// works reports whether a quorum of a cluster's first voters is running and formed.
func (w *world) works(f *Formed) bool {
	up := 0
	for _, name := range w.names {
		n := w.nodes[name]
		if n.core == nil || n.core.state.Formed == nil || n.core.state.Formed.ClusterID != f.ClusterID {
			continue
		}
		for _, founder := range f.InitialVoters {
			if founder.Directory == n.core.self() {
				up++
			}
		}
	}
	return up >= len(f.InitialVoters)/2+1
}

// run lets time pass, until millis are over or until returns true.
func (w *world) run(millis int64, until func() bool) {
	end := w.now + millis
	for w.now <= end {
		if until != nil && until() {
			return
		}
		next := end + 1
		for _, c := range w.calls {
			next = min(next, c.at)
		}
		for _, name := range w.names {
			if n := w.nodes[name]; n.core != nil && n.wakeAt != 0 {
				next = min(next, max(n.wakeAt, w.now))
			}
		}
		w.now = max(w.now, next)
		if w.now > end {
			break
		}
		if i := slices.IndexFunc(w.calls, func(c *testCall) bool { return c.at <= w.now }); i >= 0 {
			c := w.calls[i]
			w.calls = slices.Delete(w.calls, i, i+1)
			w.deliver(c)
			continue
		}
		for _, name := range w.names {
			if n := w.nodes[name]; n.core != nil && n.wakeAt != 0 && n.wakeAt <= w.now {
				n.wakeAt = 0
				n.core.step(w.now)
				w.settle(n)
			}
		}
		w.gossip()
	}
	w.now = end
}

// allFormed reports whether all running nodes know who they are.
func (w *world) allFormed() bool {
	for _, name := range w.names {
		if n := w.nodes[name]; n.core != nil && n.formed == nil {
			return false
		}
	}
	return true
}

// clusters returns every cluster ID that a directory ever got, with the founders that were formed by it.
func (w *world) clusters() map[string][]string {
	found := map[string][]string{}
	for _, name := range w.names {
		if f := w.nodes[name].disk.Formed; f != nil {
			found[f.ClusterID] = append(found[f.ClusterID], name)
		}
	}
	return found
}
