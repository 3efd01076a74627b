package balance

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// inRacks returns a cluster with twelve partitions on its first three brokers. The rack "-" stands for none.
func inRacks(racks string) cluster {
	c := grid(racks, 12, func(int) int64 { return 0 })
	for id, b := range c.brokers {
		c.brokers[id].Rack = strings.Trim(b.Rack, "-")
	}
	return c
}

func (c cluster) namedRacks(replicas []int32) int {
	named := map[string]bool{}
	for _, id := range replicas {
		named[c.brokers[id].Rack] = true
	}
	delete(named, "")
	return len(named)
}

func TestRebalance_does_not_count_a_missing_rack_as_a_rack(t *testing.T) {
	for racks, want := range map[string][]int{
		"abc-": {12, 12, 12, 0}, // each move would lose a rack
		"aab-": {8, 8, 12, 8},   // broker 3 gets its share of rack a's replicas, and no more
		"aabc": {6, 6, 12, 12},
		"----": {9, 9, 9, 9},
		"---a": {8, 8, 8, 12},
	} {
		c := inRacks(racks)
		replicas, _ := c.apply(t, Rebalance(c.brokers, c.partitions)).loadsOf("")
		expect.Equal(t, "replicas in the racks "+racks, replicas, want)
	}
}

func TestEvacuate_may_use_a_broker_without_a_rack(t *testing.T) {
	c := inRacks("abc-")
	moves, err := Evacuate(c.brokers, c.partitions, []int32{0})
	expect.RequireEqual(t, "error", err, nil)
	replicas, _ := c.apply(t, moves).loadsOf("")
	expect.Equal(t, "replicas", replicas, []int{0, 12, 12, 12})
}
