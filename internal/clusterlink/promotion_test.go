package clusterlink

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestPromote_waits_for_quiet_and_for_the_mirror(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b")
		w.start(Start{Interval: "1h"})
		w.source.change(func() { w.source.fetchesStall = true })
		w.source.write("orders", 0, "c")
		w.wantError(w.promote(Promote{Wait: "12s"}),
			"nothing was promoted: orders-0 ends at offset 2 in this cluster, but at offset 3 in")
		w.wantStatus(true, "orders copying 1 not promoted: orders-0 ends")
		w.source.change(func() { w.source.fetchesStall = false })
		w.source.commit("billing", "orders", 0, 3)
		w.source.change(func() { w.source.topics["orders"].own["retention.ms"] = "7" })
		began := time.Now()
		promoted := background(func() error { return w.promote(Promote{}) })
		time.Sleep(time.Second)
		w.wantStatus(true, "orders promoting")
		w.want(w.service().Promoting(), "true")
		w.wantError(w.update(Update{Rate: new("1MiB")}), "while a promotion is in progress")
		w.wantError((<-w.produce(1, "orders", 0, record("early"))).err, "lead")
		w.source.commit("billing", "orders", 1, 0)
		testkit.Check(t, promoted())
		w.want(time.Since(began).Truncate(time.Second), "10s")
		w.want(w.service().Promoting(), "false")
		w.want(<-w.produce(1, "orders", 0, record("d")), "{3 <nil>}")
		w.want(w.values("orders", 0), "[a b c d]")
		w.want(w.offsets("billing"), "map[orders-0:3 orders-1:0]")
		w.want(w.setting("orders", "retention.ms"), "7")
		w.wantStatus(true, "orders promoted")
		testkit.Check(t, w.promote(Promote{})) // again
		w.want(w.status().Accepted, "[]")
	})
}

// Each case makes the clusters differ after the link's only sync.
func TestPromote_names_differences_and_needs_accept_loss(t *testing.T) {
	testkit.SlowInRace(t)
	for want, differ := range map[string]func(w *world, s *fakeSource){
		"group billing: the link's user is not authorized": func(_ *world, s *fakeSource) {
			s.groups["billing"].denied = true
		},
		"cannot list all groups": func(_ *world, s *fakeSource) {
			s.denyCluster, s.denyOtherGroups = true, true
		},
		"ACLs are not copied": func(_ *world, s *fakeSource) { s.denyCluster = true },
		"quotas are not copied (--no-acls skips them): the source cluster does not support": func(_ *world, s *fakeSource) {
			s.missing = []kmsg.Key{kmsg.DescribeClientQuotas}
		},
		"was rejected by this cluster": func(_ *world, s *fakeSource) { s.quotas = map[string]float64{"unheard_of": 1} },
		"settings of orders: the link's user is not authorized": func(_ *world, s *fakeSource) {
			s.denyConfigs = true
		},
		"settings of orders: not supported here: segment.bytes=14": func(_ *world, s *fakeSource) {
			s.topics["orders"].own["segment.bytes"] = "14"
		},
		"topic local is not mirrored": func(_ *world, s *fakeSource) {
			s.createLocked("local", 1)
		},
		"topic audit is stopped: the topic was deleted and re-created": func(_ *world, s *fakeSource) {
			s.createLocked("audit", 1)
		},
		"group queue: share group offsets": func(_ *world, s *fakeSource) {
			s.groups["queue"] = &fakeGroup{share: true, offsets: s.groups["billing"].offsets}
		},
	} {
		t.Run(want, func(t *testing.T) {
			for _, during := range []bool{false, true} {
				inWorld(t, func(t *testing.T, w *world) {
					w.source.create("audit", 1)
					w.source.write("orders", 0, "a", "b")
					w.source.commit("billing", "orders", 0, 2)
					w.source.commit("elsewhere", "_other", 0, 2).share = true
					w.createLocal("local")
					w.start(Start{Interval: "1h"})
					w.service().RefreshOffsets(t.Context(), []string{"billing"})
					apply, began := func() { w.source.change(func() { differ(w, w.source) }) }, time.Now()
					if during {
						time.AfterFunc(9900*time.Millisecond, apply)
					} else {
						apply()
					}
					err := w.promote(Promote{})
					if !errors.Is(err, errNotPromoted) || time.Since(began) > 11*time.Second ||
						!during && time.Since(began) > time.Second {
						t.Fatalf("after %v: %v", time.Since(began), err)
					}
					w.want(w.state("orders"), "following")
					w.wantError(w.promote(Promote{}), want, "--accept-loss")
					testkit.Check(t, w.promote(Promote{AcceptLoss: true}))
					w.want(fmt.Sprint(w.state("orders"), " ", w.state("audit")), "promoted promoted")
					w.wantError(errors.New(fmt.Sprint(w.status().Accepted)), want)
				})
			}
		})
	}
}

