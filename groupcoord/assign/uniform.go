package assign

// uniform gives all members the same number of partitions, or one more, and moves as few as possible.
func uniform(g Group) map[string]Partitions {
	if len(g.Members) == 0 {
		return nil
	}
	o := newOwnership(&g)
	if g.mixed() {
		o.balance()
	} else {
		o.assignHomogeneous(g.Members[0].Topics)
	}
	return o.result()
}

// assignHomogeneous distributes the partitions of topics that all members subscribe to.
func (o *ownership) assignHomogeneous(topics [][16]byte) {
	var free []place
	total := 0
	for _, id := range tableOrder(topics, copiedTable(len(topics)), hashID) {
		for p, owner := range o.owners[id] {
			if owner == noOwner {
				free = append(free, place{id, int32(p)})
			}
		}
		total += len(o.owners[id])
	}

	// Each member gets a quota, and the first ones that can use an extra partition get one.
	quota, extras := total/len(o.members), total%len(o.members)
	room := make([]int, len(o.members))
	for i, m := range o.members {
		room[i] = quota
		if extras > 0 {
			room[i]++
		}
		if o.load[i] <= room[i] {
			room[i] -= o.load[i]
		} else {
			for _, id := range m.Assigned.topicOrder() {
				for _, p := range m.keepOrder(id) {
					switch {
					case !o.has(int32(i), id, p):
					case room[i] > 0:
						room[i]--
					default:
						o.give(id, p, noOwner)
						free = append(free, place{id, p})
					}
				}
			}
		}
		switch {
		case extras == 0:
		case room[i] > 0 && len(o.members)-i > extras:
			room[i]-- // the others can use the extra ones, and may have them already
		default:
			extras--
		}
	}

	for i, n := range room {
		n = min(n, len(free))
		for _, p := range free[:n] {
			o.give(p.topic, p.partition, int32(i))
		}
		free = free[n:]
	}
}
