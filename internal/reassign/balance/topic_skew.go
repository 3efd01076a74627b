package balance

import (
	"cmp"
	"container/heap"
)

// skew returns how many more replicas of a topic one broker has than another. Moving one of them makes the topic more
// even if the skew is at least two, and less even if it is below one.
func skew(topic topicIndex, from, to *node) int { return from.replicasOf(topic) - to.replicasOf(topic) }

type topicSkew struct {
	topic topicIndex
	skew  int
}

// skewedTopics is a heap of the topics that a move between two brokers makes more even, the most skewed first. Moves
// don't update it: an entry is checked when it reaches the top.
type skewedTopics []topicSkew

func (h *skewedTopics) Len() int      { return len(*h) }
func (h *skewedTopics) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *skewedTopics) Push(x any)    { *h = append(*h, x.(topicSkew)) }

func (h *skewedTopics) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return cmp.Or(cmp.Compare(b.skew, a.skew), cmp.Compare(a.topic, b.topic)) < 0
}

func (h *skewedTopics) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func newSkewedTopics(from, to *node) *skewedTopics {
	var h skewedTopics
	for topic := range from.topics() {
		if s := skew(topic, from, to); s >= 2 {
			h = append(h, topicSkew{topic, s})
		}
	}
	heap.Init(&h)
	return &h
}

// movableOfMostSkewed returns movable replicas of the most skewed topic that has any. It returns none if no move
// between the two brokers makes a topic more even.
func (l *layout) movableOfMostSkewed(from, to *node) []*plannedPartition {
	h := l.skewed[[2]*node{from, to}]
	if h == nil {
		h = newSkewedTopics(from, to)
		l.skewed[[2]*node{from, to}] = h
	}
	for h.Len() > 0 {
		top := &(*h)[0]
		current := skew(top.topic, from, to)
		if current < 2 {
			heap.Pop(h)
			continue
		}
		if current < top.skew {
			top.skew = current
			heap.Fix(h, 0)
			continue
		}
		if found := l.movable(from.topics()[top.topic], from, to); len(found) > 0 {
			return found
		}
		heap.Pop(h)
	}
	return nil
}
