package metadata

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

func TestFenceBroker_REPL_02_06_07_others_in_sync_lead(t *testing.T) {
	s := newStage(t, "1,2,3 isr 1,2,3 leader 1 e4")
	s.must(s.fence(1), "1,2,3 isr 2,3 leader 2 e5")
	expect.Equal(t, "Fenced of broker 1", s.img.Broker(1).Fenced, true)
	expect.Equal(t, "partition epoch", s.partition().PartitionEpoch, 1)

	s.must(s.fence(3), "1,2,3 isr 2 leader 2 e5") // losing a follower doesn't change the leader epoch
	s.must(s.fence(2), "1,2,3 e6 elr 2 known 2")
	s.must(s.unfence(1), "1,2,3 e6 elr 2 known 2") // 1 lacks what 2 acknowledged alone
	s.must(s.unfence(2), "1,2,3 isr 2 leader 2 e7")
	s.must(s.inSync(1, 2), "1,2,3 isr 1,2 leader 2 e7")
	s.must(BalanceLeaders{}, "1,2,3 isr 1,2 leader 1 e8")
}

func TestUnfenceBroker_REPL_10_stale_epochs_are_rejected(t *testing.T) {
	s := newStage(t, "1,2 isr 1,2 leader 1 e0")
	for _, op := range []Operation{FenceBroker{1, 77}, UnfenceBroker{1, 77}, DrainBroker{1, 77}, FenceBroker{99, 1},
		SetBrokerFull{1, 77, true}, AlterPartitions{BrokerID: 1, BrokerEpoch: 77}} {
		_, err := s.do(op)
		checkRejection(t, fmt.Sprintf("%T%+v", op, op), err, kerr.StaleBrokerEpoch, "")
	}
	s.is("stale requests", "1,2 isr 1,2 leader 1 e0")
}

func TestRegisterBroker_REPL_02_a_new_process_starts_without_leadership(t *testing.T) {
	s := newStage(t, "1,2,3 isr 1,2,3 leader 1 e4")
	before := s.epoch(1)
	first := s.starts(1, false)
	registration := s.must(first, "1,2,3 isr 2,3 leader 2 e5").(BrokerRegistration)
	expect.RequireEqual(t, "Fenced after the registration", s.img.Broker(1).Fenced, true)
	expect.RequireEqual(t, "broker epoch in the image", s.epoch(1), registration.Epoch)
	if registration.Epoch <= before {
		t.Fatalf("broker epoch of the new process: got %d, want more than %d", registration.Epoch, before)
	}

	again := s.must(first, "1,2,3 isr 2,3 leader 2 e5").(BrokerRegistration) // the response was lost
	expect.Equal(t, "response to the repeated registration", again, registration)

	s.must(s.unfence(1), "1,2,3 isr 2,3 leader 2 e5")
	_, err := s.do(first)
	expect.ErrorIs(t, "repeated registration of the unfenced process", err, nil)
	expect.Equal(t, "Fenced after the repeated registration", s.img.Broker(1).Fenced, false)

	second := s.starts(1, false)
	if r := s.must(second, "1,2,3 isr 2,3 leader 2 e5").(BrokerRegistration); r.Epoch <= registration.Epoch {
		t.Errorf("broker epoch of the second process: got %d, want more than %d", r.Epoch, registration.Epoch)
	}
}

