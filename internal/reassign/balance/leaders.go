package balance

import "slices"

// Positions in a replica list.
const (
	leaderPosition = 0
	// secondPosition has the replica that leads if the preferred leader fails.
	secondPosition = 1
)

// orderReplicas reorders the replicas of the reorderable partitions. It evens out the preferred leaders, and then the
// second replicas of each leader, so that the partitions of a failed broker get different new leaders.
func (l *layout) orderReplicas(reorderable func(*plannedPartition) bool) {
	l.evenOutPosition(leaderPosition, l.partitions, reorderable)

	byLeader := map[int32][]*plannedPartition{}
	for _, p := range l.partitions {
		if len(p.now) > secondPosition {
			byLeader[p.now[leaderPosition]] = append(byLeader[p.now[leaderPosition]], p)
		}
	}
	for _, led := range byLeader { // the order doesn't matter, because the leaders share no partition
		l.evenOutPosition(secondPosition, led, reorderable)
	}
}

// evenOutPosition evens out how often each available broker has a position in the partitions' replica lists: first
// within each topic, and then in total, as far as that makes no topic less even. Earlier positions don't change, and an
// unavailable broker neither gains nor loses the position.
func (l *layout) evenOutPosition(position int, partitions []*plannedPartition,
	reorderable func(*plannedPartition) bool) {
	totals := l.candidatesFor(position, partitions)
	var topics []*topicOrder
	byTopic := map[topicIndex]*topicOrder{}
	for _, p := range partitions {
		if len(p.now) <= position || totals.find(p.now[position]) == nil {
			continue
		}
		t := byTopic[p.topic]
		if t == nil {
			t = &topicOrder{position: position, totals: totals}
			byTopic[p.topic] = t
			topics = append(topics, t)
		}
		t.vertexOf(p.now[position]).add(1)
		if reorderable(p) {
			t.unconnected = append(t.unconnected, handover{t, p})
		}
	}

	for _, t := range topics {
		if !t.isEven() {
			t.connect()
			t.graph.evenOut()
		}
	}

	// A transfer changes which others its topic allows, so the edges are collected again until they offer no improvement.
	for improved := true; improved && slices.ContainsFunc(totals, totals.hasSurplus); {
		for _, v := range totals {
			v.edges = nil
		}
		for _, t := range topics {
			t.offer()
		}
		improved = totals.evenOut()
	}
}

// candidatesFor returns a graph without counts or edges, of the available brokers that could have the position.
func (l *layout) candidatesFor(position int, partitions []*plannedPartition) (totals transferGraph) {
	for _, n := range l.available {
		isCandidate := func(p *plannedPartition) bool { return slices.Index(p.now, n.ID) >= position }
		if slices.ContainsFunc(partitions, isCandidate) {
			v := &vertex{broker: n.ID}
			v.total = v
			totals = append(totals, v)
		}
	}
	return totals
}

// add changes the count of a topic's vertex, and with it the broker's total.
func (v *vertex) add(n int) {
	v.count += n
	v.total.count += n
}

// topicOrder counts how often each broker has a position in the replica lists of one topic. It is a carrier between
// the brokers' totals: if one broker has the position once more than another, they can exchange their counts, and the
// topic stays as even as it was.
type topicOrder struct {
	position      int
	graph, totals transferGraph
	// unconnected holds the reorderable partitions until the graph needs edges. That of an even topic often needs none.
	unconnected []handover
}

// isEven reports whether the counts of all candidates differ by at most one.
func (t *topicOrder) isEven() bool {
	if len(t.graph) < len(t.totals) { // a broker without a vertex has the count 0
		return slices.MaxFunc(t.graph, compareCounts).count <= 1
	}
	return !slices.ContainsFunc(t.graph, t.graph.hasSurplus)
}

// connect builds the edges of the topic's graph, unless it has them.
func (t *topicOrder) connect() {
	for i := range t.unconnected {
		t.unconnected[i].offer()
	}
	t.unconnected = nil
}

// vertexOf returns the topic's vertex for a broker, and adds it if necessary. It is nil if the broker is unavailable.
func (t *topicOrder) vertexOf(broker int32) *vertex {
	if v := t.graph.find(broker); v != nil {
		return v
	}
	total := t.totals.find(broker)
	if total == nil {
		return nil
	}
	v := &vertex{broker: broker, total: total}
	t.graph = append(t.graph, v)
	return v
}

// offer adds the topic to the edges between totals that it can serve.
func (t *topicOrder) offer() {
	t.connect()
	for _, from := range t.graph {
		hasOneLess := func(v *vertex) bool { return v.count == from.count-1 }
		if !slices.ContainsFunc(t.graph, hasOneLess) {
			continue
		}
		t.graph.search(from, func(*vertex) bool { return false }) // visits all that can be reached
		for _, to := range t.graph {
			if to.reachedBy != nil && hasOneLess(to) {
				from.total.connect(to.total, t)
			}
		}
	}
}

// pathFor searches the topic for a transfer along an edge between totals. It returns the end of the path, or nil.
func (t *topicOrder) pathFor(e *edge) *vertex {
	from, to := t.graph.find(e.from.broker), t.graph.find(e.to.broker)
	if to.count != from.count-1 {
		return nil
	}
	return t.graph.search(from, func(v *vertex) bool { return v == to })
}

func (t *topicOrder) canCarry(e *edge) bool { return t.pathFor(e) != nil }

func (t *topicOrder) carry(e *edge) { transferTo(t.pathFor(e)) }

// handover is a carrier within a topic: a partition in which the broker that has the position swaps places with a later
// replica.
type handover struct {
	topic     *topicOrder
	partition *plannedPartition
}

// candidates returns the part of the replica list that may be reordered. It starts with the position.
func (h *handover) candidates() []int32 { return h.partition.now[h.topic.position:] }

// offer adds the partition to the edges from the broker that has the position to the other candidates.
func (h *handover) offer() {
	from := h.topic.vertexOf(h.candidates()[0])
	for _, id := range h.candidates()[1:] {
		if to := h.topic.vertexOf(id); to != nil {
			from.connect(to, h)
		}
	}
}

func (h *handover) canCarry(e *edge) bool { return h.candidates()[0] == e.from.broker }

func (h *handover) carry(e *edge) {
	swapToFront(h.candidates(), slices.Index(h.candidates(), e.to.broker))
	e.from.add(-1)
	e.to.add(1)
	h.offer()
}

func swapToFront(ids []int32, at int) { ids[0], ids[at] = ids[at], ids[0] }
