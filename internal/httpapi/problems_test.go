package httpapi

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestExplainProblems_lists_causes_first_and_each_with_a_remedy(t *testing.T) {
	want := []ProblemKind{ProblemNoController, ProblemDamaged, ProblemMissing, ProblemFullDisk, ProblemOffline,
		ProblemUnderReplicated, "of-a-later-version", ProblemUnchecked}
	var reported []Problem
	for _, kind := range slices.Backward(want) {
		reported = append(reported, Problemf(kind, "a cause"))
	}

	var got []ProblemKind
	for _, p := range ExplainProblems(reported) {
		got = append(got, p.Kind)
		if p.Remedy == "" {
			t.Errorf("%q has no remedy", p.Kind)
		}
	}
	expect.Equal(t, "order of the problems", got, want)
}

func TestExplainProblems_goes_by_the_kind_and_not_by_the_words(t *testing.T) {
	var sent, received ClusterStatus
	sent.AddProblems(
		Problemf("of-a-later-version", "the host stalled-1 has no controller"),
		Problem{Kind: ProblemOffline, Cause: "t-0 is offline", Remedy: "start broker 2"},
		Problemf(ProblemNoController, "other words"))
	testkit.Check(t, json.Unmarshal(testkit.Must(json.Marshal(sent)), &received))

	expect.Equal(t, "text for people", received.Problems[1], "t-0 is offline. To resolve this: start broker 2")
	expect.Equal(t, "explained problems", ExplainProblems(received.ProblemDetails), []Problem{
		{ProblemNoController, "other words", NoControllerRemedy},
		{ProblemOffline, "t-0 is offline", "start broker 2"},
		{"of-a-later-version", "the host stalled-1 has no controller", "run kbroker cluster status for details"},
	})
}
