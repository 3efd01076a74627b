package assign

import "slices"

// ownership tracks the owner of each partition for assignors that give each partition to exactly one member.
type ownership struct {
	// members are ordered by memberOrder. Members are identified by their index in this slice.
	members []*Member
	// owners maps a topic ID to the owner of each of its partitions: an index into members, or noOwner.
	owners map[[16]byte][]int32
	// load is the number of partitions that each member owns.
	load []int
	// changed marks the members whose partitions have changed.
	changed []bool
}

const noOwner int32 = -1

// newOwnership starts from the current assignment. A member loses a partition if the partition no longer exists, if the
// member no longer subscribes to the topic, or if a member earlier in memberOrder also has the partition.
func newOwnership(g *Group) *ownership {
	o := &ownership{
		members: memberOrder(g.Members), owners: make(map[[16]byte][]int32, len(g.NumPartitions)),
		load: make([]int, len(g.Members)), changed: make([]bool, len(g.Members)),
	}
	for id, n := range g.NumPartitions {
		o.owners[id] = slices.Repeat([]int32{noOwner}, int(n))
	}
	for i, m := range o.members {
		for id, partitions := range m.Assigned {
			owners := o.owners[id]
			if !m.subscribesTo(id) {
				owners = nil
			}
			for _, p := range partitions {
				if int(p) < len(owners) && owners[p] == noOwner {
					owners[p] = int32(i)
					o.load[i]++
				} else {
					o.changed[i] = true
				}
			}
		}
	}
	return o
}

// owns reports whether a member owns a partition.
func (o *ownership) owns(member int32, topic [16]byte, partition int32) bool {
	owners := o.owners[topic]
	return int(partition) < len(owners) && owners[partition] == member
}

// setOwner sets a partition's owner, which may be noOwner.
func (o *ownership) setOwner(topic [16]byte, partition, member int32) {
	owner := &o.owners[topic][partition]
	if *owner != noOwner {
		o.load[*owner]--
		o.changed[*owner] = true
	}
	*owner = member
	if member != noOwner {
		o.load[member]++
		o.changed[member] = true
	}
}

// result returns the partitions by member ID. For a member whose partitions haven't changed, it reuses the previous
// Partitions value.
func (o *ownership) result() map[string]Partitions {
	out := make(map[string]Partitions, len(o.members))
	for i, m := range o.members {
		if o.changed[i] {
			out[m.ID] = make(Partitions, len(m.Assigned))
		} else {
			out[m.ID] = m.Assigned
		}
	}
	for id, owners := range o.owners {
		for p, i := range owners {
			if i != noOwner && o.changed[i] {
				has := out[o.members[i].ID]
				has[id] = append(has[id], int32(p))
			}
		}
	}
	return out
}
