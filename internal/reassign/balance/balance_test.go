package balance

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

type cluster struct {
	brokers    []Broker // broker i has the ID i
	partitions []Partition
}

// drawCluster draws partitions on some of the brokers. Without variety there is one rack, all brokers are available and
// all partitions are empty.
func drawCluster(t *rapid.T, variety bool) (c cluster) {
	for id := range rapid.Int32Range(1, 9).Draw(t, "brokers") {
		b := Broker{ID: id}
		if variety {
			b.Rack = rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(t, "rack")
			b.Unavailable = rapid.IntRange(0, 7).Draw(t, "state") == 7
		}
		c.brokers = append(c.brokers, b)
	}
	used := rapid.IntRange(1, len(c.brokers)).Draw(t, "brokers in use")
	for n := range rapid.Int32Range(0, 60).Draw(t, "partitions") {
		p := Partition{Topic: fmt.Sprint("t", n%3), Partition: n,
			Replicas: rapid.SliceOfNDistinct(rapid.Int32Range(0, int32(used-1)), 1, min(used, 4), rapid.ID).Draw(t, "replicas")}
		if variety {
			p.Bytes = rapid.Int64Range(0, 2000).Draw(t, "MiB") << 20
		}
		c.partitions = append(c.partitions, p)
	}
	return c
}

// racks returns how many racks the replicas span, and the maximum number of replicas in one rack.
func (c cluster) racks(replicas []int32) (spanned, most int) {
	counts := map[string]int{}
	for _, id := range replicas {
		counts[c.brokers[id].Rack]++
	}
	return len(counts), slices.Max(slices.Collect(maps.Values(counts)))
}

// apply checks the invariants of every plan, and returns the cluster after it.
func (c cluster) apply(t interface{ Fatalf(string, ...any) }, moves []Move) cluster {
	after := cluster{c.brokers, slices.Clone(c.partitions)}
	for _, m := range moves {
		p := &after.partitions[m.Partition.Partition]
		if !slices.Equal(p.Replicas, m.Replicas) || slices.Equal(m.Replicas, m.To) {
			t.Fatalf("%+v is stale, a second move, or no change", m)
		}
		spanned, most := c.racks(m.Replicas)
		spannedAfter, mostAfter := c.racks(m.To)
		if len(slices.Compact(slices.Sorted(slices.Values(m.To)))) != len(m.Replicas) || len(m.To) != len(m.Replicas) ||
			spannedAfter < spanned || mostAfter > most {
			t.Fatalf("%+v lowers the fault tolerance", m)
		}
		for _, id := range m.Added() {
			if c.brokers[id].Unavailable {
				t.Fatalf("%+v uses an unavailable broker", m)
			}
		}
		p.Replicas = m.To
	}
	return after
}

func copies(moves []Move) (n int) {
	for _, m := range moves {
		n += len(m.Added())
	}
	return n
}

func TestRebalance_is_safe_even_and_final(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t, true)
		moves := Rebalance(c.brokers, c.partitions)
		if again := Rebalance(c.brokers, c.partitions); !reflect.DeepEqual(moves, again) {
			t.Fatalf("two plans differ: %v and %v", moves, again)
		}
		after := c.apply(t, moves)
		before, loads := Loads(c.partitions, nil), Loads(c.partitions, moves)
		for _, a := range c.brokers {
			if a.Unavailable && loads[a.ID].Replicas != before[a.ID].Replicas {
				t.Fatalf("the unavailable broker %d has %+v, and had %+v", a.ID, loads[a.ID], before[a.ID])
			}
			for _, b := range c.brokers {
				if !a.Unavailable && !b.Unavailable && a.Rack == b.Rack && loads[a.ID].Replicas > loads[b.ID].Replicas+1 {
					t.Fatalf("brokers %d and %d of one rack have %+v", a.ID, b.ID, loads)
				}
			}
		}
		racks := map[string]bool{}
		for _, b := range c.brokers {
			racks[b.Rack] = true
		}
		for _, p := range after.partitions {
			spanned, _ := c.racks(p.Replicas)
			if spanned < min(len(p.Replicas), len(racks)) &&
				!slices.ContainsFunc(c.brokers, func(b Broker) bool { return b.Unavailable }) {
				t.Fatalf("%+v could span more racks", p)
			}
		}
		if more := Rebalance(after.brokers, after.partitions); len(more) > 0 {
			t.Fatalf("a second rebalance moves %+v", more)
		}
	})
}

