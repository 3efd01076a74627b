package backup

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Going back to a moment cuts each partition before its first batch with a later timestamp. The markers of one
// transaction have different timestamps, so some may be before that moment and others after it. So each producer's
// commits around the moment are parted, between two transactions, into those that stay and those that don't.
const (
	// nearMillis is how far from the moment the markers of a transaction that straddles it are looked for.
	nearMillis = 120_000
	// pauseMillis is how far back a pause between two transactions is looked for, where nothing else tells them apart.
	pauseMillis = 1000
)

// commit is a marker that commits.
type commit struct {
	position
	millis int64
	epoch  int16
	// raised says that the epoch is above that of the records, as in the second protocol. Then all markers with that
	// epoch belong to one transaction.
	raised bool
}

// betweenCommits has, by producer, moments that aren't between two markers of one transaction.
type betweenCommits map[int64][]int64

// note takes a moment from a decision of the first protocol: when its transaction began, the one before had all its
// markers, and its own come after the decision. The middle allows for brokers whose clocks differ.
func (b betweenCommits) note(d kmsg.TxnMetadataValue, until int64) {
	began, decided := d.StartTimestamp, d.LastUpdateTimestamp
	if d.ClientTransactionVersion < 2 && began < decided && began <= until+nearMillis && decided >= until-nearMillis {
		b[d.ProducerID] = append(b[d.ProducerID], (began+decided)/2)
	}
}

// goBack changes the plan, so that it restores an earlier moment.
func (pl *plan) goBack(ctx context.Context, s Store, m *Manifest, until int64, between betweenCommits) error {
	commits := map[int64][]commit{} // by producer
	for id, d := range pl.decided { // their missing markers would come after the backup
		commits[id] = []commit{{millis: pl.millis, epoch: d.ProducerEpoch, raised: d.ClientTransactionVersion >= 2}}
	}
	pl.millis, pl.decided = until, nil
	var mu sync.Mutex
	err := each(ctx, m.Partitions, func(ctx context.Context, p *partition) error {
		if p.Topic == metadata.TransactionStateTopic {
			return nil
		}
		end, near, err := survey(ctx, s, p, until)
		mu.Lock()
		defer mu.Unlock()
		pl.ends[p.name()] = end
		for id, list := range near {
			commits[id] = append(commits[id], list...)
		}
		return err
	})
	for id, list := range commits {
		slices.SortFunc(list, func(a, b commit) int {
			return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.millis, b.millis))
		})
		n := staying(list, until, between[id])
		for _, c := range list[:n] {
			pl.ends[c.TopicPartition] = max(pl.ends[c.TopicPartition], c.offset+1)
		}
		for _, c := range list[n:] {
			pl.revoked[c.position] = true
		}
	}
	return err
}

// survey returns where a partition ended at a moment, and the commits near that moment by producer.
func survey(ctx context.Context, s Store, p *partition, until int64) (end int64, near map[int64][]commit, err error) {
	end, near = p.End, map[int64][]commit{}
	found, before, epochs := false, p.Start, map[int64]int16{}
	for _, piece := range p.Pieces {
		hasEnd := !found && piece.MaxMillis > until
		hasNear := piece.MarkerMillis != 0 && piece.MarkerMillis <= until+nearMillis &&
			(found || piece.MaxMillis >= until-nearMillis)
		if !hasEnd && !hasNear {
			before = piece.End
			clear(epochs)
			continue
		}
		batches, err := piece.load(ctx, s)
		if err != nil {
			return 0, nil, err
		}
		for h, b := range eachBatch(batches) {
			if !found && h.MaxTimestamp > until && h.NextOffset() > p.Start {
				found, end = true, before // which is below the batch's offset where the log is compacted
			}
			before = h.NextOffset()
			if !h.IsControl() {
				if h.IsTransactional() {
					epochs[h.ProducerID] = h.ProducerEpoch
				}
				continue
			}
			ofRecords, seen := epochs[h.ProducerID]
			delete(epochs, h.ProducerID)
			switch commits, _ := readMarker(h, b); {
			case !commits || h.MaxTimestamp > until+nearMillis:
			case h.MaxTimestamp < until-nearMillis: // what is before it was there, whatever its producers' clocks said
				end = max(end, h.NextOffset())
			default:
				near[h.ProducerID] = append(near[h.ProducerID], commit{position{p.name(), h.BaseOffset}, h.MaxTimestamp,
					h.ProducerEpoch, seen && h.ProducerEpoch > ofRecords})
			}
		}
	}
	return max(end, p.Start), near, nil
}

// staying returns how many of a producer's commits stay. They are sorted by epoch and time. between are moments
// at which they may be parted.
func staying(list []commit, until int64, between []int64) int {
	late := slices.IndexFunc(list, func(c commit) bool { return c.millis > until })
	if late < 0 {
		return len(list)
	}
	epoch := list[late].epoch
	first := slices.IndexFunc(list, func(c commit) bool { return c.epoch == epoch })
	if slices.ContainsFunc(list[first:], func(c commit) bool { return c.epoch == epoch && c.raised }) {
		return first
	}
	// In the first protocol transactions share an epoch.
	between = slices.DeleteFunc(between, func(millis int64) bool { return millis >= list[late].millis })
	if len(between) > 0 {
		last := slices.Max(between)
		return first + slices.IndexFunc(list[first:], func(c commit) bool { return c.millis > last })
	}
	// The decisions were compacted away. The markers of one transaction follow each other closely.
	best, longest := late, int64(-1)
	for i := late; i == late || list[i].millis >= until-pauseMillis; i-- {
		if i == first {
			if longest < pauseMillis {
				return first
			}
			break
		}
		if pause := list[i].millis - list[i-1].millis; pause > longest {
			best, longest = i, pause
		}
	}
	return best
}
