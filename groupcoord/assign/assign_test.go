package assign

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// Groups change at random, and each assignment is checked: members get only subscribed topics, each partition has an
// owner, and no partition moves unnecessarily.
func TestAssignors_NGRP_10_NGRP_17_SHARE_02_assign_all_partitions_and_move_few(t *testing.T) {
	for name := range assignors {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(300) {
				w := newWorld(seed, name)
				for step := range 8 {
					g, result := w.step()
					if fault := cmp.Or(checkOwners(name, g, result), checkMoves(name, g, result)); fault != "" {
						t.Fatalf("seed %d, step %d: %s\n group: %s\nresult: %s", seed, step, fault, formatGroup(name, g),
							formatResult(result))
					}
				}
			}
		})
	}
}

// checkOwners reports partitions that are assigned to the wrong members.
func checkOwners(name string, g Group, result map[string]Partitions) string {
	owners, readers := map[topicPartition]int{}, map[[16]byte]int{}
	for _, m := range g.Members {
		for _, id := range m.Topics {
			readers[id]++
		}
		for id, numbers := range result[m.ID] {
			if len(numbers) > 0 && !m.subscribesTo(id) {
				return fmt.Sprintf("partitions of topic %x for %s: got %v, want none without a subscription", id, m.ID, numbers)
			}
			if !slices.IsSorted(numbers) {
				return fmt.Sprintf("partitions of topic %x for %s: got %v, want them in ascending order", id, m.ID, numbers)
			}
			for _, p := range numbers {
				owners[topicPartition{id, p}]++
			}
		}
	}
	for id := range readers {
		for _, p := range g.appendReady(nil, id) {
			if n := owners[p]; n == 0 || (n > 1 && name != "simple") {
				return fmt.Sprintf("owners of %x-%d: got %d, want 1, or more only in a share group", id, p.partition, n)
			}
			delete(owners, p)
		}
	}
	if len(owners) > 0 {
		return fmt.Sprintf("owners of partitions that don't exist or aren't ready: got %v, want none", owners)
	}
	return ""
}

// checkMoves reports partitions that the result moves unnecessarily.
func checkMoves(name string, g Group, result map[string]Partitions) string {
	if name == "range" || g.isHeterogeneous() {
		return ""
	}
	again := g
	again.Members = slices.Clone(g.Members)
	for i, m := range again.Members {
		again.Members[i].Assigned = result[m.ID]
	}
	if next := assignors[name](again); !reflect.DeepEqual(next, result) {
		return "second result without a change: got " + formatResult(next) + ", want the first result"
	}
	if name != "uniform" {
		return ""
	}
	total := 0
	for _, id := range g.Members[0].Topics {
		total += int(g.NumPartitions[id])
	}
	least := total / len(g.Members)
	for _, m := range g.Members {
		has, kept, could := 0, 0, 0
		for id, numbers := range result[m.ID] {
			has += len(numbers)
			for _, p := range numbers {
				if slices.Contains(m.Assigned[id], p) {
					kept++
				}
			}
		}
		for id, numbers := range m.Assigned {
			if m.subscribesTo(id) {
				could += len(numbers)
			}
		}
		if has != least && has != least+1 {
			return fmt.Sprintf("partitions of %s: got %d of %d, want %d or %d", m.ID, has, total, least, least+1)
		}
		if kept < min(could, least) {
			return fmt.Sprintf("partitions that %s keeps: got %d of %d, want at least %d", m.ID, kept, could, min(could, least))
		}
	}
	return ""
}

// Classic members can report such an assignment.
func TestAssignors_tolerate_an_invalid_previous_assignment(t *testing.T) {
	topic, gone := [16]byte{1}, [16]byte{2}
	had := Partitions{topic: {0, 1, 7}, gone: {0}}
	for name, assignor := range assignors {
		for _, mixed := range []bool{false, true} {
			g := Group{NumPartitions: map[[16]byte]int32{topic: 4}, Heterogeneous: mixed, Members: []Member{
				{ID: "a", Topics: [][16]byte{topic}, Assigned: had}, {ID: "b", Topics: [][16]byte{topic}, Assigned: had},
			}}
			if fault := checkOwners(name, g, assignor(g)); fault != "" {
				t.Errorf("%s, mixed=%v: %s", name, mixed, fault)
			}
			expect.RequireEqual(t, fmt.Sprintf("%s, mixed=%v: previous assignment after the call", name, mixed), had,
				Partitions{topic: {0, 1, 7}, gone: {0}})
		}
		expect.Equal(t, name+": result for an empty group", assignor(Group{}), nil, cmpopts.EquateEmpty())
	}
}

// BenchmarkAssign uses up to 1,000 members and 10,000 partitions, a tenth of which need a new owner.
func BenchmarkAssign(b *testing.B) {
	for _, name := range []string{"uniform", "range", "simple"} {
		for _, mixed := range []bool{false, true} {
			for _, size := range []int{100, 1000} {
				b.Run(fmt.Sprintf("%s/mixed=%v/members=%d", name, mixed, size), func(b *testing.B) {
					g := benchmarkGroup(size, mixed)
					result := assignors[name](g)
					for i := range g.Members {
						if i%10 > 0 {
							g.Members[i].Assigned = result[g.Members[i].ID]
						}
					}
					for b.Loop() {
						assignors[name](g)
					}
				})
			}
		}
	}
}

func benchmarkGroup(members int, mixed bool) Group {
	g := Group{NumPartitions: map[[16]byte]int32{}}
	var topics [][16]byte
	for i := range 100 {
		id := [16]byte{byte(i), 8: byte(i * 7)}
		topics = append(topics, id)
		g.NumPartitions[id] = int32(members / 10)
	}
	for i := range members {
		m := Member{ID: fmt.Sprintf("member-%04d", i), Topics: topics}
		if mixed {
			m.Topics = topics[i%50 : i%50+50]
		}
		g.Members = append(g.Members, m)
	}
	return g
}
