package backup

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// A point-in-time restore truncates each partition before its first batch with a later timestamp. The markers of one
// transaction have different timestamps, so some may be before that time and others after it. Each producer's commits
// around the time are therefore split, between two transactions, into those that stay and those that are revoked.
const (
	// nearMillis is how far from the time the markers of a transaction that straddles it are searched.
	nearMillis = 120_000
	// pauseMillis is how far back a pause between two transactions is searched, if nothing else separates them.
	pauseMillis = 1000
)

// commitMarker is a marker that commits a transaction.
type commitMarker struct {
	position
	millis int64
	epoch  int16
	// bumped means that the epoch is above that of the records, as with transaction version 2. All markers with that
	// epoch then belong to one transaction.
	bumped bool
}

// splitPoints has, by producer ID, times that aren't between two markers of one transaction.
type splitPoints map[int64][]int64

// add derives a time from a decision of transaction version 1: when its transaction began, the previous one had all its
// markers, and its own follow the decision. Taking the middle allows for clock skew between brokers.
func (s splitPoints) add(d kmsg.TxnMetadataValue, until int64) {
	began, decided := d.StartTimestamp, d.LastUpdateTimestamp
	if d.ClientTransactionVersion < 2 && began < decided && began <= until+nearMillis && decided >= until-nearMillis {
		s[d.ProducerID] = append(s[d.ProducerID], (began+decided)/2)
	}
}

// truncate sets the plan's ends and revoked markers for the time h.until. It can be called again after partitions have
// changed.
func (h *history) truncate(ctx context.Context) error {
	commits := map[int64][]commitMarker{}  // by producer ID
	for id, d := range h.decidedAtBackup { // their missing markers would come after the backup
		commits[id] = []commitMarker{{millis: h.backupMillis, epoch: d.ProducerEpoch,
			bumped: d.ClientTransactionVersion >= 2}}
	}
	var mu sync.Mutex
	err := forEach(ctx, h.env, Workers, h.partitions, func(ctx context.Context, p *partition) error {
		if p.Topic == metadata.TransactionStateTopic {
			return nil
		}
		end, near, err := h.findEnd(ctx, p)
		mu.Lock()
		defer mu.Unlock()
		h.ends[p.TopicPartition()] = end
		for id, markers := range near {
			commits[id] = append(commits[id], markers...)
		}
		return err
	})
	h.revoked = map[position]bool{}
	for id, markers := range commits {
		slices.SortFunc(markers, func(a, b commitMarker) int {
			return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.millis, b.millis))
		})
		n := staying(markers, h.until, h.splitPoints[id])
		for _, c := range markers[:n] {
			h.ends[c.TopicPartition] = max(h.ends[c.TopicPartition], c.offset+1)
		}
		for _, c := range markers[n:] {
			h.revoked[c.position] = true
		}
	}
	return err
}

// findEnd returns where a partition ended at h.until, and the commit markers near that time by producer ID.
func (h *history) findEnd(ctx context.Context, p *partition) (end int64, near map[int64][]commitMarker, err error) {
	// What an earlier backup has was written before the time, whatever the timestamps of its producers are.
	known := p.Start
	if earlier := h.earlier[p.PartitionID]; earlier != nil {
		known = min(max(known, earlier.End), p.End)
	}
	end, near = p.End, map[int64][]commitMarker{}
	found, previousEnd, epochs := false, p.Start, map[int64]int16{}
	for _, c := range p.Chunks {
		hasEnd := !found && c.MaxMillis > h.until
		hasNear := c.MarkerMillis != 0 && c.MarkerMillis <= h.until+nearMillis &&
			(found || c.MaxMillis >= h.until-nearMillis)
		if !hasEnd && !hasNear {
			previousEnd = c.End
			clear(epochs)
			continue
		}
		for header, b := range h.batches(ctx, []chunk{c}, &err) {
			if !found && header.MaxTimestamp > h.until && header.NextOffset() > known {
				found, end = true, previousEnd // which is below the batch's offset in a compacted log
			}
			previousEnd = header.NextOffset()
			if !header.IsControl() {
				if header.IsTransactional() {
					epochs[header.ProducerID] = header.ProducerEpoch
				}
				continue
			}
			recordsEpoch, seen := epochs[header.ProducerID]
			delete(epochs, header.ProducerID)
			switch commits, _ := readMarker(header, b); {
			case !commits || header.MaxTimestamp > h.until+nearMillis:
			case header.MaxTimestamp < h.until-nearMillis: // a broker's timestamp proves that everything before it existed
				end = max(end, header.NextOffset())
			default:
				near[header.ProducerID] = append(near[header.ProducerID], commitMarker{
					position: position{p.TopicPartition(), header.BaseOffset}, millis: header.MaxTimestamp,
					epoch: header.ProducerEpoch, bumped: seen && header.ProducerEpoch > recordsEpoch})
			}
		}
		if err != nil {
			return 0, nil, err
		}
	}
	return max(end, known), near, nil
}

// staying returns how many of a producer's commit markers stay. They are sorted by epoch and time. splits are times at
// which they may be split.
func staying(markers []commitMarker, until int64, splits []int64) int {
	late := slices.IndexFunc(markers, func(c commitMarker) bool { return c.millis > until })
	if late < 0 {
		return len(markers)
	}
	epoch := markers[late].epoch
	first := slices.IndexFunc(markers, func(c commitMarker) bool { return c.epoch == epoch })
	if slices.ContainsFunc(markers[first:], func(c commitMarker) bool { return c.epoch == epoch && c.bumped }) {
		return first
	}
	// With transaction version 1, transactions share an epoch.
	splits = slices.DeleteFunc(slices.Clone(splits), func(millis int64) bool { return millis >= markers[late].millis })
	if len(splits) > 0 {
		last := slices.Max(splits)
		return first + slices.IndexFunc(markers[first:], func(c commitMarker) bool { return c.millis > last })
	}
	// The decisions were compacted away. The markers of one transaction follow each other closely.
	best, longest := late, int64(-1)
	for i := late; i == late || markers[i].millis >= until-pauseMillis; i-- {
		if i == first {
			if longest < pauseMillis {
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
