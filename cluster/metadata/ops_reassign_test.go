package metadata

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestAlterReassignments_ADM_04_REPL_08_17_accepts_only_valid_assignments(t *testing.T) {
	id := testID(1)
	img := adminImage(t, 3, TopicRecord{"t", id},
		PartitionRecord{id, 0, PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1}, Leader: 1}})
	for name, c := range map[string]struct {
		topic     string
		partition int32
		replicas  []int32
		keep      bool
		kafka     *kerr.Error
		text      string
		want      []int32
	}{
		"cancel":      {"t", 0, nil, false, kerr.NoReassignmentInProgress, "", []int32{1, 2}},
		"same":        {"t", 0, []int32{1, 2}, true, nil, "", []int32{1, 2}},
		"other order": {"t", 0, []int32{2, 1}, true, nil, "", []int32{2, 1}},
		"fewer":       {"t", 0, []int32{1}, false, nil, "", []int32{1}},
		"fewer, kept": {"t", 0, []int32{1}, true, kerr.InvalidReplicationFactor, "", []int32{1, 2}},
		"not in sync": {"t", 0, []int32{2}, false, nil, "", []int32{2, 1}},
		"new copy":    {"t", 0, []int32{1, 3}, false, nil, "", []int32{1, 3, 2}},
		"empty": {"t", 0, []int32{}, false, kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes an empty replica list.", []int32{1, 2}},
		"stranger": {"t", 0, []int32{4711}, false, kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes broker 4711, but no such broker is registered.", []int32{1, 2}},
		"twice": {"t", 0, []int32{1, 1}, false, kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes the broker 1 more than once.", []int32{1, 2}},
		"no such topic": {"x", 0, []int32{1}, false, kerr.UnknownTopicOrPartition, "Unable to find a topic named x.",
			[]int32{1, 2}},
		"no such number": {"t", 9, nil, false, kerr.UnknownTopicOrPartition, "Unable to find partition t:9.", []int32{1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			op := AlterReassignments{KeepReplicationFactor: c.keep,
				Topics: []TopicReassignment{{c.topic, []Reassignment{{c.partition, c.replicas}}}}}
			got, next := decide[[]TopicElections](t, img, op)
			checkAPIError(t, "AlterReassignments", got[0].Partitions[0].Err, c.kafka, c.text)
			p := next.Topic("t").Partitions[0]
			expect.Equal(t, "replicas", p.Replicas, c.want)
			expect.Equal(t, "leader", p.Leader, 1)
		})
	}
}

func TestAlterReassignments_REPL_08_removes_replicas_only_when_the_target_is_in_sync(t *testing.T) {
	outcome := func(result any) *APIError { return result.([]TopicElections)[0].Partitions[0].Err }
	t.Run("new replicas are added, then the old ones go", func(t *testing.T) {
		s := newStage(t, "1,2 isr 1,2 leader 1 e4")
		s.must(reassign(3, 4), "3,4,1,2 isr 1,2 leader 1 e4 adding 3,4 removing 1,2")
		s.must(s.inSync(1, 2, 3), "3,4,1,2 isr 1,2,3 leader 1 e4 adding 3,4 removing 1,2")
		rows := s.must(s.inSync(1, 2, 3, 4), "3,4 isr 3,4 leader 3 e5").([]AlteredPartition)
		checkAPIError(t, "AlterPartitions that completes the reassignment", rows[0].Err, kerr.NewLeaderElected, "")
	})
	t.Run("a leader that stays goes on, in the next epoch where somebody left", func(t *testing.T) {
		s := newStage(t, "1,2 isr 1,2 leader 1 e4")
		s.must(reassign(1, 3), "1,3,2 isr 1,2 leader 1 e4 adding 3 removing 2")
		rows := s.must(s.inSync(1, 3), "1,3 isr 1,3 leader 1 e5").([]AlteredPartition)
		if rows[0].Info == nil {
			t.Fatalf("AlterPartitions: got the error %v and no partition, want the partition", rows[0].Err)
		}
		expect.Equal(t, "leader epoch in the response", rows[0].Info.LeaderEpoch, 5)
	})
	t.Run("more replicas", func(t *testing.T) {
		s := newStage(t, "1 isr 1 leader 1 e4", MinInsyncReplicas, "2")
		s.must(reassign(2, 1, 3), "2,1,3 isr 1 leader 1 e4 adding 2,3")
		expect.Equal(t, "effective min ISR while replicas are being added", s.partition().EffectiveMinISR(2), 1)
		s.must(s.inSync(1, 2, 3), "2,1,3 isr 1,2,3 leader 1 e4")
		s.must(BalanceLeaders{}, "2,1,3 isr 1,2,3 leader 2 e5")
	})
	t.Run("fewer, at once where those that stay are in sync", func(t *testing.T) {
		s := newStage(t, "1,2,3 isr 1,2,3 leader 1 e4")
		s.must(reassign(2, 3), "2,3 isr 2,3 leader 2 e5")
		s.must(s.fence(3), "2,3 isr 2 leader 2 e5")
		s.must(reassign(3), "3,2 isr 2 leader 2 e5 removing 2")
		s.must(s.unfence(3), "3,2 isr 2 leader 2 e5 removing 2")
		s.must(s.inSync(2, 3), "3 isr 3 leader 3 e6")
	})
	t.Run("a removed replica is no eligible leader", func(t *testing.T) {
		s := newStage(t, "1,2,3 isr 1 leader 1 e4 elr 2", MinInsyncReplicas, "3")
		s.must(reassign(1), "1 isr 1 leader 1 e5")
	})
	t.Run("cancelled", func(t *testing.T) {
		s := newStage(t, "1,2 isr 1,2 leader 1 e4")
		s.must(reassign(3, 4), "3,4,1,2 isr 1,2 leader 1 e4 adding 3,4 removing 1,2")
		s.must(s.inSync(1, 2, 3), "3,4,1,2 isr 1,2,3 leader 1 e4 adding 3,4 removing 1,2")
		s.must(reassign(), "1,2 isr 1,2 leader 1 e5")
		r := outcome(s.must(reassign(), "1,2 isr 1,2 leader 1 e5"))
		checkAPIError(t, "second cancellation", r, kerr.NoReassignmentInProgress, "")
	})
	t.Run("cancelled where only what was added is in sync", func(t *testing.T) {
		s := newStage(t, "3,4,1,2 isr 3 leader 3 e4 adding 3,4 removing 1,2")
		r := outcome(s.must(reassign(), "3,4,1,2 isr 3 leader 3 e4 adding 3,4 removing 1,2"))
		checkAPIError(t, "cancellation", r, kerr.InvalidReplicaAssignment,
			"Unable to revert partition assignment for t:0 because it would require an unclean leader election.")

		s = newStage(t, "3,4,1,2 isr 3 leader 3 e4 adding 3,4 removing 1,2", uncleanElection, "true")
		s.must(s.fence(1), "3,4,1,2 isr 3 leader 3 e4 adding 3,4 removing 1,2")
		s.must(reassign(), "1,2 isr 2 leader 2 e5 recovering")
	})
	t.Run("replaced by another one", func(t *testing.T) {
		s := newStage(t, "1,2 isr 1,2 leader 1 e4")
		s.must(reassign(3, 1), "3,1,2 isr 1,2 leader 1 e4 adding 3 removing 2")
		s.must(reassign(1, 4), "1,4,2 isr 1,2 leader 1 e5 adding 4 removing 2") // 3 is removed at once
		s.must(reassign(), "1,2 isr 1,2 leader 1 e6")
		s.must(reassign(3, 1), "3,1,2 isr 1,2 leader 1 e6 adding 3 removing 2")
		s.must(reassign(1, 2), "1,2 isr 1,2 leader 1 e7")
		s.must(reassign(3, 1), "3,1,2 isr 1,2 leader 1 e7 adding 3 removing 2")
		s.must(reassign(1, 2, 3), "1,2,3 isr 1,2 leader 1 e7 adding 3")
	})
	t.Run("replaced where all that has the records is what the last one added", func(t *testing.T) {
		s := newStage(t, "3,4,1 isr 3 leader 3 e4 adding 3,4 removing 1")
		s.must(reassign(2), "2,1,3,4 isr 3 leader 3 e4 adding 2 removing 1,3,4")
		s.must(s.inSync(2, 3), "2 isr 2 leader 2 e5")
	})
	t.Run("cancelled or replaced where who was in sync before is dead", func(t *testing.T) {
		stage := func(settings ...string) *stage {
			const partition = "3,4,1,2 isr 3 leader 3 e4 elr 2 adding 3,4 removing 1,2"
			s := newStage(t, partition, append(settings, MinInsyncReplicas, "2")...)
			s.must(s.fence(1), partition)
			s.must(s.fence(2), partition)
			return s
		}
		r := outcome(stage().must(reassign(), "3,4,1,2 isr 3 leader 3 e4 elr 2 adding 3,4 removing 1,2"))
		checkAPIError(t, "cancellation", r, kerr.InvalidReplicaAssignment,
			"Unable to revert partition assignment for t:0 because it would require an unclean leader election.")
		r = outcome(stage(uncleanElection, "true").must(reassign(),
			"3,4,1,2 isr 3 leader 3 e4 elr 2 adding 3,4 removing 1,2"))
		checkAPIError(t, "cancellation with unclean elections enabled", r, kerr.InvalidReplicaAssignment,
			"Unable to revert partition assignment for t:0 because none of its original replicas is available.")

		stage().must(reassign(1, 4), "1,4,2,3 isr 3 leader 3 e4 elr 2 adding 4 removing 2,3")
		s := stage()
		s.must(s.fence(3), "3,4,1,2 e5 elr 2,3 known 3 adding 3,4 removing 1,2")
		s.must(reassign(), "3,4,1,2 e5 elr 2,3 known 3 adding 3,4 removing 1,2") // 2 may come back without its records
	})
	t.Run("an added replica stays while it has one of too few copies", func(t *testing.T) {
		const partition = "1,4,3,2 isr 1,4 leader 1 e4 adding 4 removing 2"
		s := newReportingStage(t, partition)
		checkAPIError(t, "cancellation", outcome(s.must(reassign(), partition)), kerr.InvalidReplicaAssignment, "")
		s.must(reassign(1, 3), "1,3,2,4 isr 1,4 leader 1 e4 removing 2,4")
		s.must(s.inSync(1, 3, 4), "1,3 isr 1,3 leader 1 e5")

		const enough = "1,4,3,2 isr 1,2,4 leader 1 e4 adding 3,4 removing 2"
		s = newReportingStage(t, enough)
		s.apply(s.reports(2, LogReport{Damaged: true}))
		s.must(reassign(), enough)
		s.apply(s.reports(2, LogReport{}))
		s.must(reassign(), "1,2 isr 1,2 leader 1 e5")
	})
	t.Run("KIP-860, the factor that the reassignment under way leads to counts", func(t *testing.T) {
		s := newStage(t, "1 isr 1 leader 1 e4")
		s.must(reassign(3, 2), "3,2,1 isr 1 leader 1 e4 adding 2,3 removing 1")
		op := reassign(2)
		op.KeepReplicationFactor = true
		r := outcome(s.must(op, "3,2,1 isr 1 leader 1 e4 adding 2,3 removing 1"))
		checkAPIError(t, "reassignment to one replica", r, kerr.InvalidReplicationFactor,
			"The replication factor is changed from 2 to 1")

		op = reassign(2, 1)
		op.KeepReplicationFactor = true
		s.must(op, "2,1 isr 1 leader 1 e5 adding 2")
	})
}

func TestGrowInternalTopics_REPL_08_META_07_adds_replicas_before_raising_min_ISR(t *testing.T) {
	s := newStage(t, "1 isr 1 leader 1 e4")
	topics := map[string]string{ConsumerOffsetsTopic: "", TransactionStateTopic: "1"}
	for n, name := range []string{ConsumerOffsetsTopic, TransactionStateTopic} {
		records := []Record{TopicRecord{name, testID(10 + n)}}
		for p := range int32(3) {
			records = append(records, PartitionRecord{testID(10 + n), p, partitionOf(t, "1 isr 1 leader 1 e0")})
		}
		if v := topics[name]; v != "" {
			records = append(records, ConfigRecord{ConfigResource{ResourceTopic, name}, MinInsyncReplicas, &v})
		}
		s.img, _ = mustApply(t, s.img, records...)
	}
	s.apply(s.fence(2), s.fence(3), s.fence(4))
	grow := func() topicGrowth {
		t.Helper()
		return s.must(GrowInternalTopics{}, "1 isr 1 leader 1 e4").(topicGrowth)
	}
	settle := func() { // all followers catch up
		for n, name := range []string{ConsumerOffsetsTopic, TransactionStateTopic} {
			for i, p := range s.img.Topic(name).Partitions {
				a := AlterPartition{TopicID: testID(10 + n), Partition: int32(i), LeaderEpoch: p.LeaderEpoch,
					PartitionEpoch: p.PartitionEpoch, Recovered: true}
				for _, id := range p.Replicas {
					a.ISR = append(a.ISR, ISRMember{id, -1})
				}
				result, err := s.do(AlterPartitions{BrokerID: p.Leader, BrokerEpoch: s.epoch(p.Leader),
					Partitions: []AlterPartition{a}})
				what := fmt.Sprintf("expanding the ISR of %s-%d", name, i)
				expect.RequireNoError(t, what, err)
				if !checkAPIError(t, what, result.([]AlteredPartition)[0].Err, nil, "") {
					t.FailNow()
				}
			}
		}
	}
	minISR := func() string {
		return s.img.Configs(ConfigResource{ResourceTopic, TransactionStateTopic})[MinInsyncReplicas]
	}

	expect.Equal(t, "growth with one broker", grow(), topicGrowth{})

	s.apply(s.unfence(2))
	expect.Equal(t, "growth with two brokers", grow(), topicGrowth{Partitions: 6})
	grow()
	expect.Equal(t, "min.insync.replicas while the second replicas catch up", minISR(), "1")
	settle()
	grow()
	expect.Equal(t, "min.insync.replicas with two replicas", minISR(), "1") // one of them may be down
	if value, set := s.img.Configs(ConfigResource{ResourceTopic, ConsumerOffsetsTopic})[MinInsyncReplicas]; set {
		t.Errorf("min.insync.replicas of %s: got %q, want none", ConsumerOffsetsTopic, value)
	}

	s.apply(s.unfence(3), s.unfence(4))
	expect.Equal(t, "partitions that grow with four brokers", grow().Partitions, 6)
	expect.Equal(t, "growth while the third replicas catch up", grow(), topicGrowth{})
	expect.Equal(t, "min.insync.replicas while the third replicas catch up", minISR(), "1")
	settle()
	expect.Equal(t, "growth with three replicas", grow(), topicGrowth{})
	expect.Equal(t, "min.insync.replicas with three replicas", minISR(), "2")

	lowered := "1"
	s.img, _ = mustApply(t, s.img, ConfigRecord{ConfigResource{ResourceTopic, TransactionStateTopic}, MinInsyncReplicas,
		&lowered})
	settle()
	grow()
	expect.Equal(t, "min.insync.replicas after an operator has lowered it", minISR(), "1")

	leaders := map[int32]int{}
	for _, name := range []string{ConsumerOffsetsTopic, TransactionStateTopic} {
		for i, p := range s.img.Topic(name).Partitions {
			partition := fmt.Sprintf("%s-%d (%s)", name, i, textOf(p))
			expect.Equal(t, "replicas of "+partition, len(p.Replicas), 3)
			expect.Equal(t, "ISR size of "+partition, len(p.ISR), 3)
			expect.Equal(t, "Reassigning of "+partition, p.Reassigning(), false)
			leaders[p.Replicas[0]]++
		}
	}
	if len(leaders) < 3 {
		t.Errorf("partitions by preferred leader: got %v, want at least 3 brokers", leaders)
	}
}
