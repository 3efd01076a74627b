package balance

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// withTopic adds a topic whose partitions have the given replicas.
func (c cluster) withTopic(name string, partitions int, bytes int64, replicas func(n int32) []int32) cluster {
	for n := range int32(partitions) {
		c.partitions = append(c.partitions, Partition{Topic: name, Partition: int32(len(c.partitions)),
			Replicas: replicas(n), Bytes: bytes})
	}
	return c
}

// ring places three replicas on consecutive brokers, among the first of the given number.
func ring(brokers int32) func(int32) []int32 {
	return func(n int32) []int32 { return []int32{n % brokers, (n + 1) % brokers, (n + 2) % brokers} }
}

func always(replicas ...int32) func(int32) []int32 { return func(int32) []int32 { return replicas } }

// loadsOf returns the replicas and leaders of a topic by broker. The name "" selects all topics.
func (c cluster) loadsOf(topic string) (replicas, leaders []int) {
	loads := Loads(slices.DeleteFunc(slices.Clone(c.partitions), func(p Partition) bool {
		return topic != "" && p.Topic != topic
	}), nil)
	for _, b := range c.brokers {
		replicas = append(replicas, loads[b.ID].Replicas)
		leaders = append(leaders, loads[b.ID].Leaders)
	}
	return replicas, leaders
}

func wantWithin(t *testing.T, what string, counts []int, difference int) {
	t.Helper()
	if slices.Max(counts)-slices.Min(counts) > difference {
		t.Errorf("%s by broker: got %v, want a difference of at most %d", what, counts, difference)
	}
}

func TestRebalance_gives_a_new_broker_its_share_of_each_topics_leaders(t *testing.T) {
	c := grid("aaaa", 0, nil).withTopic("offsets", 50, 0, ring(3)).withTopic("busy", 24, 8<<20, ring(3))
	after := c.apply(t, Rebalance(c.brokers, c.partitions))
	for _, topic := range []string{"offsets", "busy", ""} {
		_, leaders := after.loadsOf(topic)
		wantWithin(t, fmt.Sprintf("leaders of %q", topic), leaders, 1)
	}
}

func TestRebalance_repairs_the_leaders_of_topics_without_copying(t *testing.T) {
	c := grid("aaa", 0, nil)
	for id := range int32(3) {
		c = c.withTopic(fmt.Sprint("t", id), 6, 1<<30, always(ring(3)(id)...))
	}
	moves := Rebalance(c.brokers, c.partitions)
	expect.Equal(t, "copies", copies(moves), 0)
	for id := range 3 {
		_, leaders := c.apply(t, moves).loadsOf(fmt.Sprint("t", id))
		expect.Equal(t, fmt.Sprint("leaders of t", id), leaders, []int{2, 2, 2})
	}
}

func TestRebalance_spreads_topics_of_different_sizes(t *testing.T) {
	c := grid("aaaaaa", 0, nil)
	sizes := map[string]int64{"large": 6 << 20, "small": 2 << 20, "empty": 0}
	for _, topic := range []string{"large", "small", "empty"} {
		c = c.withTopic(topic, 12, sizes[topic], ring(3))
	}
	moves := Rebalance(c.brokers, c.partitions)
	for topic := range sizes {
		replicas, leaders := c.apply(t, moves).loadsOf(topic)
		wantWithin(t, "replicas of "+topic, replicas, 2)
		wantWithin(t, "leaders of "+topic, leaders, 1)
	}
	var copied int64
	for _, m := range moves {
		copied += m.BytesToCopy()
	}
	expect.Equal(t, "MiB copied, of 288 in the cluster", copied>>20, 144)
}

