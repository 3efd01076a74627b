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

// history rewinds a restore plan to an earlier point in time, the target time (until). Records that existed at the
// target time may have been deleted or compacted before the backup was taken. history takes these records from the
// earlier backup, which is the last one before the target time, and lists those that neither backup contains.
type history struct {
	*plan
	// rewound holds all of the plan's partitions except those of __transaction_state.
	rewound             []*partition
	until, backupMillis int64
	decidedAtBackup     map[int64]kmsg.TxnMetadataValue
	splitPoints         splitPoints
	// earlier holds the partitions of the last backup before the target time, if there is one.
	earlier map[service.PartitionID]*partition

	losses []string
	// outOfOrder describes the partitions whose end drops records with timestamps from before the target time.
	outOfOrder []string
}

// retentionMillis returns the longest retention.ms that a partition may have had at the target time, or -1. It may
// have been changed at any time between the two backups, and is unknown unless both have recorded it.
func (h *history) retentionMillis(p *partition) int64 {
	earlier := h.earlier[p.PartitionID]
	if earlier == nil || earlier.RetentionMillis == nil || p.RetentionMillis == nil ||
		min(*earlier.RetentionMillis, *p.RetentionMillis) < 0 {
		return -1
	}
	return max(*earlier.RetentionMillis, *p.RetentionMillis)
}

// join describes a partition that is restored from two backups: its first chunks come from the earlier one.
type join struct {
	// end is the offset up to which the earlier backup is used, and chunks is how many chunks it contributes.
	end    int64
	chunks int
	// undecided holds, by producer ID, the first offset of each transaction that is still open at the join's end offset
	// and whose marker may be in neither backup. The earlier backup's batches of these transactions are omitted; otherwise
	// the marker of the producer's next transaction would commit or abort them.
	undecided map[int64]int64
}

// omits reports whether a batch belongs to one of the undecided transactions, and is therefore not restored. j may be
// nil.
func (j *join) omits(h batch.Header) bool {
	if j == nil || !h.IsTransactional() || h.BaseOffset >= j.end {
		return false
	}
	first, ok := j.undecided[h.ProducerID]
	return ok && h.BaseOffset >= first
}

// rewind changes the plan to restore the target time, and sets h.losses and h.outOfOrder.
func (h *history) rewind(run scanner) bool {
	h.backupMillis, h.decidedAtBackup = h.millis, h.decided
	h.millis, h.decided = h.until, nil
	h.rewound = slices.DeleteFunc(slices.Clone(h.partitions), func(p *partition) bool {
		return p.Topic == metadata.TransactionStateTopic
	})
	if !h.truncate(run) || !h.recoverRemoved(run) {
		return false
	}
	return len(h.joins) == 0 || h.truncate(run) // truncate again: the added chunks may have markers near the target time
}

// removal describes what was deleted or compacted in a partition between the target time and the backup.
type removal struct {
	partition *partition
	// earlier is the same partition in the earlier backup, or nil. That partition covers the offsets from earlierStart to
	// earlierEnd.
	earlier                  *partition
	earlierStart, earlierEnd int64
	// deleted is set if records at or after earlierStart may have been deleted after the target time.
	deleted    bool
	compaction compactionScan
	// lostFrom and lostEnd delimit the offsets that neither backup contains.
	lostFrom, lostEnd int64
	cause             string
	join              *join
}

// recoverRemoved adds back the records that were deleted or compacted after the target time, and lists those that it
// can't recover.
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
		// If the first remaining batch had already expired at the target time, then the deleted records before it had expired
		// too, and don't need to be restored.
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

// joinRemoved takes a partition's removed records from the earlier backup. It also sets the lost range: the offsets
// that the earlier backup doesn't cover and that are incomplete in the later backup.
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

// compactionScan finds the records that compaction has removed from the restored range of a partition.
type compactionScan struct {
	partition storage.TopicPartition
	revoked   map[position]bool
	// end is the offset at which the restored partition will end. covered is the end offset of the earlier backup. next is
	// the offset after the last batch that was scanned.
	end, covered, next int64
	// open holds the first offsets of the open transactions, by producer ID. firstRevoked is the lowest first offset of
	// the committed transactions that will be restored as aborted (see plan.revoked). If there are no such transactions,
	// firstRevoked equals end.
	open         map[int64]int64
	firstRevoked int64

	// removed is set if any records are missing.
	removed bool
	// gapFrom and gapEnd delimit the missing records that the earlier backup doesn't cover. gapEnd is 0 if there are none.
	gapFrom, gapEnd int64
}

func (s *compactionScan) visit(h batch.Header, _ []byte) bool {
	// A gap directly after the planned end offset counts too, because the missing records may have been written before the
	// target time.
	if h.BaseOffset > s.next {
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

// lastStable returns the last stable offset of the restored partition: the first offset of any transaction that is open
// or will be restored as aborted. If there is no such transaction, it returns the end offset.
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

// joinEarlier replaces the first part of a partition with the chunks from the earlier backup. If extend is set, it also
// adds the records below the partition's log start offset that had not expired at the target time. It returns nil if
// the earlier backup has nothing to add.
func (h *history) joinEarlier(p, earlier *partition, extend bool) *join {
	retention := h.retentionMillis(p)
	first := slices.IndexFunc(earlier.Chunks, func(c chunk) bool {
		if c.End > p.Start {
			return true
		}
		return extend && !isExpired(c.MaxMillis, retention, h.until)
	})
	if first < 0 {
		return nil
	}

	chunks := slices.Clone(earlier.Chunks[first:])
	j := &join{end: earlier.End, chunks: len(chunks)}
	from := max(earlier.End, p.Start)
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
	p.Chunks = chunks
	h.joins[p.TopicPartition()] = j
	return j
}

// isExpired reports whether retention may delete a batch at the time given by now. A batch without a timestamp never
// counts as expired: retention uses the age of its segment file, and a restore creates new files.
func isExpired(timestamp, retentionMillis, now int64) bool {
	return retentionMillis >= 0 && timestamp > 0 && now-timestamp >= retentionMillis
}
