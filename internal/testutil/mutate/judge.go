package main

import (
	"slices"
	"time"
)

// test is a top-level test, with what its run without a mutant has shown.
type test struct {
	name      string
	cpu, wall time.Duration
	reached   map[int]bool // by mutant ID
}

// reaches reports whether m can change the result of t.
func (t *test) reaches(m *mutant) bool { return m.constant || t.reached[m.id] }

// outcome is the result of one run of a test.
type outcome int

const (
	passed outcome = iota
	// failed includes crashes, and exceeding the CPU or memory limit.
	failed
	// interrupted means that the wall-clock limit or another process ended the test. The machine's load can cause both.
	interrupted
)

type verdict string

const (
	verdictKilled    verdict = "killed"
	verdictSurvived  verdict = "survived"
	verdictUnreached verdict = "not reached"
	verdictUndecided verdict = "undecided (a test timed out or is flaky)"
)

// judge runs the tests that reach m, in order, until one kills it. run runs a test with a mutant, or without if that is
// nil.
func judge(m *mutant, tests []*test, run func(*test, *mutant) (outcome, error)) (verdict, error) {
	tests = slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return !t.reaches(m) })
	if len(tests) == 0 {
		return verdictUnreached, nil
	}
	kill := []struct {
		mutant *mutant
		want   outcome
	}{{m, failed}, {nil, passed}, {m, failed}}
	result, interruptions := verdictSurvived, 0
nextTest:
	for _, t := range tests {
		for i, step := range kill {
			got, err := run(t, step.mutant)
			if err != nil {
				return "", err
			}
			if got == step.want {
				continue
			}
			if got == interrupted {
				interruptions++
			}
			if interruptions == maxInterruptions {
				return verdictUndecided, nil
			}
			if i > 0 || got == interrupted {
				result = verdictUndecided
			}
			continue nextTest
		}
		return verdictKilled, nil
	}
	return result, nil
}

// maxInterruptions bounds the time spent on a mutant that blocks every test.
const maxInterruptions = 2
