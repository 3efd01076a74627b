package clusterlink

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// commitHere does what the handler does with a commit for orders-0 by a client that isn't a member.
func (w *world) commitHere(group string, offset int64) {
	testkit.Check(w.t, w.service().BeforeCommit(w.t.Context(), group, "orders"))
	w.commitAsMember(group, ordersZero, offset)
}

func TestGroup_follows_a_rewind_at_the_source_before_and_after_the_promotion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b", "c", "d")
		w.source.commit("billing", "orders", 0, 4)
		w.start(Start{})
		w.source.commit("billing", "orders", 0, 3)
		w.settle()
		w.want(w.offsets("billing"), "map[orders-0:3]")
		w.wantStatus(true, "billing synced")

		w.source.commit("billing", "orders", 0, 2)
		testkit.Check(t, w.promote(Promote{}))
		w.want(w.offsets("billing"), "map[orders-0:2]")

		w.source.commit("billing", "orders", 0, 1)
		w.settle()
		w.want(w.offsets("billing"), "map[orders-0:1]")
		w.wantStatus(true, "billing synced")
	})
}

func TestGroup_that_was_rewound_since_the_latest_sync_joins_at_its_new_offset(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b")
		w.source.commit("billing", "orders", 0, 2)
		w.start(Start{Interval: "1h"})
		w.service().RefreshOffsets(t.Context(), []string{"billing"})
		w.source.commit("billing", "orders", 0, 0)
		w.want(w.joins("billing", time.Second), "true")
		w.want(w.offsets("billing"), "map[orders-0:0]")
	})
}

func TestGroup_does_not_follow_the_offsets_of_a_recreated_topic_downward(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b")
		w.source.commit("billing", "orders", 0, 2)
		w.start(Start{})
		testkit.Check(t, w.service().Pause(t.Context(), "prod"))
		w.settle()
		w.source.create("orders", 2)
		w.source.commit("billing", "orders", 0, 0)
		w.want(w.joins("billing", time.Second), "true")
		w.want(w.offsets("billing"), "map[orders-0:2]")
	})
}

func TestBeforeCommit_moves_a_group_that_the_source_has(t *testing.T) {
	for name, commit := range map[string]func(w *world){
		"at the source": func(w *world) {
			w.source.commit("g", "orders", 0, 1)
			w.settle()
			w.commitHere("g", 3)
		},
		"while the source is unreachable": func(w *world) {
			w.source.commit("g", "orders", 0, 1)
			w.settle()
			w.source.change(func() { w.source.brokers = nil })
			w.commitHere("g", 3)
			w.brokers[1].restart()
			w.source.change(func() { w.source.brokers = []string{"s1:9092"} })
		},
		"before the link has seen it there": func(w *world) {
			w.source.commit("g", "orders", 0, 1)
			w.commitHere("g", 3)
		},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.source.write("orders", 0, "a", "b", "c")
			w.start(Start{})
			commit(w)
			w.settle()
			w.source.commit("g", "orders", 0, 1)
			w.settle()
			expect.Equal(t, "offset after a commit "+name, w.offsets("g")[ordersZero], 3)
			w.wantStatus(true, "g moved")
		})
	}
}

func TestBeforeCommit_fails_only_if_a_sync_could_overwrite_the_commit(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.setNote(groupStateNote+"known", groupSynced)
		l.toController = func(metadata.Operation) error { return errRefused }
		expect.ErrorIs(t, "a group of the source", l.BeforeCommit(t.Context(), "known", "orders"), errRefused)
		expect.ErrorIs(t, "another topic", l.BeforeCommit(t.Context(), "known", "local"), nil)
		expect.ErrorIs(t, "a local group", l.BeforeCommit(t.Context(), "new", "orders"), nil)
		l.links.Store(&map[string]*link{})
		expect.Equal(t, "fails before the link runs", l.BeforeCommit(t.Context(), "known", "orders") != nil, true)
	})
}

func TestCopyGroups_keeps_a_commit_that_arrives_during_the_sync(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.w.source.commit("g", "orders", 0, 1)
		l.w.group("g").offsets[ordersZero] = 2
		l.fromCluster = onResponse(func(*kmsg.OffsetFetchResponse) { l.setNote(committedNote+"g", `{"orders":1}`) })
		testkit.Check(t, l.copyGroups(t.Context(), []string{"g"}, []string{"orders"}, groupSyncOptions{})["g"].err)
		l.w.want(l.w.offsets("g"), "map[orders-0:2]")
	})
}

func TestExpireCommitNotes_keeps_those_of_groups_with_offsets(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.w.createLocal(metadata.ConsumerOffsetsTopic)
		for _, group := range []string{"here", "there", "gone"} {
			l.setNote(committedNote+group, "{}")
		}
		l.w.group("here").offsets[ordersZero] = 0
		l.setNote(groupStateNote+"there", groupMoved)
		remaining := func() []string {
			l.expireCommits(t.Context())
			return mapkeys.Sorted(l.w.Image().LinkNotes("prod", committedNote))
		}
		l.fromCluster = failingRequests(kmsg.OffsetFetch, errRefused)
		expect.Equal(t, "notes while the offsets are unknown", remaining(), []string{"gone", "here", "there"})
		l.fromCluster = nil
		expect.Equal(t, "notes", remaining(), []string{"here", "there"})
	})
}
