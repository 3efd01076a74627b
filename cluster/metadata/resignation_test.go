package metadata

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestReportLogs_a_follower_that_resigns_is_not_electable(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string
		follower      int32
		epochsBehind  int32
	}{
		"from the ISR":              {"1,2,3 isr 1,2,3 leader 1 e0", "1,2,3 isr 1,2 leader 1 e0", 3, 0},
		"from the smallest ISR":     {"1,2,3 isr 1,2 leader 1 e0", "1,2,3 isr 1 leader 1 e0", 2, 0},
		"from the ELR":              {"1,2,3 isr 1 leader 1 e0 elr 2,3", "1,2,3 isr 1 leader 1 e0 elr 3", 2, 0},
		"from the last known ELR":   {"1,2,3 isr 1 leader 1 e0 known 2,3", "1,2,3 isr 1 leader 1 e0 known 3", 2, 0},
		"not in an earlier epoch":   {"1,2,3 isr 1,2,3 leader 1 e0", "1,2,3 isr 1,2,3 leader 1 e0", 3, 1},
		"not the leader":            {"1,2,3 isr 1,2,3 leader 1 e0", "1,2,3 isr 1,2,3 leader 1 e0", 1, 0},
		"not while nobody can lead": {"1,2,3 e0 known 1,2", "1,2,3 e0 known 1,2", 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := newReportingStage(t, c.before)
			report := LogReport{Resigns: true, PartitionEpoch: s.partition().PartitionEpoch - c.epochsBehind}
			result := s.must(s.reports(c.follower, report), c.after)
			expect.Equal(t, "the result", result, any(ReportedLogs{Resignations: true}))
		})
	}
}

func TestReportLogs_a_partition_waits_for_its_leader_after_the_followers_have_resigned(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1,2,3 leader 1")
	for _, id := range []int32{2, 3} {
		s.apply(s.reports(id, LogReport{Resigns: true, PartitionEpoch: s.partition().PartitionEpoch}))
	}
	s.apply(s.fence(1))
	s.apply(s.reports(2, logOf(-1, 0)), s.reports(3, logOf(-1, 0)))
	s.requireLeader("the leader has failed, and two empty logs are reported", noBroker)
}
