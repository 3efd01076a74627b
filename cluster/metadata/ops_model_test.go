package metadata

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/kbroker/kbroker/storage"
)

// opsModel applies random operations to an image. It also tracks which replicas have every acknowledged record.
type opsModel struct {
	t   *rapid.T
	img *Image
	env Env
	// complete has, for each partition, the replicas with every acknowledged record.
	complete map[changedPartition]map[int32]bool
	// emptied has, for each partition, the replicas that lost everything.
	emptied map[changedPartition]map[int32]bool
	// directories has the ID of each broker's metadata directory.
	directories map[int32]TopicID
	// uncleans counts elections of replicas that may lack acknowledged records.
	uncleans int
}

const modelBrokers = 5

func newOpsModel(t *rapid.T) *opsModel {
	m := &opsModel{t: t, img: &Image{}, env: adminEnv(), complete: map[changedPartition]map[int32]bool{},
		emptied: map[changedPartition]map[int32]bool{}, directories: map[int32]TopicID{}}
	m.do(FormatCluster{ClusterID: "modelmodelmodelmodelmQ",
		MinInSyncReplicas: rapid.SampledFrom([]string{"1", "2"}).Draw(t, "min.insync.replicas")})
	for id := int32(1); id <= modelBrokers; id++ {
		m.do(m.registers(id, false, false))
		m.do(UnfenceBroker{id, m.img.Broker(id).Epoch})
	}
	create := CreateTopics{Topics: []NewTopic{{Name: "a", Partitions: 2, ReplicationFactor: 3},
		{Name: ConsumerOffsetsTopic, Partitions: 2, ReplicationFactor: 1}}}
	m.do(create)
	for t, n := range m.img.partitionsWhere(func(*PartitionInfo) bool { return true }) {
		m.acknowledge(t, n)
	}
	return m
}

// registers returns the registration of a broker's new process.
func (m *opsModel) registers(id int32, unclean, replaced bool) RegisterBroker {
	if _, known := m.directories[id]; replaced || !known {
		m.directories[id] = m.env.NewUUID()
	}
	op := RegisterBroker{Broker: BrokerInfo{ID: id, Directory: m.directories[id], Incarnation: m.env.NewUUID(),
		LogDirs: []TopicID{m.directories[id]}}, Unclean: unclean}
	if replaced {
		op.Missing = m.hosted(id)
	}
	return op
}

// hosted returns the partitions of which a broker has a replica.
func (m *opsModel) hosted(id int32) (list []storage.TopicPartition) {
	for t, n := range m.img.partitionsWhere(func(p *PartitionInfo) bool { return slices.Contains(p.Replicas, id) }) {
		list = append(list, storage.TopicPartition{Topic: t.Name, Partition: n})
	}
	return list
}

// do decides an operation, checks the result and applies it.
func (m *opsModel) do(op Operation) any {
	d, err := op.Decide(m.img, m.env)
	m.again(op, d, err)
	if err != nil {
		return nil
	}
	next, _, err := m.img.Apply(m.img.Index+1, d.Records)
	if err != nil {
		m.t.Fatalf("%T%+v made records that don't apply: %v", op, op, err)
	}
	m.lose(op, next)
	m.check(op, next)
	m.img = next
	return d.Result
}

// again checks that the operation is decided the same way after it was sent to another node.
func (m *opsModel) again(op Operation, d Decision, err error) {
	b, jsonErr := json.Marshal(op)
	if jsonErr != nil {
		m.t.Fatal(jsonErr)
	}
	v := reflect.New(reflect.TypeOf(op))
	if jsonErr := json.Unmarshal(b, v.Interface()); jsonErr != nil {
		m.t.Fatal(jsonErr)
	}
	if _, random := op.(CreateTopics); random {
		return // it gets new random IDs
	}
	d2, err2 := v.Elem().Interface().(Operation).Decide(m.img, m.env)
	if !reflect.DeepEqual(d, d2) || (err == nil) != (err2 == nil) {
		m.t.Fatalf("%s is decided differently:\n%+v %v\n%+v %v", b, d, err, d2, err2)
	}
	if d.Result != nil {
		b, jsonErr := json.Marshal(d.Result)
		r := reflect.New(reflect.TypeOf(d.Result))
		if jsonErr == nil {
			jsonErr = json.Unmarshal(b, r.Interface())
		}
		if jsonErr != nil || !reflect.DeepEqual(d.Result, r.Elem().Interface()) {
			m.t.Fatalf("the result %+v comes back as %+v: %v", d.Result, r.Elem().Interface(), jsonErr)
		}
	}
}

