package history

// sequentialReads checks that a sequential consumer got exactly the committed records up to the last one that it read,
// in order.
func (c *checker) sequentialReads() {
	type reader struct{ consumer, partition string }
	next := map[reader]int{} // an index into the partition's committed records; -1 after a violation
	last := map[reader]int64{}
	for _, r := range c.h.Reads {
		who := reader{consumer: r.Consumer, partition: r.Partition}
		i := next[who]
		if !c.h.Sequential[r.Consumer] || i < 0 {
			continue
		}
		next[who] = -1
		committed := c.committedIn(r.Partition)
		switch {
		case i > 0 && r.Offset <= last[who]:
			c.fail("Order", "%s read %s@%d after offset %d", r.Consumer, r.Partition, r.Offset, last[who])
		case i == len(committed) || committed[i].Offset > r.Offset:
			c.fail("Durable", "%s read %q at %s@%d, which is gone", r.Consumer, r.Value, r.Partition, r.Offset)
		case committed[i].Offset < r.Offset:
			c.fail("Lost write", "%s read %s@%d and skipped %q at %d", r.Consumer, r.Partition, r.Offset,
				committed[i].Value, committed[i].Offset)
		default:
			next[who] = i + 1
			last[who] = r.Offset
		}
	}
}

// fencedInstances checks that no committed record of a transactional ID follows one of a later instance of that ID. A
// fenced instance's aborted records may.
func (c *checker) fencedInstances() {
	for _, f := range c.h.Finals {
		latest := map[string]*Write{}
		for _, r := range f.Committed {
			w := c.writes[r.Value]
			if w == nil || w.Transaction == nil || w.Transaction.ID == "" {
				continue
			}
			id := w.Transaction.ID
			if before := latest[id]; before != nil && w.Transaction.Instance < before.Transaction.Instance {
				c.fail("Fencing", "%s@%d has %q behind %q of a later instance", f.Partition, r.Offset, r.Value, before.Value)
			}
			latest[id] = w
		}
	}
}
