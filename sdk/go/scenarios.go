package kbroker

import "testing"

// The names of the scenarios.
const (
	// Redelivery removes a member from its group as it commits, so that its records are delivered again.
	Redelivery = "redelivery"
	// Rebalance begins a rebalance between a member's first records and its commit.
	Rebalance = "rebalance"
	// OffsetGaps puts a transaction marker behind the test's records.
	OffsetGaps = "offset-gaps"
	// LatePartition makes the first partition that the test writes to reach consumers after the others.
	LatePartition = "late-partition"
	// RejectedBatch rejects one batch of the service with an error that clients don't retry.
	RejectedBatch = "rejected-batch"
)

// Scenario is a situation that Kafka produces in production.
type Scenario struct {
	Name string `json:"name"`
	// Group and Topic, if set, narrow the scenario.
	Group string `json:"group,omitempty"`
	Topic string `json:"topic,omitempty"`
	// Aborted makes OffsetGaps write an aborted copy before each record of Produce.
	Aborted bool `json:"aborted,omitempty"`
	// Deferred, which KBROKER_SCENARIO sets, takes partitions from a group only during a wait or FinishScenario.
	Deferred bool `json:"deferred,omitempty"`
}

// ScenarioState is a scenario and what it has done.
type ScenarioState struct {
	Scenario
	TookEffect, InProgress, Ended bool
	// Summary says what has happened, or what the scenario is waiting for.
	Summary  string
	Evidence []Evidence
}

// Evidence is a range of offsets that a scenario has affected.
type Evidence struct {
	What, Topic             string
	Partition               int32
	FirstOffset, LastOffset int64
}

// Warning is a probable mistake of a client. Message says what happened, and Advice what to change.
type Warning struct{ Kind, Message, Advice string }

// StartScenario starts a scenario, before or after the service has started. It lasts until the test ends, the next
// scenario starts, or the broker is reset. At the end of the test, FinishScenario is called.
func (k *Kafka) StartScenario(t testing.TB, s Scenario) {
	t.Helper()
	k.Call(t, "POST", "/scenarios", s, nil)
	t.Cleanup(func() { k.FinishScenario(t) })
}

// EachScenario runs a test once under each of the given scenarios, as a subtest with the scenario's name. The default
// is all scenarios except RejectedBatch, after which a correct service may stop. EachScenario calls Baseline, and each
// subtest starts with Clean, so the subtests can't run in parallel.
func (k *Kafka) EachScenario(t *testing.T, test func(t *testing.T), only ...Scenario) {
	t.Helper()
	if len(only) == 0 {
		only = []Scenario{{Name: Redelivery}, {Name: Rebalance}, {Name: OffsetGaps}, {Name: LatePartition}}
	}
	k.Baseline(t)
	for _, s := range only {
		t.Run(s.Name, func(t *testing.T) {
			k.NoScenario(t)
			k.Clean(t)
			k.StartScenario(t, s)
			test(t)
		})
	}
}

// Scenarios lists the scenarios since the last reset, and whether each took effect.
func (k *Kafka) Scenarios(t testing.TB) (all []ScenarioState) {
	t.Helper()
	k.Call(t, "GET", "/scenarios", nil, &all)
	return all
}

// Warnings lists the probable mistakes of clients since the last reset. The Report has them too.
func (k *Kafka) Warnings(t testing.TB) []Warning {
	t.Helper()
	var list struct{ Warnings []Warning }
	k.Call(t, "GET", "/warnings", nil, &list)
	return list.Warnings
}