// lose updates complete and emptied with the losses in a registration.
func (m *opsModel) lose(op Operation, next *Image) {
	r, ok := op.(RegisterBroker)
	if !ok {
		return
	}
	if r.Unclean {
		for _, has := range m.complete {
			delete(has, r.Broker.ID)
		}
	}
	for _, tp := range r.Missing {
		key := changedPartition{next.Topic(tp.Topic).ID, tp.Partition}
		delete(m.complete[key], r.Broker.ID)
		if m.emptied[key] == nil {
			m.emptied[key] = map[int32]bool{}
		}
		m.emptied[key][r.Broker.ID] = true
	}
}

func (m *opsModel) check(op Operation, next *Image) {
	for t, n := range next.partitionsWhere(func(*PartitionInfo) bool { return true }) {
		p, key := t.Partitions[n], changedPartition{t.ID, n}
		fail := func(why string) {
			m.t.Helper()
			before := "nothing"
			if old := m.img.Partition(t.Name, n); old != nil {
				before = textOf(old)
			}
			m.t.Fatalf("%s-%d after %T%+v: %s\nbefore %s\n after %s", t.Name, n, op, op, why, before, textOf(p))
		}
		wellFormed(next, p, fail)
		old := m.img.Partition(t.Name, n)
		if old == nil {
			continue
		}
		differs := !samePartition(old, p)
		// An AlterPartitions without a change also raises the partition epoch, so that no earlier request is accepted
		// later.
		alter, alters := op.(AlterPartitions)
		switch {
		case p.LeaderEpoch < old.LeaderEpoch || p.PartitionEpoch < old.PartitionEpoch:
			fail("an epoch fell")
		case p.Leader != old.Leader && p.LeaderEpoch == old.LeaderEpoch:
			fail("another leader in the same epoch")
		case p.PartitionEpoch > old.PartitionEpoch+1 || differs && p.PartitionEpoch == old.PartitionEpoch || !differs &&
			!alters && p.PartitionEpoch != old.PartitionEpoch:
			fail("the partition epoch doesn't follow")
		}
		register, registers := op.(RegisterBroker)
		if _, stays := op.(AlterReassignments); !stays && !registers && len(p.ISR)+len(p.ELR) == 0 &&
			len(old.ISR)+len(old.ELR) > 0 {
			fail("nobody is left who has all")
		}
		eligible := next.Features()[FeatureEligibleLeaderReplicas] > 0 // without them, the last member stays in the ISR
		if registers && (slices.Contains(p.ISR, register.Broker.ID) && (eligible || len(p.ISR) > 1) ||
			p.Leader == register.Broker.ID) {
			fail("a process that has just begun is in sync")
		}
		able := slices.Concat(old.ISR, old.ELR)
		if alters && differs { // a replica that joins the ISR has caught up
			for _, member := range alter.Partitions[0].ISR {
				m.complete[key][member.BrokerID] = true
				delete(m.emptied[key], member.BrokerID)
				able = append(able, member.BrokerID)
			}
		}
		if p.Leader != noBroker && p.Leader != old.Leader && !slices.Contains(able, p.Leader) {
			m.uncleanly(op, next, t, key, old, p, fail)
			m.complete[key] = map[int32]bool{p.Leader: true}
			delete(m.emptied[key], p.Leader) // the new leader's log counts as complete from now on
		}
		for _, id := range slices.Concat(p.ISR, p.ELR) {
			if !m.complete[key][id] {
				fail("who may lack something is in sync or an eligible leader")
			}
		}
	}
}

