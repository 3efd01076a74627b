package clusterlink

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// syncsRights reports whether the link copies a new ACL and a new quota of the source.
func (w *world) syncsRights() bool {
	count := func() int { return len(w.Image().LinkNotes("prod", aclNote)) }
	before, requests := count(), w.source.count(kmsg.DescribeClientQuotas)
	w.source.change(func() { w.source.acls = append(w.source.acls, "User:"+asJSON(len(w.source.acls))) })
	w.settle()
	acls, quotas := count() > before, w.source.count(kmsg.DescribeClientQuotas) > requests
	expect.Equal(w.t, "quotas are synced like ACLs", quotas, acls)
	return acls
}

func (w *world) setWaveNote(text string) {
	testkit.Must(w.Do(w.t.Context(), metadata.SetLinkNotes{Link: "prod", Notes: map[string]string{waveNote: text}}))
}

func TestPromote_of_all_topics_ends_the_sync_of_rights_and_topics(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create("audit", 1)
		w.start(Start{Forward: true})
		testkit.Check(t, w.promote(Promote{Topics: []string{"audit"}}))
		expect.Equal(t, "syncs rights while a mirror is left", w.syncsRights(), true)
		testkit.Check(t, w.promote(Promote{Topics: []string{"orders"}}))
		w.deleteLocal("orders")
		w.deleteLocal("audit")
		w.source.create("new", 1)
		w.brokers[0].restart()
		expect.Equal(t, "syncs rights after the promotion", w.syncsRights(), false)
		w.wantStatus(false, "acls not synced", "creates no mirrors", "only at the source: audit, new, orders\n")

		testkit.Check(t, w.promote(Promote{}))
		testkit.Check(t, w.update(Update{Rate: new("1MiB")}))
		w.want(w.service().ClaimTopics(t.Context(), []string{"orders"}, true), "[orders]")
		w.createLocal("orders")
		expect.Equal(t, "syncs rights after further commands", w.syncsRights(), false)
		w.want(w.Image().MirrorTopics("prod"), "[]")
		w.wantStatus(false, "only at the source: audit, new\n")
		w.want(<-w.produce(1, "orders", 0, record("x")), "{0 <nil>}")
	})
}

func TestPromote_completes_the_wave_although_its_command_was_interrupted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Interval: "1h"})
		spec, _ := w.Image().Link("prod")
		l := w.service().newLink(t.Context(), spec)
		defer l.stop()
		testkit.Check(t, l.startPromotion(t.Context(), Promote{}, testkit.Must(Promote{}.promotion(spec, time.Now()))))
		time.Sleep(2 * DefaultQuiet)
		w.deleteLocal("orders")
		w.brokers[0].restart()
		w.settle()
		w.wantStatus(false, "only at the source: orders\n")
	})
}

func TestUpdate_of_the_selection_starts_the_next_wave(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create("audit", 1)
		w.start(Start{Topics: []string{"orders"}})
		testkit.Check(t, w.promote(Promote{}))
		testkit.Check(t, w.update(Update{Topics: &[]string{"orders", "audit", "stock"}}))
		w.wantStatus(false, "audit following", "acls ok")
		expect.Equal(t, "syncs rights in the second wave", w.syncsRights(), true)
		w.source.create("stock", 1)
		testkit.Check(t, w.promote(Promote{}))
		expect.Equal(t, "syncs rights after the second wave", w.syncsRights(), false)
	})
}

func TestWave_is_not_completed_by_writes(t *testing.T) {
	for _, first := range [][]string{nil, {"audit"}} {
		inWorld(t, func(t *testing.T, w *world) {
			w.source.create("audit", 1)
			w.start(Start{Writable: true})
			if first != nil {
				testkit.Check(t, w.promote(Promote{Topics: first}))
			}
			w.want(<-w.produce(1, "audit", 0, record("x")), "{0 <nil>}")
			w.want(<-w.produce(1, "orders", 0, record("x")), "{0 <nil>}")
			expect.Equal(t, "syncs rights after the writes", w.syncsRights(), true)
			w.source.create("new", 1)
			w.settle()
			w.wantStatus(true, "new following")

			w.want(<-w.produce(1, "new", 0, record("x")), "{0 <nil>}")
			testkit.Check(t, w.promote(Promote{}))
			expect.Equal(t, "syncs rights after promote", w.syncsRights(), false)
		})
	}
}

func TestWave_stays_open_for_a_topic_that_is_deleted_to_be_mirrored_again(t *testing.T) {
	for name, obstruct := range map[string]func(w *world){
		"a local topic": func(w *world) {
			w.createLocal("audit")
			w.source.create("audit", 1)
		},
		"a stopped mirror": func(w *world) {
			w.source.create("audit", 1)
			w.settle()
			w.source.create("audit", 1)
		},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.start(Start{})
			obstruct(w)
			testkit.Check(t, w.promote(Promote{Topics: []string{"orders"}}))
			w.settle()
			w.deleteLocal("audit")
			w.settle()
			expect.Equal(t, "state after deleting "+name, w.state("audit"), metadata.Following)
		})
	}
}

