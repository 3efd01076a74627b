package metadata

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// The damage may lie in uncommitted records, which no follower could repair or fetch past.
func TestDamagedReplica_thatLeadsIsComparedAgainWhenAFencedCandidateReturns(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1,2,3 leader 1 e4")
	s.env.Observed.Absent = []int32{1, 2, 3}
	s.restart(1, 2, 3)
	s.apply(s.reports(1, logOf(4, 17)), s.reports(2, logOf(4, 10)), s.reports(3, logOf(4, 10)))
	s.apply(s.fence(2), s.fence(3))

	s.apply(s.reports(1, LogReport{Damaged: true, HighWatermark: 7}))
	s.requireLeader("the report of the damage", 1)
	s.apply(s.unfence(2))
	s.requireLeader("the candidate's return", noBroker)
}

// Otherwise a copy of the broker's disk that ends just before the registration would pass for current.
func TestRegisterBroker_the_epoch_counts_entries_without_records(t *testing.T) {
	s := newReportingStage(t, "1,2 isr 1,2 leader 1 e4")
	s.env.Applied = s.img.Index + 100
	s.restart(2)
	expect.Equal(t, "broker epoch", s.epoch(2), int64(s.env.Applied)+1)
}