// wellFormed checks rules that apply to a single partition by itself.
func wellFormed(img *Image, p *PartitionInfo, fail func(why string)) {
	distinct := func(ids []int32) bool { return len(slices.Compact(slices.Sorted(slices.Values(ids)))) == len(ids) }
	switch {
	case !distinct(p.Replicas) || len(p.Replicas) == 0 || !distinct(slices.Concat(p.ISR, p.ELR)):
		fail("somebody is there twice, or in sync and an eligible leader")
	case !containsIDs(p.Replicas, p.ISR) || !containsIDs(p.Replicas, p.ELR) || !containsIDs(p.Replicas, p.Adding) ||
		!containsIDs(p.Replicas, p.Removing) || !containsIDs(p.Replicas, p.Offline) ||
		!containsIDs(p.Replicas, p.LastKnownELR):
		fail("somebody is no replica")
	case len(p.LastKnownELR) > 0 && p.Leader != noBroker:
		fail("the last leader is remembered while there is one")
	case len(p.Adding)+len(p.Removing) >= len(p.Replicas)+1 ||
		slices.ContainsFunc(p.Adding, func(id int32) bool { return slices.Contains(p.Removing, id) }):
		fail("the reassignment contradicts itself")
	case p.Leader == noBroker:
		return
	case !slices.Contains(p.ISR, p.Leader):
		fail("the leader isn't in sync")
	case img.Broker(p.Leader) == nil || !img.Broker(p.Leader).Active() || slices.Contains(p.Offline, p.Leader):
		fail("the leader isn't there")
	case p.Recovering && len(p.ISR) > 1:
		fail("somebody is in sync with a leader that hasn't recovered")
	}
}

// uncleanly checks that electing a replica that may lack records was allowed.
func (m *opsModel) uncleanly(op Operation, next *Image, t *TopicInfo, key changedPartition, old, p *PartitionInfo,
	fail func(string)) {
	m.uncleans++
	e := newElections(next, m.env)
	e.loadTopicConfig(t)
	elect, requested := op.(ElectLeaders)
	able := slices.Concat(old.ISR, old.ELR)
	if r, ok := op.(RegisterBroker); ok {
		able = withoutID(able, r.Broker.ID) // it may have lost records
	}
	switch {
	case requested && elect.Type == UncleanElection, e.unclean:
	// The last leader may lead if no other replica has more records.
	case len(able) == 0 && slices.Contains(old.LastKnownELR, p.Leader) && !m.emptied[key][p.Leader]:
	default:
		fail("an unclean election that nobody allowed")
	}
}

// acknowledge lets a partition's leader acknowledge a record, if it may. Replicas outside the ISR lack it.
func (m *opsModel) acknowledge(t *TopicInfo, n int32) {
	p, key := t.Partitions[n], changedPartition{t.ID, n}
	minISR := MinInSyncReplicasOf(m.img.Layers(m.env.Static, m.env.NodeID, t.Name))
	if p.Leader == noBroker || len(p.ISR) < p.EffectiveMinISR(minISR) {
		return
	}
	m.complete[key] = map[int32]bool{}
	for _, id := range p.ISR {
		m.complete[key][id] = true
	}
}