func TestPromote_of_some_topics_ignores_the_others(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create("audit", 1).own["segment.bytes"] = "14"
		w.source.create("local", 1)
		w.createLocal("local")
		w.start(Start{})
		w.wantStatus(false, "local not copied", "settings audit: not supported here")
		w.wantError(w.promote(Promote{Topics: []string{"orders", "local"}}), "does not mirror topic local")
		testkit.Check(t, w.promote(Promote{Topics: []string{"orders"}}))
		w.want(w.state("audit"), "following")
		w.want(w.Image().LinkState("prod").IsFullyPromoted(), "false")
	})
}

func TestPromote_includes_topics_and_partitions_that_appear_meanwhile(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Interval: "1h"})
		w.source.create("before", 1)
		time.AfterFunc(5*time.Second, func() {
			w.source.create("during", 1)
			w.source.change(func() {
				w.source.topics["orders"].partitions = append(w.source.topics["orders"].partitions, &fakePartition{})
			})
			w.source.write("during", 0, "x")
			w.source.write("orders", 2, "y")
		})
		testkit.Check(t, w.promote(Promote{}))
		w.wantStatus(true, "before promoted", "during promoted", "orders promoted")
		w.want(append(w.values("during", 0), w.values("orders", 2)...), "[x y]")
		w.want(w.Image().LinkState("prod").IsFullyPromoted(), "true")
	})
}

func TestPromote_sees_a_write_during_the_final_comparison(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Interval: "1h"})
		time.AfterFunc(time.Second, func() {
			w.source.change(func() {
				w.source.before = func(r kmsg.Request) {
					if _, ok := r.(*kmsg.ListGroupsRequest); ok {
						w.source.change(func() { w.source.before = nil })
						w.source.write("orders", 1, "late")
					}
				}
			})
		})
		testkit.Check(t, w.promote(Promote{}))
		w.want(w.values("orders", 1), "[late]")
	})
}

func TestPromote_without_topics_fails(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Topics: []string{"ordrs"}})
		w.wantStatus(false, `topics no topic that the link's user is authorized to describe matches "ordrs"`)
		w.wantError(w.promote(Promote{}), `matches "ordrs"`)
		testkit.Check(t, w.update(Update{Topics: &[]string{}, Exclude: &[]string{".*"}}))
		w.wantError(w.promote(Promote{}), "has no topics")
	})
}

func TestPromote_names_unread_records_before_since(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b", "c")
		time.Sleep(2 * time.Hour)
		w.source.write("orders", 0, "d")
		w.source.commit("billing", "orders", 0, 0)
		w.source.commit("current", "orders", 0, 3)
		w.source.topics["orders"].partitions[0].start = 1
		w.start(Start{Since: "1h"})
		w.want(w.values("orders", 0), "[d]")
		w.wantStatus(false, "billing unread: the group has not read offsets 1 to 2 of orders-0", "current synced")
		w.wantError(w.promote(Promote{}), "group billing: the group has not read offsets 1 to 2")
		w.source.commit("billing", "orders", 0, 3)
		testkit.Check(t, w.promote(Promote{}))
	})
}

func TestPromote_waits_for_transactions_and_adopts_their_producers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.source.topics["orders"].partitions[0]
		p.writeInTransaction(7, "a")
		g := w.source.commit("billing", "orders", 0, 0)
		w.start(Start{})
		w.wantError(w.promote(Promote{Wait: "11s"}), "orders-0 has an open transaction at the source, starting at offset 0")
		w.source.change(func() { p.endTransaction(7, batch.ControlCommit); g.unstable = true })
		w.wantError(w.promote(Promote{Wait: "11s"}), "UNSTABLE_OFFSET_COMMIT")
		w.want(w.adopted, "map[]")
		w.source.change(func() { g.unstable = false })
		testkit.Check(t, w.promote(Promote{}))
		w.want(w.adopted, "map[txn-7:{7 3 60000}]")
		w.want(w.Image().LinkNotes("prod", transactionNote), "map[]")
	})
}

