// Package balance plans the placement of existing partitions. It does no I/O and uses no clock or randomness, so the
// same input always gives the same plan.
//
// A plan changes each partition at most once. Rebalance and Evacuate never lower a partition's fault tolerance: the
// partition keeps its replication factor, spans at least as many racks, and has no more replicas in one rack than
// before. No plan copies more to a broker than its spare capacity.
package balance

import (
	"cmp"
	"slices"
)

// Broker is a registered broker.
type Broker struct {
	ID int32
	// Rack is empty if the broker has none. Such brokers count as one more rack, but Rebalance gives up no named rack for
	// it, and copies nothing to gain it: they may be in any of the named racks.
	Rack string
	// Unavailable is set if the broker is fenced or cordoned. Such a broker keeps its replicas but gets no new ones.
	Unavailable bool
	// Spare is how many more bytes the broker can store, or nil if no limit is known. It is negative if the broker is over
	// its limit. A plan doesn't count on the space that its own moves free, because they complete in any order.
	Spare *int64
}

// Fits reports whether the broker can store the given number of additional bytes.
func (b Broker) Fits(bytes int64) bool {
	if b.Spare == nil {
		return true
	}
	return *b.Spare > 0 && bytes <= *b.Spare
}

// Unlimited returns a copy of the brokers without their capacity limits.
func Unlimited(brokers []Broker) []Broker {
	brokers = slices.Clone(brokers)
	for i := range brokers {
		brokers[i].Spare = nil
	}
	return brokers
}

// Partition is a partition with its replica list, which starts with the preferred leader.
type Partition struct {
	Topic     string
	Partition int32
	Replicas  []int32
	// Bytes is the size of one replica.
	Bytes int64
	// TieredBytes is the part of Bytes that is also in tiered storage. A new replica doesn't copy it.
	TieredBytes int64
}

// NewReplicaBytes returns how much data a new replica copies.
func (p Partition) NewReplicaBytes() int64 { return p.Bytes - p.TieredBytes }

// Move changes the replicas of a partition, or only their order.
type Move struct {
	Partition
	To []int32
}

// Added returns the brokers that receive a new replica.
func (m Move) Added() []int32 {
	return slices.DeleteFunc(slices.Clone(m.To), func(id int32) bool { return slices.Contains(m.Replicas, id) })
}

// ChangesLeader reports whether the partition gets another preferred leader.
func (m Move) ChangesLeader() bool { return m.To[0] != m.Replicas[0] }

// BytesToCopy returns how much data the move copies.
func (m Move) BytesToCopy() int64 { return int64(len(m.Added())) * m.NewReplicaBytes() }

// Load summarizes the replicas on a broker. Leaders is the number of partitions for which the broker is the preferred
// leader.
type Load struct {
	Replicas, Leaders int
	Bytes             int64
}

// Loads returns the load of each broker after the moves.
func Loads(partitions []Partition, moves []Move) map[int32]Load {
	loads := map[int32]Load{}
	add := func(replicas []int32, bytes int64, sign int) {
		for i, id := range replicas {
			l := loads[id]
			l.Replicas += sign
			l.Bytes += int64(sign) * bytes
			if i == 0 {
				l.Leaders += sign
			}
			loads[id] = l
		}
	}
	for _, p := range partitions {
		add(p.Replicas, p.Bytes, 1)
	}
	for _, m := range moves {
		add(m.Replicas, m.Bytes, -1)
		add(m.To, m.Bytes, 1)
	}
	return loads
}

// node is the planner's working state for a broker.
type node struct {
	Broker
	hosted replicaSet
	bytes  int64
	// byTopic divides hosted by topic. It is nil until topics builds it, because many plans move no replica.
	byTopic map[topicIndex]*replicaSet
	// copies are the replicas that the plan copies to the broker, and incoming is their size.
	copies   replicaSet
	incoming int64
}

// replicaSet holds replicas of one broker, in no particular order.
type replicaSet struct {
	all    []*plannedPartition
	cursor int // index at which the next search starts
}

func (s *replicaSet) add(p *plannedPartition) { s.all = append(s.all, p) }

func (s *replicaSet) remove(p *plannedPartition) {
	last := len(s.all) - 1
	s.all[slices.Index(s.all, p)] = s.all[last]
	s.all = s.all[:last]
}

// topicIndex identifies a topic within a layout.
type topicIndex int

// plannedPartition is the planner's working state for a partition.
type plannedPartition struct {
	*Partition
	topic topicIndex
	now   []int32
}

func (p *plannedPartition) changed() bool { return !slices.Equal(p.now, p.Replicas) }

// layout is the planner's working state for the cluster.
type layout struct {
	nodes      map[int32]*node
	available  []*node // by ID
	partitions []*plannedPartition
	// keepsNamedRacks forbids moving a partition's only replica in a named rack to a broker without a rack.
	keepsNamedRacks bool
	// skewed caches the topics that are uneven between two brokers, during one call of balancePairs.
	skewed map[[2]*node]*skewedTopics
}

