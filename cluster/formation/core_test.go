package formation

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const second = 1000

// Candidates are exposed to lost and late messages, kills and incomplete gossip. Two clusters may never both have a
// quorum of their initial voters, and a directory may never get two identities. Once the faults end, all running nodes
// have to be in one cluster.
func TestFormation_faults_never_yield_two_working_clusters(t *testing.T) {
	seeds := uint64(2000)
	if testing.Short() || testkit.RaceDetector { // the race detector only slows down a single goroutine
		seeds = 200
	}
	for seed := range seeds {
		w := newWorld(t)
		random := rand.New(rand.NewPCG(seed, 7))
		candidates := 3 + random.IntN(3)
		for i := range candidates {
			w.add(string(rune('a' + i))).cfg.expect = 3
		}
		loss := random.IntN(40)
		cut := map[string]bool{} // links that are cut in one direction
		w.lose = func(from, to string, _ Kind, _ bool) bool { return cut[from+to] || random.IntN(100) < loss }
		w.delay = func() int64 { return int64(random.IntN(200)) }
		blind := map[string]bool{}
		w.sees = func(at, of string) bool { return !blind[at+of] }

		first := map[string]*Formed{}
		check := func() {
			working := map[string]bool{}
			for _, name := range w.names {
				f := w.nodes[name].disk.Formed
				if f == nil {
					continue
				}
				if before := first[name]; before != nil && (before.ClusterID != f.ClusterID || before.NodeID != f.NodeID) {
					t.Fatalf("seed %d: identity of %s: got %+v, want its earlier one, %+v", seed, name, f, before)
				}
				first[name] = f
				if w.quorumFormed(f) {
					working[f.ClusterID] = true
				}
			}
			if len(working) > 1 {
				t.Fatalf("seed %d: clusters with a quorum: got %d, want at most 1; members: %v", seed, len(working), w.clusters())
			}
		}

		for range 40 {
			name := w.names[random.IntN(len(w.names))]
			other := w.names[random.IntN(len(w.names))]
			switch n := w.nodes[name]; random.IntN(8) {
			case 0:
				w.down(name)
			case 1, 2:
				if n.core == nil {
					w.up(name)
				}
			case 3:
				blind[name+other] = true
			case 4:
				clear(blind)
			case 5:
				cut[name+other] = true
				cut[other+name] = random.IntN(2) == 0
			case 6:
				clear(cut)
			}
			w.gossip()
			w.run(int64(random.IntN(6000)), nil)
			check()
		}

		w.lose, w.delay = nil, nil
		clear(blind)
		for _, name := range w.names {
			if w.nodes[name].core == nil {
				w.up(name)
			}
		}
		w.gossip()
		w.run(120*second, w.allFormed)
		check()
		for _, name := range w.names {
			if w.nodes[name].formed == nil && w.nodes[name].refused == "" {
				t.Fatalf("seed %d: %s is undecided after the faults ended, want it formed or rejected:%s", seed, name, w.dump())
			}
		}
	}
}

// quorumFormed reports whether a quorum of a cluster's founders was formed, running or not.
func (w *world) quorumFormed(f *Formed) bool {
	n := 0
	for _, founder := range f.InitialVoters {
		for _, name := range w.names {
			if d := w.nodes[name].disk; d.Directory == founder.Directory && d.Formed != nil &&
				d.Formed.ClusterID == f.ClusterID {
				n++
			}
		}
	}
	return len(f.InitialVoters) > 0 && n >= len(f.InitialVoters)/2+1
}

func (w *world) dump() string {
	var b strings.Builder
	for _, name := range w.names {
		n := w.nodes[name]
		fmt.Fprintf(&b, "\n%s up %v: %+v", name, n.core != nil, n.disk)
		if n.disk.Promised != nil {
			fmt.Fprintf(&b, " promised %+v", *n.disk.Promised)
		}
		fmt.Fprintf(&b, " said %q", n.said[max(0, len(n.said)-3):])
	}
	return b.String()
}
