package assign

// uniform balances partitions so that the members' partition counts differ by at most one, and moves as few partitions
// as possible.
func uniform(g Group) map[string]Partitions {
	if len(g.Members) == 0 {
		return nil
	}
	o := newOwnership(&g)
	if g.isHeterogeneous() {
		o.balance()
	} else {
		o.assignHomogeneous(g.Members[0].Topics)
	}
	return o.result()
}

// assignHomogeneous distributes the partitions of topics that all members subscribe to.
func (o *ownership) assignHomogeneous(topics [][16]byte) {
	var free []topicPartition
	total := 0
	for _, id := range tableOrder(topics, copiedTableSize(len(topics)), hashID) {
		for p, owner := range o.owners[id] {
			if owner == noOwner {
				free = append(free, topicPartition{id, int32(p)})
			}
		}
		total += len(o.owners[id])
	}

	// Each member gets a base quota. The remaining partitions go, one each, to the first members that can take an extra
	// partition.
	quota, extras := total/len(o.members), total%len(o.members)
	capacity := make([]int, len(o.members))
	for i, m := range o.members {
		capacity[i] = quota
		if extras > 0 {
			capacity[i]++
		}
		if o.load[i] <= capacity[i] {
			capacity[i] -= o.load[i]
		} else {
			for _, id := range m.Assigned.topicOrder() {
				for _, p := range m.partitionOrder(id) {
					switch {
					case !o.owns(int32(i), id, p):
					case capacity[i] > 0:
						capacity[i]--
					default:
						o.setOwner(id, p, noOwner)
						free = append(free, topicPartition{id, p})
					}
				}
			}
		}
		switch {
		case extras == 0:
		case capacity[i] > 0 && len(o.members)-i > extras:
			capacity[i]-- // give the extra partition to a later member, which may already own it
		default:
			extras--
		}
	}

	for i, n := range capacity {
		n = min(n, len(free))
		for _, p := range free[:n] {
			o.setOwner(p.topic, p.partition, int32(i))
		}
		free = free[n:]
	}
}