func TestRebalance_makes_the_fewest_copies_that_even_out_the_replicas(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t, false)
		loads, counts, total := Loads(c.partitions, nil), []int{}, 0
		for _, b := range c.brokers {
			counts = append(counts, loads[b.ID].Replicas)
			total += loads[b.ID].Replicas
		}
		slices.Sort(counts)
		slices.Reverse(counts)
		fewest := 0
		for i, n := range counts {
			share := (total + len(counts) - 1 - i) / len(counts) // the fullest brokers keep the remainder
			fewest += max(n-share, 0)
		}
		if moves := Rebalance(c.brokers, c.partitions); copies(moves) != fewest {
			t.Fatalf("%d copies where %d suffice: %+v", copies(moves), fewest, moves)
		}
	})
}

// grid returns partitions with three replicas on the first three brokers, all led by the first.
func grid(racks string, partitions int, bytes func(n int) int64) (c cluster) {
	for id, rack := range racks {
		c.brokers = append(c.brokers, Broker{ID: int32(id), Rack: string(rack)})
	}
	for n := range partitions {
		c.partitions = append(c.partitions, Partition{Topic: fmt.Sprint("t", n/12), Partition: int32(n),
			Replicas: []int32{0, 1, 2}, Bytes: bytes(n)})
	}
	return c
}

func wantEven(t *testing.T, c cluster, moves []Move, bytePercent int64) {
	t.Helper()
	c.apply(t, moves)
	loads := Loads(c.partitions, moves)
	for _, a := range c.brokers {
		for _, b := range c.brokers {
			x, y := loads[a.ID], loads[b.ID]
			if x.Replicas > y.Replicas+1 || x.Leaders > y.Leaders+1 || 100*x.Bytes > (100+bytePercent)*y.Bytes {
				t.Fatalf("uneven: %+v", loads)
			}
		}
	}
}

func TestRebalance_fills_new_brokers(t *testing.T) {
	for _, racks := range []string{"aaaa", "aaaaaaa", "abcabc", "abcabcabc"} {
		for _, partitions := range []int{120, 3000} {
			c := grid(racks, partitions, func(n int) int64 { return int64(n*n%97) << 24 })
			moves := Rebalance(c.brokers, c.partitions)
			wantEven(t, c, moves, 12)
			if needed := 3 * partitions * (len(racks) - 3) / len(racks); copies(moves) > needed+needed/10 {
				t.Errorf("racks %s: %d copies, where the replica counts need %d", racks, copies(moves), needed)
			}
		}
	}
}

func TestRebalance_spreads_each_topic(t *testing.T) {
	c := grid("aaaaaa", 48, func(int) int64 { return 0 })
	after := c.apply(t, Rebalance(c.brokers, c.partitions))
	for topic := range slices.Chunk(after.partitions, 12) {
		for id, l := range Loads(topic, nil) {
			if l.Replicas < 5 || l.Replicas > 7 {
				t.Errorf("broker %d has %d of the 36 replicas of %s", id, l.Replicas, topic[0].Topic)
			}
		}
	}
}

func TestRebalance_swaps_large_replicas_for_small_ones(t *testing.T) {
	c := grid("aa", 0, nil)
	for n := range int32(8) {
		c.partitions = append(c.partitions, Partition{Partition: n, Replicas: []int32{n % 2}, Bytes: int64(n%2) << 30})
	}
	moves := Rebalance(c.brokers, c.partitions)
	wantEven(t, c, moves, 0)
	if copies(moves) != 4 {
		t.Errorf("the moves %+v copy %d replicas, want 4", moves, copies(moves))
	}
}

