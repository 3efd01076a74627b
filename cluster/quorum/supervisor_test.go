package quorum

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const defaultHeartbeatMillis = 250

// supervised is a cluster around a supervisor, with a clock that the test moves. The command method has the commands of
// its scripts.
type supervised struct {
	t    testing.TB
	now  int64
	img  *metadata.Image
	q    Quorum
	self int32
	sup  *supervisor
	news []OverdueBroker // for the next controller: supervisorConfig.Overdue and Lost
	lost []int32

	brokers map[int32]*supervisedBroker
	deaf    map[int32]bool   // brokers whose heartbeats arrive, but not the responses
	lags    map[int32]uint64 // up to which index brokers have carried out the metadata, if not all of it
	stuck   map[int32]bool   // nodes that don't catch up with the metadata log
	racks   map[int32]*string
	leaders string // as last printed
	env     metadata.Env
	static  []string
	pending []VoterChange
	events  scenario.Events
}

// supervisedBroker is a broker that sends heartbeats.
type supervisedBroker struct {
	id          int32
	incarnation byte
	alive       bool
	beatAt      int64
	drain, full bool
	stalled     bool
	delays      bool
	mayStop     bool
	heardAt     int64 // 0: never
	status      HeartbeatStatus
}

func (s *supervised) say(format string, args ...any) {
	s.events.Add("%d %s", s.now, fmt.Sprintf(format, args...))
}

func (s *supervised) apply(records []metadata.Record) {
	if len(records) == 0 {
		return
	}
	img, _, err := s.img.Apply(s.img.Index+1, records)
	testkit.Check(s.t, err)
	s.img = img
	s.q.LogEndOffset = int64(img.Index) + 10_000
	var leaders []string
	if t := s.img.Topic("t"); t != nil {
		for _, p := range t.Partitions {
			leaders = append(leaders, strconv.Itoa(int(p.Leader)))
		}
	}
	if l := strings.Join(leaders, " "); l != s.leaders {
		s.leaders = l
		s.say("leaders %s", l)
	}
}

func (s *supervised) do(op metadata.Operation) {
	env := s.env
	if s.sup != nil && len(s.sup.observed.Delayed) > 0 {
		env.Observed = &metadata.Observations{Delayed: s.sup.observed.Delayed}
	}
	d, err := op.Decide(s.img, env)
	if _, grow := op.(metadata.GrowInternalTopics); !grow || len(d.Records) > 0 { // nothing to print
		s.say("%s", describeOperation(op))
	}
	if err != nil {
		s.say("refused: %v", err)
		return
	}
	s.apply(d.Records)
}

func describeOperation(op metadata.Operation) string {
	switch op := op.(type) {
	case metadata.FenceBroker:
		return fmt.Sprintf("fence %d", op.BrokerID)
	case metadata.UnfenceBroker:
		return fmt.Sprintf("unfence %d", op.BrokerID)
	case metadata.DrainBroker:
		return fmt.Sprintf("drain %d", op.BrokerID)
	case metadata.SetBrokerFull:
		return fmt.Sprintf("set full %d: %v", op.BrokerID, op.Full)
	case metadata.RegisterController:
		return fmt.Sprintf("register controller %d", op.Controller.ID)
	case metadata.RegisterBroker:
		return fmt.Sprintf("register %d", op.Broker.ID)
	case metadata.BalanceLeaders:
		return "balance leaders"
	case metadata.ElectLeaders:
		return "requested election"
	case metadata.GrowInternalTopics:
		return "grow internal topics"
	default:
		return fmt.Sprintf("%T", op)
	}
}

// change makes a change of the quorum. A change of the members takes effect when the clock next moves.
func (s *supervised) change(c VoterChange) {
	if c.Kind == transferLeader {
		s.say("hand over to %d", c.Node)
		s.takeOver(c.Node)
		return
	}
	s.pending = append(s.pending, c)
}

func (s *supervised) changed(c VoterChange) {
	drop := func(list []int32) []int32 {
		return slices.DeleteFunc(list, func(id int32) bool { return id == c.Node })
	}
	switch c.Kind {
	case promoteVoter:
		s.q.Learners, s.q.Voters = drop(s.q.Learners), append(s.q.Voters, c.Node)
	case demoteVoter:
		s.q.Voters, s.q.Learners = drop(s.q.Voters), append(s.q.Learners, c.Node)
	case removeVoter:
		s.q.Voters, s.q.Learners = drop(s.q.Voters), drop(s.q.Learners)
	}
	slices.Sort(s.q.Voters)
	slices.Sort(s.q.Learners)
	verb := map[voterChangeKind]string{promoteVoter: "promote", demoteVoter: "demote", removeVoter: "remove"}[c.Kind]
	s.say("%s %d: voters %v, learners %v", verb, c.Node, s.q.Voters, s.q.Learners)
}