// step does one random thing.
func (m *opsModel) step() {
	t := m.t
	id := rapid.Int32Range(1, modelBrokers).Draw(t, "broker")
	topics := m.img.TopicNames()
	topic := m.img.Topic(topics[rapid.IntRange(0, len(topics)-1).Draw(t, "topic")])
	n := rapid.Int32Range(0, int32(len(topic.Partitions)-1)).Draw(t, "partition")
	p := topic.Partitions[n]
	b := m.img.Broker(id)
	var epoch int64
	if b != nil {
		epoch = b.Epoch
	}
	resource := rapid.SampledFrom([]ConfigResource{{ResourceTopic, topic.Name}, {Type: ResourceBroker}}).Draw(t,
		"resource")
	set := func(key string, values ...string) {
		value := rapid.SampledFrom(values).Draw(t, "value")
		m.do(AlterConfigs{Incremental: true, NodeID: 1,
			Resources: []ConfigAlteration{{resource, []ConfigChange{{Key: key, Value: &value}}}}})
	}
	switch rapid.SampledFrom([]string{"fence", "unfence", "unfence", "isr", "isr", "isr", "write", "write", "start",
		"unclean", "replace", "disk", "drain", "full", "room", "dir", "unregister",
		"elect", "uncleanly", "balance", "grow", "reassign", "reassign", "cancel", "min", "allow", "eligible"}).Draw(t,
		"step") {
	case "fence":
		m.do(FenceBroker{id, epoch})
	case "unfence":
		m.do(UnfenceBroker{id, epoch})
	case "drain":
		m.do(DrainBroker{id, epoch})
	case "full":
		if m.do(SetBrokerFull{id, epoch, true}); CanMoveLeadersFromFullBroker(m.img, id) {
			t.Fatalf("broker %d is full and leads what others have room for", id)
		}
	case "room":
		m.do(SetBrokerFull{id, epoch, false})
	case "start":
		m.do(m.registers(id, false, false))
	case "unclean":
		// Without eligible leader replicas, losses aren't tracked.
		if m.img.Features()[FeatureEligibleLeaderReplicas] > 0 {
			m.do(m.registers(id, true, false))
		}
	case "replace":
		m.do(m.registers(id, false, true))
	case "disk":
		op := m.registers(id, false, false)
		op.Broker.LogDirs, op.Missing = []TopicID{m.env.NewUUID()}, m.hosted(id)[:min(1, len(m.hosted(id)))]
		m.do(op)
	case "unregister":
		m.do(UnregisterBroker{id})
	case "dir":
		m.do(DirectoryFailed{id, epoch, []storage.TopicPartition{{Topic: topic.Name, Partition: n}}})
	case "write":
		m.acknowledge(topic, n)
	case "isr":
		a := AlterPartition{TopicID: topic.ID, Partition: n, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch,
			Recovered: rapid.Bool().Draw(t, "recovered")}
		for _, member := range p.Replicas {
			if member == p.Leader || rapid.Bool().Draw(t, "in sync") {
				a.ISR = append(a.ISR, ISRMember{member, rapid.SampledFrom([]int64{-1, -1, epoch}).Draw(t, "its epoch")})
			}
		}
		if leader := m.img.Broker(p.Leader); leader != nil {
			m.do(AlterPartitions{p.Leader, leader.Epoch, []AlterPartition{a}})
		}
	case "elect":
		m.do(ElectLeaders{Type: PreferredElection})
	case "uncleanly":
		m.do(ElectLeaders{Type: UncleanElection, Topics: []PartitionsOf{{topic.Name, []int32{n}}}})
	case "balance":
		m.do(BalanceLeaders{})
	case "grow":
		m.do(GrowInternalTopics{})
	case "reassign":
		to := rapid.SliceOfNDistinct(rapid.Int32Range(1, modelBrokers), 1, 3, rapid.ID).Draw(t, "to")
		m.do(AlterReassignments{Topics: []TopicReassignment{{topic.Name, []Reassignment{{n, to}}}}})
	case "cancel":
		m.do(AlterReassignments{Topics: []TopicReassignment{{topic.Name, []Reassignment{{n, nil}}}}})
	case "min":
		set(MinInsyncReplicas, "1", "2", "3")
	case "allow":
		set(uncleanElection, "false", "false", "true")
	case "eligible":
		level := int16(rapid.IntRange(0, 1).Draw(t, "level"))
		m.do(UpdateFeatures{Updates: []FeatureUpdate{{FeatureEligibleLeaderReplicas, level,
			rapid.SampledFrom([]UpgradeType{Upgrade, SafeDowngrade}).Draw(t, "type")}}})
	}
}

func TestOperations_REPL_01_02_06_12_whatever_happens(t *testing.T) {
	seen := map[bool]int{}
	property := func(t *rapid.T) {
		m := newOpsModel(t)
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			m.step()
		}
		seen[m.uncleans > 0]++
		if again, _, err := (&Image{}).Apply(m.img.Index, m.img.Records()); err != nil ||
			!maps.Equal(again.Features(), m.img.Features()) {
			t.Fatal("the image's records don't make it:", err)
		}
	}
	// Unclean elections are rare, so one batch of runs may have none, especially with -short.
	for batch := 0; batch < 50 && len(seen) < 2 && !t.Failed(); batch++ {
		rapid.Check(t, property)
	}
	if !t.Failed() && (seen[true] == 0 || seen[false] == 0) {
		t.Errorf("the runs don't differ enough: %v", seen)
	}
}
