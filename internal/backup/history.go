package backup

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// history turns the plan of a backup into that of an earlier time. Records that existed at that time may have been
// deleted or compacted before the backup was made. history takes them from the last backup before the time, and lists
// those that neither backup has.
type history struct {
	*plan
	// rewound are the plan's partitions except those of __transaction_state.
	rewound             []*partition
	until, backupMillis int64
	decidedAtBackup     map[int64]kmsg.TxnMetadataValue
	splitPoints         splitPoints
	// earlier has the partitions of the last backup before until, if there is one.
	earlier map[service.PartitionID]*partition
	// retentionMillis returns a partition's retention.ms, or -1.
	retentionMillis func(*partition) int64

	losses []string
}

// join describes a partition that starts with the chunks of an earlier backup.
type join struct {
	// end is the offset up to which the earlier backup is used, and chunks is how many chunks it contributes.
	end    int64
	chunks int
	// undecided has, by producer ID, the first offsets of the transactions that are open at end and whose marker may be
	// lost. Their batches below end are omitted, or the producer's next marker would decide them.
	undecided map[int64]int64
}

// omits reports whether a batch is not restored. j may be nil.
func (j *join) omits(h batch.Header) bool {
	if j == nil || !h.IsTransactional() || h.BaseOffset >= j.end {
		return false
	}
	first, ok := j.undecided[h.ProducerID]
	return ok && h.BaseOffset >= first
}

// rewind changes the plan, and sets losses.
func (h *history) rewind(run scanner) bool {
	h.backupMillis, h.decidedAtBackup = h.millis, h.decided
	h.millis, h.decided = h.until, nil
	h.rewound = slices.DeleteFunc(slices.Clone(h.partitions), func(p *partition) bool {
		return p.Topic == metadata.TransactionStateTopic
	})
	if !h.truncate(run) || !h.recoverRemoved(run) {
		return false
	}
	return len(h.joins) == 0 || h.truncate(run) // the added chunks may have markers near the time
}

// removal describes what was deleted or compacted in a partition between the time and the backup.
type removal struct {
	partition *partition
	// earlier is its copy in the earlier backup, from earlierStart up to earlierEnd. It may be nil.
	earlier                  *partition
	earlierStart, earlierEnd int64
	// deleted means that records from earlierStart on may have been deleted after the time.
	deleted    bool
	compaction compactionScan
	// lostFrom and lostEnd enclose the records that neither backup has.
	lostFrom, lostEnd int64
	cause             string
	join              *join
}

// recoverRemoved adds to the partitions what was deleted or compacted after the time, and lists what it can't.
func (h *history) recoverRemoved(run scanner) bool {
	var removals []*removal
	var scans []*scan
	for _, p := range h.rewound {
		r := &removal{partition: p}
		if earlier := h.earlier[p.PartitionID]; earlier != nil && earlier.Start <= p.Start {
			r.earlier, r.earlierStart, r.earlierEnd = earlier, earlier.Start, earlier.End
		}
		removals, scans = append(removals, r), append(scans, h.removalScans(r)...)
	}
	if !run(scans) {
		return false
	}
	scans = nil
	for _, r := range removals {
		h.joinRemoved(r)
		if j := r.join; j != nil && r.lostEnd > r.lostFrom {
			j.undecided = map[int64]int64{}
			scans = append(scans, &scan{chunks: r.partition.Chunks[:j.chunks], visit: func(b batch.Header, _ []byte) bool {
				trackTransaction(j.undecided, b)
				return true
			}})
		}
	}
	if !run(scans) {
		return false
	}
	for _, r := range removals {
		if r.lostEnd <= r.lostFrom {
			continue
		}
		if r.join != nil {
			for _, first := range r.join.undecided {
				r.lostFrom = min(r.lostFrom, first)
			}
		}
		h.losses = append(h.losses, fmt.Sprintf("%v: %s may have existed at the requested time, but %s removed records in "+
			"that range before the backup was taken", r.partition, offsets(r.lostFrom, r.lostEnd), r.cause))
	}
	return true
}

// removalScans returns the scans that set r.deleted and r.compaction.
func (h *history) removalScans(r *removal) (scans []*scan) {
	p := r.partition
	if p.Start != r.earlierStart {
		// Nothing was deleted after the time if even the first remaining batch had expired by then.
		retention := h.retentionMillis(p)
		r.deleted = true
		scans = append(scans, &scan{chunks: p.Chunks, visit: func(b batch.Header, _ []byte) bool {
			if b.NextOffset() <= p.Start {
				return true
			}
			r.deleted = !isExpired(b.MaxTimestamp, retention, h.until)
			return false
		}})
	}
	if p.Cleaned > 0 {
		end := h.ends[p.TopicPartition()]
		r.compaction = compactionScan{partition: p.TopicPartition(), revoked: h.revoked, end: end, firstRevoked: end,
			covered: max(r.earlierEnd, p.Start), next: p.Start, open: map[int64]int64{}}
		scans = append(scans, &scan{chunks: p.Chunks, visit: r.compaction.visit})
	}
	return scans
}

