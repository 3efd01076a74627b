package metadata

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestReassignment_REPL_08_with_a_remaining_replica_that_is_down(t *testing.T) {
	t.Run("replaces a replica", func(t *testing.T) {
		s := newStage(t, "1,3 isr 1,3 leader 1 e4")
		s.apply(s.fence(3))
		s.must(reassign(2, 3), "2,3,1 isr 1 leader 1 e4 adding 2 removing 1")
		s.must(s.inSync(1, 2), "2,3 isr 2 leader 2 e5")
	})
	t.Run("adds a replica", func(t *testing.T) {
		s := newStage(t, "1,3,2 isr 1 leader 1 e4 adding 2")
		s.must(s.inSync(1, 2), "1,3,2 isr 1,2 leader 1 e4")
	})
	t.Run("waits if it removes more than it adds", func(t *testing.T) {
		s := newStage(t, "2,3,1,4 isr 1,4 leader 1 e4 adding 2 removing 1,4")
		s.must(s.inSync(1, 2, 4), "2,3,1,4 isr 1,2,4 leader 1 e4 adding 2 removing 1,4")
		s.must(s.inSync(1, 2, 3, 4), "2,3 isr 2,3 leader 2 e5")
	})
	t.Run("waits while the added replica is damaged", func(t *testing.T) {
		s := newReportingStage(t, "2,3,1 isr 1 leader 1 e4 adding 2 removing 1")
		s.apply(s.reports(2, LogReport{Damaged: true}))
		s.must(s.inSync(1, 2), "2,3,1 isr 1,2 leader 1 e4 adding 2 removing 1")
		expect.Equal(t, "a tiered partition's leader checks its objects", s.partition().ReadyToRemoveReplicas(), true)
		s.must(s.reports(2, LogReport{}), "2,3 isr 2 leader 2 e5")
	})
}