func TestRegisterBroker_with_the_id_of_another_broker_is_rejected(t *testing.T) {
	other := DirectoryID{0: 77}
	t.Run("while the broker is there", func(t *testing.T) {
		s := newStage(t, "1,2 isr 1,2 leader 1 e0")
		op := s.starts(1, false)
		op.Broker.Directory = other
		_, err := s.do(op)
		checkRejection(t, "RegisterBroker", err, kerr.DuplicateBrokerRegistration, "")
	})
	t.Run("with another broker's directory", func(t *testing.T) {
		s := newStage(t, "1,2 isr 1,2 leader 1 e0")
		op := s.starts(1, false)
		op.Broker.Directory = s.img.Broker(2).Directory
		_, err := s.do(op)
		checkRejection(t, "RegisterBroker", err, kerr.InvalidRegistration, "")
	})
	t.Run("a replacement of a broker that is gone has nothing of what it had", func(t *testing.T) {
		s := newStage(t, "1 isr 1 leader 1 e0")
		s.must(s.fence(1), "1 e1 elr 1 known 1")
		op := s.starts(1, false)
		op.Broker.Directory = other
		s.must(op, "1 e1")
		s.must(s.unfence(1), "1 e1") // an empty log must not lead without an unclean election
		s.must(ElectLeaders{Type: UncleanElection}, "1 isr 1 leader 1 e2")
	})
	t.Run("so has one of a broker that was unregistered", func(t *testing.T) {
		s := newStage(t, "1,2,3 isr 1,2 leader 1 e4", MinInsyncReplicas, "2")
		s.must(s.fence(2), "1,2,3 isr 1 leader 1 e4 elr 2")
		s.must(UnregisterBroker{2}, "1,2,3 isr 1 leader 1 e4 elr 2")
		op := s.starts(2, false)
		op.Broker.Directory, op.Missing = other, []storage.TopicPartition{{Topic: "t"}}
		s.must(op, "1,2,3 isr 1 leader 1 e4")
		s.must(s.unfence(2), "1,2,3 isr 1 leader 1 e4")
		s.must(s.fence(1), "1,2,3 e5 elr 1 known 1")
	})
	t.Run("so has one where there are no eligible leaders", func(t *testing.T) {
		s := newStage(t, "1,2 isr 1 leader 1 e4")
		s.img, _ = mustApply(t, s.img, FeatureRecord{Name: FeatureEligibleLeaderReplicas, Level: 0})
		s.must(s.fence(1), "1,2 isr 1 e5")
		op := s.starts(1, false)
		op.Broker.Directory = other
		s.must(op, "1,2 e5")
		s.must(s.unfence(1), "1,2 e5")
		s.must(ElectLeaders{Type: UncleanElection}, "1,2 isr 1 leader 1 e6 recovering")
	})
}

func TestRegisterBroker_REPL_12_a_lost_data_directory_removes_a_broker_from_the_ELR(t *testing.T) {
	a, b, c := DirectoryID{1}, DirectoryID{2}, DirectoryID{3}
	s := newStage(t, "1,2 isr 1 leader 1 e4 elr 2", MinInsyncReplicas, "2")
	it, none := []storage.TopicPartition{{Topic: "t"}}, []storage.TopicPartition(nil)
	starts := func(lost, missing []storage.TopicPartition, dirs ...DirectoryID) RegisterBroker {
		op := s.starts(2, false)
		op.Lost, op.Missing, op.Broker.LogDirs = lost, missing, dirs
		return op
	}
	s.must(starts(none, it, a, b), "1,2 isr 1 leader 1 e4 elr 2") // it stopped before it created the log
	s.must(starts(none, none, a, b), "1,2 isr 1 leader 1 e4 elr 2")
	s.must(starts(it, none, a, c), "1,2 isr 1 leader 1 e4 elr 2 offline 2") // b can't be read
	s.must(starts(none, it, a, c), "1,2 isr 1 leader 1 e4")
}

func TestRegisterBroker_REPL_12_an_unclean_shutdown_removes_a_broker_from_the_ELR(t *testing.T) {
	s := newStage(t, "1,2,3 isr 1 leader 1 e4 elr 2,3", MinInsyncReplicas, "2")
	s.must(s.fence(1), "1,2,3 isr 2 leader 2 e5 elr 1,3")
	s.must(s.starts(1, true), "1,2,3 isr 2 leader 2 e5 elr 3")
	s.must(s.starts(3, false), "1,2,3 isr 2 leader 2 e5 elr 3")
	s.must(s.starts(2, true), "1,2,3 e6 elr 3 known 2")
	s.must(s.unfence(1), "1,2,3 e6 elr 3 known 2")
	s.must(s.starts(3, true), "1,2,3 e6 known 2")
	s.must(s.unfence(3), "1,2,3 e6 known 2")
	s.must(s.unfence(2), "1,2,3 isr 2 leader 2 e7 recovering") // nobody has more records than the last leader
}

