package clusterlink

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestUpdate_starts_the_next_wave_only_with_a_new_mirror(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create("audit", 1)
		w.start(Start{Topics: []string{"orders", "audit"}})
		testkit.Check(t, w.promote(Promote{}))
		w.deleteLocal("orders")
		for _, u := range []Update{{Exclude: &[]string{"other"}}, {Topics: &[]string{"orders"}},
			{Exclude: &[]string{"orders"}}, {Exclude: &[]string{}}, {Topics: &[]string{"orders", "stock"}}} {
			testkit.Check(t, w.update(u))
			testkit.Check(t, w.promote(Promote{AcceptLoss: true})) // it promotes nothing, so the wave keeps its patterns
			expect.Equal(t, "syncs rights after "+asJSON(u), w.syncsRights(), false)
			w.want(w.Image().MirrorTopics("prod"), "[audit]")
		}

		w.source.create("stock", 1)
		expect.Equal(t, "syncs rights with a new mirror", w.syncsRights(), true)
		w.wantStatus(true, "stock following", "orders following")
	})
}

func TestWave_ends_when_its_last_mirror_is_deleted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Topics: []string{"orders"}})
		testkit.Check(t, w.promote(Promote{}))
		w.source.create("audit", 1)
		w.source.create("stock", 1)
		testkit.Check(t, w.update(Update{Topics: &[]string{".*"}}))
		testkit.Check(t, w.promote(Promote{Topics: []string{"audit"}}))
		testkit.Check(t, w.update(Update{Exclude: &[]string{"stock"}}))
		w.deleteLocal("stock")
		w.settle()
		w.deleteLocal("audit")
		w.settle()
		w.want(w.Image().MirrorTopics("prod"), "[orders]")
	})
}

func TestTopic_that_appears_after_the_promotion_is_not_left_behind(t *testing.T) {
	for name, c := range map[string]struct {
		topic   string
		prepare func(w *world)
	}{
		"new":                         {"new", func(*world) {}},
		"also created here":           {"new", func(w *world) { w.createLocal("new") }},
		"re-created":                  {"audit", func(*world) {}},
		"re-created and deleted here": {"audit", func(w *world) { w.deleteLocal("audit") }},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.source.create("audit", 1)
				w.start(Start{Interval: "1h"})
				testkit.Check(t, w.promote(Promote{}))
				c.prepare(w)
				w.source.create(c.topic, 1)
				w.wantStatus(true)

				w.source.write(c.topic, 0, "x")
				w.wantStatus(false, c.topic+" not copied it has records at the source")
				w.wantError(w.promote(Promote{}), "topic "+c.topic+" is not mirrored")
				w.wantError(w.stopLink(Stop{}), "topic "+c.topic+" is not copied", "another link", "--accept-loss")
				testkit.Check(t, w.update(Update{Exclude: &[]string{c.topic}}))
				w.wantStatus(true)
				testkit.Check(t, w.stopLink(Stop{}))
			})
		})
	}
}

func TestAdvice_to_exclude_a_topic_names_the_exclusions_to_repeat(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const reminder = "repeat the current ones: tmp.*"
		w.source.create("_other", 1)
		w.start(Start{Exclude: []string{"tmp.*"}})
		w.wantError(w.promote(Promote{}), "underscore: _other", "doesn't match _schemas", reminder)
		testkit.Check(t, w.update(Update{Exclude: &[]string{"tmp.*", "_other"}}))
		testkit.Check(t, w.promote(Promote{}))

		w.source.create("new", 1)
		w.source.write("new", 0, "x")
		w.wantStatus(false, "new not copied", reminder+", _other")
	})
}

func TestTopics_that_are_not_late(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create("deleted", 1)
		w.source.write("deleted", 0, "x")
		w.start(Start{})
		testkit.Check(t, w.promote(Promote{}))
		w.deleteLocal("deleted")
		for _, topic := range []string{schemasTopic, "_unselected", "expired", "copied"} {
			w.source.create(topic, 1)
			w.source.write(topic, 0, "x")
		}
		w.source.change(func() { w.source.topics["expired"].partitions[0].start = 1 })
		testkit.Check(t, w.service().Start(t.Context(), "second", Start{From: []string{"s1"}, Topics: []string{"copied"},
			Exclude: []string{schemasTopic}}))
		w.wantStatus(true)
		testkit.Must(w.service().Stop(t.Context(), "second", Stop{}))
		testkit.Check(t, w.stopLink(Stop{}))
	})
}

// asFormatVersion17 leaves the notes of a wave as that version wrote them.
func (w *world) asFormatVersion17(wave string) {
	notes := map[string]string{waveNote: wave}
	for topic := range w.Image().LinkNotes("prod", promotedNote) {
		notes[promotedNote+topic] = ""
	}
	testkit.Must(w.Do(w.t.Context(), metadata.SetLinkNotes{Link: "prod", Notes: notes}))
}

func TestWave_of_format_version_17_only_names_the_absent_topics(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		testkit.Check(t, w.promote(Promote{}))
		w.asFormatVersion17("[null,null]")
		w.source.create("new", 1)
		w.source.write("new", 0, "x")
		testkit.Check(t, w.promote(Promote{}))
		w.settle()
		w.wantStatus(true, "only at the source: new\n")
		testkit.Check(t, w.stopLink(Stop{}))
	})
}

func TestWave_that_format_version_17_has_started_gets_its_mirrors(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		testkit.Check(t, w.promote(Promote{}))
		w.asFormatVersion17("started")
		w.settle()
		w.source.create("new", 1)
		w.settle()
		w.wantStatus(true, "new following")
	})
}

func TestResume_starts_over_after_a_drill(t *testing.T) {
	for _, withSchemas := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			if withSchemas {
				w.source.create(schemasTopic, 1)
			}
			w.source.create("audit", 1)
			w.source.write("orders", 0, "a", "b")
			w.source.commit("billing", "orders", 0, 1)
			w.start(Start{Interval: "1h"})
			w.want(w.joins("billing", time.Second), "true")
			testkit.Check(t, w.promote(Promote{}))
			w.deleteLocal("orders")
			testkit.Check(t, w.resume())
			w.wantStatus(true, "billing moved")
			w.want(w.state("orders"), "")

			w.deleteLocal("audit")
			w.source.commit("billing", "orders", 0, 2)
			w.wantStatus(false, "topics all promoted topics were deleted", "follow resume prod", "follow stop prod")
			testkit.Check(t, w.resume())
			w.settle()
			w.wantStatus(true, "orders following 0", "audit following", "acls ok")
			w.want(w.joins("billing", time.Second), "true")
			w.want(w.offsets("billing"), "map[orders-0:2]")
		})
	}
}

func TestLink_for_schemas_alone_is_healthy_after_its_promotion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create(schemasTopic, 1)
		w.start(Start{Topics: []string{schemasTopic}})
		testkit.Check(t, w.promote(Promote{}))
		w.wantStatus(true, "_schemas promoted")
	})
}
