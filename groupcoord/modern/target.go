package modern

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// Target says for which of the group's epochs an assignment was made, and when. It is the value of Kafka's
// ConsumerGroupTargetAssignmentMetadataValue, and of its two siblings.
type Target struct {
	Epoch int32
	// Wall is in ms since 1970; 0 if there was nothing to assign.
	Wall int64
}

// Fields is part of schema.Record.
func (t *Target) Fields(c *schema.Codec) {
	c.Int32(&t.Epoch)
	c.Tags(schema.Tag{Number: 0, Present: t.Wall != 0, Field: func(c *schema.Codec) { c.Int64(&t.Wall) }})
}

// TargetRecord returns the record with the group's Target.
func (r *Roster[M]) TargetRecord(epoch int32, wall int64) coord.Record {
	return r.Record(r.names.target, "", &Target{epoch, wall})
}

// Assigned is TargetRecord for an assignment that was just made. The next one has to wait.
func (r *Roster[M]) Assigned(out *coord.Output, epoch int32, wall int64) coord.Record {
	r.assigned = out.Real + 1
	return r.TargetRecord(epoch, wall)
}

// MayAssign says whether the last assignment is old enough for a new one (NGRP-28). Real time counts too, since a test
// may have stopped the time of day.
func (r *Roster[M]) MayAssign(out *coord.Output) bool {
	interval := r.names.assignmentInterval.of(r.Settings())
	return assignmentDue(r.Target.Wall, out.Wall, interval) || r.assigned > 0 && out.Real+1-r.assigned >= interval
}

// assignmentDue is MayAssign by the time of day. lastWall is 0 if there was no assignment. A clock that was set back
// doesn't hold the group up.
func assignmentDue(lastWall, wall, intervalMillis int64) bool {
	return lastWall == 0 || wall < lastWall || wall-lastWall >= intervalMillis
}
