package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// forSeeds runs a subtest for each of a number of seeds, or for a sample of them.
func forSeeds(t *testing.T, seeds int, test func(*testing.T, *rand.Rand)) {
	for n := range testkit.Sample(seeds) {
		seed := testkit.Seed(t) + uint64(n)
		t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) { test(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// randomReplicas returns replicas among the first brokers.
func randomReplicas(r *rand.Rand, brokers, replicas int) (ids []int32) {
	for _, id := range r.Perm(brokers)[:min(replicas, brokers)] {
		ids = append(ids, int32(id))
	}
	return ids
}

// grownCluster returns 3 to 24 brokers in racks of different sizes. Its topics differ in partitions, replication factor
// and size, and were created when the cluster may have been smaller.
func grownCluster(r *rand.Rand) (c cluster) {
	racks := oneOf(r, []string{""}, []string{"a", "a", "b"}, []string{"a", "a", "a", "b", "b", "c"},
		[]string{"a", "b", "c", "d", "d"}, []string{"", "a", "b", "c"})
	for id := range 3 + r.Int32N(22) {
		c.brokers = append(c.brokers, Broker{ID: id, Rack: oneOf(r, racks...)})
	}
	for topic := range 1 + r.IntN(8) {
		brokers, replicas := 1+r.IntN(len(c.brokers)), oneOf(r, 1, 2, 3, 3, 3, 4)
		first := len(c.partitions)
		c = c.withTopic(fmt.Sprint("t", topic), oneOf(r, 1, 3, 12, 24, 50), oneOf[int64](r, 0, 2<<20, 100<<20, 1<<30),
			func(int32) []int32 { return randomReplicas(r, brokers, replicas) })
		for n := first; n < len(c.partitions); n++ {
			c.partitions[n].Bytes += r.Int64N(c.partitions[n].Bytes + 1)
		}
	}
	return c
}

// wantEvenLeaders checks that no sequence of leader changes makes the leaders of a topic more even.
func wantEvenLeaders(t *testing.T, c cluster, topic string) {
	t.Helper()
	_, leaders := c.loadsOf(topic)
	for _, start := range c.brokers {
		for reached, i := []int32{start.ID}, 0; i < len(reached); i++ {
			if leaders[reached[i]]+2 <= leaders[start.ID] {
				t.Fatalf("leaders of %s: got %v, although broker %d could pass one to %d", topic, leaders, start.ID, reached[i])
			}
			for _, p := range c.partitions {
				if p.Topic == topic && p.Replicas[0] == reached[i] {
					reached = append(reached, Move{Partition{Replicas: reached}, p.Replicas}.Added()...)
				}
			}
		}
	}
}

func TestRebalance_of_a_grown_cluster_keeps_racks_evens_out_leaders_and_is_final(t *testing.T) {
	forSeeds(t, 300, func(t *testing.T, r *rand.Rand) {
		c := grownCluster(r)
		after := c.apply(t, Rebalance(c.brokers, c.partitions))
		for n, p := range after.partitions {
			if had := c.partitions[n].Replicas; c.namedRacks(p.Replicas) < c.namedRacks(had) {
				t.Fatalf("the move from %v to %v loses a named rack of %+v", had, p.Replicas, c.brokers)
			}
			if n == 0 || p.Topic != after.partitions[n-1].Topic {
				wantEvenLeaders(t, after, p.Topic)
			}
		}
		expect.Equal(t, "moves of a second plan", Rebalance(after.brokers, after.partitions), nil)

		// However the same replicas are divided into topics, that is no reason to copy any.
		for n, p := range after.partitions {
			after.partitions[n].Topic = fmt.Sprint("led by ", p.Replicas[0])
		}
		expect.Equal(t, "copies for uneven topics", copies(Rebalance(after.brokers, after.partitions)), 0)
	})
}

// A plan doesn't count on the space that it frees, so with little capacity a rebalance takes several plans. An
// automatic rebalance must not go on forever.
func TestRebalance_with_little_capacity_comes_to_rest(t *testing.T) {
	const maxPlans = 30
	forSeeds(t, 100, func(t *testing.T, r *rand.Rand) {
		c := grownCluster(r)
		var capacity []int64
		for _, b := range c.brokers {
			capacity = append(capacity, Loads(c.partitions, nil)[b.ID].Bytes+oneOf[int64](r, 0, 1<<30, 8<<30, 1<<40))
		}
		for range maxPlans {
			for id := range c.brokers {
				c.brokers[id].Spare = new(capacity[id] - Loads(c.partitions, nil)[int32(id)].Bytes)
				if *c.brokers[id].Spare < 0 {
					t.Fatalf("broker %d is %d bytes over its capacity", id, -*c.brokers[id].Spare)
				}
			}
			moves := Rebalance(c.brokers, c.partitions)
			if len(moves) == 0 {
				return
			}
			c = c.apply(t, moves)
		}
		t.Errorf("replicas still move after %d plans", maxPlans)
	})
}

// unevenness returns the sums of the squared counts of a position, by topic and in total. Second replicas are counted
// for each leader.
func unevenness(partitions []Partition, position int) []int {
	type key struct {
		topic          string
		leader, broker int32
	}
	byTopic, total := map[key]int{}, map[key]int{}
	sums := make([]int, 2)
	for _, p := range partitions {
		if len(p.Replicas) <= position {
			continue
		}
		k := key{p.Topic, p.Replicas[0], p.Replicas[position]}
		sums[0] += 2*byTopic[k] + 1
		byTopic[k]++
		k.topic = ""
		sums[1] += 2*total[k] + 1
		total[k]++
	}
	return sums
}

// leastUnevenness tries every choice for a position in the partitions from next on.
func leastUnevenness(partitions []Partition, position, next int) []int {
	if next == len(partitions) {
		return unevenness(partitions, position)
	}
	least := leastUnevenness(partitions, position, next+1)
	candidates := partitions[next].Replicas[min(position, len(partitions[next].Replicas)):]
	for at := 1; at < len(candidates); at++ {
		swapToFront(candidates, at)
		if other := leastUnevenness(partitions, position, next+1); slices.Compare(other, least) < 0 {
			least = other
		}
		swapToFront(candidates, at)
	}
	return least
}

func TestOrderReplicas_is_as_even_as_an_exhaustive_search(t *testing.T) {
	forSeeds(t, 400, func(t *testing.T, r *rand.Rand) {
		c := grid("aaaaa"[:3+r.IntN(3)], 0, nil)
		for range 9 {
			c = c.withTopic(oneOf(r, "t", "u", "v"), 1, 0, func(int32) []int32 {
				return randomReplicas(r, 2+r.IntN(len(c.brokers)-1), 1+r.IntN(3))
			})
		}
		l := newLayout(c.brokers, c.partitions)
		l.orderReplicas(func(*plannedPartition) bool { return true })
		after := c.apply(t, l.moves())
		for position, name := range []string{"leaders", "second replicas"} {
			expect.Equal(t, "unevenness of the "+name+" by topic and in total", unevenness(after.partitions, position),
				leastUnevenness(after.partitions, position, 0))
		}
	})
}
