package metadata

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

// newReportingStage is newStage for brokers that report their logs, with min.insync.replicas=2.
func newReportingStage(t testing.TB, partition string, settings ...string) *stage {
	t.Helper()
	s := newStage(t, partition, append([]string{MinInsyncReplicas, "2"}, settings...)...)
	s.env.Observed = &Observations{}
	return s
}

func (s *stage) apply(ops ...Operation) {
	s.t.Helper()
	for _, op := range ops {
		_, err := s.do(op)
		expect.RequireNoError(s.t, fmt.Sprintf("%T%+v", op, op), err)
	}
}

// restart registers and unfences new processes of the brokers.
func (s *stage) restart(ids ...int32) {
	s.t.Helper()
	for _, id := range ids {
		op := s.starts(id, false)
		op.Reports = true
		s.apply(op)
		s.env.Observed.Absent = withoutID(s.env.Observed.Absent, id)
		s.apply(s.unfence(id))
	}
}

// reports returns a broker's report in the current leader epoch, which the controller has already recorded.
func (s *stage) reports(id int32, r LogReport) Operation {
	r.TopicID, r.LeaderEpoch = testID(1), s.partition().LeaderEpoch
	op := ReportLogs{BrokerID: id, BrokerEpoch: s.epoch(id), Logs: []LogReport{r}}
	s.env.Observed.Record(s.img, op)
	return op
}

func logOf(lastEpoch int32, end int64) LogReport {
	return LogReport{LogPosition: LogPosition{End: end, LastEpoch: lastEpoch}}
}

func (r LogReport) with(change func(*LogReport)) LogReport {
	change(&r)
	return r
}

func verified(r *LogReport)   { r.Verified = true }
func damaged(r *LogReport)    { r.Damaged = true }
func committed(r *LogReport)  { r.HighWatermark = r.End }
func conflicted(r *LogReport) { r.Conflict = true }

func epochFrom(start int64) func(*LogReport) {
	return func(r *LogReport) { r.LastEpochLength = r.End - start }
}

func TestComparison_aReplicaThatWasOutOfSyncDoesNotWinByAnAbandonedEpoch(t *testing.T) {
	for outOfSync, leader := range map[LogReport]int32{
		logOf(3, 12).with(epochFrom(8)):                 1,
		logOf(3, 12).with(epochFrom(8)).with(committed): 2, // broker 1 is an older copy
		logOf(3, 12).with(epochFrom(9)):                 2, // broker 1 may have lost its tail
	} {
		s := newReportingStage(t, "1,2 isr 1 leader 1 e4")
		s.restart(1, 2)
		s.apply(s.reports(1, logOf(2, 9)), s.reports(2, outOfSync))
		s.requireLeader(fmt.Sprintf("broker 2 reported %+v", outOfSync), leader)
	}
}

func TestComparison_does_not_undo_an_unclean_election(t *testing.T) {
	for uncleanEpoch, leader := range map[string]int32{"4": 1, "3": 2} { // in epoch 3, broker 1 is an older copy
		s := newReportingStage(t, "1,2 isr 1 leader 1 e4")
		s.img, _ = mustApply(t, s.img, ConfigRecord{uncleanEpochsOf(testID(1)), "0", &uncleanEpoch})
		s.restart(1, 2)
		s.apply(s.reports(1, logOf(2, 9)), s.reports(2, logOf(3, 12).with(epochFrom(8)).with(committed)))
		s.requireLeader("an unclean election in epoch "+uncleanEpoch, leader)
	}
}