func TestAlterPartitions_REPL_12_replicas_that_leave_a_minimal_ISR_join_the_ELR(t *testing.T) {
	s := newStage(t, "1,2,3 isr 1,2,3 leader 1 e4", MinInsyncReplicas, "2")
	s.must(s.inSync(1, 2), "1,2,3 isr 1,2 leader 1 e4")
	// The high watermark stands still, so 2 has everything below it.
	s.must(s.inSync(1), "1,2,3 isr 1 leader 1 e4 elr 2")
	s.must(s.inSync(1, 3), "1,2,3 isr 1,3 leader 1 e4") // the high watermark advances again
	s.must(s.inSync(1), "1,2,3 isr 1 leader 1 e4 elr 3")
	s.must(s.fence(1), "1,2,3 isr 3 leader 3 e5 elr 1")
	s.must(s.fence(3), "1,2,3 e6 elr 1,3 known 3")
	s.must(s.unfence(2), "1,2,3 e6 elr 1,3 known 3")
	s.must(s.unfence(1), "1,2,3 isr 1 leader 1 e7 elr 3")
	s.must(s.inSync(1, 2), "1,2,3 isr 1,2 leader 1 e7")
}

func TestAlterConfigs_REPL_12_lowering_min_insync_replicas_clears_a_led_partitions_ELR(t *testing.T) {
	s := newStage(t, "1,2,3 isr 1 leader 1 e4 elr 2", MinInsyncReplicas, "2")
	topic := ConfigResource{Type: ResourceTopic, Name: "t"}
	s.must(s.set(topic, MinInsyncReplicas, "3"), "1,2,3 isr 1 leader 1 e4 elr 2")
	// From now on the high watermark advances with 1 alone.
	s.must(s.set(topic, MinInsyncReplicas, "1"), "1,2,3 isr 1 leader 1 e4")

	s = newStage(t, "1,2,3 e4 elr 1,2 known 1", MinInsyncReplicas, "2")
	s.must(s.fence(2), "1,2,3 e4 elr 1,2 known 1")
	s.must(s.fence(1), "1,2,3 e4 elr 1,2 known 1")
	s.must(s.set(topic, MinInsyncReplicas, "1"), "1,2,3 e4 elr 1,2 known 1")
	s.must(s.unfence(2), "1,2,3 isr 2 leader 2 e5")
}

func TestUpdateFeatures_REPL_12_without_eligible_leaders_the_last_one_stays_in_sync(t *testing.T) {
	s := newStage(t, "1,2,3 e4 elr 1,2 known 1", MinInsyncReplicas, "2")
	s.must(s.fence(1), "1,2,3 e4 elr 1,2 known 1")
	s.must(s.fence(2), "1,2,3 e4 elr 1,2 known 1")
	s.must(UpdateFeatures{Updates: []FeatureUpdate{{FeatureEligibleLeaderReplicas, 0, SafeDowngrade}}}, "1,2,3 isr 1,2 e4")
	s.must(s.unfence(1), "1,2,3 isr 1,2 leader 1 e5")
	s.must(s.inSync(1), "1,2,3 isr 1 leader 1 e5")
	s.must(s.fence(1), "1,2,3 isr 1 e6")
	s.must(s.unfence(2), "1,2,3 isr 1 e6")
}

