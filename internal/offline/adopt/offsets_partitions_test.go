package adopt

import (
	"testing"

	"github.com/kbroker/kbroker/internal/coord"
)

func TestFittingPartitionCount_lets_each_group_find_its_offsets(t *testing.T) {
	for _, original := range []int32{1, 3, 50, 64} {
		partitionOf, atLeast := map[string]int32{}, int32(0)
		for _, added := range []string{"shipping", "billing", "audit"} {
			partitionOf[added] = coord.PartitionFor(added, original)
			atLeast = max(atLeast, partitionOf[added]+1)
			count := fittingPartitionCount(partitionOf, atLeast)
			for group, partition := range partitionOf {
				if coord.PartitionFor(group, count) != partition {
					t.Errorf("%v: with %d partitions, %s looks elsewhere", partitionOf, count, group)
				}
			}
		}
	}
}