// joinRemoved takes the removed records of a partition from the earlier backup, and sets the range that is lost: what
// the earlier backup doesn't cover, and the later one has incompletely.
func (h *history) joinRemoved(r *removal) {
	p, c := r.partition, &r.compaction
	compacted := c.removed && p.Cleaned > c.lastStable()
	if !r.deleted && !compacted {
		return
	}
	r.lostFrom, r.lostEnd, r.cause = r.earlierEnd, r.earlierEnd, "deletion"
	if r.deleted {
		r.lostEnd = max(r.lostEnd, p.Start)
	}
	if c.gapEnd > 0 && (compacted || r.earlierEnd > r.earlierStart) {
		if r.lostEnd == r.lostFrom {
			r.lostFrom = c.gapFrom
		}
		r.lostEnd, r.cause = c.gapEnd, "compaction"
	}
	if r.earlier != nil {
		r.join = h.joinEarlier(p, r.earlier, r.deleted)
	}
}

// compactionScan finds the records that are missing in the restored part of a compacted partition.
type compactionScan struct {
	partition storage.TopicPartition
	revoked   map[position]bool
	// end is the planned end, covered the end of the earlier backup, and next the offset after the last batch.
	end, covered, next int64
	// open has the first offsets of the open transactions, by producer ID. firstRevoked is the first offset of a
	// transaction whose commit is revoked, or end.
	open         map[int64]int64
	firstRevoked int64

	// removed means that records are missing.
	removed bool
	// gapFrom and gapEnd enclose the missing records that the earlier backup doesn't cover. gapEnd is 0 if there are none.
	gapFrom, gapEnd int64
}

func (s *compactionScan) visit(h batch.Header, _ []byte) bool {
	if h.BaseOffset > s.next { // the timestamps of what is missing just after the end are unknown
		s.addGap(s.next, h.BaseOffset)
	}
	s.next = max(s.next, h.NextOffset())
	if h.BaseOffset >= s.end {
		return false
	}
	if h.NumRecords <= h.LastOffsetDelta {
		s.addGap(h.BaseOffset, h.NextOffset())
	}
	if first, ok := s.open[h.ProducerID]; ok && s.revoked[position{s.partition, h.BaseOffset}] {
		s.firstRevoked = min(s.firstRevoked, first)
	}
	trackTransaction(s.open, h)
	return true
}

func (s *compactionScan) addGap(from, end int64) {
	s.removed = true
	if end <= s.covered {
		return
	}
	if s.gapEnd == 0 {
		s.gapFrom = max(from, s.covered)
	}
	s.gapEnd = end
}

// lastStable returns the first offset that is not restored, or that belongs to a transaction that is not restored.
func (s *compactionScan) lastStable() int64 {
	offset := s.firstRevoked
	for _, first := range s.open {
		offset = min(offset, first)
	}
	return offset
}

// trackTransaction maintains the first offsets of the open transactions, by producer ID.
func trackTransaction(open map[int64]int64, h batch.Header) {
	if _, ok := open[h.ProducerID]; h.IsControl() {
		delete(open, h.ProducerID)
	} else if h.IsTransactional() && !ok {
		open[h.ProducerID] = h.BaseOffset
	}
}

// joinEarlier replaces the start of a partition with its earlier copy. With extend, that includes the records below its
// log start offset that had not expired at the time. It returns nil if the earlier copy has nothing to add.
func (h *history) joinEarlier(p, earlier *partition, extend bool) *join {
	retention := h.retentionMillis(p)
	first := slices.IndexFunc(earlier.Chunks, func(c chunk) bool {
		return c.End > p.Start || extend && !isExpired(c.MaxMillis, retention, h.until)
	})
	if first < 0 {
		return nil
	}
	chunks := slices.Clone(earlier.Chunks[first:])
	j, from := &join{end: earlier.End, chunks: len(chunks)}, max(earlier.End, p.Start)
	for _, c := range p.Chunks {
		if c.End > from {
			c.from = from
			chunks = append(chunks, c)
		}
	}
	if len(chunks) == j.chunks {
		p.End = earlier.End
	}
	if extend && first == 0 {
		p.Start = earlier.Start
	} else if extend {
		p.Start = min(p.Start, chunks[0].First)
	}
	p.Chunks, h.joins[p.TopicPartition()] = chunks, j
	return j
}

// isExpired reports whether retention may delete a batch at the time now. Batches without a timestamp expire by the age
// of their segment, which a restore resets.
func isExpired(timestamp, retentionMillis, now int64) bool {
	return retentionMillis >= 0 && timestamp > 0 && now-timestamp >= retentionMillis
}
