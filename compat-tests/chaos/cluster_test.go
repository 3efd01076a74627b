package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/netproxy"
	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// clusterTime is how long failures go on, unless $KBROKER_CHAOS is set.
	clusterTime = 80 * time.Second
	// healLimit is how long a cluster may take to recover after a failure is over.
	healLimit = 45 * time.Second
	// progressLimit is the longest time without an acknowledgement while one node of three fails. Clients give up a
	// silent node after requestPatience, the cluster a little later. A busy machine adds to that.
	progressLimit = 15 * time.Second
)

// trouble is a failure of one node of a cluster.
type trouble struct {
	name string
	// begin causes the failure, end repairs it. The other nodes work meanwhile.
	begin func(c *proc.Cluster, node int, rnd *rand.Rand) error
	end   func(c *proc.Cluster, node int) error
	// length is how long it lasts at most.
	length time.Duration
}

func heal(c *proc.Cluster, _ int) error {
	c.Net.Heal()
	return nil
}

// other returns another node.
func other(c *proc.Cluster, node int, rnd *rand.Rand) int {
	return (node + 1 + rnd.IntN(len(c.Nodes)-1)) % len(c.Nodes)
}

var silent = netproxy.Rule{Mode: netproxy.Silent}

func troubles(allDown *atomic.Bool) []trouble {
	isolate := func(clients bool, r netproxy.Rule) func(*proc.Cluster, int, *rand.Rand) error {
		return func(c *proc.Cluster, node int, _ *rand.Rand) error {
			c.Isolate(node, clients, r)
			return nil
		}
	}
	restart := func(c *proc.Cluster, node int) error { return c.Nodes[node].Up() }
	all := []trouble{
		{"killed", func(c *proc.Cluster, node int, _ *rand.Rand) error { c.Nodes[node].Kill(); return nil }, restart,
			3 * time.Second},
		{"paused", func(c *proc.Cluster, node int, _ *rand.Rand) error { return c.Nodes[node].Pause() },
			func(c *proc.Cluster, node int) error { return c.Nodes[node].Resume() }, 6 * time.Second},
		{"cut off", isolate(true, silent), heal, 6 * time.Second},
		{"cut off from the other nodes", isolate(false, silent), heal, 6 * time.Second},
		{"not heard by the other nodes", func(c *proc.Cluster, node int, _ *rand.Rand) error {
			for i := range c.Nodes {
				c.Net.Set(proc.Place(node), proc.Place(i), silent)
			}
			return nil
		}, heal, 6 * time.Second},
		{"deaf to the other nodes", func(c *proc.Cluster, node int, _ *rand.Rand) error {
			for i := range c.Nodes {
				c.Net.Set(proc.Place(i), proc.Place(node), silent)
			}
			return nil
		}, heal, 6 * time.Second},
		{"cut off from one other", func(c *proc.Cluster, node int, rnd *rand.Rand) error {
			c.Net.SetBoth(proc.Place(node), proc.Place(other(c, node, rnd)), silent)
			return nil
		}, heal, 6 * time.Second},
		{"reset again and again", isolate(true, netproxy.Rule{Mode: netproxy.Reset}), heal, time.Second},
		{"slow to reach", isolate(true, netproxy.Rule{Delay: 80 * time.Millisecond, BytesPerSecond: 1 << 20}), heal,
			4 * time.Second},
		{"restarted", func(c *proc.Cluster, node int, _ *rand.Rand) error {
			if code := c.Nodes[node].Stop(); code != 0 {
				return fmt.Errorf("a stop ended with exit code %d", code)
			}
			return nil
		}, restart, time.Second},
		deprived(),
	}
	if testing.Short() { // TestOneBadCopyLosesNothing covers the most important ones
		return all
	}
	return append(all, damageTroubles(allDown)...)
}

