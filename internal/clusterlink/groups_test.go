package clusterlink

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// joins reports whether a member that keeps trying gets to join within a time.
func (w *world) joins(group string, within time.Duration) bool {
	return w.joinsAt(w.service(), group, within)
}

func (*world) joinsAt(s *Service, group string, within time.Duration) bool {
	for began := time.Now(); time.Since(began) < within; time.Sleep(100 * time.Millisecond) {
		if !s.HoldsJoin(group) {
			return true
		}
	}
	return false
}

func TestGroup_waits_for_its_members_at_the_source_without_a_timeout(t *testing.T) {
	for _, modern := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			w.source.write("orders", 0, "a", "b", "c")
			g := w.source.commit("billing", "orders", 0, 1)
			g.members, g.modern = 1, modern
			w.start(Start{})
			w.wantStatus(true, "billing synced\n", "groups ok")
			w.want(w.joins("billing", 5*time.Minute), "false")
			w.wantStatus(true, "billing waiting: the group still has members at the source")
			w.source.change(func() { w.source.fetchesStall = true })
			w.source.write("orders", 0, "d")
			w.source.commit("billing", "orders", 0, 4)
			w.source.change(func() { g.members = 0 })
			w.want(w.joins("billing", time.Minute), "false")
			w.wantStatus(true, "billing waiting: the mirror has not caught up")
			w.want(w.offsets("billing"), "map[orders-0:3]")
			time.Sleep(2 * abandonedAfter)
			w.wantStatus(true, "billing behind")
			w.source.change(func() { w.source.fetchesStall = false })
			w.want(w.joins("billing", time.Second), "true")
			w.want(w.offsets("billing"), "map[orders-0:4]")
			w.wantStatus(true, "billing moved\n")

			w.source.write("orders", 0, "e", "f")
			w.source.commit("billing", "orders", 0, 6)
			w.settle()
			w.wantStatus(false, "billing conflict: the group has moved to this cluster, but has since consumed 2 offsets", "groups group billing")
			w.want(w.offsets("billing"), "map[orders-0:4]")
			w.wantError(w.promote(Promote{}), "processed twice")
			testkit.Check(t, w.promote(Promote{AcceptLoss: true}))
			w.wantStatus(false, "billing conflict")
		})
	}
}

func TestGroup_joins_when_the_source_cannot_have_its_offsets(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.commit("known", "orders", 0, 0)
		w.source.commit("unrelated", "_other", 0, 5).members = 1
		w.source.groups["uncommitted"] = &fakeGroup{members: 1}
		w.source.commit("denied", "orders", 0, 0).denied = true
		w.start(Start{})
		w.want([]bool{w.joins("local", time.Second), w.joins("unrelated", time.Second), w.joins("uncommitted", time.Second),
			w.joins("denied", time.Second)}, "[true true false false]")
		w.want(w.Image().LinkNotes("prod", joinedNote), "map[]")
		w.source.change(func() { w.source.brokers = nil })
		w.want([]bool{w.joins("known", time.Minute), w.joins("new", time.Second)}, "[false true]")
		w.wantStatus(false, "known waiting: the group's offsets cannot be copied", "groups not checked")
		testkit.Check(t, w.promote(Promote{Force: true}))
		w.want(w.joins("known", time.Second), "true")
	})
}

func TestGroup_is_not_held_or_copied_with_no_groups(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.commit("billing", "orders", 0, 0).members = 1
		w.start(Start{NoGroups: true})
		w.want(w.service().HoldsJoin("billing"), "false")
		w.want(w.service().RefreshOffsets(t.Context(), []string{"billing"}), "true")
		testkit.Check(t, w.promote(Promote{}))
		w.want(w.offsets("billing"), "map[]")
	})
}

