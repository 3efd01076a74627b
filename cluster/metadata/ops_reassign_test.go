package metadata

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestAlterReassignments_ADM_04_REPL_08_17_accepted_and_rejected_requests(t *testing.T) {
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
			wantAPIError(t, got[0].Partitions[0].Err, c.kafka, c.text)
			p := next.Topic("t").Partitions[0]
			if !sameIDs(p.Replicas, c.want) || p.Leader != 1 {
				t.Errorf("partition %+v, want replicas %v", p, c.want)
			}
		})
	}
}

func TestAlterReassignments_REPL_08(t *testing.T) {
	outcome := func(result any) *APIError { return result.([]TopicElections)[0].Partitions[0].Err }
	t.Run("new replicas are added, then the old ones go", func(t *testing.T) {
		s := newStage(t, "1,2 isr 1,2 leader 1 e4")
		s.must(reassign(3, 4), "3,4,1,2 isr 1,2 leader 1 e4 adding 3,4 removing 1,2")
		s.must(s.inSync(1, 2, 3), "3,4,1,2 isr 1,2,3 leader 1 e4 adding 3,4 removing 1,2")
		rows := s.must(s.inSync(1, 2, 3, 4), "3,4 isr 3,4 leader 3 e5").([]AlteredPartition)
		wantAPIError(t, rows[0].Err, kerr.NewLeaderElected, "")
	})
	t.Run("a leader that stays goes on, in the next epoch where somebody left", func(t *testing.T) {
		s := newStage(t, "1,2 isr 1,2 leader 1 e4")
		s.must(reassign(1, 3), "1,3,2 isr 1,2 leader 1 e4 adding 3 removing 2")
		rows := s.must(s.inSync(1, 3), "1,3 isr 1,3 leader 1 e5").([]AlteredPartition)
		if rows[0].Info == nil || rows[0].Info.LeaderEpoch != 5 {
			t.Errorf("%+v", rows[0])
		}
	})
	t.Run("more replicas", func(t *testing.T) {
		s := newStage(t, "1 isr 1 leader 1 e4", MinInsyncReplicas, "2")
		s.must(reassign(2, 1, 3), "2,1,3 isr 1 leader 1 e4 adding 2,3")
		if n := s.partition().EffectiveMinISR(2); n != 1 {
			t.Errorf("%d have to be in sync while one can be", n)
		}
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
		if r := outcome(s.must(reassign(), "1,2 isr 1,2 leader 1 e5")); r == nil || r.Kafka != kerr.NoReassignmentInProgress {
			t.Error(r)
		}
	})
	t.Run("cancelled where only what was added is in sync", func(t *testing.T) {
		s := newStage(t, "3,4,1,2 isr 3 leader 3 e4 adding 3,4 removing 1,2")
		r := outcome(s.must(reassign(), "3,4,1,2 isr 3 leader 3 e4 adding 3,4 removing 1,2"))
		wantAPIError(t, r, kerr.InvalidReplicaAssignment,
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
		wantAPIError(t, r, kerr.InvalidReplicaAssignment,
			"Unable to revert partition assignment for t:0 because it would require an unclean leader election.")
		r = outcome(stage(uncleanElection, "true").must(reassign(),
			"3,4,1,2 isr 3 leader 3 e4 elr 2 adding 3,4 removing 1,2"))
		wantAPIError(t, r, kerr.InvalidReplicaAssignment,
			"Unable to revert partition assignment for t:0 because none of its original replicas is available.")
		stage().must(reassign(1, 4), "1,4,2,3 isr 3 leader 3 e4 elr 2 adding 4 removing 2,3")
		s := stage()
		s.must(s.fence(3), "3,4,1,2 e5 elr 2,3 known 3 adding 3,4 removing 1,2")
		s.must(reassign(), "3,4,1,2 e5 elr 2,3 known 3 adding 3,4 removing 1,2") // 2 may come back without its records
	})
	t.Run("an added replica stays while it has one of too few copies", func(t *testing.T) {
		const partition = "1,4,3,2 isr 1,4 leader 1 e4 adding 4 removing 2"
		s := newReportingStage(t, partition)
		wantAPIError(t, outcome(s.must(reassign(), partition)), kerr.InvalidReplicaAssignment, "")
		s.must(reassign(1, 3), "1,3,2,4 isr 1,4 leader 1 e4 removing 2,4")
		s.must(s.inSync(1, 3, 4), "1,3 isr 1,3 leader 1 e5")

		const enough = "1,4,3,2 isr 1,2,4 leader 1 e4 adding 4 removing 2"
		s = newReportingStage(t, enough)
		s.apply(s.reports(2, LogReport{Damaged: true}))
		s.must(reassign(), enough)
		s.apply(s.reports(2, LogReport{}))
		s.must(reassign(), "1,3,2 isr 1,2 leader 1 e5")
	})
	t.Run("KIP-860, the factor that the reassignment under way leads to counts", func(t *testing.T) {
		s := newStage(t, "1 isr 1 leader 1 e4")
		s.must(reassign(3, 2), "3,2,1 isr 1 leader 1 e4 adding 2,3 removing 1")
		op := reassign(2)
		op.KeepReplicationFactor = true
		r := outcome(s.must(op, "3,2,1 isr 1 leader 1 e4 adding 2,3 removing 1"))
		wantAPIError(t, r, kerr.InvalidReplicationFactor, "The replication factor is changed from 2 to 1")
		op = reassign(2, 1)
		op.KeepReplicationFactor = true
		s.must(op, "2,1 isr 1 leader 1 e5 adding 2")
	})
}

func TestGrowInternalTopics_REPL_08_META_07(t *testing.T) {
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
	for _, id := range []int32{2, 3, 4} {
		if _, err := s.do(s.fence(id)); err != nil {
			t.Fatal(err)
		}
	}
	grow := func() topicGrowth { return s.must(GrowInternalTopics{}, "1 isr 1 leader 1 e4").(topicGrowth) }
	if g := grow(); g != (topicGrowth{}) {
		t.Errorf("alone: %+v", g)
	}
	if _, err := s.do(s.unfence(2)); err != nil {
		t.Fatal(err)
	}
	if g := grow(); g.Partitions != 6 || g.More {
		t.Errorf("with another broker: %+v", g)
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
				if err != nil || result.([]AlteredPartition)[0].Err != nil {
					t.Fatal(err, result)
				}
			}
		}
	}
	minISR := func() string {
		return s.img.Configs(ConfigResource{ResourceTopic, TransactionStateTopic})[MinInsyncReplicas]
	}
	if grow(); minISR() != "1" {
		t.Error("more have to be in sync than there are")
	}
	settle()
	if grow(); minISR() != "1" {
		t.Errorf("min.insync.replicas %s of two replicas: none may be away", minISR())
	}
	if _, set := s.img.Configs(ConfigResource{ResourceTopic, ConsumerOffsetsTopic})[MinInsyncReplicas]; set {
		t.Error("a setting that wasn't there")
	}
	for _, id := range []int32{3, 4} {
		if _, err := s.do(s.unfence(id)); err != nil {
			t.Fatal(err)
		}
	}
	if g := grow(); g.Partitions != 6 {
		t.Errorf("with four: %+v", g)
	}
	if g := grow(); g != (topicGrowth{}) || minISR() != "1" {
		t.Errorf("while they are being copied: %+v, %s", g, minISR())
	}
	settle()
	if g := grow(); g != (topicGrowth{}) || minISR() != "2" {
		t.Errorf("at the end: %+v, %s", g, minISR())
	}
	lowered := "1"
	s.img, _ = mustApply(t, s.img, ConfigRecord{ConfigResource{ResourceTopic, TransactionStateTopic}, MinInsyncReplicas,
		&lowered})
	settle()
	if grow(); minISR() != "1" {
		t.Errorf("what an operator has lowered became %s, though nothing grew", minISR())
	}
	leaders := map[int32]int{}
	for _, name := range []string{ConsumerOffsetsTopic, TransactionStateTopic} {
		for _, p := range s.img.Topic(name).Partitions {
			if len(p.Replicas) != 3 || p.Reassigning() || len(p.ISR) != 3 {
				t.Errorf("%s: %s", name, textOf(p))
			}
			leaders[p.Replicas[0]]++
		}
	}
	if len(leaders) < 3 {
		t.Errorf("preferred leaders %v", leaders)
	}
}