func TestComparison_anOlderCopyDoesNotWinByAnEpochThatALeaderHasAbandoned(t *testing.T) {
	for name, c := range map[string]struct {
		first, second LogReport
		leader        int32
	}{
		"an abandoned epoch":             {logOf(1, 9), logOf(2, 9).with(epochFrom(8)).with(committed), 1},
		"the leader's own epoch":         {logOf(1, 9), logOf(4, 10).with(epochFrom(9)), 2},
		"a tail that the other has lost": {logOf(1, 8), logOf(2, 9).with(epochFrom(8)), 2},
	} {
		s := newReportingStage(t, "1,2 isr 1,2 leader 1 e4")
		report := s.reports(1, LogReport{Abandoned: AbandonedEpochs{After: 1, Before: 4, End: 9}})
		s.apply(report)
		again := testkit.Must(report.Decide(s.img, s.env))
		expect.Equal(t, name+": records of a repeated report", again.Records, nil, cmpopts.EquateEmpty())

		s.env.Observed.Absent = []int32{1, 2}
		s.restart(1, 2)
		s.apply(s.reports(1, c.first), s.reports(2, c.second))
		s.requireLeader("the comparison with "+name, c.leader)
	}
}

func TestComparison_electsTheMostCompleteLog(t *testing.T) {
	for name, c := range map[string]struct {
		logs [3]LogReport
		want string
	}{
		"equal logs are all in sync": {[3]LogReport{logOf(3, 9), logOf(3, 9), logOf(3, 9)}, "isr 1,2,3 leader 1 e6"},
		"a lost tail":                {[3]LogReport{logOf(3, 5), logOf(3, 9), logOf(3, 9)}, "isr 2,3 leader 2 e6"},
		"a missing directory":        {[3]LogReport{logOf(-1, 0), logOf(3, 8), logOf(3, 9)}, "isr 3 leader 3 e6 known 1,2"},
		"a longer, older branch":     {[3]LogReport{logOf(2, 50), logOf(3, 9), logOf(3, 9)}, "isr 2,3 leader 2 e6"},
		"an impossible epoch":        {[3]LogReport{logOf(77, 5), logOf(3, 9), logOf(3, 9)}, "isr 2,3 leader 2 e6"},
		"a possible, false epoch":    {[3]LogReport{logOf(4, 5), logOf(3, 9), logOf(3, 9)}, "isr 2,3 leader 2 e6"},
		"a later epoch that two logs have": {[3]LogReport{logOf(4, 5), logOf(4, 5), logOf(3, 9).with(committed)},
			"isr 1,2 leader 1 e6"},
		"an unreadable log": {[3]LogReport{{Unreadable: true}, logOf(3, 9), logOf(3, 9)}, "isr 2,3 leader 2 e6"},
		"a hole": {[3]LogReport{logOf(3, 10).with(damaged), logOf(3, 9), logOf(3, 9)},
			"isr 2,3 leader 2 e6"},
		"a hole, and committed records that the others have lost": {[3]LogReport{
			logOf(3, 10).with(damaged).with(func(r *LogReport) { r.HighWatermark = 10 }), logOf(3, 9), logOf(3, 9)},
			"isr 1 leader 1 e6 known 2,3"},
		"a lost start that no other log reaches": {[3]LogReport{
			{LogPosition: LogPosition{Start: 15, End: 16, LastEpoch: 3}, HighWatermark: 15, StartUnverified: true},
			logOf(3, 14), logOf(3, 14)}, "isr 2,3 leader 2 e6"},
		"a lost start": {[3]LogReport{logOf(3, 9), logOf(3, 9),
			{LogPosition: LogPosition{Start: 5, End: 9, LastEpoch: 3}, StartUnverified: true}}, "isr 1,2 leader 1 e6"},
		"an older copy with an abandoned epoch": {[3]LogReport{logOf(3, 12).with(epochFrom(8)), logOf(2, 9), logOf(2, 9)},
			"isr 2,3 leader 2 e6"},
		"logs that retention has emptied": {[3]LogReport{logOf(3, 5),
			{LogPosition: LogPosition{Start: 9, End: 9, LastEpoch: -1}}, logOf(3, 5)}, "isr 2 leader 2 e6 known 1,3"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newReportingStage(t, "1,2,3 isr 1,2,3 leader 1 e4")
			s.env.Observed.Absent = []int32{1, 2, 3}
			s.restart(1, 2, 3)
			s.apply(s.reports(1, c.logs[0]))
			s.must(s.reports(2, c.logs[1]), "1,2,3 e5 known 1,2,3")
			s.must(s.reports(3, c.logs[2]), "1,2,3 "+c.want)
			expect.Equal(t, "unclean epoch", s.img.UncleanEpoch(testID(1), 0), -1)
		})
	}
}