func TestConsumer_without_membership_gets_the_current_offset(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b", "c")
		w.source.commit("manual", "orders", 0, 1)
		w.start(Start{Interval: "1h"})
		refresh := func() bool { return w.service().RefreshOffsets(t.Context(), []string{"manual", "local"}) }
		w.source.change(func() { w.source.fetchesStall = true })
		w.source.write("orders", 0, "d")
		g := w.source.commit("manual", "orders", 0, 4)
		w.want(refresh(), "false")
		w.source.change(func() { w.source.fetchesStall, g.unstable = false, true })
		w.settle()
		w.want(refresh(), "false")
		w.source.change(func() { g.unstable = false })
		w.want(refresh(), "true")
		w.want(w.offsets("manual"), "map[orders-0:4]")

		w.locked(func() { w.group("manual").offsets[partition{Topic: "orders"}] = 0 }) // it rewinds here
		testkit.Check(t, w.service().BeforeCommit(t.Context(), "manual", "orders"))
		testkit.Check(t, w.service().BeforeCommit(t.Context(), "local", "orders"))
		w.settle()
		w.want(w.Image().LinkNotes("prod", committedNote), `map[manual:{"orders":4}]`)
		w.source.change(func() { w.source.brokers = nil })
		w.want(refresh(), "true")
		w.source.change(func() { w.source.brokers, g.members = []string{"s1:9092"}, 1 })
		w.want(w.joins("manual", time.Second), "false")
		testkit.Check(t, w.promote(Promote{}))
		w.want(w.offsets("manual"), "map[orders-0:0]")
	})
}

func TestGroup_with_members_on_both_sides_is_a_conflict(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b")
		w.start(Start{})
		w.want(w.joins("billing", time.Second), "true")
		w.locked(func() { w.group("billing").members = 1 })
		w.source.commit("billing", "orders", 0, 2)
		w.settle()
		w.wantStatus(false, "billing conflict", "consumed further at the source")

		w.want(w.joins("billing", time.Second), "true")
		w.settle()
		w.wantStatus(false, "billing conflict", "consumed 2 offsets")
	})
}

func TestGroup_that_commits_other_topics_here_still_gets_its_offsets(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b")
		w.source.commit("shop", "orders", 0, 1)
		w.start(Start{})
		testkit.Check(t, w.service().BeforeCommit(t.Context(), "shop", "payments"))
		w.settle()
		w.source.commit("shop", "orders", 0, 2)
		w.settle()
		w.wantStatus(true, "shop synced")
		w.want(w.offsets("shop"), "map[orders-0:2]")
	})
}

func TestGroup_that_has_moved_gets_the_offsets_of_a_topic_that_it_has_not_used_here(t *testing.T) {
	for name, ignores := range map[string]string{"beside its members": "stock", "once its members have left": ""} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.source.create("stock", 1)
				w.source.commit("shop", "orders", 0, 0)
				w.start(Start{})
				w.want(w.joins("shop", time.Second), "true")
				w.locked(func() { w.group("shop").members, w.group("shop").ignores = 1, ignores })

				w.source.change(func() { w.source.fetchesStall = true })
				w.source.write("stock", 0, "a", "b", "c")
				w.source.commit("shop", "stock", 0, 2)
				w.settle()
				w.want(w.offsets("shop"), "map[orders-0:0]")
				w.source.change(func() { w.source.fetchesStall = false })
				w.settle()
				if ignores == "" {
					w.wantStatus(false, "shop conflict")
					w.locked(func() { w.group("shop").members = 0 })
					w.settle()
				}
				w.wantStatus(true, "shop moved")
				w.want(w.offsets("shop"), "map[orders-0:0 stock-0:2]")

				w.source.commit("shop", "stock", 0, 3)
				w.settle()
				w.wantStatus(false, "shop conflict", "consumed 1 offsets")
				w.want(w.offsets("shop"), "map[orders-0:0 stock-0:2]")
			})
		})
	}
}

func TestGroup_offsets_are_renewed_and_otherwise_committed_only_when_they_change(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.commit("billing", "orders", 0, 0)
		w.start(Start{Interval: "1h"})
		for _, b := range w.brokers { // without fetchers, simulated hours are cheap
			b.stop()
		}
		l := w.service().newLink(t.Context(), w.Image().Links()[0])
		defer l.stop()
		l.Service = w.brokers[0].service.Load()
		l.spawn(l.coordinate)
		commits := func() int {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.commits
		}
		time.Sleep(offsetRenewalInterval - time.Minute)
		w.want(commits(), "2")
		time.Sleep(2 * time.Hour)
		w.want(commits(), "3")
	})
}

func TestGroups_are_visible_with_describe_on_all_groups(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.denyCluster = true
		w.start(Start{NoACLs: true})
		w.wantStatus(true, "groups ok")
		w.source.change(func() { w.source.denyOtherGroups = true })
		w.settle()
		w.wantStatus(false, "groups the link's user cannot list all groups")
		w.source.change(func() { w.source.denyCluster = false })
		w.settle()
		w.wantStatus(true, "groups ok")
	})
}
