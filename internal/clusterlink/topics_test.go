package clusterlink

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestLink_mirrors_selected_topics_with_their_settings(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, name := range []string{"_private", "_schemas", "__consumer_offsets", "orders.test"} {
			w.source.create(name, 1)
		}
		orders := w.source.topics["orders"]
		orders.defaults[timestampAfter], orders.partitions[1].epoch = noLimit, 9
		w.source.write("orders", 1, "a")
		w.start(Start{Exclude: []string{`.*\.test`}})
		w.want(w.Image().MirrorTopics("prod"), "[_schemas orders]")
		w.want(w.Image().Topic("orders").ID == orders.id, "true")
		w.want(w.setting("orders", timestampAfter), noLimit)
		w.want(w.values("orders", 1), "[a]")
		w.wantError((<-w.produce(1, "orders", 0, record("x"))).err, "kbroker follow promote prod")
		w.wantStatus(true, "link running", "topics ok", "settings ok", "acls ok", "quotas ok", "orders following 0")

		w.source.change(func() { w.source.denyConfigs = true })
		w.source.create("blind", 1)
		w.settle()
		w.want(w.setting("blind", "retention.ms")+" "+w.setting("orders", timestampAfter), "-1 "+noLimit)
		w.wantStatus(false, "blind: the link's user is not authorized")
	})
}

func TestLink_mirrors_more_topics_than_fit_one_request(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for i := range maxTopicsPerRequest + 1 {
			w.source.create(fmt.Sprint("t", i), 1)
		}
		testkit.Check(t, w.service().Start(t.Context(), "prod", Start{From: []string{"s1"}}))
		w.want(len(w.Image().MirrorTopics("prod")), fmt.Sprint(maxTopicsPerRequest+2))
	})
}

func TestLink_works_with_old_sources(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.noTopicIDs, w.source.missing = true, []kmsg.Key{kmsg.OffsetForLeaderEpoch}
		w.source.write("orders", 0, "a")
		w.start(Start{})
		w.brokers[0].restart()
		w.brokers[1].restart()
		w.source.write("orders", 0, "b")
		w.settle()
		w.want(w.values("orders", 0), "[a b]")
		w.source.change(func() { // it is upgraded
			w.source.noTopicIDs, w.source.topics["orders"].partitions[0].epoch = false, 4
			w.source.topics["orders"].own["retention.ms"] = "5"
		})
		w.source.write("orders", 0, "c")
		w.settle()
		w.want(fmt.Sprint(w.values("orders", 0), w.setting("orders", "retention.ms")), "[a b c]5")
	})
}

func TestLink_outlives_its_bootstrap_broker(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.brokers = []string{"s1:9092", "s2:9092"}
		w.start(Start{})
		w.source.change(func() { w.source.brokers = []string{"s2:9092"} })
		w.source.write("orders", 0, "a")
		w.settle()
		w.want(w.values("orders", 0), "[a]")
		w.brokers[0].restart()
		w.brokers[1].restart()
		w.source.write("orders", 0, "b")
		w.settle()
		w.want(w.values("orders", 0), "[a b]")
		w.wantStatus(true)
	})
}

func TestDeleted_topic_stops_and_has_a_way_out(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		audit := w.source.create("audit", 1)
		w.start(Start{Forward: true})
		w.source.change(func() { audit.hidden = true })
		time.Sleep(time.Minute)
		w.wantStatus(false, "audit following null the link's user is not authorized")
		w.source.change(func() { audit.hidden = false; delete(w.source.topics, "audit") })
		time.Sleep(deletionGrace - time.Second)
		w.want(w.state("audit"), "following")
		time.Sleep(4 * time.Second)
		w.wantStatus(false, "audit stopped null the topic was deleted at the source")
		w.want(errors.Is((<-w.produce(1, "audit", 0, record("x"))).err, kerr.PolicyViolation), "true")
		w.source.change(func() { w.source.topics["audit"] = audit }) // the metadata was stale
		w.settle()
		w.wantStatus(true, "audit following")
		w.source.create("audit", 1)
		w.source.write("audit", 0, "new")
		w.settle()
		w.wantStatus(false, "audit stopped null the topic was deleted and re-created")
		w.deleteLocal("audit")
		w.settle()
		w.want(w.values("audit", 0), "[new]")
		testkit.Check(t, w.promote(Promote{}))
	})
}