func TestComparison_anEmptyLogMayBeFromBeforeAnUncleanElection(t *testing.T) {
	empty := LogReport{LogPosition: LogPosition{Start: 35, End: 35, LastEpoch: -1}}
	for second, leader := range map[LogReport]int32{logOf(4, 15): 2, logOf(-1, 0): 3, empty: 1} {
		s := newReportingStage(t, "1,2,3 isr 1,2,3 leader 3 e4")
		var err error
		s.img, _, err = s.img.Apply(s.img.Index+1, []Record{ConfigRecord{uncleanEpochsOf(testID(1)), "0", new("4")}})
		testkit.Check(t, err)
		s.env.Observed.Absent = []int32{1, 2, 3}
		s.restart(1, 2, 3)
		s.apply(s.reports(1, empty), s.reports(2, second), s.reports(3, logOf(4, 15)))
		s.requireLeader(fmt.Sprintf("broker 2 reported %+v", second), leader)
	}
}

func TestComparison_aDivergedTailDoesNotWinOverLogsThatRetentionHasEmptied(t *testing.T) {
	emptied := LogReport{LogPosition: LogPosition{Start: 58, End: 58, LastEpoch: -1}, HighWatermark: 58}
	for outOfSync, leader := range map[LogReport]int32{
		logOf(2, 59).with(func(r *LogReport) { r.HighWatermark = 57 }): 1,
		logOf(4, 59).with(committed):                                   3, // the others have lost their tails
	} {
		s := newReportingStage(t, "1,2,3 isr 1,2 leader 1 e4")
		s.env.Observed.Absent = []int32{1, 2, 3}
		s.restart(1, 2, 3)
		s.apply(s.reports(1, emptied), s.reports(2, emptied), s.reports(3, outOfSync))
		s.requireLeader(fmt.Sprintf("broker 3 reported %+v", outOfSync), leader)
	}
}

func TestComparison_anyTwoOfAnISRThatWentDownTogetherAreEnough(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1,2,3 leader 3 e4")
	s.env.Observed.Absent = []int32{1, 2, 3}
	s.restart(1, 2)
	s.apply(s.reports(1, logOf(4, 9)))
	s.must(s.reports(2, logOf(4, 5)), "1,2,3 e5 elr 3 known 3,1,2") // broker 3 may only be slow
	s.apply(s.fence(3))
	s.must(ElectMissingLeaders{}, "1,2,3 isr 1 leader 1 e6 elr 3 known 2")
}

func TestComparison_waitsForAnUnregisteredBroker(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1 leader 1 e4 elr 2")
	s.apply(s.fence(2), UnregisterBroker{BrokerID: 2})
	s.restart(1, 3)
	s.apply(s.reports(1, logOf(-1, 0)))
	s.must(s.reports(3, logOf(4, 5)), "1,2,3 e5 elr 2 known 1")
}

func TestComparison_aBrokerThatNeverRestartedLeadsOnceItIsHeard(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1,2,3 leader 3 e4")
	s.env.Observed.Absent = []int32{1, 2, 3}
	s.restart(1, 2)
	s.env.Observed.Absent = nil
	s.must(ElectMissingLeaders{}, "1,2,3 isr 3 leader 3 e6 known 1,2")
}

