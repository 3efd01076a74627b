package clusterlink

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestStop_copies_the_last_offsets_and_names_active_groups(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(w *world)
		offset  int64
		active  []string
		problem bool
	}{
		"running":     {prepare: func(*world) {}, offset: 2, active: []string{"busy"}},
		"paused":      {prepare: func(w *world) { testkit.Check(w.t, w.service().Pause(w.t.Context(), "prod")) }},
		"--no-groups": {prepare: func(w *world) { testkit.Check(w.t, w.update(Update{NoGroups: new(true)})) }},
		"no source":   {prepare: func(w *world) { w.source.change(func() { w.source.brokers = nil }) }, problem: true},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.source.write("orders", 0, "a", "b")
			w.source.commit("billing", "orders", 0, 0)
			w.start(Start{Interval: "1h"})
			c.prepare(w)
			w.source.commit("billing", "orders", 0, 2)
			w.source.commit("busy", "orders", 0, 1).members = 1
			w.source.commit("unrelated", "_other", 0, 1).members = 1

			stopped := testkit.Must(w.service().Stop(t.Context(), "prod", Stop{AcceptLoss: c.problem}))
			expect.Equal(t, name+": offset", w.offsets("billing")[ordersZero], c.offset)
			expect.Equal(t, name+": active groups", stopped.ActiveGroups, c.active)
			expect.Equal(t, name+": reports a problem", stopped.OffsetsProblem != "", c.problem)
		})
	}
}

func TestSyncLastOffsets_gives_up_on_a_source_that_does_not_respond(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Interval: "1h"})
		w.source.change(func() {
			w.source.before = func(r kmsg.Request) {
				if r.Key() != kmsg.Fetch.Int16() {
					time.Sleep(lastSyncTimeout)
				}
			}
		})
		var problem string
		took := timeOf(func() { _, problem = w.service().syncLastOffsets(t.Context(), w.Image().Links()[0]) })
		expect.Equal(t, "problem and virtual time", []any{problem, took}, []any{"the request timed out", lastSyncTimeout})
	})
}

func TestCopyLastOffsets_finds_members_at_a_source_that_lists_no_states(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.w.source.commit("busy", "orders", 0, 1).members = 1
		l.w.source.commit("idle", "orders", 0, 1)
		l.syncAll(t.Context(), false)
		l.fromSource = onResponse(func(r *kmsg.ListGroupsResponse) {
			for i := range r.Groups {
				r.Groups[i].GroupState = ""
			}
		})
		expect.Equal(t, "active groups", testkit.Must(l.copyLastOffsets(t.Context())), []string{"busy"})
	})
}
