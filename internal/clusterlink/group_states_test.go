package clusterlink

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRehearsal_does_not_move_a_group(t *testing.T) {
	for name, unwatched := range map[string]func(w *world, rehearse func()){
		"with --no-groups": func(w *world, rehearse func()) {
			testkit.Check(w.t, w.update(Update{NoGroups: new(true)}))
			rehearse()
			testkit.Check(w.t, w.update(Update{NoGroups: new(false)}))
		},
		"after a restore": func(w *world, rehearse func()) {
			w.restore()
			rehearse()
			testkit.Check(w.t, w.resume())
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.source.write("orders", 0, "a", "b", "c", "d")
				w.source.commit("overtaken", "orders", 0, 1)
				w.source.commit("further", "orders", 0, 1)
				w.start(Start{})
				unwatched(w, func() {
					w.commitAsMember("overtaken", ordersZero, 2)
					w.commitAsMember("further", ordersZero, 4)
					w.source.commit("overtaken", "orders", 0, 3)
				})
				w.wantStatus(false, "overtaken synced", "further ahead: the committed offset for orders-0 is 4 here and 1 at")
				w.wantError(w.promote(Promote{}), "group further", "Delete the group here")
				w.want([]any{w.offsets("overtaken"), w.offsets("further")}, "[map[orders-0:3] map[orders-0:4]]")

				w.locked(func() { delete(w.groups, "further") })
				testkit.Check(t, w.promote(Promote{}))
				w.want(w.offsets("further"), "map[orders-0:1]")
			})
		})
	}
}

// A killed consumer stays a member until its session times out, as do Kafka Streams and static members after a close.
func TestRehearsal_does_not_move_a_group_whose_member_remains(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b", "c", "d")
		w.source.commit("overtaken", "orders", 0, 3)
		w.source.commit("level", "orders", 0, 2)
		w.start(Start{NoGroups: true})
		setMembers := func(n int) {
			w.locked(func() { w.group("overtaken").members, w.group("level").members = n, n })
		}
		setMembers(1)
		w.commitAsMember("overtaken", ordersZero, 2)
		w.commitAsMember("level", ordersZero, 2)
		testkit.Check(t, w.update(Update{NoGroups: new(false)}))
		w.settle()
		w.wantStatus(false, "overtaken conflict", "level not checked", "have left or timed out")

		w.commitAsMember("level", ordersZero, 3)
		setMembers(0)
		w.settle()
		w.wantStatus(false, "overtaken synced", "level ahead")
		w.source.commit("overtaken", "orders", 0, 4)
		w.want(w.joins("overtaken", time.Second), "true")
		w.want([]any{w.offsets("overtaken"), w.offsets("level")}, "[map[orders-0:4] map[orders-0:3]]")
	})
}

func TestCommits_write_no_metadata_unless_they_move_a_group(t *testing.T) {
	for _, noGroups := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			w.source.commit("billing", "orders", 0, 0)
			w.start(Start{NoGroups: noGroups})
			before := w.Image().Index
			w.want(w.joins("local", time.Second), "true")
			w.commitAsMember("local", partition{Topic: "own"}, 0)
			if noGroups {
				w.commitHere("local", 0)
				w.commitHere("billing", 0)
			}
			w.settle()
			expect.Equal(t, "index of the metadata", w.Image().Index, before)
		})
	}
}

func TestGroup_that_was_copied_between_syncs_follows_a_rewind(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b")
		w.start(Start{Interval: "1h"})
		w.source.commit("billing", "orders", 0, 2)
		w.service().RefreshOffsets(t.Context(), []string{"billing"})
		w.source.commit("billing", "orders", 0, 1)
		w.want(w.joins("billing", time.Second), "true")
		w.want(w.offsets("billing"), "map[orders-0:1]")
	})
}

func TestGroup_that_the_source_has_deleted_loses_its_copy_only_on_evidence(t *testing.T) {
	const deleted, kept = "map[]", "map[orders-0:2]"
	type offsetFetch = kmsg.OffsetFetchResponse
	for name, c := range map[string]struct {
		prepare func(l *scriptedLink)
		offsets string
		state   metadata.GroupState
	}{
		"a copy":      {func(*scriptedLink) {}, deleted, ""},
		"behind":      {func(l *scriptedLink) { l.setNote(groupStateNote+"g", "behind: x") }, deleted, ""},
		"not checked": {func(l *scriptedLink) { l.setNote(groupStateNote+"g", notChecked) }, kept, groupAhead},
		"unread":      {func(l *scriptedLink) { l.setNote(groupStateNote+"g", "unread: x") }, kept, ""},
		"moved":       {func(l *scriptedLink) { l.setNote(joinedNote+"g", "{}") }, kept, ""},
		"promoted":    {(*scriptedLink).promoteOrders, kept, ""},
		"in use here": {func(l *scriptedLink) { l.w.group("g").members = 1 }, kept, groupAhead},
		"with offsets in a local topic": {func(l *scriptedLink) { l.w.commitAsMember("g", partition{Topic: "own"}, 1) },
			"map[orders-0:2 own-0:1]", groupAhead},
		"its topic is deleted":    {func(l *scriptedLink) { l.w.source.deleteTopic("orders") }, kept, ""},
		"its topic is re-created": {func(l *scriptedLink) { l.w.source.create("orders", 2) }, kept, ""},
		"its topic is hidden":     {func(l *scriptedLink) { l.w.source.topics["orders"].hidden = true }, kept, ""},
		"no topic IDs":            {func(l *scriptedLink) { l.w.source.noTopicIDs = true }, kept, groupAhead},
		"it reads other topics":   {func(l *scriptedLink) { l.w.source.commit("g", "_other", 0, 1) }, kept, ""},
		"only unlisted": {func(l *scriptedLink) {
			l.w.source.commit("g", "orders", 0, 2)
			l.fromSource = onResponse(func(r *kmsg.ListGroupsResponse) { r.Groups = nil })
		}, kept, groupSynced},
		"its coordinator is loading": {func(l *scriptedLink) {
			l.fromSource = onResponse(func(r *offsetFetch) { r.Groups[0].ErrorCode = kerr.CoordinatorLoadInProgress.Code })
		}, kept, groupSynced},
		"its coordinator omits it": {func(l *scriptedLink) {
			l.fromSource = onResponse(func(r *offsetFetch) { r.Groups = nil })
		}, kept, groupSynced},
	} {
		t.Run(name, func(t *testing.T) {
			withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
				l.w.source.commit("g", "orders", 0, 2)
				l.syncAll(t.Context(), false)
				delete(l.w.source.groups, "g")
				c.prepare(l)
				for range 2 {
					synced, err := l.syncGroups(t.Context(), []string{"orders"}, groupSyncOptions{})
					testkit.Check(t, l.recordGroupStates(t.Context(), synced.states, err == nil))
				}
				l.w.want(l.w.offsets("g"), c.offsets)
				expect.Equal(t, "state", l.state().Group("g").State, c.state)
			})
		})
	}
}

func TestGroup_that_was_deleted_since_the_latest_sync_joins_without_offsets(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b")
		w.source.commit("billing", "orders", 0, 2)
		w.start(Start{Interval: "1h"})
		w.service().RefreshOffsets(t.Context(), []string{"billing"})
		w.source.change(func() { clear(w.source.groups) })
		w.want(w.joins("billing", time.Second), "true")
		w.want(w.offsets("billing"), "map[]")
	})
}