func TestComparison_oneRestartedCandidateIsNotBelieved(t *testing.T) {
	down := func(t *testing.T, settings ...string) *stage {
		s := newReportingStage(t, "1,2,3 isr 2,3 leader 3 e4", settings...)
		s.apply(s.fence(1), s.fence(2), s.fence(3))
		s.restart(2, 1)
		s.apply(s.reports(1, logOf(3, 7)))
		return s
	}
	const waiting = "1,2,3 e5 elr 3 known 3,2"
	t.Run("it waits for the other one", func(t *testing.T) {
		s := down(t)
		s.must(s.reports(2, logOf(3, 5)), waiting)
		s.restart(3)
		s.must(s.reports(3, logOf(4, 9)), "1,2,3 isr 3 leader 3 e6 known 2")
	})
	t.Run("unless its log is verified", func(t *testing.T) {
		s := down(t)
		s.must(s.reports(2, logOf(4, 9).with(verified)), "1,2,3 isr 2 leader 2 e6 elr 3")
	})
	t.Run("a report from before a restart doesn't count", func(t *testing.T) {
		s := down(t)
		s.reports(2, logOf(4, 9).with(verified))
		s.restart(2)
		s.must(ElectMissingLeaders{}, waiting)
	})
	t.Run("an unclean election takes the most complete log, and is recorded", func(t *testing.T) {
		s := down(t)
		s.apply(s.reports(2, logOf(3, 5)))
		s.must(ElectLeaders{Type: UncleanElection}, "1,2,3 isr 1 leader 1 e6 recovering")
		restored := testkit.Must(DecodeSnapshot(s.img.EncodeSnapshot()))
		expect.Equal(t, "unclean epoch in a snapshot", restored.UncleanEpoch(testID(1), 0), 6)
		deleted, _ := mustApply(t, s.img, RemoveTopicRecord{testID(1)})
		expect.Equal(t, "unclean epoch of the deleted topic", deleted.UncleanEpoch(testID(1), 0), -1)
	})
	t.Run("so does an automatic one", func(t *testing.T) {
		s := down(t)
		s.apply(s.set(ConfigResource{ResourceTopic, "t"}, uncleanElection, "true"))
		s.must(s.reports(2, logOf(3, 5)), "1,2,3 isr 1 leader 1 e6 recovering")
	})
}

func TestComparison_waitsForALogThatAFullDiskKeepsClosed(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1,2 leader 1 e4")
	s.env.Observed.Absent = []int32{1, 2}
	s.restart(1, 2, 3)
	s.apply(s.reports(1, logOf(2, 5)), s.reports(3, logOf(2, 5)),
		s.reports(2, LogReport{Unreadable: true, Postponed: true}))
	s.requireLeader("broker 2 reported a closed log", noBroker)

	s.apply(s.reports(2, logOf(4, 9)))
	s.requireLeader("broker 2 reported its open log", 2)
}

func (s *stage) stopOnLoss(value string) Operation {
	return s.set(ConfigResource{Type: ResourceBroker}, config.StopOnDataLoss, value)
}

func TestTheOnlyInSyncReplica_leads_after_a_crash_unless_records_may_be_lost(t *testing.T) {
	const waiting, leading = "1,2,3 e5 known 1", "1,2,3 isr 1 leader 1 e6"
	crashed := func(t *testing.T, elrLevel int16) *stage {
		s := newReportingStage(t, "1,2,3 isr 1,2,3 leader 1 e4", MinInsyncReplicas, "1")
		s.img, _ = mustApply(t, s.img, FeatureRecord{FeatureEligibleLeaderReplicas, elrLevel})
		s.apply(s.fence(2), s.fence(3))
		s.restart(1)
		return s
	}
	t.Run("leads again without the others", func(t *testing.T) {
		for elrLevel := range int16(2) {
			s := crashed(t, elrLevel)
			s.must(s.reports(1, logOf(4, 9)), leading)
			s.restart(1)
			s.must(s.reports(1, logOf(6, 12)), "1,2,3 isr 1 leader 1 e8")
			expect.Equal(t, fmt.Sprint("uncompared epochs at ELR level ", elrLevel), s.img.UncomparedEpochs(testID(1), 0),
				UncomparedEpochs{From: 4, Before: 8})
		}
	})
	t.Run("counts as compared once all replicas have followed it", func(t *testing.T) {
		s := crashed(t, 1)
		wantUncompared := func(after string, want bool) {
			t.Helper()
			if got := s.img.UncomparedEpochs(testID(1), 0); (got != UncomparedEpochs{}) != want {
				t.Errorf("uncompared epochs after %s: got %+v, want any: %v", after, got, want)
			}
		}
		s.apply(s.reports(1, logOf(4, 9)), s.fence(4))
		s.restart(2, 3)
		s.apply(s.inSync(1, 2, 3))
		wantUncompared("all are in sync, but a broker that may have had a replica is away", true)
		s.apply(s.unfence(4))
		s.apply(s.inSync(1, 2))
		wantUncompared("a replica has left the ISR", true)
		s.apply(s.inSync(1, 2, 3))
		wantUncompared("all are in sync and no broker is away", false)
	})
	t.Run("waits if it is damaged", func(t *testing.T) {
		s := crashed(t, 1)
		s.must(s.reports(1, logOf(4, 9).with(damaged)), waiting)
	})
	t.Run("waits while the setting says so", func(t *testing.T) {
		s := crashed(t, 1)
		s.apply(s.stopOnLoss("true"))
		s.must(s.reports(1, logOf(4, 9)), waiting)
		s.must(s.stopOnLoss("false"), leading)
	})
	t.Run("after a rollback, yields only if it has accepted no records", func(t *testing.T) {
		for log, want := range map[LogReport]string{
			logOf(4, 3): "1,2,3 isr 2 leader 2 e8",
			logOf(6, 5).with(epochFrom(3)).with(committed): "1,2,3 isr 1 leader 1 e8 recovering",
		} {
			s := crashed(t, 1)
			s.must(s.reports(1, logOf(4, 3)), leading)
			s.restart(2, 3)
			s.apply(s.reports(2, LogReport{Conflict: true}))
			returned := logOf(4, 9).with(committed).with(conflicted)
			s.apply(s.reports(1, log), s.reports(2, returned), s.reports(3, returned))
			s.is("the dispute", want)
		}
	})
}