func newLayout(brokers []Broker, partitions []Partition) *layout {
	l := &layout{nodes: map[int32]*node{}}
	for _, b := range brokers {
		n := &node{Broker: b}
		l.nodes[b.ID] = n
		if !b.Unavailable {
			l.available = append(l.available, n)
		}
	}
	slices.SortFunc(l.available, func(a, b *node) int { return cmp.Compare(a.ID, b.ID) })
	topics := map[string]topicIndex{}
	for i := range partitions {
		topic, known := topics[partitions[i].Topic]
		if !known {
			topic = topicIndex(len(topics))
			topics[partitions[i].Topic] = topic
		}
		p := &plannedPartition{&partitions[i], topic, slices.Clone(partitions[i].Replicas)}
		l.partitions = append(l.partitions, p)
		for _, id := range p.now {
			if n := l.nodes[id]; n != nil { // nil if the broker is no longer registered
				n.add(p)
			}
		}
	}
	return l
}

func (n *node) add(p *plannedPartition) {
	n.hosted.add(p)
	if n.byTopic != nil {
		n.addToTopic(p)
	}
	n.bytes += p.Bytes
	if !slices.Contains(p.Replicas, n.ID) {
		n.copies.add(p)
		n.incoming += p.NewReplicaBytes()
	}
}

func (n *node) remove(p *plannedPartition) {
	n.topics()[p.topic].remove(p)
	n.hosted.remove(p)
	n.bytes -= p.Bytes
	if !slices.Contains(p.Replicas, n.ID) {
		n.copies.remove(p)
		n.incoming -= p.NewReplicaBytes()
	}
}

// topics returns the broker's replicas by topic.
func (n *node) topics() map[topicIndex]*replicaSet {
	if n.byTopic == nil {
		n.byTopic = map[topicIndex]*replicaSet{}
		for _, p := range n.hosted.all {
			n.addToTopic(p)
		}
	}
	return n.byTopic
}

func (n *node) addToTopic(p *plannedPartition) {
	if n.byTopic[p.topic] == nil {
		n.byTopic[p.topic] = &replicaSet{}
	}
	n.byTopic[p.topic].add(p)
}

func (n *node) replicas() int { return len(n.hosted.all) }

func (n *node) replicasOf(topic topicIndex) int {
	if s := n.topics()[topic]; s != nil {
		return len(s.all)
	}
	return 0
}

// hasCapacityFor reports whether the broker can store a replica of p in addition to those that the plan gives it.
func (n *node) hasCapacityFor(p *plannedPartition) bool {
	return slices.Contains(p.Replicas, n.ID) || n.Fits(n.incoming+p.NewReplicaBytes())
}

// move moves a replica of p from one broker to another. The new broker takes the same position in the replica list.
func (l *layout) move(p *plannedPartition, from int32, to *node) {
	p.now[slices.Index(p.now, from)] = to.ID
	if n := l.nodes[from]; n != nil {
		n.remove(p)
	}
	to.add(p)
}

// inRack counts the replicas of p in a rack.
func (l *layout) inRack(p *plannedPartition, rack string) (count int) {
	for _, id := range p.now {
		if n := l.nodes[id]; n != nil && n.Rack == rack {
			count++
		}
	}
	return count
}

// mayMove reports whether a replica of p can move to a broker.
func (l *layout) mayMove(p *plannedPartition, from int32, to *node) bool {
	return l.keepsFaultTolerance(p, from, to) && to.hasCapacityFor(p)
}

// keepsFaultTolerance reports whether a replica of p can move without lowering the fault tolerance of p. The target
// must be in the same rack as the source, or in a rack that has fewer replicas of p than the source's rack.
func (l *layout) keepsFaultTolerance(p *plannedPartition, from int32, to *node) bool {
	if slices.Contains(p.now, to.ID) {
		return false
	}
	source := l.nodes[from]
	if source == nil || source.Rack == to.Rack {
		return true
	}
	inSourceRack := l.inRack(p, source.Rack)
	if l.keepsNamedRacks && to.Rack == "" && inSourceRack == 1 {
		return false
	}
	return l.inRack(p, to.Rack) < inSourceRack
}

func (l *layout) moves() (moves []Move) {
	for _, p := range l.partitions {
		if p.changed() {
			moves = append(moves, Move{*p.Partition, p.now})
		}
	}
	return moves
}

func compareReplicas(a, b *node) int { return cmp.Compare(a.replicas(), b.replicas()) }

// compareTopic orders brokers by their number of replicas of the topic of p.
func compareTopic(p *plannedPartition, a, b *node) int { return cmp.Compare(skew(p.topic, a, b), 0) }

// compareLoad orders brokers by their number of replicas, then by disk usage.
func compareLoad(a, b *node) int {
	return cmp.Or(compareReplicas(a, b), cmp.Compare(a.bytes, b.bytes), cmp.Compare(a.ID, b.ID))
}

func abs(n int64) int64 { return max(n, -n) }

func oneIf(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}

func compareBools(a, b bool) int { return cmp.Compare(oneIf(a), oneIf(b)) }
