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

// states says which partitions the share coordinator knows for the group.
type states struct {
	// ready partitions may be assigned and read.
	ready topics
	// coming partitions are those that the share coordinator is asked to begin with.
	coming topics
	// going are topics that the share coordinator is asked to forget: their names by id.
	going map[[16]byte]string
}

// topics are partitions of topics, by topic id.
type topics map[[16]byte]topicPartitions

type topicPartitions struct {
	name string
	// partitions are in ascending order. They are never changed in place.
	partitions []int32
}

// add adds partitions of a topic.
func (t topics) add(id [16]byte, name string, partitions []int32) {
	all := slices.Concat(t[id].partitions, partitions)
	slices.Sort(all)
	t[id] = topicPartitions{name, slices.Compact(all)}
}

// remove removes partitions of a topic, and the topic if none is left.
func (t topics) remove(id [16]byte, partitions []int32) {
	if left := without(t[id].partitions, partitions); len(left) > 0 {
		t[id] = topicPartitions{t[id].name, left}
	} else {
		delete(t, id)
	}
}

// sorted returns the topics in the order of their ids.
func (t topics) sorted() iter.Seq2[[16]byte, topicPartitions] {
	return func(yield func([16]byte, topicPartitions) bool) {
		for _, id := range assign.SortedIDs(t) {
			if !yield(id, t[id]) {
				return
			}
		}
	}
}

// without returns the numbers that aren't in gone. Both are in ascending order.
func without(partitions, gone []int32) []int32 {
	var left []int32
	for _, p := range partitions {
		if _, is := slices.BinarySearch(gone, p); !is {
			left = append(left, p)
		}
	}
	return left
}

func (s states) clone() states {
	c := states{topics{}, topics{}, map[[16]byte]string{}}
	maps.Copy(c.ready, s.ready)
	maps.Copy(c.coming, s.coming)
	maps.Copy(c.going, s.going)
	return c
}

// expect notes partitions that the share coordinator is asked to begin with. A topic isn't forgotten any more then.
func (s states) expect(id [16]byte, name string, partitions []int32) {
	s.coming.add(id, name, partitions)
	delete(s.going, id)
}

// Initialized notes what the share coordinator has answered: the partitions that it knows now are ready. done is called
// once that is committed. The partitions for which the answer has an error are asked for again by a later heartbeat.
func (g *Group) Initialized(out *coord.Output, r *kmsg.InitializeShareGroupStateRequest,
	answer *kmsg.InitializeShareGroupStateResponse, done func(error)) {
	g.answered(r)
	next, changed := g.states.clone(), false
	for _, t := range answer.Topics {
		var ready []int32
		for _, p := range t.Partitions {
			_, asked := slices.BinarySearch(next.coming[t.TopicID].partitions, p.Partition)
			if p.ErrorCode == 0 && asked {
				ready = append(ready, p.Partition)
			} else if p.ErrorCode != 0 {
				g.Host.Log.Warn("failed to initialize share partition state; retrying", "group", g.ID,
					"topic", next.coming[t.TopicID].name, "partition", p.Partition, "error", kerr.ErrorForCode(p.ErrorCode))
			}
		}
		if len(ready) > 0 {
			slices.Sort(ready)
			next.ready.add(t.TopicID, next.coming[t.TopicID].name, ready)
			next.coming.remove(t.TopicID, ready)
			changed = true
		}
	}
	w := coord.Write{Done: func(out *coord.Output, err error) {
		for _, f := range g.waiting {
			out.Reply(f)
		}
		g.waiting = nil
		out.Reply(func() { done(err) })
	}}
	if changed {
		w.Records = []coord.Record{g.statesRecord(next)}
	}
	out.Write(w)
}

// Await calls f once the share coordinator has answered what it was asked; at once if no answer is awaited. f isn't
// called if this coordinator ends before that.
func (g *Group) Await(out *coord.Output, f func()) {
	if len(g.asked) == 0 {
		out.Reply(f)
		return
	}
	g.waiting = append(g.waiting, f)
}

// ask notes that the share coordinator's answer to a request is awaited.
func (g *Group) ask(r *kmsg.InitializeShareGroupStateRequest) {
	for _, t := range r.Topics {
		asked := slices.Concat(g.asked[t.TopicID], numbers(t.Partitions))
		slices.Sort(asked)
		g.asked[t.TopicID] = slices.Compact(asked)
	}
}

// answered notes that an answer has come, or that there won't be one.
func (g *Group) answered(r *kmsg.InitializeShareGroupStateRequest) {
	for _, t := range r.Topics {
		if g.asked[t.TopicID] = without(g.asked[t.TopicID], numbers(t.Partitions)); len(g.asked[t.TopicID]) == 0 {
			delete(g.asked, t.TopicID)
		}
	}
}

// numbers returns the partitions of a request, in ascending order.
func numbers(partitions []kmsg.InitializeShareGroupStateRequestTopicPartition) []int32 {
	var all []int32
	for _, p := range partitions {
		all = append(all, p.Partition)
	}
	slices.Sort(all)
	return all
}

// ForgetTopics removes what the group has of topics that are gone. The share coordinator does the same by itself.
func (g *Group) ForgetTopics(gone func(id [16]byte, name string) bool) []coord.Record {
	next, changed := g.states.clone(), false
	for _, m := range []topics{next.ready, next.coming} {
		for id, t := range m {
			if gone(id, t.name) {
				delete(m, id)
				changed = true
			}
		}
	}
	for id, name := range next.going {
		if gone(id, name) {
			delete(next.going, id)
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
