package clusterlink

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestGroup_in_a_promoted_topic_follows_a_rewind_only_while_its_offsets_are_copies(t *testing.T) {
	const lowered, kept = "map[orders-0:1]", "map[orders-0:3]"
	rewind := func(w *world) { w.source.commit("billing", "orders", 0, 1) }
	for name, c := range map[string]struct {
		change  func(w *world)
		offsets string
	}{
		"rewound":   {rewind, lowered},
		"unchanged": {func(*world) {}, kept},
		"deleted":   {func(w *world) { w.source.change(func() { clear(w.source.groups) }) }, kept},
		"rewound after a join here": {func(w *world) {
			w.want(w.joins("billing", time.Second), "true")
			rewind(w)
		}, kept},
		"rewound after a commit here": {func(w *world) {
			w.commitHere("billing", 3)
			rewind(w)
		}, kept},
		"rewound after a rehearsal": {func(w *world) {
			testkit.Check(w.t, w.update(Update{NoGroups: new(true)}))
			rewind(w)
			testkit.Check(w.t, w.update(Update{NoGroups: new(false)}))
		}, kept},
		"lower in a re-created topic": {func(w *world) {
			w.source.create("orders", 2)
			w.source.write("orders", 0, "new")
			rewind(w)
		}, kept},
		"lower in a source that is restored from a backup": {func(w *world) {
			w.source.change(func() {
				p := w.source.topics["orders"].partitions[0]
				p.log = p.log[:2]
			})
			rewind(w)
		}, kept},
		"read further by a member that joined before the link started": {func(w *world) {
			w.commitAsMember("billing", ordersZero, 5)
		}, "map[orders-0:5]"},
	} {
		for _, interval := range []string{"1h", "1s"} { // the join sees the change first, or a sync does
			t.Run(name+"/"+interval, func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					w.source.write("orders", 0, "a", "b", "c")
					w.source.commit("billing", "orders", 0, 3)
					w.start(Start{Interval: interval})
					testkit.Check(t, w.promote(Promote{}))
					w.service().RefreshOffsets(t.Context(), []string{"billing"})

					c.change(w)
					w.settle()
					w.want(w.joins("billing", time.Second), "true")
					w.want(w.offsets("billing"), c.offsets)
				})
			})
		}
	}
}

func TestGroup_in_a_promoted_topic_stays_ahead_of_a_recreated_topic_without_an_ID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.change(func() { w.source.noTopicIDs = true })
		w.source.write("orders", 0, "a", "b", "c")
		w.source.commit("billing", "orders", 0, 3)
		w.start(Start{})
		testkit.Check(t, w.promote(Promote{}))

		w.source.create("orders", 2)
		w.source.write("orders", 0, "x")
		w.source.commit("billing", "orders", 0, 1)
		w.settle()
		w.source.write("orders", 0, "y", "z")
		w.settle()
		w.want(w.offsets("billing"), "map[orders-0:3]")
		w.wantStatus(true, "billing ahead")
	})
}
