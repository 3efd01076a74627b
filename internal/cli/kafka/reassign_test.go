package kafka

import (
	"maps"
	"slices"
	"testing"
)

func TestPropose_spreads_over_racks_and_brokers(t *testing.T) {
	for name, racks := range map[string]map[int32]string{
		"no racks":      {1: "", 2: "", 5: "", 9: ""},
		"three racks":   {1: "a", 2: "a", 3: "b", 4: "b", 5: "c", 6: "c"},
		"a single rack": {1: "a", 2: "a", 3: "a"},
	} {
		current := assignments{}
		for p := range int32(24) {
			current[topicPartition{"orders", p}] = []int32{1, 2, 3}
		}
		proposed, err := propose(current, racks)
		if err != nil || len(proposed) != len(current) {
			t.Fatalf("%s: got the proposal %v, %v, want %d partitions", name, proposed, err, len(current))
		}
		leads, has := map[int32]int{}, map[int32]int{}
		for at, replicas := range proposed {
			used := map[string]bool{}
			for _, id := range replicas {
				has[id]++
				used[racks[id]] = true
			}
			if leads[replicas[0]]++; len(replicas) != 3 || duplicates(replicas) != nil ||
				name == "three racks" && len(used) != 3 {
				t.Errorf("%s: %s is on %v", name, at, replicas)
			}
		}
		for what, counts := range map[string]map[int32]int{"leaders": leads, "replicas": has} {
			if n := slices.Sorted(maps.Values(counts)); len(n) != len(racks) || n[len(n)-1]-n[0] > 2 {
				t.Errorf("%s: the brokers have %v %s", name, counts, what)
			}
		}
	}
}
