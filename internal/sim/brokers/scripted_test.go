package brokers

import (
	"crypto/rand"
	"fmt"
	"os"
	"path"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

// This file tests the simulation's own rules, in states that few seeds reach.

// healthyWorld runs three brokers without faults, until they are in sync and a condition holds.
func healthyWorld(t *testing.T, cfg Config, condition func(*world) bool) *world {
	t.Helper()
	old := rand.Reader
	t.Cleanup(func() { rand.Reader = old })
	cfg.Seed, cfg.Replication, cfg.Topology = 1, usualReplication(), Topology{Brokers: 3}
	w := newWorld(cfg)
	t.Cleanup(w.Stop)
	for w.unhealthy() != "" || !condition(w) {
		if w.Now > recoveryTimeout {
			t.Fatalf("the cluster has not reached the state to test: %s", w.unhealthy())
		}
		w.runUntil(w.Now + 100*events.Millisecond)
	}
	return w
}

func firstLog() storage.TopicPartition { return storage.TopicPartition{Topic: topicName} }

// hasCommitted reports whether all replicas of firstLog have a committed record.
func hasCommitted(w *world) bool {
	return !slices.ContainsFunc(w.nodes, func(n *node) bool {
		r := w.replicaOn(n.id, firstLog())
		return r == nil || r.highWatermark == 0
	})
}

// overwrite changes bytes in the first segment of a running broker's log.
func overwrite(t *testing.T, n *node, tp storage.TopicPartition, position int64, b ...byte) {
	t.Helper()
	f := testkit.Must(n.fs.Open(diskDamage{n.w, n}.segments(path.Join(dataDir, tp.String()))[0], os.O_RDWR))
	testkit.Must(f.WriteAt(b, position))
	testkit.Check(t, f.Close())
}

// runOn calls f in a goroutine of a process, and runs the world until it has returned.
func runOn(t *testing.T, l *life, f func()) {
	t.Helper()
	done := false
	l.Go(func() {
		f()
		done = true
	})
	for !done {
		if !l.w.step(recoveryTimeout) {
			t.Fatal("the call has not returned")
		}
	}
}

// No checksum covers a leader epoch, so only a comparison finds a wrong one.
func TestScrubDamaged_ends_the_damage_only_after_a_pass_that_finds_nothing(t *testing.T) {
	for _, differs := range []bool{false, true} {
		t.Run(fmt.Sprint("differs ", differs), func(t *testing.T) {
			w := healthyWorld(t, Config{}, hasCommitted)
			l := w.follower(firstLog())
			w.damaged = l.n
			w.stats.Damages++
			if differs {
				const lastByteOfEpoch = 15
				overwrite(t, l.n, firstLog(), lastByteOfEpoch, 9)
			}

			runOn(t, l, l.scrubDamaged)
			expect.Equal(t, "whether the node still counts as damaged", w.damaged != nil, differs)
		})
	}
}

func TestRepair_passes_on_how_far_its_source_was_compacted(t *testing.T) {
	w := healthyWorld(t, Config{Compaction: true}, func(w *world) bool {
		return !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.supersededUpTo[table] == 0 })
	})
	l := w.follower(table)
	w.damaged = l.n
	w.stats.Damages++

	runOn(t, l, func() {
		const firstByteOfChecksum = 17
		overwrite(t, l.n, table, firstByteOfChecksum, 0xde, 0xad, 0xbe, 0xef)
		delete(l.n.supersededUpTo, table)
		expect.Equal(t, "the number of repaired logs", len(l.runPass().Repaired), 1)
		expect.Equal(t, "whether the repaired log counts as compacted", l.n.supersededUpTo[table] > 0, true)
	})
}

func TestExpirable_no_fault_lets_a_replica_delete_recent_records(t *testing.T) {
	tp := firstLog()
	w := healthyWorld(t, Config{Compaction: true, Retention: true}, hasCommitted)
	l := w.leader(tp)
	r := l.replicas[tp]
	check := func(state string) {
		t.Helper()
		expect.Equal(t, "what has expired at once on a replica that is "+state, l.expirable(r, wallMillis), 0)
		expect.Equal(t, "what has expired later on a replica that is "+state, l.expirable(r, 2*wallMillis),
			r.p.HighWatermark())
	}

	check("sound")
	w.damaged = l.n
	check("damaged")
	w.permitLoss(tp, r.epoch+1)
	check("damaged and outside the current history")
}