func (s *supervised) takeOver(id int32) {
	s.self = id
	s.q.LeaderID = id
	s.env.NodeID = id
	// The times in the scripts are for this session timeout, unless a script sets another one.
	cfg := newSupervisorConfig(id,
		metadatatest.Static(s.t, append([]string{"broker.session.timeout.ms", "2500"}, s.static...)...))
	cfg.Overdue, cfg.Lost = s.news, s.lost
	s.news, s.lost = nil, nil
	s.sup = newSupervisor(cfg, s.now, s.img)
	for _, b := range s.brokers {
		b.beatAt = s.now // all brokers learn of the new controller at once
	}
}

// turn carries out everything that the supervisor wants now.
func (s *supervised) turn() {
	for n := 0; ; n++ {
		if n > 50 {
			s.t.Fatalf("at %d: got more than 50 operations, want the supervisor to become idle; events: %q", s.now, s.events)
		}
		sup := s.sup
		op, change, wake := sup.next(s.now, s.img, s.q)
		switch {
		case op != nil:
			s.do(op)
		case change != nil:
			s.change(*change)
		default:
			if wake <= s.now {
				s.t.Fatalf("the supervisor's next wake at %d: got %d, want a later time", s.now, wake)
			}
			return
		}
	}
}

func (s *supervised) beat(b *supervisedBroker) {
	info := s.img.Broker(b.id)
	if info == nil {
		return
	}
	h := Heartbeat{BrokerID: b.id, BrokerEpoch: info.Epoch, Applied: s.img.Index, Ready: true, WantDrain: b.drain,
		Full: b.full, Stalled: b.stalled, DelaysLeadership: b.delays, HeardMillis: -1}
	if applied, lags := s.lags[b.id]; lags {
		h.Applied = applied
	}
	if b.heardAt != 0 {
		h.HeardMillis = s.now - b.heardAt
	}
	a := s.sup.heartbeat(s.now, s.img, h)
	if s.deaf[b.id] {
		return
	}
	b.heardAt = s.now
	if a.Status != b.status {
		b.status = a.Status
		s.say("broker %d is told status %d", b.id, a.Status)
	}
	if a.MayStop && !b.mayStop {
		b.mayStop = true
		s.say("broker %d may stop", b.id)
	}
}

func (s *supervised) run(millis int64) {
	for end := s.now + millis; s.now < end; {
		s.now += 10
		for _, c := range s.pending {
			s.changed(c)
		}
		s.pending = nil
		for _, b := range s.sorted() {
			if !b.alive {
				continue
			}
			if s.now%100 == 0 && b.id != s.self {
				p := s.q.Progress[b.id]
				p.LastContactMillis = s.now
				if !s.stuck[b.id] {
					p.Match = uint64(s.q.LogEndOffset)
				}
				s.q.Progress[b.id] = p
			}
			if s.now >= b.beatAt {
				b.beatAt = s.now + defaultHeartbeatMillis
				if b.drain {
					b.beatAt = s.now + drainHeartbeatMillis
				}
				s.beat(b)
			}
		}
		s.turn()
	}
}

func (s *supervised) sorted() []*supervisedBroker {
	return slices.SortedFunc(maps.Values(s.brokers), func(a, b *supervisedBroker) int { return cmp.Compare(a.id, b.id) })
}

func (s *supervised) register(id int32) {
	b := s.brokers[id]
	if b == nil {
		b = &supervisedBroker{id: id}
		s.brokers[id] = b
	}
	*b = supervisedBroker{id: id, incarnation: b.incarnation + 1, alive: true, beatAt: s.now}
	s.do(metadata.RegisterBroker{Broker: metadata.BrokerInfo{ID: id, Directory: metadata.DirectoryID{1: byte(id)},
		Rack: s.racks[id], Incarnation: metadata.IncarnationID{1: byte(id), 2: b.incarnation}}})
}

// inSync adds a broker to the ISR of all partitions of which it has a replica.
func (s *supervised) inSync(id int32) {
	var records []metadata.Record
	t := s.img.Topic("t")
	for n, p := range t.Partitions {
		if slices.Contains(p.Replicas, id) && !slices.Contains(p.ISR, id) && p.Leader >= 0 {
			next := *p
			next.ISR = append(slices.Clone(p.ISR), id)
			next.PartitionEpoch++
			records = append(records, metadata.PartitionRecord{TopicID: t.ID, Partition: int32(n), PartitionInfo: next})
		}
	}
	s.apply(records)
}

