package metadata

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// imageOfRacks returns a cluster with one broker for each letter, which is its rack. Upper case means fenced.
func imageOfRacks(racks string) *Image {
	img := &Image{brokers: map[int32]*BrokerInfo{}}
	for id, letter := range racks {
		rack := strings.ToLower(string(letter))
		img.brokers[int32(id)] = &BrokerInfo{ID: int32(id), Rack: &rack, Fenced: rack != string(letter)}
	}
	return img
}

func TestPlacement_includes_a_rack_whose_brokers_are_down(t *testing.T) {
	for _, c := range []struct {
		racks         string
		replicas      int
		racksUsed     int
		fencedAllowed int
	}{{"aabbCC", 3, 3, 1}, {"aabbCC", 2, 2, 0}, {"aabbcC", 3, 3, 0}, {"aabbCC", 4, 3, 1}, {"aaaA", 3, 1, 0}} {
		img := imageOfRacks(c.racks)
		p, _ := newPlacement(img, c.replicas, noneCordoned)
		for n := range 24 {
			placed := p.place(n, c.replicas)
			for how, replicas := range map[string][]int32{"placed": placed, "grown": p.grown(n, placed[:1], c.replicas)} {
				of := fmt.Sprintf(" of partition %d, %s on %v in the racks %s", n, how, replicas, c.racks)
				fenced := len(keepIDs(replicas, func(id int32) bool { return img.Broker(id).Fenced }))
				expect.RequireEqual(t, "replicas"+of, len(replicas), c.replicas)
				expect.RequireEqual(t, "racks"+of, len(p.replicasByRack(replicas)), c.racksUsed)
				expect.RequireEqual(t, "fenced replicas"+of, fenced, c.fencedAllowed)
				expect.RequireEqual(t, "Fenced of the preferred leader"+of, img.Broker(replicas[0]).Fenced, false)
			}
		}
	}
}

func TestPlacement_is_even_within_each_rack(t *testing.T) {
	const total = 15_000
	for _, racks := range []string{"aabbc", "aaabbcc", "aaabbbccc", "abbccc", "aabbccdd", "aaaaa"} {
		// Within one topic the counts are balanced. Across topics only chance evens them out.
		for partitions, percent := range map[int]int{total: 1, 10: 5, 1: 5} {
			img, counts := imageOfRacks(racks), map[int32]int{}
			for start := 0; start < total; start += partitions {
				p, _ := newPlacement(img, 3, noneCordoned)
				for n := range partitions {
					for _, id := range p.place(start+n, 3) {
						counts[id]++
					}
				}
			}
			byRack := map[byte][]int{}
			for id := range len(racks) {
				byRack[racks[id]] = append(byRack[racks[id]], counts[int32(id)])
			}
			for rack, c := range byRack {
				if 100*slices.Max(c) > (100+percent)*slices.Min(c) {
					t.Errorf("racks %s, topics of %d partitions: replicas per broker of rack %c: got %v, want them within %d%%", racks,
						partitions, rack, c, percent)
				}
			}
		}
	}
}

// successors counts the partitions that each broker would take over if the given brokers failed.
func successors(partitions [][]int32, failed ...int32) map[int32]int {
	counts := map[int32]int{}
	for _, replicas := range partitions {
		if slices.Contains(failed, replicas[0]) {
			counts[replicas[1]]++
		}
	}
	return counts
}

func TestPlacement_spreads_the_leadership_of_a_failed_broker(t *testing.T) {
	placed := func(p *placement, n int) []int32 { return p.place(n, 3) }
	grown := func(p *placement, n int) []int32 { return p.grown(n, []int32{0}, 3) }
	for name, c := range map[string]struct {
		racks      string
		replicas   func(p *placement, n int) []int32
		successors int
	}{
		"three brokers":              {"aaa", placed, 2},
		"three racks":                {"abc", placed, 2},
		"four brokers":               {"aaaa", placed, 3},
		"three racks of two brokers": {"aabbcc", placed, 4},
		"grown from one broker":      {"aaa", grown, 2},
	} {
		p, _ := newPlacement(imageOfRacks(c.racks), 3, noneCordoned)
		var partitions [][]int32
		for n := range 300 {
			partitions = append(partitions, c.replicas(p, n))
		}

		for failed := range int32(len(c.racks)) {
			counts := slices.Sorted(maps.Values(successors(partitions, failed)))
			if len(counts) != c.successors || slices.Max(counts)-slices.Min(counts) > 1 {
				t.Errorf("%s: partitions that others take over from broker %d: got %v, want %d equal shares", name, failed,
					counts, c.successors)
			}
		}
	}
}

// In a small topic, each broker leads only one partition, so only the counts of its rack can tell the followers apart.
func TestPlacement_spreads_the_leadership_of_a_failed_rack(t *testing.T) {
	for start := range 100 {
		p, _ := newPlacement(imageOfRacks("aabbcc"), 3, noneCordoned)
		var partitions [][]int32
		for n := range 6 {
			partitions = append(partitions, p.place(start+n, 3))
		}
		for first := int32(0); first < 6; first += 2 {
			got := successors(partitions, first, first+1)
			expect.RequireEqual(t, fmt.Sprintf("successors of brokers %d and %d in %v", first, first+1, partitions), len(got), 2)
		}
	}
}

func TestPlacement_puts_an_inactive_follower_last_even_if_it_adds_a_rack(t *testing.T) {
	p, _ := newPlacement(imageOfRacks("aaB"), 3, noneCordoned)
	for n := range 4 {
		expect.Equal(t, fmt.Sprint("last replica of partition ", n), p.place(n, 3)[2], 2)
	}
}
