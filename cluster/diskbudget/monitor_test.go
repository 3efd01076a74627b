package diskbudget

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// With this budget, produce requests are rejected above 1500 bytes, and the budget is nearly used above 1400.
var budget = Limits{Hard: 1600, Soft: 1200, Evict: 960, Reserve: 100}

var (
	exhausted = State{Exhausted: true}
	full      = State{Exhausted: true, ReportFull: true}
)

// check is one disk check, with the decisions that the Monitor must make in it.
type check struct {
	found      Measurement
	outcome    Outcome
	nearlyFull bool // a file system is nearly full

	wantPlan    Plan
	wantState   State
	wantBackOff bool
}

// These checks lead to a reported full disk, with and without a budget.
var (
	budgetRunsOut = check{
		found: Measurement{UsedBytes: 1500, RejectedWrites: 1}, wantPlan: Plan{EvictBytes: 540, FreeSpace: true},
		outcome: Outcome{UsedBytes: 1500}, wantState: full, wantBackOff: true,
	}
	fileSystemRunsOut = check{
		found:    Measurement{UsedBytes: 500, RejectedWrites: 1, FileSystemFull: true},
		wantPlan: Plan{EvictAll: true, FreeSpace: true},
		outcome:  Outcome{UsedBytes: 500}, wantState: full, wantBackOff: true,
	}
)

