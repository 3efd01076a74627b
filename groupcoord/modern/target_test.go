package modern

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestAssignmentDue_NGRP_28_waits_for_the_interval_unless_the_clock_was_set_back(t *testing.T) {
	for _, c := range []struct {
		name       string
		last, wall int64
		due        bool
	}{
		{"the first one", 0, 5, true},
		{"too early", 1000, 1099, false},
		{"in time", 1000, 1100, true},
		{"the clock was set back", 1000, 10, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			what := fmt.Sprintf("assignmentDue at %d, with the last one at %d and an interval of 100", c.wall, c.last)
			expect.Equal(t, what, assignmentDue(c.last, c.wall, 100), c.due)
		})
	}
}
