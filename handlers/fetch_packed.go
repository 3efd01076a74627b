package handlers

import "github.com/kbroker/kbroker/storage"

// packedFetch is a compact, immutable copy of the response entries of a parked (delayed) fetch that has many
// partitions. It needs less than a third of the memory of the original entries. The entries are rebuilt from it each
// time the fetch polls its partitions.
type packedFetch struct {
	runs  []packedRun
	rows  []packedRow
	found int // rows[:found] are the partitions that exist and that the client may read
}

// packedRun has what consecutive rows have in common.
type packedRun struct {
	first fetchPartition // the first partition of the run, which names the topic
	rows  int32
	code  int16 // error code of unknown or unauthorized partitions
}

type packedRow struct {
	part               Partition
	offset             int64
	endSegment         int64
	atEnd              readAtEnd
	partition          int32
	maxBytes           int32
	currentLeaderEpoch int32
	lastFetchedEpoch   int32
}

// isLarge reports whether the fetch is packed while it waits. With few partitions, that would add latency and save
// little memory.
func (p *parkedFetch) isLarge() bool { return cap(p.all) > maxLinearSearch }

// isPacked reports whether the entries exist only in p.packed. During a poll, they exist in both forms.
func (p *parkedFetch) isPacked() bool { return p.all == nil && p.packed != nil }

// pack replaces the response entries of a large fetch with a packedFetch, to save memory until the next poll. It is
// called after a poll that found too little data.
func (p *parkedFetch) pack() {
	if !p.isLarge() {
		return
	}
	if p.packed == nil {
		p.packed = packRows(p.all, len(p.rows))
	}
	p.dropEntries()
}

func packRows(all []fetchRow, found int) *packedFetch {
	startsRun := func(i int) bool {
		return i == 0 || all[i].code != all[i-1].code || !sameTopic(all[i].request, all[i-1].request)
	}
	runs := 0
	for i := range all {
		if startsRun(i) {
			runs++
		}
	}

	k := &packedFetch{runs: make([]packedRun, 0, runs), rows: make([]packedRow, len(all)), found: found}
	for i := range all {
		row := &all[i]
		if startsRun(i) {
			k.runs = append(k.runs, packedRun{first: *row.request, code: row.code})
		}
		k.runs[len(k.runs)-1].rows++
		k.rows[i] = packedRow{
			part: row.part, offset: row.request.offset, endSegment: row.endSegment, partition: row.request.partition,
			maxBytes: row.request.maxBytes, currentLeaderEpoch: row.request.currentLeaderEpoch,
			lastFetchedEpoch: row.request.lastFetchedEpoch, atEnd: row.atEnd,
		}
	}
	return k
}

// unpack rebuilds the entries for another poll, if they are packed.
func (p *parkedFetch) unpack() {
	if !p.isPacked() {
		return
	}
	k := p.packed
	requested := p.newRequested(len(k.rows))[:len(k.rows)]
	p.all = p.newRows(len(k.rows))
	p.rows = p.all[:k.found:k.found]

	i := 0
	for _, run := range k.runs {
		for range run.rows {
			packed := &k.rows[i]
			requested[i] = packed.request(run.first)
			p.all[i] = fetchRow{
				request: &requested[i], part: packed.part, code: run.code, endSegment: packed.endSegment,
				wasRead: i < k.found, atEnd: packed.atEnd,
			}
			if i >= k.found {
				p.all[i].read.Aborted = []storage.AbortedTxn{} // the same value that resolve sets
			}
			i++
		}
	}
}

// request returns what the client requested for the row. first is the first partition of its run.
func (r *packedRow) request(first fetchPartition) fetchPartition {
	return fetchPartition{
		topic: first.topic, id: first.id, resolved: first.resolved, partition: r.partition, offset: r.offset,
		maxBytes: r.maxBytes, currentLeaderEpoch: r.currentLeaderEpoch, lastFetchedEpoch: r.lastFetchedEpoch,
	}
}

// unwatch stops watching all partitions.
func (p *parkedFetch) unwatch() {
	if p.isPacked() {
		for i := range p.packed.rows[:p.packed.found] {
			p.packed.rows[i].part.Unwatch(p)
		}
		return
	}
	for i := range p.rows {
		if part := p.rows[i].part; part != nil {
			part.Unwatch(p)
		}
	}
}
