package handlers

// syncTargets makes acknowledged records readable in the partitions of one request. With fsync durability, a record
// with acks=1 is acknowledged before it is synced, and the next request must see it.
//
// All targets are fixed before the first wait. Otherwise, beside a busy producer, each partition would have new records
// by its turn, and the request would wait for one sync after another.
type syncTargets []syncTarget

type syncTarget struct {
	part Partition
	end  int64
}

// add adds the records that a partition has acknowledged so far.
func (ts *syncTargets) add(part Partition) {
	if end, needed := part.BeginSync(); needed {
		*ts = append(*ts, syncTarget{part: part, end: end})
	}
}

// sync returns once those records are readable, except for those that followers have yet to replicate.
func (ts *syncTargets) sync() {
	for _, t := range *ts {
		t.part.SyncBelow(t.end)
	}
}
