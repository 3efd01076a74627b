package modern

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// Target records when the target assignment was computed, and for which group epoch.
type Target = schema.Target

// TargetRecord returns the record with the group's Target.
func (r *BaseGroup[M]) TargetRecord(epoch int32, wall int64) coord.Record {
	return r.Record(r.info.target, "", &Target{Epoch: epoch, Wall: wall})
}

// NewAssignmentRecord is like TargetRecord, for an assignment that was just computed. It also restarts the assignment
// interval.
func (r *BaseGroup[M]) NewAssignmentRecord(out *coord.Output, epoch int32, wall int64) coord.Record {
	r.lastAssignedAt = out.Real + 1
	return r.TargetRecord(epoch, wall)
}

// MayAssign reports whether the assignment interval has elapsed since the last assignment (rule NGRP-28 in
// kafka-rules.md). It is enough that the interval has elapsed on either the broker's clock (Output.Wall) or the system
// clock (Output.Real), because a test may have frozen the broker's clock.
func (r *BaseGroup[M]) MayAssign(out *coord.Output) bool {
	interval := r.info.assignmentInterval.valueIn(r.Settings())
	dueOnSystemClock := r.lastAssignedAt > 0 && out.Real+1-r.lastAssignedAt >= interval
	return dueOnSystemClock || assignmentDue(r.Target.Wall, out.Wall, interval)
}

// assignmentDue reports whether the assignment interval has elapsed on the broker's clock. lastWall is 0 if there was
// no assignment. The result is also true if the clock has gone backwards, because the next assignment would otherwise
// be delayed until the clock has caught up.
func assignmentDue(lastWall, wall, intervalMillis int64) bool {
	return lastWall == 0 || wall < lastWall || wall-lastWall >= intervalMillis
}
