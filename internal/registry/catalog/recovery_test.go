package catalog

import (
	"math"
	"slices"
	"testing"
)

func (f *fixture) addAfter(recovery Recovery, subject, text string, more ...string) any {
	f.t.Helper()
	return f.registerWith(Change{Subject: subject, Draft: draftOf(text, more...), Recovery: recovery})
}

func TestRecovery_skips_IDs_once_in_all_contexts(t *testing.T) {
	f, restore := newFixture(t), Recovery{ID: "restore", Random: 500}
	f.want(f.add("a", v1), "a/1#1")
	f.want(f.addAfter(restore, "b", v1), "b/1#1")
	f.want(f.addAfter(restore, "a", v2), "a/2#10502")
	f.want(f.addAfter(restore, "a", v3), "a/3#10503")
	f.want(f.addAfter(restore, ":.x:a", v1), ":.x:a/1#10502")

	f.Catalog = FromRecords(f.log)
	f.want(f.addAfter(restore, "c", `"int"`), "c/1#10504")
	f.want(f.addAfter(Recovery{ID: "rollback"}, "d", `"long"`), "d/1#20505")
}

func TestRecovery_lets_lost_schemas_be_imported_with_their_IDs(t *testing.T) {
	f, restore := newFixture(t), Recovery{ID: "restore"}
	f.mode("lost", Import, false)
	f.want(f.addAfter(restore, "lost", v1, `"id":7`), "lost/1#7")
	f.want(f.addAfter(restore, "a", v2), "a/1#10008")
	f.want(f.addAfter(restore, "lost", v3, `"id":8`), "lost/2#8")
}

func TestRecovery_skips_from_the_lowest_allowed_ID_and_stays_in_range(t *testing.T) {
	f := newFixture(t)
	f.want(f.registerWith(Change{Subject: "a", Draft: draftOf(v1), MinID: 1e9, Recovery: Recovery{ID: "first"}}),
		"a/1#1000010001")
	f.want(f.append(ReserveIDs(math.MaxInt32-5)), nil)
	f.want(f.addAfter(Recovery{ID: "second", Random: math.MaxUint32}, "a", v2), "a/2#2147483647")
	f.want(f.addAfter(Recovery{ID: "third"}, "a", v3), NotPermitted)
}

// rollBack returns a fixture that has only the first records of f.
func (f *fixture) rollBack(records int) *fixture {
	log := slices.Clone(f.log[:records])
	return &fixture{Catalog: FromRecords(log), t: f.t, log: log}
}

func (f *fixture) reinstateFrom(other *fixture) (versions int, reusedIDs []int32) {
	f.t.Helper()
	missing, reusedIDs := f.Missing(other.Catalog)
	_, err := f.change(Change{Kind: Reinstate, Records: missing})
	f.want(err, nil)
	return len(missing), reusedIDs
}

func TestReinstate_keeps_the_versions_of_both_histories(t *testing.T) {
	before := newFixture(t)
	before.add("a", v1)
	before.add("a", v2)
	before.add("outer", outer, refersTo("a", 2))
	before.add(":.x:gone", v1)
	before.drop(":.x:gone", 1, false)
	f := before.rollBack(1)
	f.want(f.addAfter(Recovery{ID: "rollback"}, "a", v3), "a/2#10002")
	f.want(before.CoveredBy(f.log), false)

	for _, want := range []int{3, 0} {
		versions, reusedIDs := f.reinstateFrom(before)
		f.want(versions, want)
		f.want(reusedIDs, []int32{})
	}
	f.want(before.CoveredBy(f.log), true)
	f.want(f.latest("a").ID, 10002)
	f.want(f.latest("a.rolled-back-2").ID, 2)
	f.want(f.latest("outer").References[0].Subject, "a.rolled-back-2")
	f.want(one(f.Version(":.x:gone", 1, All)), ":.x:gone/1#1")
	f.want(one(f.Version(":.x:gone", 1, Live)), SubjectNotFound)
}

func TestReinstate_reports_an_ID_that_was_reused(t *testing.T) {
	before := newFixture(t)
	before.add("a", v1)
	f := before.rollBack(0)
	f.add("b", v2)
	versions, reusedIDs := f.reinstateFrom(before)
	f.want(versions, 0)
	f.want(reusedIDs, []int32{1})
	f.want(before.CoveredBy(f.log), false)
}

func TestCoveredBy_accepts_a_permanent_deletion(t *testing.T) {
	f := newFixture(t)
	f.add("a", v1)
	older := f.rollBack(1)
	f.purge("a", 1)
	f.want(older.CoveredBy(f.log), true)
}
