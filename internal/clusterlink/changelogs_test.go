package clusterlink

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const countsChangelog = "app-counts-changelog"

// withLaggingChangelog runs a test in which the input of the group app is mirrored, but not the end of its changelog.
func withLaggingChangelog(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create(countsChangelog, 1)
		w.source.write("orders", 0, "a", "b")
		w.source.write(countsChangelog, 0, "1")
		w.source.commit("app", "orders", 0, 2)
		w.source.commit("billing", "orders", 0, 2)
		w.start(Start{})
		w.source.change(func() { w.source.fetchesStall = true })
		w.source.write(countsChangelog, 0, "2")
		test(t, w)
	})
}

func TestHoldsJoin_waits_for_the_changelogs_of_the_group(t *testing.T) {
	withLaggingChangelog(t, func(t *testing.T, w *world) {
		expect.Equal(t, "a group without changelogs joins", w.joins("billing", time.Second), true)
		expect.Equal(t, "joins while the changelog lags", w.joins("app", time.Minute), false)
		w.wantStatus(true, "app waiting: the mirror of the changelog app-counts-changelog-0 has not reached offset 2")

		w.brokers[1].restart()
		testkit.Check(t, w.service().Pause(t.Context(), "prod"))
		expect.Equal(t, "joins after a restart and a pause", w.joins("app", time.Minute), false)
		w.wantStatus(true, "run 'kbroker follow resume prod'")

		testkit.Check(t, w.service().Resume(t.Context(), "prod"))
		w.source.change(func() { w.source.fetchesStall = false })
		expect.Equal(t, "joins once it is mirrored", w.joins("app", 5*time.Second), true)
		w.want(w.values(countsChangelog, 0), "[1 2]")
	})
}

func TestHoldsJoin_reads_the_changelog_ends_again_after_the_group_has_run_at_the_source(t *testing.T) {
	withLaggingChangelog(t, func(t *testing.T, w *world) {
		w.joins("app", time.Second)
		w.source.write(countsChangelog, 0, "3")
		w.joins("app", time.Second)
		w.wantStatus(true, "has not reached offset 2")

		w.source.change(func() { w.source.groups["app"].members = 1 })
		w.joins("app", time.Second)
		w.source.change(func() { w.source.groups["app"].members = 0 })
		w.joins("app", time.Second)
		w.wantStatus(true, "has not reached offset 3")
	})
}

func TestHoldsJoin_ignores_stopped_and_promoted_changelogs(t *testing.T) {
	for name, end := range map[string]func(*world) error{
		"stopped":  func(w *world) error { return w.update(Update{Exclude: &[]string{countsChangelog}}) },
		"promoted": func(w *world) error { return w.promote(Promote{Topics: []string{countsChangelog}, Force: true}) },
	} {
		withLaggingChangelog(t, func(t *testing.T, w *world) {
			expect.Equal(t, "joins before the changelog is "+name, w.joins("app", time.Second), false)
			testkit.Check(t, end(w))
			expect.Equal(t, "joins once the changelog is "+name, w.joins("app", time.Second), true)
		})
	}
}

func TestChangelogEnds_waits_for_the_lowest_end_that_the_source_has_reported(t *testing.T) {
	ends := changelogEnds{}
	for _, step := range []struct {
		name          string
		source, local listed
		waits         bool
	}{
		{"the source's end is unknown", listed{err: errRefused}, listed{offset: 9}, true},
		{"behind", listed{offset: 5}, listed{offset: 4}, true},
		{"the local end is unknown", listed{offset: 5}, listed{offset: 5, err: errRefused}, true},
		{"another application writes", listed{offset: 8}, listed{offset: 5}, false},
		{"the source has lost records", listed{offset: 3}, listed{offset: 3}, false},
	} {
		reason := ends.waitsFor(map[partition]listed{ordersZero: step.source}, map[partition]listed{ordersZero: step.local})
		expect.Equal(t, "waits: "+step.name, reason != "", step.waits)
	}
}

func TestIsChangelogOf_matches_the_names_that_Streams_uses(t *testing.T) {
	for topic, want := range map[string]bool{countsChangelog: true, "app-a-b-changelog": true, "app-changelog": false,
		"apple-counts-changelog": false, "app-counts-repartition": false} {
		expect.Equal(t, topic, isChangelogOf("app", topic), want)
	}
}