// command carries out one line of a script.
func (s *supervised) command(line string) []string {
	c := scenario.Parse(s.t, line)
	each := func(fn func(id int32, b *supervisedBroker)) {
		for _, id := range c.IDs(c.Words...) {
			fn(id, s.brokers[id])
		}
	}
	switch c.Verb {
	case "static": // broker settings; must come before cluster
		s.static = c.Words
	case "cluster": // the number of brokers, all up, then for each partition of topic t its replicas, such as 1,2,3
		n := int32(c.Number(0))
		records := []metadata.Record{metadata.ClusterRecord{ClusterID: "adminadminadminadminaQ"},
			metadata.FeatureRecord{Name: metadata.FeatureEligibleLeaderReplicas, Level: 1}}
		for id := int32(1); id <= n; id++ {
			records = append(records,
				metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: id, Epoch: 1,
					Directory: metadata.DirectoryID{1: byte(id)},
					Rack:      s.racks[id], Incarnation: metadata.IncarnationID{1: byte(id)}}})
			s.brokers[id] = &supervisedBroker{id: id, alive: true, beatAt: s.now + int64(id)*10}
		}
		if len(c.Words) > 1 {
			records = append(records, metadata.TopicRecord{Name: "t", ID: metadata.TopicID{15: 1}})
		}
		for i, list := range c.Words[1:] {
			replicas := c.IDs(list)
			records = append(records, metadata.PartitionRecord{TopicID: metadata.TopicID{15: 1}, Partition: int32(i),
				PartitionInfo: metadata.PartitionInfo{Replicas: replicas, ISR: slices.Clone(replicas), Leader: replicas[0]}})
		}
		s.apply(records)
	case "racks": // the racks of nodes 1, 2 and so on; must come before they register
		for i := range c.Words {
			s.racks[int32(i+1)] = &c.Words[i]
		}
	case "pin": // added or removed, then the node
		s.do(metadata.PinVoter{NodeID: int32(c.Number(1)), Pin: metadata.VoterPin(c.Words[0]), Voters: s.q.Voters})
	case "majority": // prints the rack that holds a majority of the voters
		rack, avoidable := MajorityRack(s.img, s.q.Voters)
		s.say("majority in rack %q, avoidable %v", rack, avoidable)
	case "voters":
		s.q.Voters = c.IDs(c.Words...)
	case "learners":
		s.q.Learners = append(s.q.Learners, c.IDs(c.Words...)...)
	case "controller": // the node that is the controller from now on
		if s.env.Static == nil {
			s.env.Static = metadatatest.Static(s.t, s.static...)
		}
		s.takeOver(int32(c.Number(0)))
	case "silent": // the next controller knows that this broker has been silent for so many milliseconds
		ids := c.IDs(c.Words...)
		s.news = append(s.news, OverdueBroker{BrokerID: ids[0], Millis: int64(ids[1])})
	case "gone": // the next controller knows that these processes are gone
		s.lost = c.IDs(c.Words...)
	case "run":
		s.run(c.Number(0))
	case "jump": // the controller's clock jumps, and nobody calls the supervisor meanwhile
		millis := c.Number(0)
		s.now += millis
		for _, b := range s.brokers { // the brokers' clocks don't jump
			b.beatAt, b.heardAt = b.beatAt+millis, b.heardAt+millis
		}
		for id, p := range s.q.Progress {
			p.LastContactMillis += millis
			s.q.Progress[id] = p
		}
	case "dies":
		each(func(_ int32, b *supervisedBroker) { b.alive = false })
	case "wakes":
		each(func(_ int32, b *supervisedBroker) { b.alive = true; b.beatAt = s.now })
	case "lost":
		each(func(id int32, _ *supervisedBroker) { s.sup.lost(s.now, id) })
	case "drains":
		each(func(_ int32, b *supervisedBroker) { b.drain = true; b.beatAt = s.now })
	case "full": // these brokers have no room on their disks
		each(func(_ int32, b *supervisedBroker) { b.full = true })
	case "stalls": // these brokers' disks hang
		each(func(_ int32, b *supervisedBroker) { b.stalled = true })
	case "recovers":
		each(func(_ int32, b *supervisedBroker) { b.stalled = false })
	case "delays": // these brokers report their leadership delay
		each(func(_ int32, b *supervisedBroker) { b.delays = true })
	case "delay-ends":
		each(func(_ int32, b *supervisedBroker) { b.delays = false })
	case "elect": // an operator requests a preferred leader election
		s.do(metadata.ElectLeaders{Type: metadata.PreferredElection})
	case "beats": // these brokers send a heartbeat now
		each(func(_ int32, b *supervisedBroker) { s.beat(b) })
	case "room":
		each(func(_ int32, b *supervisedBroker) { b.full = false })
	case "deaf":
		each(func(id int32, _ *supervisedBroker) { s.deaf[id] = true })
	case "hears":
		clear(s.deaf)
	case "lags":
		each(func(id int32, _ *supervisedBroker) { s.lags[id] = s.img.Index })
	case "catches": // up
		clear(s.lags)
	case "commit": // a majority has the whole log
		s.q.HighWatermark = s.q.LogEndOffset
	case "stuck":
		each(func(id int32, _ *supervisedBroker) { s.stuck[id] = true })
	case "register":
		each(func(id int32, _ *supervisedBroker) { s.register(id) })
	case "enrol": // controllers that are no brokers
		for _, id := range c.IDs(c.Words...) {
			s.brokers[id] = &supervisedBroker{id: id, alive: true, beatAt: s.now}
			rack := *cmp.Or(s.racks[id], new(""))
			s.do(metadata.RegisterController{Controller: metadata.ControllerInfo{ID: id, Rack: rack, Internal: "host:1",
				Directory:   metadata.DirectoryID{1: byte(id)},
				Incarnation: metadata.IncarnationID{1: byte(id)}}})
		}
	case "unregister":
		each(func(id int32, _ *supervisedBroker) { s.do(metadata.UnregisterBroker{BrokerID: id}) })
	case "insync":
		each(func(id int32, _ *supervisedBroker) { s.inSync(id) })
	case "show":
		var list []string
		for _, b := range s.img.Brokers() {
			state := "up"
			switch {
			case b.Fenced:
				state = "fenced"
			case b.Draining:
				state = "draining"
			}
			list = append(list, fmt.Sprintf("%d %s", b.ID, state))
		}
		s.say("%s; voters %v, learners %v", strings.Join(list, ", "), s.q.Voters, s.q.Learners)
	default:
		s.t.Fatalf("unknown command %q", line)
	}
	return s.events.Take()
}