func TestComparison_theOnlyISRMemberIsComparedWithAllReplicasOnRequest(t *testing.T) {
	for _, level := range []int16{0, 1} {
		s := newReportingStage(t, "1,2,3 isr 3 leader 3 e4", MinInsyncReplicas, "1")
		s.img, _ = mustApply(t, s.img, FeatureRecord{FeatureEligibleLeaderReplicas, level})
		s.apply(s.stopOnLoss("true"), s.fence(2))
		s.restart(3)
		s.apply(s.reports(1, logOf(3, 5)))
		s.must(s.reports(3, logOf(-1, 0)), "1,2,3 e5 known 3")
		s.restart(2)
		s.must(s.reports(2, logOf(4, 8)), "1,2,3 isr 2 leader 2 e6")
	}
}

func TestComparison_isSkippedForAnOnlyReplica(t *testing.T) {
	s := newReportingStage(t, "1 isr 1 leader 1 e4")
	s.restart(1)
	s.is("a restart", "1 isr 1 leader 1 e6")
}

func TestComparison_doesNotWaitForTheReportsOfOlderBrokers(t *testing.T) {
	down := func(older ...int32) *stage {
		s := newReportingStage(t, "1,2,3 isr 2,3 leader 3 e4")
		s.env.Observed.Older = older
		s.apply(s.fence(1), s.fence(2), s.fence(3))
		return s
	}
	s := down(3)
	s.restart(2)
	s.apply(s.starts(3, true))
	s.apply(s.unfence(3))
	s.must(s.reports(2, logOf(4, 9)), "1,2,3 isr 2 leader 2 e6")

	s = down(2, 3)
	s.apply(s.starts(2, true), s.starts(3, true))
	s.must(s.unfence(3), "1,2,3 isr 3 leader 3 e6 recovering")
}