func TestLink_owns_the_names_that_it_selects(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Interval: "1h"})
		claim := func(names ...string) []string { return w.service().ClaimTopics(t.Context(), names, true) }
		w.source.create("fresh", 1)
		w.source.create("secret", 1).hidden = true
		w.want(claim("orders", "fresh", "mine", "secret", "_unselected"), "[mine secret _unselected]")
		w.want(w.state("fresh"), "following")
		w.source.change(func() { w.source.brokers = nil })
		w.want(claim("mine", "_unselected"), "[_unselected]")
		testkit.Check(t, w.promote(Promote{Force: true}))
		w.want(claim("mine"), "[mine]")
	})
}

func TestForwarding_link_acknowledges_no_write_that_stays_here(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.createLocal("taken")
		w.createLocal("mine")
		w.source.create("taken", 1)
		w.start(Start{Forward: true})
		w.wantError((<-w.produce(1, "taken", 0, record("x"))).err, "cannot forward writes to topic taken")
		w.want(<-w.produce(1, "mine", 0, record("x")), "{0 <nil>}")
		w.want(w.service().ClaimTopics(t.Context(), []string{"auto"}, true), "[]")
		w.source.change(func() { w.source.autoCreate = true })
		w.want(w.service().ClaimTopics(t.Context(), []string{"explicit"}, false), "[explicit]")
		w.want(w.service().ClaimTopics(t.Context(), []string{"auto"}, true), "[]")
		w.want(w.state("auto"), "following")
		testkit.Check(t, w.update(Update{Exclude: &[]string{"taken"}}))
		w.want(<-w.produce(1, "taken", 0, record("x")), "{0 <nil>}")
	})
}

func TestLink_to_itself_is_rejected(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.createLocal("orders")
		w.source.clusterID = w.Image().ClusterID
		a := Start{From: []string{"s1"}}
		id := w.source.topics["orders"].id
		w.source.topics["orders"].id = w.Image().Topic("orders").ID
		w.wantError(w.service().Start(t.Context(), "prod", a), "is this cluster itself")
		w.wantError(w.service().Keep(t.Context(), "prod", a), "is this cluster itself")
		w.source.topics["orders"].id = id // two clusters can share an ID
		w.deleteLocal("orders")
		w.start(a)
		w.wantStatus(true, "orders following")
	})
}

func TestACLs_and_quotas_are_reconciled(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.acls, w.source.users = []string{"User:a", "User:b"}, []string{"bob", "alice"}
		w.source.quotas = map[string]float64{"producer_byte_rate": 100, "consumer_byte_rate": 200}
		w.start(Start{})
		copied := func() string {
			var all []string
			for a := range w.Image().ACLs(metadata.ACLFilter{ResourceType: 1, PatternType: 1, Operation: 1, Permission: 1}) {
				all = append(all, a.Principal)
			}
			slices.Sort(all)
			for _, q := range w.Image().MatchingQuotas(nil, false) {
				all = append(all, fmt.Sprint(q.Values))
			}
			return strings.Join(all, " ")
		}
		w.want(copied(), "User:a User:b map[consumer_byte_rate:200 producer_byte_rate:100]")
		w.wantStatus(true, "users alice, bob")
		w.source.change(func() {
			w.source.acls, w.source.quotas = []string{"User:b"}, map[string]float64{"producer_byte_rate": 5}
		})
		w.settle()
		w.want(copied(), "User:b map[producer_byte_rate:5]")
		w.source.change(func() { w.source.acls, w.source.denyCluster = nil, true })
		w.settle()
		w.want(copied(), "User:b map[producer_byte_rate:5]")
		w.wantStatus(false, "acls the link's user is not authorized", "settings ok")
		testkit.Check(t, w.update(Update{NoACLs: new(true)}))
		w.wantStatus(true, "users \n")
	})
}

// compact removes the batches at some offsets of a partition, as the cleaner does.
func (s *fakeSource) compact(topic string, offsets ...int64) {
	s.change(func() {
		p := s.topics[topic].partitions[0]
		removed := func(b storedBatch) bool { return slices.Contains(offsets, b.BaseOffset) }
		p.log = slices.DeleteFunc(slices.Clone(p.log), removed)
	})
}