func TestWave_that_an_older_version_has_promoted_is_complete(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		testkit.Check(t, w.promote(Promote{}))
		w.setWaveNote("")
		w.settle()
		w.deleteLocal("orders")
		expect.Equal(t, "syncs rights", w.syncsRights(), false)
		w.wantStatus(false, "only at the source: orders\n")
	})
}

// restore restarts the brokers with the links of a restored backup. It returns a function that fails if the source has
// been contacted since.
func (w *world) restore() (wantNoContact func()) {
	for _, b := range w.brokers {
		b.stop()
	}
	testkit.Must(w.Do(w.t.Context(), metadatatest.Records(w.Image().RestoredLinkRecords()...)))
	connections := func() (n int) {
		w.source.change(func() { n = len(w.source.conns) })
		return n
	}
	before := connections()
	for _, b := range w.brokers {
		b.start()
	}
	w.settle()
	return func() {
		w.t.Helper()
		expect.Equal(w.t, "new connections to the source", connections()-before, 0)
	}
}

func TestRestoredLink_does_not_contact_its_source_until_it_is_resumed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ctx, settings := t.Context(), Start{From: []string{"s1:9092"}, Interval: "1s", Forward: true}
		w.source.create("audit", 1)
		w.source.write("orders", 0, "a", "b")
		w.source.commit("billing", "orders", 0, 1).members = 1
		w.source.commit("drill", "orders", 0, 1)
		w.start(settings)
		testkit.Check(t, w.promote(Promote{Topics: []string{"audit"}}))
		wantNoContact := w.restore()
		w.source.write("orders", 0, "c")
		w.source.commit("billing", "orders", 0, 2)

		s := w.service()
		w.wantStatus(false, "link paused", "orders paused", "groups not checked", "billing not checked\n",
			"'kbroker follow resume prod'", "'kbroker follow stop prod'")
		expect.Equal(t, "holds a join", s.HoldsJoin("billing"), false)
		expect.Equal(t, "offsets are current", s.RefreshOffsets(ctx, []string{"billing"}), true)
		w.commitHere("drill", 2)
		w.want(s.ClaimTopics(ctx, []string{"new"}, true), "[new]")
		_, local := s.CreateAtSources(ctx, []metadata.NewTopic{{Name: "new"}})
		expect.Equal(t, "topics to create here", len(local), 1)
		expect.Equal(t, "a write fails", (<-w.produce(1, "orders", 0, record("x"))).err != nil, true)
		w.wantError(s.Recover(ctx, "prod"), "restored from a backup")
		w.wantError(w.promote(Promote{}), "'kbroker follow stop prod'")
		testkit.Check(t, s.Start(ctx, "prod", settings))
		settings.Rate = "1MiB"
		testkit.Check(t, s.Keep(ctx, "prod", settings))
		testkit.Check(t, w.update(Update{Properties: &map[string]string{"client.rack": "a"}}))
		w.wantError(w.update(Update{From: &[]string{"typo"}}), "connection refused")
		testkit.Check(t, s.Pause(ctx, "prod"))
		w.settle()
		wantNoContact()
		w.want(w.offsets("billing"), "map[orders-0:1]")

		testkit.Check(t, s.Resume(ctx, "prod"))
		w.settle()
		w.want(w.values("orders", 0), "[a b c]")
		w.want([]any{w.offsets("billing"), w.offsets("drill")}, "[map[orders-0:2] map[orders-0:2]]")
		expect.Equal(t, "notes", len(w.status().Notes), 0)
		testkit.Check(t, s.Pause(ctx, "prod"))
		w.settle()
		expect.Equal(t, "an ordinary pause holds a join", w.joins("billing", time.Second), false)
	})
}

func TestRestoredLink_becomes_writable_without_its_source(t *testing.T) {
	for _, end := range []func(w *world){
		func(w *world) {
			w.want(testkit.Must(w.service().Stop(w.t.Context(), "prod", Stop{})).NotCompared, "[orders]")
		},
		func(w *world) { testkit.Check(w.t, w.promote(Promote{Force: true})) },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.source.write("orders", 0, "a")
			w.start(Start{Forward: true})
			wantNoContact := w.restore()
			end(w)
			w.settle()
			w.want(<-w.produce(1, "orders", 0, record("x")), "{1 <nil>}")
			wantNoContact()
		})
	}
}

func TestRestoredLink_abandons_the_promotion_that_was_waiting(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		promoted := background(func() error { return w.promote(Promote{}) })
		time.Sleep(time.Second)
		wantNoContact := w.restore()
		w.wantError(promoted(), "restored from a backup")
		w.want(w.state("orders"), "following")
		wantNoContact()
	})
}

func TestSource_of_a_restored_link_opens_no_connection(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.service().newSource(metadata.Link{From: []string{"s1:9092"}, Restored: true})
		_, err := s.dial(t.Context(), "s1:9092")
		expect.ErrorIs(t, "dial", err, errRestored)
		_, err = s.topics(t.Context(), nil)
		expect.ErrorIs(t, "request", err, errRestored)
		expect.Equal(t, "is retried", kerr.IsRetriable(err), false)
	})
}
