package tier

import (
	"context"

	"github.com/kbroker/kbroker/cluster/replica"
)

// Simulation lets a simulation replay a Manager from a seed. The simulation calls Step instead of Run, and the Manager
// sends one request at a time.
type Simulation struct {
	// Random replaces the Manager's source of randomness.
	Random func() uint64
	// Omitted are the safeguards that are taken out, to show that the simulation detects the resulting losses.
	Omitted Safeguard
}

// Safeguard is a set of checks.
type Safeguard uint8

// The safeguards that a Simulation can omit.
const (
	// DetectRollbacks keeps the objects that the metadata can't explain.
	DetectRollbacks Safeguard = 1 << iota
	// RejectGaps keeps a leader from uploading around records that it lacks.
	RejectGaps
	// ConfirmWrites reads back what was written.
	ConfirmWrites
)

func (m *Manager) omits(s Safeguard) bool {
	return m.cfg.Simulation != nil && m.cfg.Simulation.Omitted&s != 0
}

// Task is one of the loops that Run starts.
type Task int8

// The tasks of Step.
const (
	TaskVerify Task = iota
	TaskTakeOver
	TaskRound
	TaskClaim
	TaskSweep
	TaskPublish
	TaskDelete
	// NumTasks is the number of tasks.
	NumTasks
)

// Step runs one iteration of a task, and waits for the uploads that it starts. Errors are reported by Status.
func (m *Manager) Step(ctx context.Context, task Task) {
	sweeps := m.sweeper.active.Load() && m.Verified()
	switch {
	case task == TaskVerify && usesStore(m.node.Image()):
		_, _ = m.confirmStore(ctx)
	case task == TaskTakeOver:
		m.takeOverAll(ctx)
	case task == TaskRound:
		m.removeIdleCopiers()
		m.eachTiered(func(p *replica.Partition) bool {
			_ = m.Settle(p)
			return true
		})
		m.completeReassignments(ctx)
	case task == TaskClaim && sweeps:
		_, _ = m.checkClaims(ctx, m.periodicClaimMode())
	case task == TaskSweep && sweeps:
		_ = m.sweep(ctx)
	case task == TaskPublish && sweeps && m.sweeper.surveyed.Load():
		_ = m.publish(ctx)
	case task == TaskDelete:
		m.deleteDue(ctx)
	}
}
