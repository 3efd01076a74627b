package tier

import (
	"context"

	"github.com/kbroker/kbroker/cluster/replica"
)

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

// Step runs one iteration of a task, and waits for the uploads that it starts. Errors are reported by Status. A
// caller that schedules the tasks itself, such as a simulation, calls Step instead of Run.
func (m *Manager) Step(ctx context.Context, task Task) {
	sweeps := m.queue.active.Load() && m.identity.verified()
	switch {
	case task == TaskVerify && usesStore(m.node.Image()):
		_, _ = m.identity.confirm(ctx)
	case task == TaskTakeOver:
		m.resetter.resetAll(ctx)
	case task == TaskRound:
		m.uploader.removeIdleCopiers()
		m.eachTiered(func(p *replica.Partition) bool {
			_ = m.Settle(p)
			return true
		})
		m.uploader.reviewLosses(ctx)
		m.releaser.completeReassignments(ctx)
	case task == TaskClaim && sweeps:
		_, _ = m.ownership.checkClaims(ctx, m.ownership.periodicClaimMode())
	case task == TaskSweep && sweeps:
		_ = m.sweeper.sweep(ctx)
	case task == TaskPublish && sweeps && m.queue.surveyed.Load():
		_ = m.catalog.publish(ctx)
	case task == TaskDelete:
		m.sweeper.deleteDue(ctx)
	}
}
