package history

import (
	"cmp"
	"slices"
)

// oneOwner checks that once a partition is assigned to another member, the coordinator no longer treats the previous
// member as its owner.
func (c *checker) oneOwner() {
	type key struct{ group, partition string }
	holdings := map[key][]*Holding{}
	var keys []key
	for _, h := range c.h.Holdings {
		k := key{h.Group, h.Partition}
		if holdings[k] == nil {
			keys = append(keys, k)
		}
		holdings[k] = append(holdings[k], h)
	}
	for _, k := range keys {
		of := holdings[k]
		slices.SortStableFunc(of, func(a, b *Holding) int { return cmp.Compare(a.From, b.From) })
		for i, b := range of {
			for _, a := range of[:i] {
				if a.Member != b.Member && a.Confirmed > b.From && !outdated(b, a) {
					c.fail("One owner", "%s of %s went to %s in epoch %d, at time %d, and was still with %s, epoch %d, at time %d",
						k.partition, k.group, b.Member, b.Epoch, b.From, a.Member, a.Epoch, a.Confirmed)
				}
			}
		}
	}
}

// outdated reports whether b's response was delayed: the coordinator had already advanced to a's epoch, and no longer
// treated b as an owner.
func outdated(b, a *Holding) bool { return b.Epoch < a.Epoch && b.Confirmed <= a.From }