func TestConflict_isResolvedByComparingTheLogs(t *testing.T) {
	disputed := func() *stage {
		s := newReportingStage(t, "1,2,3 isr 1 leader 1 e4 elr 2")
		s.apply(s.fence(2))
		s.must(s.reports(3, LogReport{Conflict: true}), "1,2,3 e5 known 1,2,3")
		return s
	}
	t.Run("leadership moves to a follower that has more", func(t *testing.T) {
		s := disputed()
		s.must(s.reports(1, logOf(3, 5).with(verified)), "1,2,3 e5 known 1,2,3")
		s.must(s.reports(3, logOf(3, 9).with(conflicted)), "1,2,3 isr 3 leader 3 e6 known 1,2")
	})
	t.Run("a follower with an outdated branch can't roll the partition back", func(t *testing.T) {
		s := disputed()
		s.apply(s.reports(1, logOf(4, 7)))
		s.must(s.reports(3, logOf(2, 9).with(conflicted).with(committed)), "1,2,3 isr 1 leader 1 e6 recovering")
		// Without it, the follower may never truncate.
		expect.Equal(t, "unclean epoch", s.img.UncleanEpoch(testID(1), 0), 6)
	})
	t.Run("nor can one whose last epoch is corrupt", func(t *testing.T) {
		s := disputed()
		s.apply(s.reports(1, logOf(2, 9).with(committed)))
		s.must(s.reports(3, logOf(3, 5).with(conflicted).with(committed)), "1,2,3 isr 1 leader 1 e6 recovering")
	})
}

func TestComparison_anEpochThatNobodyLedDoesNotOutweighALongerLog(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1,2,3 leader 1 e4")
	s.env.Observed.Absent = []int32{1, 2, 3}
	s.apply(s.fence(1), s.fence(2), s.fence(3))
	s.restart(1, 3)
	epoch := s.partition().LeaderEpoch
	s.apply(s.reports(1, logOf(epoch, 7)), s.reports(3, logOf(3, 10)))
	s.requireLeader("the comparison", 3)
}

func TestComparison_waitsForAThirdLogIfOnlyAnEpochSpeaksForTheShorterOne(t *testing.T) {
	for third, leader := range map[LogReport]int32{logOf(3, 10): 2, logOf(4, 7): 1} {
		s := newReportingStage(t, "1,2,3 isr 1,2,3 leader 1 e4")
		s.env.Observed.Absent = []int32{1, 2, 3}
		s.apply(s.fence(1), s.fence(2), s.fence(3))
		s.restart(1, 2)
		s.apply(s.reports(1, logOf(4, 7)), s.reports(2, logOf(3, 10)))
		s.requireLeader("two reports", noBroker)

		s.restart(3)
		s.apply(s.reports(3, third))
		s.requireLeader(fmt.Sprintf("broker 3 reported %+v", third), leader)
	}
}

func TestConflict_twoFollowersOutweighALongerLogWithItsOwnEpoch(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1 leader 1 e4 elr 2")
	s.must(s.reports(3, LogReport{Conflict: true}), "1,2,3 e5 known 1,2,3")
	s.apply(s.reports(1, logOf(3, 50)), s.reports(2, logOf(2, 9)))
	s.must(s.reports(3, logOf(2, 9).with(conflicted).with(committed)), "1,2,3 isr 2,3 leader 2 e6")
}

func TestDamagedReplica_leadsOnlyIfNoOtherCan(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1,2 leader 1 e4")
	s.must(s.reports(1, LogReport{Damaged: true}), "1,2,3 isr 1,2 leader 2 e5")
	s.must(BalanceLeaders{}, "1,2,3 isr 1,2 leader 2 e5")
	s.must(s.reports(2, LogReport{Damaged: true}), "1,2,3 isr 1,2 leader 2 e5")
	s.must(s.reports(1, LogReport{}), "1,2,3 isr 1,2 leader 1 e6")
}

func TestDamagedReplica_isRepairedBeforeAReassignmentRemovesTheOthers(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1,2,3 leader 2 e4")
	s.apply(s.reports(1, LogReport{Damaged: true}))
	s.apply(AlterReassignments{Topics: []TopicReassignment{{Topic: s.img.TopicByID(testID(1)).Name,
		Partitions: []Reassignment{{Replicas: []int32{1}}}}}})
	if p := s.partition(); len(p.Replicas) != 3 || !p.Reassigning() {
		t.Fatalf("partition before the repair: got %s, want 3 replicas and a reassignment in progress", textOf(p))
	}

	for _, r := range []LogReport{{}, {Scrubbed: true, Damaged: true}} {
		s.apply(s.reports(1, r))
		if p := s.partition(); !p.Reassigning() {
			t.Fatalf("partition after the report %+v: got %s, want a reassignment in progress", r, textOf(p))
		}
	}
	s.must(s.reports(1, LogReport{Scrubbed: true}), "1 isr 1 leader 1 e5")
}