func TestRebalance_passes_leaderships_along_a_chain(t *testing.T) {
	c := grid("aaa", 0, nil)
	for n, replicas := range [][]int32{{0, 1}, {0}, {1, 2}} {
		c.partitions = append(c.partitions, Partition{Partition: int32(n), Replicas: replicas})
	}
	moves := Rebalance(c.brokers, c.partitions)
	wantEven(t, c, moves, 0)
	if copies(moves) != 0 {
		t.Errorf("the moves %+v copy %d replicas, want none", moves, copies(moves))
	}
}

func TestEvacuate_moves_exactly_the_replicas_of_the_leaving_brokers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t, true)
		leaving := rapid.SliceOfNDistinct(rapid.Int32Range(0, int32(len(c.brokers)-1)), 1, 2, rapid.ID).Draw(t, "leaving")
		moves, err := Evacuate(c.brokers, c.partitions, leaving)
		if stuck, ok := errors.AsType[*NoTargetError](err); ok {
			p := stuck.Partition
			at := slices.IndexFunc(p.Replicas, func(id int32) bool { return slices.Contains(leaving, id) })
			for _, b := range c.brokers {
				if len(leaving) == 1 && !b.Unavailable && !slices.Contains(p.Replicas, b.ID) &&
					b.Rack == c.brokers[p.Replicas[at]].Rack {
					t.Fatalf("broker %d could take the replica: %v", b.ID, err)
				}
			}
			return
		}
		c.apply(t, moves)
		had := 0
		for _, id := range leaving {
			had += Loads(c.partitions, nil)[id].Replicas
			if left := Loads(c.partitions, moves)[id]; left != (Load{}) {
				t.Fatalf("broker %d keeps %+v", id, left)
			}
		}
		if err != nil || copies(moves) != had {
			t.Fatalf("%d copies for %d replicas, %v", copies(moves), had, err)
		}
	})
}

func TestEvacuate_rejects_what_lowers_fault_tolerance(t *testing.T) {
	for racks, losesRack := range map[string]bool{"aaa": false, "abcb": true} {
		c := grid(racks, 1, func(int) int64 { return 0 })
		_, err := Evacuate(c.brokers, c.partitions, []int32{0})
		if stuck, ok := errors.AsType[*NoTargetError](err); !ok || stuck.LosesRack != losesRack {
			t.Errorf("racks %s: %v", racks, err)
		}
	}
}

func TestEvacuate_replaces_the_replicas_of_an_unregistered_broker(t *testing.T) {
	c := grid("abcbad", 4, func(int) int64 { return 0 })
	moves, err := Evacuate(c.brokers[1:], c.partitions, []int32{0})
	if loads := Loads(c.partitions, moves); err != nil || loads[4].Replicas != 2 || loads[5].Replicas != 2 {
		t.Errorf("loads after the evacuation: got %+v, %v, want 2 replicas each on brokers 4 and 5", loads, err)
	}
}

// BenchmarkRebalance plans for 100,000 partitions that are spread evenly over the brokers that are not new.
func BenchmarkRebalance(b *testing.B) {
	for _, c := range []struct {
		name            string
		racks           string
		old             int32
		topicPartitions int
		sameSeconds     bool
	}{
		{"three_new_brokers", "abcabcabcabc", 9, 12, true},
		{"topics_of_one_partition", "aaaaaaaaaaaaa", 12, 1, true},
		{"one_topic", "aaaaaaaaaaaaa", 12, 100_000, true},
		{"only_second_replicas", "aaaaaaaaaaaaaaaaaaaa", 20, 12, true},
		{"nothing_to_do", "aaaaaaaaaaaaaaaaaaaa", 20, 12, false},
	} {
		b.Run(c.name, func(b *testing.B) {
			cluster := grid(c.racks, 100_000, func(n int) int64 { return int64(n*n%97) << 24 })
			for n := range cluster.partitions {
				p := &cluster.partitions[n]
				p.Topic = fmt.Sprint("t", n/c.topicPartitions)
				p.Replicas = ring(c.old)(int32(n))
				if n/int(c.old)%2 == 1 && !c.sameSeconds {
					slices.Reverse(p.Replicas[1:])
				}
			}
			for b.Loop() {
				Rebalance(cluster.brokers, cluster.partitions)
			}
		})
	}
}