// The scripts in testdata/supervisor show what the active controller commits, and when.
func TestSupervisor_REPL_07_REPL_09_REPL_10_commits_what_the_scenarios_expect(t *testing.T) {
	testkit.Slow(t)
	scenario.Run(t, "testdata/supervisor", func(t *testing.T) scenario.Driver {
		s := &supervised{
			t: t, now: 1000, img: &metadata.Image{}, q: Quorum{Progress: map[int32]ReplicaProgress{}},
			brokers: map[int32]*supervisedBroker{}, racks: map[int32]*string{},
			deaf: map[int32]bool{}, stuck: map[int32]bool{}, lags: map[int32]uint64{}, env: metadatatest.Env(),
		}
		return s.command
	})
}

// A controller's promise must end with its own leadership. So a lease counts from when a majority was last known to
// follow the controller.
func TestSupervisor_a_lease_is_no_longer_than_the_majority_s(t *testing.T) {
	img := metadatatest.Image(t, 3)
	s := newSupervisor(supervisorConfig{NodeID: 1, SessionMillis: 2500}, 1000, img)
	q := Quorum{LeaderID: 1, Voters: []int32{1, 2, 3}, Progress: map[int32]ReplicaProgress{2: {LastContactMillis: 950},
		3: {LastContactMillis: 100}}}
	for _, c := range []struct {
		now, contact, lease int64 // contact is when broker 2 was last heard of as a voter
	}{{1000, 950, 2450}, {1400, 950, 2050}, {1600, 1590, 2490}, {2000, 1590, 2090}, {4000, 1590, 90}, {4200, 1590, 0}} {
		q.Progress[2] = ReplicaProgress{LastContactMillis: c.contact}
		s.next(c.now, img, q)
		lease := s.heartbeat(c.now, img, Heartbeat{BrokerID: 1, BrokerEpoch: 1, Applied: img.Index, Ready: true}).LeaseMillis
		expect.Equal(t, fmt.Sprintf("lease at %d, after contact with a majority at %d", c.now, c.contact), lease, c.lease)
	}

	// next isn't called while an operation is in progress. The majority's last sign ages all the same.
	lease := s.heartbeat(4300, img, Heartbeat{BrokerID: 1, BrokerEpoch: 1}).LeaseMillis
	expect.Equal(t, "lease without a call of next", lease, 0)
}