func TestPromote_survives_restarts_and_a_second_command(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		first := background(func() error { return w.promote(Promote{}) })
		second := background(func() error { return w.promote(Promote{}) })
		time.Sleep(5 * time.Second)
		w.brokers[0].restart()
		testkit.Check(t, errors.Join(first(), second()))
		w.want(w.state("orders"), "promoted")
	})
}

func TestPromote_is_all_or_nothing_when_a_topic_stops(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create("audit", 1)
		w.start(Start{})
		time.AfterFunc(time.Second, func() { w.source.create("audit", 1) })
		w.wantError(w.promote(Promote{Topics: []string{"audit", "orders"}}), "nothing was promoted")
		w.wantStatus(false, "orders following 0 not promoted: one of the topics was stopped")
		w.wantError(w.promote(Promote{Topics: []string{"audit"}}), "topic audit is stopped")
		testkit.Check(t, w.promote(Promote{Topics: []string{"audit"}, AcceptLoss: true}))
		w.wantStatus(true, "audit promoted", "orders following", "accepted topic audit is stopped")
	})
}

func TestForce_names_what_is_missing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a")
		w.source.topics["orders"].partitions[1].writeInTransaction(7, "open")
		w.start(Start{})
		testkit.Check(t, w.service().Pause(t.Context(), "prod"))
		w.settle()
		w.source.write("orders", 0, "b", "c")
		w.source.create("fresh", 1)
		w.wantError(w.promote(Promote{}), "Resume it first")
		w.wantError(w.promote(Promote{Force: true}), "topic fresh appeared at the source")
		w.wantStatus(false, "accepted topic orders: 2 offsets are only at the source (partition 0: 1 to 2)",
			"accepted the open transaction of producer 7 in orders-1, from offset 0, was aborted", "orders promoted")
		w.want(w.values("orders", 1), "[open |]")
	})
}

func TestForce_does_not_silently_split_a_transaction(t *testing.T) {
	for want, written := range map[string]bool{"is unfinished in orders-1": true,
		"may have records missing in orders-1": false} {
		inWorld(t, func(t *testing.T, w *world) {
			p := w.source.topics["orders"].partitions
			p[0].writeInTransaction(7, "debit")
			p[0].endTransaction(7, batch.ControlCommit)
			if written {
				p[1].writeInTransaction(7, "credit")
			}
			w.start(Start{})
			w.source.change(func() { w.source.brokers = nil })
			w.wantError(w.promote(Promote{Force: true}), "producer 7 may be committed in orders-0 but "+want)
			w.want(w.state("orders"), "following")
			testkit.Check(t, w.promote(Promote{Force: true, AcceptLoss: true}))
			w.settle()
			w.wantStatus(false, want,
				"orders promoted null forced; could not check whether the source has records after offsets [2",
				"accepted topics, topic configs and groups were not fully compared")
		})
	}
}

func TestForce_lowers_offsets_after_a_truncation(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.createLocal(metadata.ConsumerOffsetsTopic)
		w.source.write("orders", 0, "a", "b", "c")
		w.source.write("orders", 1, "x", "y")
		w.source.commit("billing", "orders", 0, 3)
		w.source.commit("billing", "orders", 1, 1)
		w.start(Start{})
		w.source.change(func() {
			p := w.source.topics["orders"].partitions[0]
			p.log, p.epoch = p.log[:1], 5
		})
		w.settle()
		w.wantError(errors.New(w.status().Topics[0].Note), "truncated from offset 3 to 1")
		w.source.change(func() { w.source.brokers = nil })
		testkit.Check(t, w.promote(Promote{Force: true}))
		w.want(w.offsets("billing"), "map[orders-0:1 orders-1:1]")
		w.want(w.Image().Partition("orders", 0).LeaderEpoch > 5, "true")
	})
}

