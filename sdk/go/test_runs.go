package kbroker

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
)

// run describes the tests of this process.
var run struct {
	sync.Mutex
	// exempt holds the names of the running tests that have called NoScenario.
	exempt                         []string
	scenarios, effective, warnings int
}

func isExempt(t testing.TB) bool {
	run.Lock()
	defer run.Unlock()
	return slices.ContainsFunc(run.exempt, func(name string) bool { return strings.HasPrefix(t.Name()+"/", name+"/") })
}

// printSummary prints the last line of a run that has used scenarios, or was meant to.
func printSummary() {
	run.Lock()
	defer run.Unlock()

	count := fmt.Sprintf("kbroker: %d of %d scenarios took effect", run.effective, run.scenarios)
	switch {
	case run.scenarios == 0:
		if scenarioOfRun() != "" {
			fmt.Println(count + "; a test's scenario starts when it calls Clean")
		}
	case run.warnings == 0:
		fmt.Println(count + ". Only your assertions check the result.")
	case run.warnings == 1:
		fmt.Println(count + ", 1 warning")
	default:
		fmt.Printf("%s, %d warnings\n", count, run.warnings)
	}
}

func scenarioOfRun() string { return strings.TrimSpace(os.Getenv("KBROKER_SCENARIO")) }

func failsOnWarnings() bool {
	value := strings.ToLower(strings.TrimSpace(os.Getenv("KBROKER_FAIL_ON_WARNINGS")))
	return !slices.Contains([]string{"", "0", "false", "no", "off"}, value)
}

// beginTest is called when a test has started or reset the broker.
func (k *Kafka) beginTest(t testing.TB) {
	t.Helper()
	if name := scenarioOfRun(); name != "" && !isExempt(t) {
		k.StartScenario(t, Scenario{Name: name, Deferred: true})
	} else if failsOnWarnings() {
		t.Cleanup(func() { k.FinishScenario(t) })
	}
}

// NoScenario exempts a test and its subtests from the scenario that KBROKER_SCENARIO names.
func (k *Kafka) NoScenario(t testing.TB) {
	t.Helper()
	k.Call(t, "DELETE", "/scenarios", nil, nil)
	run.Lock()
	defer run.Unlock()
	run.exempt = append(run.exempt, t.Name())
	t.Cleanup(func() {
		run.Lock()
		defer run.Unlock()
		run.exempt = slices.DeleteFunc(run.exempt, func(name string) bool { return name == t.Name() })
	})
}

// FinishScenario lets the current scenario run to its end, and logs its result and the test's warnings. With
// KBROKER_FAIL_ON_WARNINGS=true, a warning fails the test. This happens by itself in the test's cleanup. Defer the call
// if the service has stopped by then.
func (k *Kafka) FinishScenario(t testing.TB) {
	t.Helper()
	var outcome struct {
		Scenario *ScenarioState
		Warnings []Warning
	}
	k.Call(t, "POST", "/scenarios/finish", nil, &outcome)
	run.Lock()
	defer run.Unlock()
	if s := outcome.Scenario; s != nil {
		run.scenarios++
		effect := "had no effect"
		if s.TookEffect {
			run.effective++
			effect = "took effect"
		}
		t.Logf("kbroker: scenario %s %s: %s", s.Name, effect, s.Summary)
	}
	run.warnings += len(outcome.Warnings)
	report := t.Logf
	if failsOnWarnings() {
		report = t.Errorf
	}
	for _, w := range outcome.Warnings {
		report("kbroker: warning %s: %s. %s.", w.Kind, w.Message, w.Advice)
	}
}
