package httpapi

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestExplainProblems_lists_an_older_brokers_causes_first_and_each_with_a_remedy(t *testing.T) {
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
	reported := ClusterStatus{Problems: slices.Clone(want)}
	slices.Reverse(reported.Problems)
	reported.InferKinds()

	var got []string
	for _, p := range ExplainProblems(reported.ProblemDetails) {
		got = append(got, p.Cause)
		if p.Remedy == "" {
			t.Errorf("%q has no remedy", p.Cause)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("order of the problems:\n got %q\nwant %q", got, want)
	}
}

func TestExplainProblems_goes_by_the_kind_and_not_by_the_words(t *testing.T) {
	var sent, received ClusterStatus
	sent.AddProblems(
		Problemf("of-a-later-version", "the host stalled-1 has no controller"),
		Problem{Kind: ProblemOffline, Cause: "t-0 is offline", Remedy: "start broker 2"},
		Problemf(ProblemNoController, "other words"))
	testkit.Check(t, json.Unmarshal(testkit.Must(json.Marshal(sent)), &received))
	received.InferKinds()

	expect.Equal(t, "text for older versions", received.Problems[1], "t-0 is offline. To resolve this: start broker 2")
	expect.Equal(t, "explained problems", ExplainProblems(received.ProblemDetails), []Problem{
		{ProblemNoController, "other words", NoControllerRemedy},
		{ProblemOffline, "t-0 is offline", "start broker 2"},
		{"of-a-later-version", "the host stalled-1 has no controller", "run kbroker cluster status for details"},
	})
}