func TestUncleanElection_REPL_06_happens_only_if_enabled_or_requested(t *testing.T) {
	topic, whole := ConfigResource{Type: ResourceTopic, Name: "t"}, ConfigResource{Type: ResourceBroker}
	t.Run("allowed by the topic", func(t *testing.T) {
		s := newStage(t, "1,2,3 isr 1 leader 1 e4", uncleanElection, "true")
		s.must(s.fence(1), "1,2,3 isr 2 leader 2 e5 recovering")
		p := s.partition()
		early := s.inSync(2, 3)
		early.Partitions[0].Recovered = false
		rows := s.must(early, "1,2,3 isr 2 leader 2 e5 recovering").([]AlteredPartition)
		checkAPIError(t, "expanding the ISR before the leader has recovered", rows[0].Err, kerr.InvalidRequest, "")

		s.must(s.inSync(2, 3), "1,2,3 isr 2,3 leader 2 e5")
		expect.Equal(t, "partition epoch after the recovery", s.partition().PartitionEpoch, p.PartitionEpoch+1)
	})
	t.Run("eligible leaders come before", func(t *testing.T) {
		s := newStage(t, "1,2,3 isr 1 leader 1 e4 elr 3", uncleanElection, "true", MinInsyncReplicas, "2")
		s.must(s.fence(1), "1,2,3 isr 3 leader 3 e5 elr 1")
	})
	for name, resource := range map[string]ConfigResource{"allowed later, by the topic": topic,
		"allowed later, for all": whole} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t, "1,2,3 isr 1 leader 1 e4")
			s.must(s.fence(1), "1,2,3 e5 elr 1 known 1")
			s.must(s.set(ConfigResource{Type: ResourceTopic, Name: "t"}, "retention.ms", "5"), "1,2,3 e5 elr 1 known 1")
			s.must(s.set(resource, uncleanElection, "true"), "1,2,3 isr 2 leader 2 e6 recovering")
			s.must(s.set(resource, uncleanElection, "false"), "1,2,3 isr 2 leader 2 e6 recovering")
		})
	}
	t.Run("allowed while nobody is there", func(t *testing.T) {
		s := newStage(t, "1,2 isr 1 leader 1 e4")
		s.must(s.fence(2), "1,2 isr 1 leader 1 e4")
		s.must(s.fence(1), "1,2 e5 elr 1 known 1")
		s.must(s.set(topic, uncleanElection, "true"), "1,2 e5 elr 1 known 1")
		s.must(s.unfence(2), "1,2 isr 2 leader 2 e6 recovering")
	})
	t.Run("asked for", func(t *testing.T) {
		s := newStage(t, "1,2,3 isr 1 leader 1 e4")
		s.must(s.fence(1), "1,2,3 e5 elr 1 known 1")
		s.must(ElectLeaders{Type: PreferredElection, Topics: []PartitionsOf{{"t", []int32{0}}}}, "1,2,3 e5 elr 1 known 1")
		s.must(ElectLeaders{Type: UncleanElection, Topics: []PartitionsOf{{"t", []int32{0}}}},
			"1,2,3 isr 2 leader 2 e6 recovering")
	})
}

func TestDrainBroker_REPL_09_keeps_a_broker_out_of_the_ISR_until_it_restarts(t *testing.T) {
	s := newStage(t, "1,2,3 isr 1,2,3 leader 1 e4")
	s.must(s.drain(1), "1,2,3 isr 2,3 leader 2 e5")
	expect.Equal(t, "Draining of broker 1", s.img.Broker(1).Draining, true)
	expect.Equal(t, "Fenced of broker 1", s.img.Broker(1).Fenced, false)
	rows := s.must(s.inSync(2, 3, 1), "1,2,3 isr 2,3 leader 2 e5").([]AlteredPartition)
	checkAPIError(t, "adding the draining broker to the ISR", rows[0].Err, kerr.IneligibleReplica, "")

	s.must(s.drain(1), "1,2,3 isr 2,3 leader 2 e5")
	s.must(s.fence(1), "1,2,3 isr 2,3 leader 2 e5")
	s.must(s.starts(1, false), "1,2,3 isr 2,3 leader 2 e5")
	s.must(s.unfence(1), "1,2,3 isr 2,3 leader 2 e5")
	if b := s.img.Broker(1); !b.Active() {
		t.Errorf("broker 1 after its restart: got %+v, want it to be active", b)
	}
	s.must(s.inSync(1, 2, 3), "1,2,3 isr 1,2,3 leader 2 e5")

	s = newStage(t, "1 isr 1 leader 1 e4")
	s.must(s.drain(1), "1 e5 elr 1 known 1")
	s.must(s.fence(1), "1 e5 elr 1 known 1")
	s.must(s.starts(1, false), "1 e5 elr 1 known 1")
	s.must(s.unfence(1), "1 isr 1 leader 1 e6")
}

