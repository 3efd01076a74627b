package metadata

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
	directories map[int32]DirectoryID
	// uncleans counts elections of replicas that may lack acknowledged records.
	uncleans int
}

const modelBrokers = 5

func newOpsModel(t *rapid.T) *opsModel {
	m := &opsModel{t: t, img: &Image{}, env: adminEnv(), complete: map[changedPartition]map[int32]bool{},
		emptied: map[changedPartition]map[int32]bool{}, directories: map[int32]DirectoryID{}}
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
		m.directories[id] = DirectoryID(m.env.NewUUID())
	}
	op := RegisterBroker{Broker: BrokerInfo{ID: id, Directory: m.directories[id],
		Incarnation: IncarnationID(m.env.NewUUID()),
		LogDirs:     []DirectoryID{m.directories[id]}}, Unclean: unclean}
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
		m.t.Fatalf("applying the records of %T%+v: %v", op, op, err)
	}
	m.lose(op, next)
	m.check(op, next)
	m.img = next
	return d.Result
}

// again checks that the operation is decided the same way after it was sent to another node.
func (m *opsModel) again(op Operation, d Decision, err error) {
	b, jsonErr := json.Marshal(op)
	expect.RequireNoError(m.t, "encoding the operation", jsonErr)
	v := reflect.New(reflect.TypeOf(op))
	expect.RequireNoError(m.t, "decoding the operation "+string(b), json.Unmarshal(b, v.Interface()))
	if _, random := op.(CreateTopics); random {
		return // it gets new random IDs
	}

	forwarded, forwardedErr := v.Elem().Interface().(Operation).Decide(m.img, m.env)
	if (err == nil) != (forwardedErr == nil) {
		m.t.Fatalf("deciding %T%s after forwarding: got the error %v, want %v", op, b, forwardedErr, err)
	}
	expect.RequireEqual(m.t, fmt.Sprintf("decision on %T%s after forwarding", op, b), forwarded, d)
	if d.Result == nil {
		return
	}

	b, jsonErr = json.Marshal(d.Result)
	expect.RequireNoError(m.t, "encoding the result", jsonErr)
	r := reflect.New(reflect.TypeOf(d.Result))
	expect.RequireNoError(m.t, "decoding the result "+string(b), json.Unmarshal(b, r.Interface()))
	expect.RequireEqual(m.t, fmt.Sprintf("result of %T after a round trip", op), r.Elem().Interface(), d.Result)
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
		raised := p.PartitionEpoch - old.PartitionEpoch
		epochs := func() string {
			return fmt.Sprintf("the partition epoch went from %d to %d", old.PartitionEpoch, p.PartitionEpoch)
		}
		switch {
		case p.LeaderEpoch < old.LeaderEpoch:
			fail("the leader epoch has decreased")
		case p.Leader != old.Leader && p.LeaderEpoch == old.LeaderEpoch:
			fail("the leader has changed without a new leader epoch")
		case raised < 0 || raised > 1:
			fail(epochs() + ", want it to rise by at most 1")
		case differs && raised == 0:
			fail(epochs() + ", want it to rise with the change")
		case !differs && !alters && raised != 0:
			fail(epochs() + ", want it to stay, since nothing has changed")
		}

		register, registers := op.(RegisterBroker)
		if _, stays := op.(AlterReassignments); !stays && !registers && len(p.ISR)+len(p.ELR) == 0 &&
			len(old.ISR)+len(old.ELR) > 0 {
			fail("the ISR and the ELR have both become empty")
		}
		eligible := next.Features()[FeatureEligibleLeaderReplicas] > 0 // without them, the last member stays in the ISR
		if registers {
			inSync := slices.Contains(p.ISR, register.Broker.ID) && (eligible || len(p.ISR) > 1)
			if inSync || p.Leader == register.Broker.ID {
				fail("a process that has just registered leads or is in the ISR")
			}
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
				fail(fmt.Sprintf("replica %d may be missing acknowledged records, but is in the ISR or the ELR", id))
			}
		}
	}
}

// wellFormed checks rules that apply to a single partition by itself.
func wellFormed(img *Image, p *PartitionInfo, fail func(why string)) {
	distinct := func(ids []int32) bool { return len(slices.Compact(slices.Sorted(slices.Values(ids)))) == len(ids) }
	switch {
	case !distinct(p.Replicas) || len(p.Replicas) == 0:
		fail("the replica list is empty or has a duplicate")
	case !distinct(slices.Concat(p.ISR, p.ELR)):
		fail("a broker appears twice in the ISR and the ELR")
	case !containsIDs(p.Replicas, slices.Concat(p.ISR, p.ELR, p.Adding, p.Removing, p.Offline, p.LastKnownELR)):
		fail("a list names a broker that is not a replica")
	case len(p.LastKnownELR) > 0 && p.Leader != noBroker:
		fail("the last known ELR is set although there is a leader")
	case len(p.Adding)+len(p.Removing) >= len(p.Replicas)+1 ||
		slices.ContainsFunc(p.Adding, func(id int32) bool { return slices.Contains(p.Removing, id) }):
		fail("the reassignment adds and removes the same replica")
	case p.Leader == noBroker:
		return
	case !slices.Contains(p.ISR, p.Leader):
		fail("the leader is not in the ISR")
	case img.Broker(p.Leader) == nil || !img.Broker(p.Leader).Active() || slices.Contains(p.Offline, p.Leader):
		fail("the leader is unregistered, inactive or offline")
	case p.Recovering && len(p.ISR) > 1:
		fail("a follower is in the ISR although the leader is still recovering")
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
		fail("the election is unclean, but was neither enabled nor requested")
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
		m.do(SetBrokerFull{id, epoch, true})
		if CanMoveLeadersFromFullBroker(m.img, id) {
			t.Fatalf("CanMoveLeadersFromFullBroker(%d) after SetBrokerFull: got true, want its leadership to have moved", id)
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
		op.Broker.LogDirs, op.Missing = []DirectoryID{DirectoryID(m.env.NewUUID())}, m.hosted(id)[:min(1, len(m.hosted(id)))]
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

func TestOperations_REPL_01_02_06_12_keep_the_invariants_in_any_order(t *testing.T) {
	seen := map[bool]int{}
	property := func(t *rapid.T) {
		m := newOpsModel(t)
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			m.step()
		}
		seen[m.uncleans > 0]++

		again, _, err := (&Image{}).Apply(m.img.Index, m.img.Records())
		expect.RequireNoError(t, "applying the image's records to an empty image", err)
		expect.RequireEqual(t, "features of the rebuilt image", again.Features(), m.img.Features(), cmpopts.EquateEmpty())
	}
	// Unclean elections are rare, so one batch of runs may have none, especially with -short.
	for batch := 0; batch < 50 && len(seen) < 2 && !t.Failed(); batch++ {
		rapid.Check(t, property)
	}
	if !t.Failed() && (seen[true] == 0 || seen[false] == 0) {
		t.Errorf("runs with and without an unclean election: got %d and %d, want some of each", seen[true], seen[false])
	}
}