func TestRebalance_spreads_a_topic_among_many_more_replicas_than_it_samples(t *testing.T) {
	c := grid("aaaa", 0, nil).withTopic("large", 8*maxCandidates, 0, ring(3)).withTopic("busy", 24, 0, ring(3))
	for n := range 4 * maxCandidates {
		c = c.withTopic(fmt.Sprint("single", n), 1, 0, ring(3))
	}
	after := c.apply(t, Rebalance(c.brokers, c.partitions))
	for _, topic := range []string{"large", "busy"} {
		replicas, _ := after.loadsOf(topic)
		wantWithin(t, "replicas of "+topic, replicas, 2)
	}
}

func TestRebalance_prefers_a_swap_that_keeps_topics_even(t *testing.T) {
	alternating := func(n int32) []int32 { return []int32{n % 2} }
	c := grid("aa", 0, nil).withTopic("empty", 4, 0, alternating)
	c = c.withTopic("skewed", 4, 1<<30, always(0)).withTopic("skewed", 4, 10<<20, always(1))
	moves := Rebalance(c.brokers, c.partitions)
	wantEven(t, c, moves, byteTolerancePercent)
	replicas, _ := c.apply(t, moves).loadsOf("skewed")
	expect.Equal(t, "replicas of the topic with the large partitions", replicas, []int{4, 4})
}

func TestRebalance_evens_out_the_second_replicas_of_each_topic(t *testing.T) {
	backwards := func(n int32) []int32 { return []int32{n % 3, (n + 2) % 3, (n + 1) % 3} }
	c := grid("aaa", 0, nil).withTopic("t", 300, 0, ring(3)).withTopic("u", 300, 0, backwards)
	moves := Rebalance(c.brokers, c.partitions)
	expect.Equal(t, "copies", copies(moves), 0)
	expect.Equal(t, "a leader changes", slices.ContainsFunc(moves, Move.ChangesLeader), false)
	counts := map[string]int{}
	for _, p := range c.apply(t, moves).partitions {
		counts[fmt.Sprint(p.Topic, p.Replicas)]++
	}
	for list, n := range counts {
		expect.Equal(t, "partitions of "+list, n, 50)
	}
}

func TestEvacuate_chooses_targets_by_topic(t *testing.T) {
	c := grid("aaa", 0, nil)
	c = c.withTopic("t", 4, 0, always(0)).withTopic("t", 4, 0, always(1))
	c = c.withTopic("u", 4, 0, always(0)).withTopic("u", 4, 0, always(2))
	moves, err := Evacuate(c.brokers, c.partitions, []int32{0})
	expect.RequireEqual(t, "error", err, nil)
	for _, topic := range []string{"t", "u"} {
		replicas, _ := c.apply(t, moves).loadsOf(topic)
		expect.Equal(t, "replicas of "+topic, replicas, []int{0, 4, 4})
	}
}

func TestEvacuate_evens_out_the_replica_counts_before_a_topic(t *testing.T) {
	c := grid("aaa", 0, nil).withTopic("t", 4, 0, always(0)).withTopic("u", 4, 0, always(1))
	moves, err := Evacuate(c.brokers, c.partitions, []int32{0})
	expect.RequireEqual(t, "error", err, nil)
	replicas, _ := c.apply(t, moves).loadsOf("")
	expect.Equal(t, "replicas", replicas, []int{0, 4, 4})
}

func TestSpread_evens_out_each_topics_leaders_and_reorders_only_what_grows(t *testing.T) {
	c := grid("aaa", 0, nil).withTopic("complete", 6, 0, always(0, 1, 2))
	c = c.withTopic("t", 6, 0, always(0)).withTopic("u", 6, 0, always(0))
	moves := Spread(c.brokers, c.partitions, every, 3)
	for _, m := range moves {
		c.partitions[m.Partition.Partition].Replicas = m.To
	}
	expect.Equal(t, "moves", len(moves), 12)
	for topic, want := range map[string][]int{"complete": {6, 0, 0}, "t": {2, 2, 2}, "u": {2, 2, 2}} {
		_, leaders := c.loadsOf(topic)
		expect.Equal(t, "leaders of "+topic, leaders, want)
	}
}