func TestSetBrokerFull_leadership_moves_to_brokers_with_free_space(t *testing.T) {
	s := newStage(t, "1,2,3 isr 1,2 leader 1 e4")
	full := func(id int32, full bool) Operation {
		return SetBrokerFull{BrokerID: id, BrokerEpoch: s.epoch(id), Full: full}
	}
	s.must(full(1, true), "1,2,3 isr 1,2 leader 2 e5")
	snapshot, err := DecodeSnapshot(s.img.EncodeSnapshot())
	expect.RequireNoError(t, "decoding the snapshot", err)
	expect.Equal(t, "Full of broker 1 in the snapshot", snapshot.Broker(1).Full, true)
	expect.Equal(t, "Full of broker 2 in the snapshot", snapshot.Broker(2).Full, false)

	s.must(BalanceLeaders{}, "1,2,3 isr 1,2 leader 2 e5")
	r := s.must(ElectLeaders{Type: PreferredElection, Topics: []PartitionsOf{{"t", []int32{0}}}},
		"1,2,3 isr 1,2 leader 2 e5").([]TopicElections)[0].Partitions[0].Err
	checkAPIError(t, "preferred election of the full broker", r, kerr.PreferredLeaderNotAvailable, "")

	s.must(full(2, true), "1,2,3 isr 1,2 leader 2 e5") // no other broker has room
	s.must(s.fence(2), "1,2,3 isr 1 leader 1 e6")
	s.must(s.inSync(1, 3), "1,2,3 isr 1,3 leader 3 e7") // 3 joins the ISR and has room, so it leads
	s.must(full(1, false), "1,2,3 isr 1,3 leader 3 e7")
	s.must(BalanceLeaders{}, "1,2,3 isr 1,3 leader 1 e8")

	s = newStage(t, "1 isr 1 leader 1 e4")
	s.must(full(1, true), "1 isr 1 leader 1 e4")
	s.must(s.fence(1), "1 e5 elr 1 known 1")
	s.must(s.unfence(1), "1 isr 1 leader 1 e6")
}

func TestDirectoryFailed_META_16_its_replicas_are_offline(t *testing.T) {
	s := newStage(t, "1,2,3 isr 1,2 leader 1 e4")
	tp := storage.TopicPartition{Topic: "t"}
	failed := func(id int32) DirectoryFailed {
		return DirectoryFailed{BrokerID: id, BrokerEpoch: s.epoch(id),
			Partitions: []storage.TopicPartition{tp, tp, {Topic: "gone"}}}
	}
	s.must(failed(1), "1,2,3 isr 2 leader 2 e5 offline 1")
	s.must(failed(4), "1,2,3 isr 2 leader 2 e5 offline 1")
	rows := s.must(s.inSync(1, 2), "1,2,3 isr 2 leader 2 e5 offline 1").([]AlteredPartition)
	checkAPIError(t, "adding the offline replica to the ISR", rows[0].Err, kerr.IneligibleReplica, "")

	s.must(failed(2), "1,2,3 e6 elr 2 known 2 offline 1,2")
	s.must(ElectLeaders{Type: UncleanElection, Topics: []PartitionsOf{{"t", []int32{0}}}},
		"1,2,3 isr 3 leader 3 e7 offline 1,2 recovering")
	lost := s.starts(2, false)
	lost.Lost = []storage.TopicPartition{tp}
	s.must(lost, "1,2,3 isr 3 leader 3 e7 offline 1,2 recovering")
	late := failed(1)
	s.must(s.starts(1, false), "1,2,3 isr 3 leader 3 e7 offline 2 recovering")
	s.must(late, "1,2,3 isr 3 leader 3 e7 offline 2 recovering") // from the earlier process
}