func TestRecover_appends_late_records_once(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a")
		w.start(Start{})
		recoverLate := func() error { return w.service().Recover(t.Context(), "prod") }
		w.wantError(recoverLate(), "no promoted topic")
		testkit.Check(t, w.promote(Promote{}))
		<-w.produce(1, "orders", 0, record("here"))
		w.source.write("orders", 0, "late")
		topic := w.source.topics["orders"]
		w.source.change(func() {
			topic.partitions[0].writeInTransaction(7, "aborted")
			topic.partitions[0].endTransaction(7, batch.ControlAbort)
			topic.partitions[1].writeInTransaction(8, "open")
			topic.partitions = append(topic.partitions, &fakePartition{})
		})
		w.source.write("orders", 2, "new partition")
		w.settle()
		w.want(w.brokers[0].service.Load().Measures()[0].Late, "true")
		testkit.Check(t, w.update(Update{Interval: new("10m")}))
		time.Sleep(2 * lateWatchTime)
		w.wantStatus(false, "5 offsets are only at the source (partition 0: 1 to 3, partition 1: 0 to 0, partition 2")
		first := background(recoverLate)
		time.Sleep(3 * time.Millisecond)
		w.wantError(recoverLate(), "another recovery")
		w.wantError(first(), "1 offsets are only at the source", "has an open transaction")
		w.source.change(func() { topic.partitions[1].endTransaction(8, batch.ControlCommit) })
		big := string(make([]byte, recoveredBatchBytes/2))
		w.source.write("orders", 1, big, big, big)
		testkit.Check(t, errors.Join(recoverLate(), recoverLate()))
		w.want(w.values("orders", 0), "[a here late new partition]")
		w.want(len(w.values("orders", 1)), "4")
		w.wantStatus(true, "recovered 4 late records")
		w.want(w.brokers[0].service.Load().Measures()[0].Late, "false")
		w.source.change(func() { w.source.brokers = nil })
		w.wantError(recoverLate(), "cannot check the source cluster")
	})
}

func TestLate_records_of_a_recreated_topic_do_not_count(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		testkit.Check(t, w.promote(Promote{}))
		w.source.create("orders", 2)
		w.settle()
		w.wantStatus(true, "its new records are not copied")
		w.source.write("orders", 0, "other")
		testkit.Check(t, w.recoverLate())
		w.want(w.values("orders", 0), "[]")
	})
}

func TestRecover_fails_once_if_the_source_has_deleted_late_records(t *testing.T) {
	for want, lose := range map[string]func(s *fakeSource){
		"orders-0, offsets 0 to 0":              func(s *fakeSource) { s.topics["orders"].partitions[0].start = 1 },
		"orders was deleted while 2 offsets":    func(s *fakeSource) { delete(s.topics, "orders") },
		"orders was re-created while 2 offsets": func(s *fakeSource) { s.createLocked("orders", 2) },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.start(Start{})
			testkit.Check(t, w.promote(Promote{}))
			w.source.write("orders", 0, "lost", "late")
			w.settle()
			w.source.change(func() { lose(w.source) })
			w.settle()
			w.wantStatus(false, "2 offsets are only at the source")
			w.wantError(w.service().Recover(t.Context(), "prod"), "the source deleted late records", want)
			testkit.Check(t, w.service().Recover(t.Context(), "prod"))
			w.wantStatus(true)
		})
	}
}

func TestRecover_waits_for_a_source_that_reads_from_tiered_storage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		testkit.Check(t, w.promote(Promote{}))
		w.source.write("orders", 0, "late")
		w.source.change(func() { w.source.fetchesStall = true })
		w.wantError(w.service().Recover(t.Context(), "prod"), "returned no records at offset 0")
		recovered := background(func() error { return w.service().Recover(t.Context(), "prod") })
		time.Sleep(maxEmptyFetchTime / 2)
		w.source.change(func() { w.source.fetchesStall = false })
		testkit.Check(t, recovered())
		w.want(w.values("orders", 0), "[late]")
	})
}

func TestStop_needs_accept_loss_while_there_are_late_records(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Interval: "1h"})
		testkit.Check(t, w.promote(Promote{}))
		w.source.write("orders", 0, "late")
		_, err := w.service().Stop(t.Context(), "prod", Stop{})
		w.wantError(err, "was not removed: topic orders: 1 offsets are only at the source", "--accept-loss")
		w.want(len(testkit.Must(w.service().Stop(t.Context(), "prod", Stop{AcceptLoss: true})).Late), "1")
	})
}

func TestPromote_names_the_topics_that_the_default_selection_skips(t *testing.T) {
	for _, u := range []Update{{Topics: &[]string{".*"}}, {Exclude: &[]string{"_.*"}}} {
		inWorld(t, func(t *testing.T, w *world) {
			w.source.create("_connect-offsets", 1)
			w.source.create("audit", 1)
			w.start(Start{})
			w.wantError(w.promote(Promote{}), "underscore: _connect-offsets", "--topic", "--exclude")
			testkit.Check(t, w.promote(Promote{Topics: []string{"audit"}}))
			testkit.Check(t, w.update(u))
			testkit.Check(t, w.promote(Promote{}))
		})
	}
}
