package metadata

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// partitionOf parses a partition from text like "1,2,3 isr 1,2 leader 1 e4", which may go on with elr, known, adding,
// removing, offline and recovering. Without isr the ISR is empty; without leader there is none.
func partitionOf(t testing.TB, text string) PartitionInfo {
	t.Helper()
	p := PartitionInfo{Leader: -1}
	fields := strings.Fields(text)
	p.Replicas = idsOf(t, fields[0])
	for i := 1; i < len(fields); i++ {
		key := fields[i]
		if key == "recovering" {
			p.Recovering = true
			continue
		}
		if epoch, ok := strings.CutPrefix(key, "e"); ok && epoch != "lr" {
			p.LeaderEpoch = idsOf(t, epoch)[0]
			continue
		}
		i++
		ids := idsOf(t, fields[i])
		switch key {
		case "isr":
			p.ISR = ids
		case "leader":
			p.Leader = ids[0]
		case "elr":
			p.ELR = ids
		case "known":
			p.LastKnownELR = ids
		case "adding":
			p.Adding = ids
		case "removing":
			p.Removing = ids
		case "offline":
			p.Offline = ids
		default:
			t.Fatalf("unknown word %q in the partition %q", key, text)
		}
	}
	return p
}

func idsOf(t testing.TB, list string) (ids []int32) {
	t.Helper()
	for _, s := range strings.Split(list, ",") {
		id, err := strconv.Atoi(s)
		testkit.Check(t, err)
		ids = append(ids, int32(id))
	}
	return ids
}

// textOf is the inverse of partitionOf.
func textOf(p *PartitionInfo) string {
	list := func(ids []int32) string { return strings.Trim(strings.ReplaceAll(fmt.Sprint(ids), " ", ","), "[]") }
	text := list(p.Replicas)
	add := func(name string, ids []int32) {
		if len(ids) > 0 {
			text += " " + name + " " + list(ids)
		}
	}
	add("isr", p.ISR)
	if p.Leader >= 0 {
		text += fmt.Sprintf(" leader %d", p.Leader)
	}
	text += fmt.Sprintf(" e%d", p.LeaderEpoch)
	add("elr", p.ELR)
	add("known", p.LastKnownELR)
	add("adding", p.Adding)
	add("removing", p.Removing)
	add("offline", p.Offline)
	if p.Recovering {
		text += " recovering"
	}
	return text
}

// stage is a cluster of three or more brokers with one topic "t" of one partition. Operations on it are decided one
// after the other.
type stage struct {
	t   testing.TB
	img *Image
	env Env
}

func newStage(t testing.TB, partition string, settings ...string) *stage {
	t.Helper()
	s := &stage{t: t, img: adminImage(t, 4), env: adminEnv()}
	s.env.Static = staticOf(t)
	for _, b := range s.img.Brokers() {
		next := *b
		next.Directory, next.Incarnation = DirectoryID{0: 7, 15: byte(b.ID)}, IncarnationID{0: 8, 15: byte(b.ID)}
		s.img, _ = mustApply(t, s.img, BrokerRecord{next})
	}
	records := []Record{TopicRecord{"t", testID(1)}, PartitionRecord{testID(1), 0, partitionOf(t, partition)}}
	for i := 0; i+1 < len(settings); i += 2 {
		records = append(records, ConfigRecord{ConfigResource{Type: ResourceTopic, Name: "t"}, settings[i], &settings[i+1]})
	}
	s.img, _ = mustApply(t, s.img, records...)
	return s
}

// do decides and applies an operation and returns its result.
func (s *stage) do(op Operation) (any, error) {
	s.t.Helper()
	d, err := op.Decide(s.img, s.env)
	if err != nil {
		return nil, err
	}
	next, _, err := s.img.Apply(s.img.Index+1, d.Records)
	if err != nil {
		s.t.Fatalf("applying the records of %T%+v: %v", op, op, err)
	}
	s.img = next
	return d.Result, nil
}

// must is do for an operation that has to succeed. It checks the partition afterwards.
func (s *stage) must(op Operation, want string) any {
	s.t.Helper()
	result, err := s.do(op)
	expect.RequireNoError(s.t, fmt.Sprintf("%T%+v", op, op), err)
	s.is(fmt.Sprintf("%T%+v", op, op), want)
	return result
}

func (s *stage) partition() *PartitionInfo { return s.img.Topic("t").Partitions[0] }

// is checks the partition against its text form, which partitionOf describes.
func (s *stage) is(after, want string) {
	s.t.Helper()
	if got := textOf(s.partition()); got != want {
		s.t.Errorf("partition after %s:\n got %s\nwant %s", after, got, want)
	}
}

func (s *stage) requireLeader(after string, want int32) {
	s.t.Helper()
	if p := s.partition(); p.Leader != want {
		s.t.Fatalf("leader after %s: got %d, want %d; the partition is %s", after, p.Leader, want, textOf(p))
	}
}

func (s *stage) epoch(id int32) int64 { return s.img.Broker(id).Epoch }

func (s *stage) fence(id int32) Operation {
	return FenceBroker{BrokerID: id, BrokerEpoch: s.epoch(id)}
}
func (s *stage) unfence(id int32) Operation {
	return UnfenceBroker{BrokerID: id, BrokerEpoch: s.epoch(id)}
}
func (s *stage) drain(id int32) Operation {
	return DrainBroker{BrokerID: id, BrokerEpoch: s.epoch(id)}
}

// starts returns the registration of a broker's new process, which has its old data.
func (s *stage) starts(id int32, unclean bool) RegisterBroker {
	return RegisterBroker{Broker: BrokerInfo{ID: id, Directory: DirectoryID{0: 7, 15: byte(id)},
		Incarnation: IncarnationID{0: 9, 1: byte(s.img.Index), 15: byte(id)}}, Unclean: unclean}
}

// inSync returns the leader's request for this ISR.
func (s *stage) inSync(ids ...int32) AlterPartitions {
	p := s.partition()
	a := AlterPartition{TopicID: testID(1), LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Recovered: true}
	for _, id := range ids {
		a.ISR = append(a.ISR, ISRMember{BrokerID: id, BrokerEpoch: s.epoch(id)})
	}
	return AlterPartitions{BrokerID: p.Leader, BrokerEpoch: s.epoch(p.Leader), Partitions: []AlterPartition{a}}
}

func (s *stage) set(resource ConfigResource, key, value string) AlterConfigs {
	return AlterConfigs{Incremental: true, NodeID: s.env.NodeID,
		Resources: []ConfigAlteration{{Resource: resource, Changes: []ConfigChange{{Key: key, Value: &value}}}}}
}

// reassign returns a reassignment to these replicas; without any, it cancels the current one.
func reassign(replicas ...int32) AlterReassignments {
	return AlterReassignments{Topics: []TopicReassignment{{"t", []Reassignment{{0, replicas}}}}}
}