// TestClusterUnderTrouble runs the same clients against a cluster of three nodes. One node after the other is killed,
// paused, cut off in one or both directions, slowed down, restarted, loses its replicas, or comes back with damaged
// storage. In every second round, the cluster has a key and syncs its logs.
// KBROKER_CHAOS_TROUBLE can name the kinds of failures to use, with commas.
func TestClusterUnderTrouble_REPL_14_IDEM_10_PROD_22_TXN_27_CGRP_40_LOFF_12(t *testing.T) {
	length := proc.ChaosTime(t, clusterTime)
	allDown := &atomic.Bool{}
	kinds := troubles(allDown)
	if wanted := os.Getenv("KBROKER_CHAOS_TROUBLE"); wanted != "" {
		kinds = nil
		for _, k := range troubles(allDown) {
			for _, name := range strings.Split(wanted, ",") {
				if name == k.name {
					kinds = append(kinds, k)
				}
			}
		}
		if len(kinds) == 0 {
			t.Fatalf("there is no trouble of the kinds %q", wanted)
		}
	}
	deck := &deck{kinds: kinds, allDown: allDown}
	each := min(roundLimit, length/2) // both kinds of cluster have their turn
	for n, left := 0, length; left > 0; n, left = n+1, left-each {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			durability, key := "os", ""
			if n%2 == 1 {
				durability, key = "fsync", "a key that nobody else has"
			}
			c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Links: true, Key: key, Args: []string{
				"--durability", durability, "--log-level", "info", "--set", "group.min.session.timeout.ms=500", "--set",
				"min.insync.replicas=2",
				"--set", "default.replication.factor=3", "--set",
				"transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
			}})
			round(t, world{addr: c.Addrs(), replicas: 3, least: 10, length: min(left, each),
				settings: map[string]*string{"segment.ms": new("2000")}, // so that there are closed segments to damage
				trouble: func(rec *recorder, rnd *rand.Rand, all *counts, more func(int) bool) int {
					return troubleOneAfterTheOther(t, c, deck, rec, rnd, all, more)
				}})
		})
	}
}

// deck returns all kinds of trouble in a random order, again and again.
type deck struct {
	kinds []trouble
	left  []int
	// allDown is true while one of them keeps all nodes down.
	allDown *atomic.Bool
}

func (d *deck) next(rnd *rand.Rand) trouble {
	if len(d.left) == 0 {
		d.left = rnd.Perm(len(d.kinds))
	}
	kind := d.kinds[d.left[0]]
	d.left = d.left[1:]
	return kind
}

// troubleOneAfterTheOther causes failures as long as more returns true, and returns how many. The cluster recovers
// before the next one.
func troubleOneAfterTheOther(t *testing.T, c *proc.Cluster, kinds *deck, rec *recorder, rnd *rand.Rand, all *counts,
	more func(int) bool) int {
	ctx, stop := context.WithCancel(t.Context())
	progress := make(chan struct{})
	go func() {
		defer close(progress)
		watchProgress(ctx, t, all, kinds.allDown)
	}()
	defer func() {
		stop()
		<-progress
	}()
	resenders := []*resender{newResender(c.Addrs(), rec, true), newResender(c.Addrs(), rec, false)}
	for _, r := range resenders {
		r.patience = healLimit
		defer r.cl.Close()
	}
	done := 0
	for ; more(done) && !t.Failed(); done++ {
		kind, node := kinds.next(rnd), rnd.IntN(len(c.Nodes))
		r := resenders[done%len(resenders)]
		opened := r.open(ctx)
		if opened != nil {
			t.Errorf("while all was well: %v", opened)
		}
		wake.Sleep(ctx, time.Duration(300+rnd.IntN(700))*time.Millisecond) // what goes on in between
		lasts := time.Duration(rnd.Int64N(int64(kind.length)))
		began := time.Now()
		if err := kind.begin(c, node, rnd); err != nil {
			t.Errorf("node %d was to be %s: %v", node+1, kind.name, err)
		}
		wake.Sleep(ctx, lasts)
		if err := kind.end(c, node); err != nil {
			t.Errorf("node %d was %s: %v", node+1, kind.name, err)
			break
		}
		healing := time.Now()
		if opened == nil {
			if err := r.finish(ctx); err != nil {
				t.Errorf("after node %d was %s: %v", node+1, kind.name, err)
			}
		}
		if err := c.AwaitWell(ctx, healLimit); err != nil {
			t.Errorf("node %d was %s for %s: %v", node+1, kind.name, lasts, err)
		}
		t.Logf("%s node %d was %s for %s, and all was well %s later", began.Format("15:04:05.000"), node+1, kind.name,
			lasts.Round(time.Millisecond), time.Since(healing).Round(time.Millisecond))
	}
	return done
}

// watchProgress measures the longest time without an acknowledgement, and fails the test if it is too long. The time
// for which the test keeps all nodes down doesn't count: on a busy disk, it needs seconds to change their files.
func watchProgress(ctx context.Context, t *testing.T, all *counts, allDown *atomic.Bool) {
	const interval = 20 * time.Millisecond
	longest, last := time.Duration(0), time.Now()
	logged, committed := 0, 0
	for ctx.Err() == nil {
		if l, c := all.get("logged"), all.get("committed"); l != logged || c != committed {
			logged, committed, last = l, c, time.Now()
		}
		longest = max(longest, time.Since(last))
		if time.Since(last) > progressLimit {
			t.Errorf("Progress: nothing is acknowledged for %s", progressLimit)
			return
		}
		slept := time.Now()
		wake.Sleep(ctx, interval)
		if allDown.Load() {
			last = last.Add(time.Since(slept))
		}
	}
	t.Logf("for at most %s nothing was acknowledged", longest.Round(interval))
}
