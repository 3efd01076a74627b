package backup

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/storage/batch"
)

// A point-in-time restore truncates each partition before its first batch with a timestamp after the target time. The
// markers of one transaction have different timestamps, so some may be before the target time and others after it. To
// keep transactions atomic, each producer's commit markers near the target time are split at a transaction boundary:
// the earlier ones are kept, and the later ones are revoked (restored as abort markers).
const (
	// nearMillis is how far before and after the target time to search for the markers of a transaction whose commit spans
	// the target time.
	nearMillis = 120_000
	// gapSearchMillis is how far back to search for a time gap between two transactions, if neither producer epochs nor
	// PrepareCommit records show where one ends and the next begins.
	gapSearchMillis = 1000
	// maxSkewMillis is how much older than the batch at the cut a dropped record from before the target time may be,
	// before the restore reports it. Smaller differences are usual between the producers of a partition.
	maxSkewMillis = 60_000
)

// commitMarker is a marker that commits a transaction.
type commitMarker struct {
	position
	millis int64
	epoch  int16
	// bumped is set if the marker's epoch is higher than that of the transaction's records, as with transaction version 2.
	// All markers with that epoch then belong to one transaction.
	bumped bool
}

// splitPoints holds, by producer ID, times that are known not to fall between two markers of the same transaction.
type splitPoints map[int64][]int64

// add derives a split point from a PrepareCommit record of transaction version 1. All markers of the producer's
// previous transaction were written before this transaction began, and all of this transaction's markers were written
// after its PrepareCommit record. The split point is halfway between these two times, to allow for clock skew between
// brokers.
func (s splitPoints) add(d kmsg.TxnMetadataValue, until int64) {
	began, decided := d.StartTimestamp, d.LastUpdateTimestamp
	if d.ClientTransactionVersion < 2 && began < decided && began <= until+nearMillis && decided >= until-nearMillis {
		s[d.ProducerID] = append(s[d.ProducerID], (began+decided)/2)
	}
}

// truncate sets the plan's end offsets and revoked markers for the target time. It can be called again after partitions
// have changed.
func (h *history) truncate(run scanner) bool {
	var scans []*scan
	var results []*endScan
	for _, p := range h.rewound {
		s := newEndScan(p, h.earlier[p.PartitionID], h.until)
		scans, results = append(scans, &scan{chunks: p.Chunks, skip: s.skip, visit: s.visit}), append(results, s)
	}
	if !run(scans) {
		return false
	}
	commits := map[int64][]commitMarker{} // the commit markers by producer ID
	// These transactions were being committed when the backup was taken. Treat their missing markers as if they had been
	// written at that time.
	for id, d := range h.decidedAtBackup {
		commits[id] = []commitMarker{{millis: h.backupMillis, epoch: d.ProducerEpoch,
			bumped: d.ClientTransactionVersion >= 2}}
	}
	for _, s := range results {
		h.ends[s.partition.TopicPartition()] = max(s.end, s.known)
		for id, markers := range s.near {
			commits[id] = append(commits[id], markers...)
		}
	}
	h.revoked = map[position]bool{}
	for id, markers := range commits {
		slices.SortFunc(markers, func(a, b commitMarker) int {
			return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.millis, b.millis))
		})
		n := countKeptMarkers(markers, h.until, h.splitPoints[id])
		for _, c := range markers[:n] {
			h.ends[c.TopicPartition] = max(h.ends[c.TopicPartition], c.offset+1)
		}
		for _, c := range markers[n:] {
			h.revoked[c.position] = true
		}
	}

	h.outOfOrder = nil
	for _, s := range results {
		if end := h.ends[s.partition.TopicPartition()]; s.olderEnd > end {
			h.outOfOrder = append(h.outOfOrder, fmt.Sprintf("%v: a timestamp of %s ends the partition at offset %d, but "+
				"there are records from before the requested time among %s", s.partition,
				time.UnixMilli(s.cutMillis).UTC().Format(time.RFC3339), end, offsets(end, s.olderEnd)))
		}
	}
	return true
}

// endScan finds a partition's end offset at the target time, and the commit markers near that time.
type endScan struct {
	partition *partition
	until     int64
	// known is the partition's end offset in the earlier backup. All records below it were written before the target time,
	// regardless of the timestamps that producers gave them.
	known int64
	// found is set once a batch later than the target time has been seen. previousEnd is the offset after the last batch
	// that was scanned.
	found            bool
	end, previousEnd int64
	// cutMillis is the timestamp of the batch that has set found. olderEnd is the offset after the last batch from there
	// on whose timestamp isOlder, or 0.
	cutMillis, olderEnd int64
	// epochs holds the epochs of the open transactions, and near holds the commit markers near the target time. Both are
	// keyed by producer ID.
	epochs map[int64]int16
	near   map[int64][]commitMarker
}

