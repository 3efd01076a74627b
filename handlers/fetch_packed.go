package handlers

import "github.com/kbroker/kbroker/storage"

// packedFetch is a compact, immutable copy of the response entries of a parked (delayed) fetch that has many
// partitions. It needs less than a third of the memory of the original entries. The entries are rebuilt from it each
// time the fetch polls its partitions.
type packedFetch struct {
	// topics has one element for each run of consecutive partitions of the same topic. The element is the first partition
	// of the run.
	topics []fetchPartition
	rows   []packedRow
	found  int // rows[:found] are the partitions that exist and that the client may read
}

type packedRow struct {
	part               Partition
	offset             int64
	endSegment         int64
	partition          int32
	maxBytes           int32
	currentLeaderEpoch int32
	lastFetchedEpoch   int32
	topic              int32 // index into packedFetch.topics
	code               int16 // error code of an unknown or unauthorized partition
}

// pack replaces the response entries with a packedFetch, to save memory until the next poll. It is called after a poll
// that found too little data. A fetch with few partitions isn't packed, because that would add latency and save little
// memory.
func (p *parkedFetch) pack() {
	if len(p.all) <= maxLinearSearch {
		return
	}
	if p.packed == nil {
		p.packed = packRows(p.all, len(p.rows))
	}
	p.all, p.rows = nil, nil
}

func packRows(all []fetchRow, found int) *packedFetch {
	topics := 0
	for i := range all {
		if i == 0 || !sameTopic(all[i].request, all[i-1].request) {
			topics++
		}
	}
	k := &packedFetch{topics: make([]fetchPartition, 0, topics), rows: make([]packedRow, len(all)), found: found}
	for i := range all {
		row := &all[i]
		if i == 0 || !sameTopic(row.request, all[i-1].request) {
			k.topics = append(k.topics, *row.request)
		}
		k.rows[i] = packedRow{
			part: row.part, offset: row.request.offset, endSegment: row.endSegment, partition: row.request.partition,
			maxBytes: row.request.maxBytes, currentLeaderEpoch: row.request.currentLeaderEpoch,
			lastFetchedEpoch: row.request.lastFetchedEpoch, topic: int32(len(k.topics) - 1), code: row.code,
		}
	}
	return k
}

// unpack rebuilds the entries for another poll, if they are packed.
func (p *parkedFetch) unpack() {
	if p.all != nil || p.packed == nil {
		return
	}
	k := p.packed
	requested := make([]fetchPartition, len(k.rows))
	p.all = make([]fetchRow, len(k.rows))
	p.rows = p.all[:k.found:k.found]
	for i := range k.rows {
		from, fp, row := &k.rows[i], &requested[i], &p.all[i]
		*fp = k.topics[from.topic]
		fp.partition, fp.offset, fp.maxBytes = from.partition, from.offset, from.maxBytes
		fp.currentLeaderEpoch, fp.lastFetchedEpoch = from.currentLeaderEpoch, from.lastFetchedEpoch
		row.request, row.part, row.code, row.endSegment, row.wasRead = fp, from.part, from.code, from.endSegment, i < k.found
		if i >= k.found {
			row.read.Aborted = []storage.AbortedTxn{} // the same value that resolve sets
		}
	}
}

// unwatch stops watching all partitions.
func (p *parkedFetch) unwatch() {
	if p.all == nil && p.packed != nil {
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
