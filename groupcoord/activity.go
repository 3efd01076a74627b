package groupcoord

import (
	"cmp"
	linked "container/list"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/logger"
)

const (
	// keptRebalances is how many of a group's rebalances are kept.
	keptRebalances = 10
	// maxHistoryBytes limits the memory for the rebalances of all groups of a broker. Beyond it, the groups that have gone
	// longest without a rebalance lose theirs.
	maxHistoryBytes = 4 << 20
	// historyOverhead is the memory for a group's history, without its texts.
	historyOverhead = 200 + 64*keptRebalances
	// maxHolders is how many of the transactions that hold a group's offsets are described.
	maxHolders = 10
)

// Activity returns a group's latest rebalances, and the transactions that hold its offsets in the visible topics. ok is
// false if this broker isn't the group's coordinator.
func (s *Service) Activity(group string, isVisible func(topic string) bool) (a groups.Activity, ok bool) {
	err := s.runtime.Inspect(s.PartitionFor(group), func(shard *Shard) {
		a = groups.Activity{Rebalances: shard.history.of(group), Holders: shard.offsets.holders(group)}
	})

	for _, h := range a.Holders {
		maps.DeleteFunc(h.Partitions, func(topic string, _ []int32) bool { return !isVisible(topic) })
	}
	a.Holders = slices.DeleteFunc(a.Holders, func(h groups.Holder) bool { return len(h.Partitions) == 0 })
	a.Holders = a.Holders[:min(len(a.Holders), maxHolders)]
	return a, err == nil
}

// holders returns the open transactions that have offsets of a group, oldest first.
func (s *offsetStore) holders(group string) (all []groups.Holder) {
	for producerID := range s.open[group] {
		h := groups.Holder{ProducerID: producerID, SinceMillis: math.MaxInt64, Partitions: map[string][]int32{}}
		offsets := s.pending[producerID][group]
		for topic, partitions := range offsets {
			h.Partitions[topic] = offsets.partitions(topic)
			for _, x := range partitions {
				h.SinceMillis = min(h.SinceMillis, x.commitWall)
			}
		}
		all = append(all, h)
	}
	slices.SortFunc(all, func(a, b groups.Holder) int {
		return cmp.Or(cmp.Compare(a.SinceMillis, b.SinceMillis), cmp.Compare(a.ProducerID, b.ProducerID))
	})
	return all
}

// rebalanceHistory holds the latest rebalances of a broker's groups. Its lock is taken after a shard's.
type rebalanceHistory struct {
	mu      sync.Mutex
	byGroup map[historyKey]*linked.Element
	order   linked.List // of *groupHistory; the group with the latest rebalance is last
	bytes   int
	shards  int // how many have been created
}

// historyKey has the serial number of a shard, so that a shard that is loaded again shows no history with a gap.
type historyKey struct {
	shard int
	group string
}

type groupHistory struct {
	key        historyKey
	rebalances []groups.Rebalance
}

func (g *groupHistory) bytes() int {
	n := historyOverhead + len(g.key.group)
	for _, r := range g.rebalances {
		n += len(r.Member) + len(r.LeaveReason)
	}
	return n
}

// shardHistory is a shard's part of a rebalanceHistory.
type shardHistory struct {
	all   *rebalanceHistory
	shard int
}

func (h *rebalanceHistory) forNewShard() shardHistory {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byGroup == nil {
		h.byGroup = map[historyKey]*linked.Element{}
	}
	h.shards++
	return shardHistory{h, h.shards}
}

// remove returns the history that a group has had, or nil. mu is held.
func (h *rebalanceHistory) remove(key historyKey) *groupHistory {
	element := h.byGroup[key]
	if element == nil {
		return nil
	}
	g := h.order.Remove(element).(*groupHistory)
	delete(h.byGroup, key)
	h.bytes -= g.bytes()
	return g
}

// add is a modern.Host.RebalanceStarted.
func (s shardHistory) add(group string, cause modern.Cause, wallMillis int64) {
	r := groups.Rebalance{TimeMillis: wallMillis, Reason: cause.Reason, Member: logger.Untrusted(cause.Member)}
	if cause.Reason == modern.MembersLeft { // a reason to join can name topics that the reader may not describe
		r.LeaveReason = cause.ClientReason
	}

	h := s.all
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.remove(historyKey{s.shard, group})
	if g == nil {
		g = &groupHistory{historyKey{s.shard, strings.Clone(group)}, make([]groups.Rebalance, 0, keptRebalances)}
	}
	if len(g.rebalances) == keptRebalances {
		g.rebalances = slices.Delete(g.rebalances, 0, 1)
	}
	g.rebalances = append(g.rebalances, r)
	h.byGroup[g.key] = h.order.PushBack(g)
	h.bytes += g.bytes()

	for h.bytes > maxHistoryBytes {
		h.remove(h.order.Front().Value.(*groupHistory).key)
	}
}

func (s shardHistory) of(group string) []groups.Rebalance {
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	if element := s.all.byGroup[historyKey{s.shard, group}]; element != nil {
		return slices.Clone(element.Value.(*groupHistory).rebalances)
	}
	return nil
}

func (s shardHistory) delete(ids []string) {
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	for _, id := range ids {
		s.all.remove(historyKey{s.shard, id})
	}
}
