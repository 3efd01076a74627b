package clusterlink

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestGroup_that_was_used_here_first_keeps_its_offsets(t *testing.T) {
	join := func(w *world) { w.want(w.joins("job", time.Second), "true") }
	commit := func(w *world) { w.commitAsMember("job", ordersZero, 1) }
	for name, use := range map[string]func(w *world){
		"without joining": func(w *world) { w.commitHere("job", 1) },
		"as a member":     func(w *world) { join(w); commit(w) },
		"as a member whose coordinator has restarted": func(w *world) {
			join(w)
			w.brokers[1].restart()
			w.settle()
			commit(w)
		},
		"as a member that commits only once the source has the group": func(w *world) {
			join(w)
			w.locked(func() { w.group("job").members = 1 })
			w.source.commit("job", "orders", 0, 0)
			w.settle()
			commit(w)
			w.locked(func() { w.group("job").members = 0 })
		},
		"while the source is unreachable": func(w *world) {
			w.source.change(func() { w.source.brokers = nil })
			w.commitHere("job", 1)
			w.settle()
			w.source.change(func() { w.source.brokers = []string{"s1:9092"} })
		},
		"just before an update of the link": func(w *world) {
			w.commitHere("job", 1)
			testkit.Check(w.t, w.update(Update{NoACLs: new(true)}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.source.write("orders", 0, "a", "b", "c")
				w.source.write("orders", 1, "d")
				w.start(Start{})
				use(w)
				w.settle()

				w.source.commit("job", "orders", 0, 3)
				w.source.commit("job", "orders", 1, 1)
				w.settle()
				w.want(w.offsets("job"), "map[orders-0:1]")
				w.wantStatus(false, "job conflict", "consumed 4 offsets")

				w.source.change(func() { clear(w.source.groups) })
				w.settle()
				w.want(w.offsets("job"), "map[orders-0:1]")
				w.wantStatus(true)
			})
		})
	}
}

func TestGroup_without_offsets_here_is_copied_once_the_source_has_it(t *testing.T) {
	for name, use := range map[string]func(w *world){
		"after a join": func(w *world) { w.want(w.joins("job", time.Second), "true") },
		"after its deletion here": func(w *world) {
			w.commitHere("job", 1)
			w.settle()
			w.locked(func() { delete(w.groups, "job") })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.source.write("orders", 0, "a", "b", "c")
				w.start(Start{})
				use(w)
				for _, offset := range []int64{2, 3} {
					w.source.commit("job", "orders", 0, offset)
					w.settle()
					expect.Equal(t, "offset here", w.offsets("job")[ordersZero], offset)
					w.wantStatus(true, "job synced")
				}
			})
		})
	}
}

func TestOffsetsCommitted_ignores_a_member_that_remains_from_a_rehearsal(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.w.source.commit("rehearsed", "orders", 0, 1) // no sync has seen it
		l.OffsetsCommitted("rehearsed", []string{"orders"})
		l.OffsetsCommitted("job", []string{"orders", "own"})
		time.Sleep(time.Second)
		expect.Equal(t, "notes", l.w.Image().LinkNotes("prod", committedNote), map[string]string{"job": `{"orders":0}`})
	})
}

func TestOffsetsCommitted_records_many_groups_together_once_the_controller_is_back(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		var down atomic.Bool
		var writes atomic.Int64
		down.Store(true)
		l.toController = func(metadata.Operation) error {
			if down.Load() {
				return errRefused
			}
			writes.Add(1)
			return nil
		}
		const burst = 1000 // as many as fit into one write
		for i := range burst {
			l.moves.setPresence(fmt.Sprint(i), notAtSource)
			l.OffsetsCommitted(fmt.Sprint(i), []string{"orders"})
		}
		synctest.Wait()
		down.Store(false)
		time.Sleep(2 * minBackoff)
		expect.Equal(t, "notes", len(l.w.Image().LinkNotes("prod", committedNote)), burst)
		expect.Equal(t, "writes", writes.Load(), 1)
	})
}

func TestOffsetsCommitted_limits_the_pending_groups(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.ownCommits.pending = map[string]metadata.Baseline{}
		for i := range maxLocalGroups {
			l.ownCommits.pending[fmt.Sprint(i)] = nil
		}
		l.OffsetsCommitted("job", []string{"orders"})
		expect.Equal(t, "pending groups", len(l.ownCommits.pending), maxLocalGroups)
	})
}