// newEndScan returns the scan of a partition. earlier is the same partition in the earlier backup, or nil.
func newEndScan(p, earlier *partition, until int64) *endScan {
	s := &endScan{partition: p, until: until, known: p.Start, end: p.End, previousEnd: p.Start,
		epochs: map[int64]int16{}, near: map[int64][]commitMarker{}}
	if earlier != nil {
		s.known = min(max(p.Start, earlier.End), p.End)
	}
	return s
}

func (s *endScan) skip(c chunk) bool {
	hasEnd := !s.found && c.MaxMillis > s.until
	hasNear := c.MarkerMillis != 0 && c.MarkerMillis <= s.until+nearMillis &&
		(s.found || c.MaxMillis >= s.until-nearMillis)
	mayHaveOlder := s.found && s.isOlder(c.MinMillis)
	if hasEnd || hasNear || mayHaveOlder {
		return false
	}
	s.previousEnd = c.End
	clear(s.epochs)
	return true
}

// isOlder reports whether a timestamp is from before the target time, and much older than the batch at the cut.
func (s *endScan) isOlder(millis int64) bool {
	return millis <= s.until && millis < s.cutMillis-maxSkewMillis
}

// oldestTimestamp returns the smallest timestamp of a batch's records, ignoring those that have none.
func oldestTimestamp(h batch.Header, b []byte) int64 {
	oldest := h.MaxTimestamp
	// If the records can't be decoded, the header's timestamp counts.
	_ = batch.EachRecord(b, maxRecordBytes, func(_ int, r batch.Record) error {
		if millis := h.Timestamp(r); millis > 0 {
			oldest = min(oldest, millis)
		}
		return nil
	})
	return oldest
}

func (s *endScan) visit(h batch.Header, b []byte) bool {
	millis := h.MaxTimestamp
	if !s.found && millis > s.until && h.NextOffset() > s.known {
		s.found, s.end = true, s.previousEnd // after compaction, previousEnd can be below the batch's base offset
		s.cutMillis = millis
		millis = oldestTimestamp(h, b) // one record's timestamp drops its whole batch
	}
	s.previousEnd = h.NextOffset()
	if !h.IsControl() {
		if s.found && millis > 0 && s.isOlder(millis) {
			s.olderEnd = h.NextOffset()
		}
		if h.IsTransactional() {
			s.epochs[h.ProducerID] = h.ProducerEpoch
		}
		return true
	}
	recordsEpoch, seen := s.epochs[h.ProducerID]
	delete(s.epochs, h.ProducerID)
	switch commits, _ := readMarker(h, b); {
	case !commits || h.MaxTimestamp > s.until+nearMillis:
	case h.MaxTimestamp < s.until-nearMillis:
		// The broker sets marker timestamps, so all records up to this marker existed at the target time.
		s.end = max(s.end, h.NextOffset())
	default:
		s.near[h.ProducerID] = append(s.near[h.ProducerID], commitMarker{
			position: position{s.partition.TopicPartition(), h.BaseOffset}, millis: h.MaxTimestamp,
			epoch: h.ProducerEpoch, bumped: seen && h.ProducerEpoch > recordsEpoch})
	}
	return true
}

// countKeptMarkers returns how many of a producer's commit markers are kept. markers is sorted by epoch and time.
// splits holds the times at which the list may be split.
func countKeptMarkers(markers []commitMarker, until int64, splits []int64) int {
	late := slices.IndexFunc(markers, func(c commitMarker) bool { return c.millis > until })
	if late < 0 {
		return len(markers)
	}
	epoch := markers[late].epoch
	first := slices.IndexFunc(markers, func(c commitMarker) bool { return c.epoch == epoch })
	if slices.ContainsFunc(markers[first:], func(c commitMarker) bool { return c.epoch == epoch && c.bumped }) {
		return first
	}
	// With transaction version 1, consecutive transactions have the same epoch, so only their times can separate them.
	splits = slices.DeleteFunc(slices.Clone(splits), func(millis int64) bool { return millis >= markers[late].millis })
	if len(splits) > 0 {
		last := slices.Max(splits)
		return first + slices.IndexFunc(markers[first:], func(c commitMarker) bool { return c.millis > last })
	}
	// The PrepareCommit records were removed by compaction. The markers of one transaction are written in quick
	// succession, so split at the longest gap.
	best, longest := late, int64(-1)
	for i := late; i == late || markers[i].millis >= until-gapSearchMillis; i-- {
		if i == first {
			if longest < gapSearchMillis {
				return first
			}
			break
		}
		if pause := markers[i].millis - markers[i-1].millis; pause > longest {
			best, longest = i, pause
		}
	}
	return best
}
