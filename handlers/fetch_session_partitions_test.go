package handlers

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// After any sequence of additions, removals and moves, a session must have the same partitions in the same order as a
// plain list.
func TestSessionPartitions_are_those_of_a_plain_list(t *testing.T) {
	const topics, partitions = 8, 4
	random := rand.New(rand.NewPCG(3, 4))
	s := newSessionPartitions(1)
	var want []fetchPartition
	for step := range 20_000 {
		ask := fetchPartition{topic: fmt.Sprint("t", random.IntN(topics)), partition: int32(random.IntN(partitions)),
			offset: int64(step), maxBytes: int32(step), currentLeaderEpoch: int32(step), lastFetchedEpoch: -1}
		at := s.find(ask.topic, ask.id, ask.partition)
		i := slices.IndexFunc(want, func(p fetchPartition) bool { return p.key() == ask.key() })
		if (at < 0) != (i < 0) {
			t.Fatalf("step %d: the session has %s-%d: got %t, want %t", step, ask.topic, ask.partition, at >= 0, i >= 0)
		}

		switch what := random.IntN(4); {
		case at < 0 && what < 1+step/1000%2: // alternate between many and few partitions
			s.add(&ask)
			want = append(want, ask)
		case at < 0:
		case what == 0:
			s.order[at].applyRequest(&ask)
			want[i] = ask
		case what == 1:
			s.moveToEnd(at)
			moved := want[i]
			want = append(slices.Delete(want, i, i+1), moved)
		case what == 2:
			s.remove(at)
			want = slices.Delete(want, i, i+1)
		}
		s.compact()

		var got []fetchPartition
		for _, p := range s.order {
			if !p.removed {
				got = append(got, p.toFetchPartition(&s.topics[p.topic]))
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("step %d: partitions of the session: got\n%+v\nwant\n%+v", step, got, want)
		}
		if limit := 2*len(want) + 16; len(s.order) > limit {
			t.Fatalf("step %d: entries for %d partitions: got %d, want at most %d", step, len(want), len(s.order), limit)
		}
		if len(s.topics) > topics {
			t.Fatalf("step %d: topics of the session: got %d, want at most %d", step, len(s.topics), topics)
		}
	}
}