func compactedTopic(w *world) {
	w.source.create("keys", 1).own = map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "20000"}
	w.source.write("keys", 0, "deleted")
}

func TestCompacted_mirror_is_copied_again_if_it_lagged_for_too_long(t *testing.T) {
	for lag, want := range map[time.Duration]string{10 * time.Second: "[deleted kept]", 30 * time.Second: "[kept]"} {
		inWorld(t, func(t *testing.T, w *world) {
			compactedTopic(w)
			w.start(Start{})
			time.Sleep(time.Minute)
			w.source.change(func() { w.source.fetchesStall = true }) // it responds, and the mirror makes no progress
			w.source.write("keys", 0, "tombstone", "kept")
			time.Sleep(lag)
			w.source.compact("keys", 0, 1)
			w.source.change(func() { w.source.fetchesStall = false })
			w.settle()
			w.want(w.values("keys", 0), want)
			w.wantStatus(true, "keys following 0")
		})
	}
}

func TestCompacted_mirror_that_is_copied_too_slowly_is_unverified(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		compactedTopic(w)
		w.source.write("keys", 0, slices.Repeat([]string{strings.Repeat("x", 1000)}, 20)...)
		w.source.write("keys", 0, "tombstone", "kept")
		w.start(Start{Rate: "1KiB"})
		w.source.compact("keys", 0, 21)
		w.wantStatus(true, "keys following 2")
		time.Sleep(time.Minute)
		w.wantStatus(false, "keys unverified 0 ", "deleted keys may remain")
		w.wantError(w.promote(Promote{}), "topic keys is unverified: ", "deleted keys may remain")
		testkit.Check(t, w.update(Update{Rate: new("")}))
		w.settle()
		w.wantStatus(false, "keys unverified")
		testkit.Check(t, w.service().Resume(t.Context(), "prod"))
		w.settle()
		w.wantStatus(true, "keys following 0")
		w.want(slices.Contains(w.values("keys", 0), "deleted"), "false")
	})
}

func TestRetention_overtakes_a_paused_mirror(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a")
		w.start(Start{})
		testkit.Check(t, w.service().Pause(t.Context(), "prod"))
		w.settle()
		w.source.write("orders", 0, "b", "c", "d")
		w.source.change(func() { w.source.topics["orders"].partitions[0].start = 3 })
		w.settle()
		w.wantStatus(true, "link paused", "orders paused 3")
		w.want(w.brokers[0].service.Load().Measures(), "[{prod orders paused false false 0 0 0}]")
		testkit.Check(t, w.service().Resume(t.Context(), "prod"))
		w.settle()
		w.wantStatus(true, "the source deleted offsets 1 to 2 before they were mirrored")
		w.want(w.values("orders", 0), "[d]")
	})
}

func TestMeasures_show_lag_and_a_problem_clears(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		w.source.change(func() { w.source.fetchesStall = true })
		w.source.write("orders", 0, "a", "b")
		w.source.write("orders", 1, "c")
		time.Sleep(time.Minute)
		first, second := w.brokers[0].service.Load().Measures()[0], w.service().Measures()[0]
		w.want(fmt.Sprint(first.State, "/", second.State, first.RecordsBehind+second.RecordsBehind, first.Leads,
			int(first.SecondsBehind)/10), "following/3 true 6")
		w.source.change(func() { w.source.brokers = nil })
		w.settle()
		w.wantStatus(false, "settings not checked", "topics dial tcp", "orders following null dial tcp")
		w.want(len(w.Image().LinkNotes("prod", problemNote)), "2")
		w.source.change(func() { w.source.brokers, w.source.fetchesStall = []string{"s1:9092"}, false })
		time.Sleep(2 * maxBackoff)
		w.wantStatus(true, "settings ok")
	})
}

func TestNo_topic_is_mirrored_before_all_brokers_confirm(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.brokers[1].stop()
		w.start(Start{})
		w.wantStatus(false, "topics ", "broker 2")
		w.want(w.service().HoldsJoin("billing"), "true")
		w.want(w.service().ClaimTopics(t.Context(), []string{"orders"}, true), "[]")
		w.brokers[1].start()
		w.settle()
		w.want(w.state("orders"), string(metadata.Following))
	})
}