func TestMonitor(t *testing.T) {
	for _, c := range []struct {
		name   string
		limits Limits
		checks []check
	}{
		{"deletes nothing without a budget", Limits{}, []check{
			{found: Measurement{UsedBytes: gib}, outcome: Outcome{UsedBytes: gib}},
		}},
		{"deletes nothing up to the eviction limit", budget, []check{
			{found: Measurement{UsedBytes: 960}, outcome: Outcome{UsedBytes: 960}},
		}},
		{"only evicts up to the soft limit", budget, []check{
			{found: Measurement{UsedBytes: 1200}, wantPlan: Plan{EvictBytes: 240}, outcome: Outcome{UsedBytes: 1200}},
		}},
		{"frees space above the soft limit until it is reached", budget, []check{
			{found: Measurement{UsedBytes: 1201}, wantPlan: Plan{EvictBytes: 241, FreeSpace: true},
				outcome: Outcome{UsedBytes: 900, Freed: true}},
			{found: Measurement{UsedBytes: 900}, outcome: Outcome{UsedBytes: 900}},
		}},
		{"backs off if nothing can be deleted", budget, []check{
			{found: Measurement{UsedBytes: 1300}, wantPlan: Plan{EvictBytes: 340, FreeSpace: true},
				outcome: Outcome{UsedBytes: 1300}, wantBackOff: true},
		}},
		{"does not back off while uploads are about to free space", budget, []check{
			{found: Measurement{UsedBytes: 1300}, wantPlan: Plan{EvictBytes: 340, FreeSpace: true},
				outcome: Outcome{UsedBytes: 1300, UploadingBytes: 400}},
		}},
		{"does not report a full disk before a write is rejected", budget, []check{
			{found: Measurement{UsedBytes: 1500}, wantPlan: Plan{EvictBytes: 540, FreeSpace: true},
				outcome: Outcome{UsedBytes: 1500}, nearlyFull: true, wantBackOff: true},
		}},
		{"does not report a full disk if freeing space has helped", budget, []check{
			{found: Measurement{UsedBytes: 1500, RejectedWrites: 1}, wantPlan: Plan{EvictBytes: 540, FreeSpace: true},
				outcome: Outcome{UsedBytes: 900, Freed: true}, wantState: exhausted},
			{found: Measurement{UsedBytes: 900, RejectedWrites: 1}, outcome: Outcome{UsedBytes: 900}},
		}},
		{"reports a full disk if too little space was freed", budget, []check{
			{found: Measurement{UsedBytes: 1500, RejectedWrites: 1}, wantPlan: Plan{EvictBytes: 540, FreeSpace: true},
				outcome: Outcome{UsedBytes: 1401, Freed: true}, wantState: full},
		}},
		{"reports a full disk if a large write was rejected and nothing can be deleted", budget, []check{
			{found: Measurement{UsedBytes: 900, RejectedWrites: 1}, wantPlan: Plan{FreeSpace: true},
				outcome: Outcome{UsedBytes: 900}, wantState: full, wantBackOff: true},
		}},
		{"reports a full disk until the budget has space to spare", budget, []check{
			budgetRunsOut,
			{found: Measurement{UsedBytes: 1401, RejectedWrites: 1}, wantPlan: Plan{EvictBytes: 441, FreeSpace: true},
				outcome: Outcome{UsedBytes: 1401}, wantState: full, wantBackOff: true},
			{found: Measurement{UsedBytes: 1401, RejectedWrites: 1}, wantPlan: Plan{EvictBytes: 441, FreeSpace: true},
				outcome: Outcome{UsedBytes: 1400, Freed: true}},
		}},
		{"stays exhausted while the logs are at the limit for clients", budget, []check{
			{found: Measurement{UsedBytes: 1500, RejectedWrites: 1}, wantPlan: Plan{EvictBytes: 540, FreeSpace: true},
				outcome: Outcome{UsedBytes: 900, Freed: true}, wantState: exhausted},
			{found: Measurement{UsedBytes: 1500, RejectedWrites: 1}, wantPlan: Plan{EvictBytes: 540, FreeSpace: true},
				outcome: Outcome{UsedBytes: 1500}, wantState: exhausted, wantBackOff: true},
			{found: Measurement{UsedBytes: 1500, RejectedWrites: 1}, wantPlan: Plan{EvictBytes: 540, FreeSpace: true},
				outcome: Outcome{UsedBytes: 1499, Freed: true}},
		}},
		{"evicts everything if a file system is full", budget, []check{
			{found: Measurement{UsedBytes: 1000, RejectedWrites: 1, FileSystemFull: true},
				wantPlan: Plan{EvictAll: true, FreeSpace: true},
				outcome:  Outcome{UsedBytes: 100, Freed: true}, wantState: exhausted},
		}},
		{"frees space for a full file system whose rejection the previous check has counted", Limits{}, []check{
			{found: Measurement{RejectedWrites: 1}, wantPlan: Plan{FreeSpace: true},
				outcome: Outcome{Freed: true}, wantState: exhausted},
			{found: Measurement{RejectedWrites: 1, FileSystemFull: true}, wantPlan: Plan{EvictAll: true, FreeSpace: true},
				outcome: Outcome{Freed: true}},
		}},
		{"reports a full disk until the file system has space to spare", Limits{}, []check{
			fileSystemRunsOut,
			{found: Measurement{UsedBytes: 500, RejectedWrites: 1}, wantPlan: Plan{FreeSpace: true},
				outcome: Outcome{UsedBytes: 490, Freed: true}, nearlyFull: true, wantState: full},
			{found: Measurement{UsedBytes: 490, RejectedWrites: 1}, wantPlan: Plan{FreeSpace: true},
				outcome: Outcome{UsedBytes: 490}, wantBackOff: true},
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := NewMonitor(c.limits)
			for i, step := range c.checks {
				plan := m.StartCheck(step.found)
				backOff := m.FinishCheck(step.outcome, func() bool { return step.nearlyFull })

				expect.Equal(t, fmt.Sprintf("plan of check %d", i+1), plan, step.wantPlan)
				expect.Equal(t, fmt.Sprintf("state after check %d", i+1), m.State(), step.wantState)
				expect.Equal(t, fmt.Sprintf("backoff after check %d", i+1), backOff, step.wantBackOff)
			}
		})
	}
}

func TestMonitor_needs_periodic_checks_only_with_a_budget_or_a_lack_of_space(t *testing.T) {
	expect.Equal(t, "periodic checks with a budget", NewMonitor(budget).NeedsPeriodicChecks(), true)

	m := NewMonitor(Limits{})
	freeSpace := func() {
		m.StartCheck(Measurement{RejectedWrites: 1})
		m.FinishCheck(Outcome{Freed: true}, func() bool { return false })
	}
	expect.Equal(t, "periodic checks without a budget", m.NeedsPeriodicChecks(), false)

	freeSpace()
	expect.Equal(t, "periodic checks after a rejected write", m.NeedsPeriodicChecks(), true)

	freeSpace()
	expect.Equal(t, "periodic checks once there is space again", m.NeedsPeriodicChecks(), false)
}