func TestLastCopy_isVerifiedBeforeAReassignmentIsCancelledOrReversed(t *testing.T) {
	for _, target := range [][]int32{nil, {1}} {
		s := newReportingStage(t, "1,2,3 isr 1,2 leader 1 e4")
		s.partition().Adding = []int32{2, 3}
		s.apply(AlterReassignments{Topics: []TopicReassignment{{Topic: s.img.TopicByID(testID(1)).Name,
			Partitions: []Reassignment{{Replicas: target}}}}})
		p := s.partition()
		expect.RequireEqual(t, fmt.Sprintf("last copy with the target %v (%s)", target, textOf(p)), p.LastCopy(), 1)
		expect.RequireEqual(t, fmt.Sprintf("ISR with the target %v", target), p.ISR, []int32{1, 2})

		s.must(s.reports(1, LogReport{Scrubbed: true}), "1 isr 1 leader 1 e5")
	}
}

func TestDamagedReplica_thatWonAComparisonIsComparedAgain(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1,2,3 leader 1 e4")
	s.env.Observed.Absent = []int32{1, 2, 3}
	s.restart(1, 2, 3)
	s.apply(s.reports(1, logOf(4, 17)), s.reports(2, logOf(4, 10)), s.reports(3, logOf(4, 10)))
	s.must(s.reports(1, LogReport{Damaged: true, HighWatermark: 12}), "1,2,3 isr 1 leader 1 e6 known 2,3")
	s.must(s.reports(1, LogReport{Damaged: true, HighWatermark: 7}), "1,2,3 e7 known 1,2,3")
	s.apply(s.reports(1, logOf(6, 20).with(damaged)), s.reports(2, logOf(4, 16)))
	s.must(s.reports(3, logOf(4, 16)), "1,2,3 isr 2,3 leader 2 e8")
}

func TestAnOnlyReplicaLeadsWhenItsDiskReturnsDuringAReassignment(t *testing.T) {
	for returned, leader := range map[int32]int32{1: 1, 2: noBroker} {
		s := newReportingStage(t, "2,1 adding 2 removing 1")
		op := s.starts(returned, false)
		op.Reports, op.Returned = true, []storage.TopicPartition{{Topic: "t"}}
		s.apply(op)
		s.apply(s.unfence(returned))
		s.requireLeader(fmt.Sprintf("broker %d's disk has returned", returned), leader)
	}
}

func TestAnOnlyInSyncReplicaIsComparedWithThoseThatAreBeingAdded(t *testing.T) {
	s := newReportingStage(t, "1,2,3 isr 1 leader 1 e4 adding 2,3")
	s.apply(s.stopOnLoss("true"), s.fence(2))
	s.restart(1)
	s.apply(s.reports(3, logOf(4, 2)))
	s.must(s.reports(1, logOf(4, 3)), "1,2,3 e5 known 1 adding 2,3")
	s.restart(2)
	s.apply(s.reports(2, logOf(4, 21)))
	s.requireLeader("the comparison", 2)
}

func TestACancellationKeepsTheOtherCopiesOfADamagedLeader(t *testing.T) {
	const growing = "1,2,3 isr 1 leader 1 e4 adding 2,3"
	s := newReportingStage(t, growing)
	s.apply(s.reports(1, LogReport{Damaged: true}))
	s.must(reassign(), growing)
	s.apply(s.reports(1, LogReport{}))
	s.must(reassign(), "1 isr 1 leader 1 e5")
}

func TestOfLogsWithEqualEndsThatWithTheNewerHistoryLeads(t *testing.T) {
	s := newReportingStage(t, "1,2 isr 1,2 leader 1 e4")
	s.env.Observed.Absent = []int32{1, 2}
	s.restart(1, 2)
	for id, age := range map[int32]int64{1: 90, 2: 70} {
		s.apply(s.reports(id, logOf(4, 50).with(func(r *LogReport) { r.EpochAge = age })))
	}
	s.requireLeader("the comparison", 2)
}
