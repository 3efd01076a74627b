package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/storage/batch"
)

// history turns the plan of a backup into that of an earlier time. Records that existed at that time may have been
// deleted or compacted before the backup was made. history takes them from the last backup before the time, and lists
// those that neither backup has.
type history struct {
	*plan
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
func (h *history) rewind(ctx context.Context) error {
	h.backupMillis, h.decidedAtBackup = h.millis, h.decided
	h.millis, h.decided = h.until, nil
	if err := h.truncate(ctx); err != nil {
		return err
	}
	for _, p := range h.partitions {
		if p.Topic == metadata.TransactionStateTopic {
			continue
		}
		if err := h.recoverRemoved(ctx, p); err != nil {
			return err
		}
	}
	if len(h.joins) == 0 {
		return nil
	}
	return h.truncate(ctx) // the added chunks may have markers near the time
}

// recoverRemoved adds to a partition what was deleted or compacted after the time.
func (h *history) recoverRemoved(ctx context.Context, p *partition) error {
	earlier := h.earlier[p.PartitionID]
	if earlier != nil && earlier.Start > p.Start {
		earlier = nil
	}
	earlierStart, earlierEnd := int64(0), int64(0)
	if earlier != nil {
		earlierStart, earlierEnd = earlier.Start, earlier.End
	}
	deleted, err := h.deletedAfter(ctx, p, earlierStart)
	if err != nil {
		return err
	}
	scan, err := h.scanCompaction(ctx, p, max(earlierEnd, p.Start))
	if err != nil {
		return err
	}
	compacted := scan.removed && p.Cleaned > scan.lastStable
	if !deleted && !compacted {
		return nil
	}

	// The loss is the range that the earlier backup doesn't cover, and from which the later one is missing records.
	lostFrom, lostEnd, cause := earlierEnd, earlierEnd, "deletion"
	if deleted {
		lostEnd = max(lostEnd, p.Start)
	}
	if scan.gapEnd > 0 && (compacted || earlierEnd > earlierStart) {
		if lostEnd == lostFrom {
			lostFrom = scan.gapFrom
		}
		lostEnd, cause = scan.gapEnd, "compaction"
	}
	if earlier != nil {
		j := h.joinEarlier(p, earlier, deleted)
		if j != nil && lostEnd > lostFrom {
			if j.undecided, err = h.openTransactions(ctx, p.Chunks[:j.chunks]); err != nil {
				return err
			}
			for _, first := range j.undecided {
				lostFrom = min(lostFrom, first)
			}
		}
	}
	if lostEnd > lostFrom {
		h.losses = append(h.losses, fmt.Sprintf("%v: %s may have existed at that time, but a %s before the backup "+
			"removed records there", p, offsets(lostFrom, lostEnd), cause))
	}
	return nil
}

// deletedAfter reports whether records from earlierStart on may have been deleted after the time. They weren't if even
// the first remaining batch had expired by then.
func (h *history) deletedAfter(ctx context.Context, p *partition, earlierStart int64) (deleted bool, err error) {
	if p.Start == earlierStart {
		return false, nil
	}
	for header := range h.batches(ctx, p.Chunks, &err) {
		if header.NextOffset() > p.Start {
			return !isExpired(header.MaxTimestamp, h.retentionMillis(p), h.until), nil
		}
	}
	return true, err
}

// compactionScan describes the restored part of a compacted partition.
type compactionScan struct {
	// removed means that records are missing.
	removed bool
	// gapFrom and gapEnd enclose the missing records that the earlier backup doesn't cover. gapEnd is 0 if there are none.
	gapFrom, gapEnd int64
	// lastStable is the first offset that is not restored, or that belongs to a transaction that is not restored.
	lastStable int64
}

func (s *compactionScan) addGap(from, end, covered int64) {
	s.removed = true
	if end > covered && s.gapEnd == 0 {
		s.gapFrom = max(from, covered)
	}
	if end > covered {
		s.gapEnd = end
	}
}

// scanCompaction reads a partition up to its planned end. covered is where the earlier backup ends.
func (h *history) scanCompaction(ctx context.Context, p *partition, covered int64) (s compactionScan, err error) {
	tp := p.TopicPartition()
	end, next, open := h.ends[tp], p.Start, map[int64]int64{}
	s.lastStable = end
	if p.Cleaned == 0 {
		return s, nil
	}
	for header := range h.batches(ctx, p.Chunks, &err) {
		if header.BaseOffset > next { // the timestamps of what is missing just after the end are unknown
			s.addGap(next, header.BaseOffset, covered)
		}
		next = max(next, header.NextOffset())
		if header.BaseOffset >= end {
			break
		}
		if header.NumRecords <= header.LastOffsetDelta {
			s.addGap(header.BaseOffset, header.NextOffset(), covered)
		}
		if first, ok := open[header.ProducerID]; ok && h.revoked[position{tp, header.BaseOffset}] {
			s.lastStable = min(s.lastStable, first)
		}
		trackTransaction(open, header)
	}
	for _, first := range open {
		s.lastStable = min(s.lastStable, first)
	}
	return s, err
}

// trackTransaction maintains the first offsets of the open transactions, by producer ID.
func trackTransaction(open map[int64]int64, h batch.Header) {
	if _, ok := open[h.ProducerID]; h.IsControl() {
		delete(open, h.ProducerID)
	} else if h.IsTransactional() && !ok {
		open[h.ProducerID] = h.BaseOffset
	}
}

func (h *history) openTransactions(ctx context.Context, chunks []chunk) (open map[int64]int64, err error) {
	open = map[int64]int64{}
	for header := range h.batches(ctx, chunks, &err) {
		trackTransaction(open, header)
	}
	return open, err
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
