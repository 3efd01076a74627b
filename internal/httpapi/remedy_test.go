package httpapi

import (
	"slices"
	"testing"
)

func TestExplainProblems_lists_causes_first_and_each_with_a_remedy(t *testing.T) {
	want := []string{
		"there is no controller",
		"stalled-0 is damaged on broker 1 (offsets 1..2)",
		"broker 3 is missing",
		"the disk of broker 1 is full",
		"3 partitions are offline",
		"3 partitions are under-replicated",
		"something that a later version reports",
		"it is unknown whether broker 2 has damaged replicas: broker 2 is down or doesn't respond",
	}
	reported := slices.Clone(want)
	slices.Reverse(reported)

	var got []string
	for _, p := range ExplainProblems(reported) {
		got = append(got, p.Cause)
		if p.Remedy == "" {
			t.Errorf("%q has no remedy", p.Cause)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("order of the problems:\n got %q\nwant %q", got, want)
	}
}
