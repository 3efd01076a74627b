package journal

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestLatestFirst_merges_both_buffers(t *testing.T) {
	j := New()
	for _, e := range []*entry{commit("billing", 0, 0), heartbeat(), commit("shipping", 1, 16)} {
		j.add(e)
	}
	entries, err := j.LatestFirst(Filter{Group: "billing"}, View{})
	testkit.Check(t, err)
	var got []string
	for e := range entries {
		got = append(got, fmt.Sprintln(e.Number, e.Show(0).API, e.Rows()[0].Group, e.Frequent, e.Matches(), e.Failed()))
	}
	want := []string{"3 OffsetCommit shipping false false true\n", "2 Heartbeat billing true true false\n",
		"1 OffsetCommit billing false true false\n"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
