package kbroker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestEachScenarioNamesItsSubtestsAndStartsEachWithTheSameData(t *testing.T) {
	kafka := Start(t)
	kafka.ProduceText(t, "orders", "setup")
	var ran []string
	kafka.EachScenario(t, func(t *testing.T) {
		kafka.ProduceText(t, "orders", "a", "b")
		_, subtest, _ := strings.Cut(t.Name(), "/")
		state := kafka.Scenarios(t)[0]
		last := kafka.Records(t, "orders", 3)[2].Offset
		ran = append(ran, fmt.Sprintln(subtest, state.Name, len(state.Evidence), last, len(kafka.Warnings(t))))
	})
	want := []string{"redelivery redelivery 0 2 0\n", "rebalance rebalance 0 2 0\n", "offset-gaps offset-gaps 2 3 0\n",
		"late-partition late-partition 0 2 0\n"}
	if !slices.Equal(ran, want) {
		t.Errorf("ran %q, want %q", ran, want)
	}
}

func TestTheScenarioOfTheRunAppliesToEachTestThatDoesNotOptOut(t *testing.T) {
	t.Setenv("KBROKER_SCENARIO", OffsetGaps)
	before := run.effective
	for _, want := range []int64{2, 1} {
		t.Run("", func(t *testing.T) {
			kafka := Start(t)
			if want == 1 {
				kafka.NoScenario(t)
				kafka.Clean(t)
			}
			kafka.ProduceText(t, "orders", "a", "b")
			if got := kafka.Records(t, "orders", 2)[1].Offset; got != want {
				t.Errorf("offset %d, want %d", got, want)
			}
		})
	}
	if got := run.effective - before; got != 1 {
		t.Errorf("%d scenarios took effect", got)
	}
}
