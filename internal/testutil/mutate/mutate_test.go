package main

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

func needUlimit(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("the tool limits its tests with ulimit, which Windows doesn't have")
	}
}

func TestMeasureReportsTheSurvivorsAndIgnoresATestThatAlwaysFails(t *testing.T) {
	needUlimit(t)
	var out strings.Builder
	o := options{sample: 100, seed: 1, parallel: 2, tests: ".", work: t.TempDir(), out: &out}
	killed, tested, err := o.measure(t.Context(), "testdata/sample")
	if err == nil || !strings.Contains(err.Error(), "TestBroken") {
		t.Errorf("the error is %v, want one that names TestBroken", err)
	}
	if killed != 16 || tested != 19 {
		t.Errorf("%d of %d mutants are killed, want 16 of 19", killed, tested)
	}
	got := strings.Split(strings.TrimSpace(regexp.MustCompile(`\S+\.go:\S+ `).ReplaceAllString(out.String(), "")), "\n")
	got = slices.Sorted(slices.Values(got[1:])) // the first line has the cost
	want := []string{"not reached: - to +", "not reached: < to <=", "survived: true to false"}
	if !slices.Equal(got, want) {
		t.Errorf("the survivors are %q, want %q", got, want)
	}
}

func TestOnlyARepeatedFailureOfATestThatOtherwisePassesIsAKill(t *testing.T) {
	for _, c := range []struct {
		name string
		runs []outcome
		want verdict
	}{
		{"the first test kills", []outcome{failed, passed, failed}, verdictKilled},
		{"the second test kills", []outcome{passed, failed, passed, failed}, verdictKilled},
		{"a kill after a timeout", []outcome{interrupted, failed, passed, failed}, verdictKilled},
		{"both pass", []outcome{passed, passed}, verdictSurvived},
		{"a timeout", []outcome{interrupted, passed}, verdictUndecided},
		{"only timeouts", []outcome{interrupted, interrupted}, verdictUndecided},
		{"it also fails without the mutant", []outcome{failed, failed, passed}, verdictUndecided},
		{"it fails only once", []outcome{failed, passed, passed, passed}, verdictUndecided},
	} {
		t.Run(c.name, func(t *testing.T) {
			reached := map[int]bool{1: true}
			tests := []*test{{name: "fast", reached: reached}, {name: "other"}, {name: "slow", reached: reached}}
			var ran []string
			got, err := judge(&mutant{id: 1}, tests, func(t *test, _ *mutant) (outcome, error) {
				ran = append(ran, t.name)
				return c.runs[len(ran)-1], nil
			})
			if got != c.want || err != nil || len(ran) != len(c.runs) || ran[0] != "fast" || slices.Contains(ran, "other") {
				t.Errorf("the verdict is %q, %v after running %v; want %q", got, err, ran, c.want)
			}
		})
	}
}

func TestTheCPULimitIsAFailureAndTheWallClockLimitIsNot(t *testing.T) {
	needUlimit(t)
	for _, c := range []struct {
		script  string
		maxWall time.Duration
		want    outcome
	}{
		{"while :; do :; done", time.Hour, failed},
		{"exec sleep 3600", 100 * time.Millisecond, interrupted},
		{"kill -KILL $$", time.Hour, interrupted},
	} {
		r := &runner{ctx: t.Context(), dir: ".", work: t.TempDir()}
		if err := os.WriteFile(r.binary(nil), fmt.Appendln(nil, "#!/bin/sh\n"+c.script), 0o700); err != nil {
			t.Fatal(err)
		}
		if e, err := r.execute(&mutant{id: 1}, time.Second, c.maxWall, ""); e.outcome != c.want || err != nil {
			t.Errorf("%s: the outcome is %v, %v after %v of CPU time; want %v", c.script, e.outcome, err, e.cpu, c.want)
		}
	}
}
