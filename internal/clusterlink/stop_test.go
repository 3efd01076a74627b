package clusterlink

import (
	"fmt"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestStop_needs_accept_loss_if_records_would_stay_at_the_source(t *testing.T) {
	for want, leave := range map[string]func(w *world){
		"topic orders has not caught up: 2 offsets are only at the source (partition 0: 1 to 2)": func(w *world) {
			w.source.change(func() { w.source.fetchesStall = true })
			w.source.write("orders", 0, "b", "c")
		},
		"(partition 0: 1 to 1)": func(w *world) {
			testkit.Check(w.t, w.service().Pause(w.t.Context(), "prod"))
			w.settle()
			w.source.write("orders", 0, "b")
		},
		"(partition 1: 0 to 0). Its mirroring has stopped: the link no longer selects": func(w *world) {
			testkit.Check(w.t, w.update(Update{Exclude: &[]string{"orders"}}))
			w.source.write("orders", 1, "b")
		},
		"(partition 2: 0 to 0)": func(w *world) {
			w.source.change(func() {
				w.source.topics["orders"].partitions = append(w.source.topics["orders"].partitions, &fakePartition{})
			})
			w.source.write("orders", 2, "b")
		},
		"topic new is not copied: it has records at the source, and gets its mirror": func(w *world) {
			w.source.create("new", 1)
			w.source.write("new", 0, "x")
		},
		"topic orders is not copied: it has records at the source, and the topic of that name": func(w *world) {
			w.source.create("orders", 1)
			w.source.write("orders", 0, "x")
		},
		"can't be compared with the source: dial tcp": func(w *world) { w.source.change(func() { w.source.brokers = nil }) },
		"can't be compared with the source: the link's user is not authorized": func(w *world) {
			w.source.change(func() { w.source.topics["orders"].hidden = true })
		},
	} {
		t.Run(want, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.source.write("orders", 0, "a")
				w.start(Start{Interval: "1h"})
				leave(w)
				w.wantError(w.stopLink(Stop{}), "was not removed", want, "--accept-loss")
				expect.Equal(t, "is still a mirror", w.state("orders").IsMirror(), true)
				stopped := testkit.Must(w.service().Stop(t.Context(), "prod", Stop{AcceptLoss: true}))
				w.wantError(fmt.Errorf("%v", stopped.Missing), want)
			})
		})
	}
}

func TestStop_waits_only_for_the_records_that_the_source_had_when_it_began(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		w.source.change(func() { w.source.fetchesStall = true })
		w.source.write("orders", 0, "a")
		stopped := background(func() error { return w.stopLink(Stop{}) })
		time.Sleep(catchUpTime - time.Second)
		w.source.change(func() { w.source.fetchesStall = false })
		for len(w.values("orders", 0)) == 0 {
			time.Sleep(time.Millisecond)
		}
		w.source.change(func() { w.source.fetchesStall = true })
		w.source.write("orders", 0, "b")
		testkit.Check(t, stopped())
	})
}

func TestStop_ignores_what_the_link_cannot_or_need_not_copy(t *testing.T) {
	for name, prepare := range map[string]func(w *world){
		"a deleted topic": func(w *world) { w.source.deleteTopic("orders") },
		"an excluded topic whose mirror was deleted": func(w *world) {
			testkit.Check(w.t, w.update(Update{Exclude: &[]string{"orders"}}))
			w.deleteLocal("orders")
			w.source.write("orders", 0, "a")
		},
		"a topic that a write has promoted": func(w *world) {
			<-w.produce(1, "orders", 0, record("x"))
			w.source.write("orders", 0, "a")
			w.source.change(func() { w.source.brokers = nil })
		},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.start(Start{Writable: true})
			prepare(w)
			expect.ErrorIs(t, name, w.stopLink(Stop{}), nil)
		})
	}
}

func TestPromotedLink_fails_while_it_cannot_check_for_late_records(t *testing.T) {
	for cause, fail := range map[string]func(s *fakeSource){
		"dial tcp: connection refused":      func(s *fakeSource) { s.brokers = nil },
		"the link's user is not authorized": func(s *fakeSource) { s.topics["orders"].hidden = true },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.start(Start{})
			testkit.Check(t, w.promote(Promote{}))
			w.source.change(func() { fail(w.source) })
			for range 2 { // before and after a sync has noticed it
				w.wantStatus(false, "topics "+uncheckedLateRecords+cause)
				w.wantError(w.stopLink(Stop{}), uncheckedLateRecords+cause, "--accept-loss")
				w.settle()
			}
			testkit.Check(t, w.stopLink(Stop{AcceptLoss: true}))
		})
	}
}

func TestStop_checks_a_topic_that_was_promoted_while_it_was_excluded_once_it_is_selected(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		testkit.Check(t, w.update(Update{Exclude: &[]string{"orders"}}))
		testkit.Check(t, w.promote(Promote{AcceptLoss: true}))
		w.source.write("orders", 0, "late")
		w.wantStatus(true)
		testkit.Check(t, w.update(Update{Exclude: &[]string{}}))
		w.wantError(w.stopLink(Stop{}), "topic orders: 1 offsets are only at the source")
		testkit.Check(t, w.recoverLate())
		testkit.Check(t, w.stopLink(Stop{}))
	})
}
