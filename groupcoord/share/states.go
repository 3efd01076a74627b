package share

import (
	"iter"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// states tracks which of the group's partitions have state in the share coordinator.
type states struct {
	// ready holds the partitions whose state is initialized. Only these may be assigned and read.
	ready topics
	// initializing holds the partitions that the share coordinator has been asked to initialize.
	initializing topics
	// deleting maps topic IDs to names, for the topics whose state the share coordinator has been asked to delete.
	deleting map[[16]byte]string
}

// topics maps topic IDs to sets of partitions.
type topics map[[16]byte]topicPartitions

type topicPartitions struct {
	name string
	// partitions are in ascending order. They are never changed in place.
	partitions []int32
	// originalCount is schema.SharedTopic.OriginalCount.
	originalCount int32
}

// add adds partitions of a topic.
func (t topics) add(id [16]byte, name string, partitions []int32) {
	all := slices.Concat(t[id].partitions, partitions)
	slices.Sort(all)
	t[id] = topicPartitions{name, slices.Compact(all), t[id].originalCount}
}

// remove removes partitions of a topic. It also removes the topic if no partitions are left.
func (t topics) remove(id [16]byte, partitions []int32) {
	if left := without(t[id].partitions, partitions); len(left) > 0 {
		t[id] = topicPartitions{t[id].name, left, t[id].originalCount}
	} else {
		delete(t, id)
	}
}

// sorted returns the topics in the order of their IDs.
func (t topics) sorted() iter.Seq2[[16]byte, topicPartitions] {
	return func(yield func([16]byte, topicPartitions) bool) {
		for _, id := range assign.SortedIDs(t) {
			if !yield(id, t[id]) {
				return
			}
		}
	}
}

// without returns the elements of partitions that aren't in removed. Both slices must be in ascending order.
func without(partitions, removed []int32) []int32 {
	var left []int32
	for _, p := range partitions {
		if _, is := slices.BinarySearch(removed, p); !is {
			left = append(left, p)
		}
	}
	return left
}

func (s states) clone() states {
	c := states{topics{}, topics{}, map[[16]byte]string{}}
	maps.Copy(c.ready, s.ready)
	maps.Copy(c.initializing, s.initializing)
	maps.Copy(c.deleting, s.deleting)
	return c
}

// markInitializing marks partitions as initializing. This cancels any pending deletion of their topic's state.
func (s states) markInitializing(id [16]byte, name string, partitions []int32) {
	s.initializing.add(id, name, partitions)
	delete(s.deleting, id)
}

// wasAdded reports whether a partition that isn't ready was added to its topic after the group had first subscribed.
// The result is the same for each attempt to initialize the partition, whatever has become of the others.
func (s states) wasAdded(id [16]byte, partition int32) bool {
	initializing := s.initializing[id]
	if initializing.originalCount > 0 {
		return partition >= initializing.originalCount
	}
	if len(s.ready[id].partitions) > 0 {
		return true
	}
	// An offset reset or an older broker has begun the initialization.
	_, isRetry := slices.BinarySearch(initializing.partitions, partition)
	return !isRetry
}

// Initialized applies the share coordinator's response: the initialized partitions become ready. done is called once
// that change is committed. Partitions for which the response has an error are retried by a later heartbeat.
func (g *Group) Initialized(out *coord.Output, r *kmsg.InitializeShareGroupStateRequest,
	result *kmsg.InitializeShareGroupStateResponse, done func(error)) {
	g.clearPending(r)
	next, changed := g.states.clone(), false
	for _, t := range result.Topics {
		var ready []int32
		for _, p := range t.Partitions {
			_, requested := slices.BinarySearch(next.initializing[t.TopicID].partitions, p.Partition)
			if p.ErrorCode == 0 && requested {
				ready = append(ready, p.Partition)
			} else if p.ErrorCode != 0 {
				g.Host.Log.Warn("failed to initialize share partition state; retrying", "group", g.ID,
					"topic", next.initializing[t.TopicID].name, "partition", p.Partition, "error", kerr.ErrorForCode(p.ErrorCode))
			}
		}
		if len(ready) > 0 {
			slices.Sort(ready)
			next.ready.add(t.TopicID, next.initializing[t.TopicID].name, ready)
			next.initializing.remove(t.TopicID, ready)
			changed = true
		}
	}
	w := coord.Write{Done: func(out *coord.Output, err error) {
		for _, f := range g.waiters {
			out.Reply(f)
		}
		g.waiters = nil
		out.Reply(func() { done(err) })
	}}
	if changed {
		w.Records = []coord.Record{g.statesRecord(next)}
	}
	out.Write(w)
}

// Await calls f once the share coordinator has responded, or immediately if no response is outstanding. f isn't called
// if this coordinator is unloaded first.
func (g *Group) Await(out *coord.Output, f func()) {
	if len(g.pending) == 0 {
		out.Reply(f)
		return
	}
	g.waiters = append(g.waiters, f)
}

// markPending records that a response from the share coordinator is outstanding.
func (g *Group) markPending(r *kmsg.InitializeShareGroupStateRequest) {
	for _, t := range r.Topics {
		requested := slices.Concat(g.pending[t.TopicID], partitionNumbers(t.Partitions))
		slices.Sort(requested)
		g.pending[t.TopicID] = slices.Compact(requested)
	}
}

// clearPending records that the share coordinator's response to r has arrived, or will never arrive.
func (g *Group) clearPending(r *kmsg.InitializeShareGroupStateRequest) {
	for _, t := range r.Topics {
		g.pending[t.TopicID] = without(g.pending[t.TopicID], partitionNumbers(t.Partitions))
		if len(g.pending[t.TopicID]) == 0 {
			delete(g.pending, t.TopicID)
		}
	}
}

// partitionNumbers returns the partitions of a request, in ascending order.
func partitionNumbers(partitions []kmsg.InitializeShareGroupStateRequestTopicPartition) []int32 {
	var all []int32
	for _, p := range partitions {
		all = append(all, p.Partition)
	}
	slices.Sort(all)
	return all
}

// EachTopicWithState calls f with the name of each topic that RemoveDeletedTopics would check, in any order and
// possibly more than once.
func (g *Group) EachTopicWithState(f func(name string)) {
	for _, m := range []topics{g.states.ready, g.states.initializing} {
		for _, t := range m {
			f(t.name)
		}
	}
	for _, name := range g.states.deleting {
		f(name)
	}
}

// RemoveDeletedTopics returns the records that remove the group's state for deleted topics. The share coordinator
// deletes its own state for those topics independently.
func (g *Group) RemoveDeletedTopics(removed func(id [16]byte, name string) bool) []coord.Record {
	next, changed := g.states.clone(), false
	for _, m := range []topics{next.ready, next.initializing} {
		for id, t := range m {
			if removed(id, t.name) {
				delete(m, id)
				changed = true
			}
		}
	}
	for id, name := range next.deleting {
		if removed(id, name) {
			delete(next.deleting, id)
			changed = true
		}
	}
	if !changed {
		return nil
	}
	return []coord.Record{g.statesRecord(next)}
}

func (g *Group) statesRecord(s states) coord.Record {
	return g.Record(modern.ShareInitialized, "", &statesValue{s})
}