func TestAlterPartitions_REPL_03_rejects_stale_and_invalid_requests(t *testing.T) {
	const before = "1,2,3 isr 1,2 leader 1 e4"
	for name, c := range map[string]struct {
		change func(s *stage, op *AlterPartitions)
		want   *kerr.Error
	}{
		"unknown topic": {func(_ *stage, op *AlterPartitions) { op.Partitions[0].TopicID = testID(9) },
			kerr.UnknownTopicID},
		"unknown partition": {func(_ *stage, op *AlterPartitions) { op.Partitions[0].Partition = 1 },
			kerr.UnknownTopicOrPartition},
		"newer leader epoch": {func(_ *stage, op *AlterPartitions) { op.Partitions[0].LeaderEpoch++ },
			kerr.NotController},
		"newer partition epoch": {func(_ *stage, op *AlterPartitions) { op.Partitions[0].PartitionEpoch++ },
			kerr.NotController},
		"older leader epoch": {func(_ *stage, op *AlterPartitions) { op.Partitions[0].LeaderEpoch-- },
			kerr.FencedLeaderEpoch},
		"older partition epoch": {func(_ *stage, op *AlterPartitions) { op.Partitions[0].PartitionEpoch-- },
			kerr.InvalidUpdateVersion},
		"not the leader": {func(_ *stage, op *AlterPartitions) { op.BrokerID = 2 }, kerr.InvalidRequest},
		"without itself": {func(s *stage, op *AlterPartitions) { *op = s.inSync(2, 3) }, kerr.InvalidRequest},
		"no replica":     {func(s *stage, op *AlterPartitions) { *op = s.inSync(1, 4) }, kerr.InvalidRequest},
		"twice":          {func(s *stage, op *AlterPartitions) { *op = s.inSync(1, 2, 2) }, kerr.InvalidRequest},
		"KIP-903, an older broker": {func(_ *stage, op *AlterPartitions) { op.Partitions[0].ISR[2].BrokerEpoch-- },
			kerr.IneligibleReplica},
		"an unchecked broker": {func(_ *stage, op *AlterPartitions) { op.Partitions[0].ISR[2].BrokerEpoch = -1 }, nil},
		"fenced":              {func(s *stage, _ *AlterPartitions) { s.apply(s.fence(3)) }, kerr.IneligibleReplica},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t, before)
			s.must(s.inSync(1), "1,2,3 isr 1 leader 1 e4") // so that an older partition epoch exists
			s.must(s.inSync(1, 2), before)
			op := s.inSync(1, 2, 3)
			c.change(s, &op)

			result, err := s.do(op)
			testkit.Check(t, err)
			row := result.([]AlteredPartition)[0]
			checkAPIError(t, "AlterPartitions", row.Err, c.want, "")
			if c.want != nil {
				expect.Equal(t, "partition in the response", row.Info, nil)
				s.is("the rejected request", before)
				return
			}
			if row.Info == nil {
				t.Fatal("partition in the response: got nil, want the changed partition")
			}
			expect.Equal(t, "partition in the response", textOf(row.Info), textOf(s.partition()))
			expect.Equal(t, "ISR in the response", row.Info.ISR, []int32{1, 2, 3})
		})
	}
	t.Run("twice in one request", func(t *testing.T) {
		s := newStage(t, before)
		op := s.inSync(1)
		op.Partitions = append(op.Partitions, s.inSync(1, 2, 3).Partitions...)
		result := s.must(op, "1,2,3 isr 1 leader 1 e4").([]AlteredPartition)
		checkAPIError(t, "second change of the partition", result[1].Err, kerr.InvalidUpdateVersion, "")
	})
}

func TestBalanceLeaders_REPL_07_elects_in_sync_preferred_replicas_in_batches(t *testing.T) {
	s := newStage(t, "1,2,3 isr 2 leader 2 e4")
	got := s.must(BalanceLeaders{}, "1,2,3 isr 2 leader 2 e4").(leaderBalance)
	expect.Equal(t, "result while the preferred replica is out of sync", got, leaderBalance{})

	s.must(s.inSync(1, 2), "1,2,3 isr 1,2 leader 2 e4")
	got = s.must(BalanceLeaders{}, "1,2,3 isr 1,2 leader 1 e5").(leaderBalance)
	expect.Equal(t, "result once the preferred replica is in sync", got, leaderBalance{Elected: 1})

	var records []Record
	for n := int32(1); n <= maxElectionsAtATime; n++ {
		records = append(records, PartitionRecord{testID(1), n, partitionOf(t, "1,2,3 isr 2,1 leader 2 e0")})
	}
	records = append(records,
		PartitionRecord{testID(1), maxElectionsAtATime + 1, partitionOf(t, "1,2,3 isr 2,1 leader 2 e0")})
	s.img, _ = mustApply(t, s.img, records...)
	for round, want := range []leaderBalance{{maxElectionsAtATime, true}, {1, false}, {0, false}} {
		got := s.must(BalanceLeaders{}, "1,2,3 isr 1,2 leader 1 e5").(leaderBalance)
		expect.Equal(t, fmt.Sprintf("result of round %d with many partitions", round), got, want)
	}
}

func TestEffectiveMinISR_PROD_24_is_between_1_and_the_replication_factor(t *testing.T) {
	for _, c := range []struct{ setting, replicas, want int }{{1, 1, 1}, {2, 1, 1}, {2, 3, 2}, {5, 3, 3}, {0, 1, 1}} {
		got := (&PartitionInfo{Replicas: make([]int32, c.replicas)}).EffectiveMinISR(c.setting)
		expect.Equal(t, fmt.Sprintf("EffectiveMinISR(%d) with %d replicas", c.setting, c.replicas), got, c.want)
	}
}
