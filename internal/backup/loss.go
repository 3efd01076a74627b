package backup

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// maxLostRanges limits the ranges of one loss. The last range covers all further ones.
const maxLostRanges = 100

// loss describes records that the cluster lacks without a sign of deletion. Each manifest passes it on to the next.
type loss struct {
	// Backup is the last backup that has the records.
	Backup string `json:"backup"`
	service.PartitionID
	Offsets storage.OffsetSet `json:"offsets"`
	// LogStart is the log start offset when the loss was found. It may result from the loss, so only a higher one is a
	// sign of deletion.
	LogStart int64 `json:"log_start"`
	// ExpiresMillis is when retention would have deleted all records of a partition that is gone. It is 0 if the records
	// don't expire, and for a loss that was found in an existing partition. Older versions ignore it.
	ExpiresMillis int64 `json:"expires_millis,omitempty"`
}

// expiredAt reports whether the records of a partition that is gone would have expired.
func (l loss) expiredAt(millis int64) bool { return l.ExpiresMillis > 0 && millis > l.ExpiresMillis }

// continuesIn reports whether a later backup has a topic ID that shows that the cluster has kept its data. Internal
// topics can't be deleted, so a cluster that has none of its earlier IDs has probably started with empty directories.
func (m *Manifest) continuesIn(later *Manifest) bool {
	ids, mirroredAgain := m.topicIDs(), mayBeMirroredAgain(m, later)
	return slices.ContainsFunc(later.Partitions, func(p *partition) bool {
		return ids[p.TopicID] && !mirroredAgain[p.Topic]
	})
}

func (m *Manifest) topicIDs() map[string]bool {
	ids := map[string]bool{}
	for _, p := range m.Partitions {
		ids[p.TopicID] = true
	}
	return ids
}

// mayBeMirroredAgain returns the later backup's topics that belong to a link, if none of its brokers has a data
// directory that it had before. A link gives a mirror the source's topic ID, also in a cluster that has started empty.
func mayBeMirroredAgain(earlier, later *Manifest) map[string]bool {
	before, after, ok := imagesOf(earlier, later)
	if !ok || keepsDataDirectory(before, after) {
		return nil
	}
	linked := map[string]bool{}
	for topic := range after.Topics() {
		_, linked[topic.Name] = after.MirrorTopic(topic.Name)
	}
	return linked
}

// keepsDataDirectory reports whether any broker has a data directory that it had in the earlier image.
func keepsDataDirectory(before, after *metadata.Image) bool {
	for _, old := range before.Brokers() {
		b := after.Broker(old.ID)
		for _, id := range old.LogDirs {
			if b != nil && slices.Contains(b.LogDirs, id) {
				return true
			}
		}
	}
	return false
}

// imagesOf decodes the metadata of two backups. ok is false if either can't be decoded.
func imagesOf(earlier, later *Manifest) (before, after *metadata.Image, ok bool) {
	before, errBefore := metadata.DecodeSnapshot(earlier.Metadata)
	after, errAfter := metadata.DecodeSnapshot(later.Metadata)
	return before, after, errBefore == nil && errAfter == nil
}

// goneIn returns a loss for each partition whose topic a later backup lacks, unless all its records would have expired
// by then. It omits the internal topics, whose records never expire and are of no use without the other topics.
func (m *Manifest) goneIn(later *Manifest) (losses []loss) {
	left := later.topicIDs()
	for _, p := range m.Partitions {
		if left[p.TopicID] || metadata.IsInternalTopic(p.Topic) || p.nextOffset() == p.Start {
			continue
		}
		l := loss{Backup: m.Name, PartitionID: p.PartitionID, LogStart: p.Start, ExpiresMillis: m.expiryOf(p)}
		l.Offsets.Add(storage.OffsetRange{Start: p.Start, End: p.nextOffset()})
		if !l.expiredAt(later.Time.UnixMilli()) {
			losses = append(losses, l)
		}
	}
	return losses
}

// expiryOf returns when the last of a partition's records expires, or 0 if that is never or unknown.
func (m *Manifest) expiryOf(p *partition) int64 {
	var latest int64
	for _, c := range p.Chunks {
		latest = max(latest, c.MaxMillis)
	}
	latest = cmp.Or(latest, m.Time.UnixMilli()) // records without timestamps are no younger than the backup
	if retention := p.RetentionMillis; retention != nil && *retention >= 0 && *retention < math.MaxInt64-latest {
		return latest + *retention
	}
	return 0
}

// spares reports whether an earlier backup must be kept, because it has records that the cluster had lost by m's time.
func (m *Manifest) spares(name string) bool {
	return slices.ContainsFunc(m.Losses, func(l loss) bool { return l.Backup == name })
}

// lossCheck decides which records of an earlier backup's partition are lost in a new one. It does no I/O: the caller
// passes the batches of each chunk in suspects to compare.
type lossCheck struct {
	// loss is the result.
	loss
	earlier, later *partition
	// wanted are the offsets to check.
	wanted storage.OffsetSet
	// known is set if the wanted offsets were lost before. They stay lost unless the same batches are back.
	known bool
	// expiredMillis is the timestamp below which retention explains that a batch is below the log start offset.
	expiredMillis int64
}

// newLossCheck looks for a new loss at or after the offset from. A higher log start offset is a sign of deletion,
// unless the log was rebuilt from tiered storage, whose first objects may have been missing. millis is the new
// backup's time.
func newLossCheck(backup string, earlier, later *partition, from, millis int64, rebuilt bool) *lossCheck {
	c := &lossCheck{loss: loss{Backup: backup, PartitionID: later.PartitionID, LogStart: later.Start},
		earlier: earlier, later: later, expiredMillis: -1}
	from, upTo := max(from, earlier.Start, min(later.Cleaned, later.End)), earlier.End
	if !rebuilt {
		from = max(from, later.Start)
	}
	if later.Missing != "" { // the rest is checked once it can be read
		upTo = min(upTo, later.End)
	}
	if retention := later.RetentionMillis; retention != nil && *retention >= 0 {
		c.expiredMillis = millis - *retention
	}
	c.wanted.Add(storage.OffsetRange{Start: from, End: upTo})
	return c
}

// recheck returns the check for what remains of a known loss.
func (l loss) recheck(earlier, later *partition) *lossCheck {
	c := &lossCheck{loss: l, earlier: earlier, later: later, known: true}
	c.Offsets = nil
	for _, r := range l.Offsets {
		if later.Start > l.LogStart {
			r.Start = max(r.Start, later.Start)
		}
		c.wanted.Add(r)
	}
	return c
}

// suspects returns the earlier chunks that have wanted offsets, except those that the new backup is known to contain.
func (c *lossCheck) suspects() []chunk {
	contained := map[string]bool{}
	for _, later := range c.later.Chunks {
		contained[later.SHA256], contained[later.extends] = true, true
	}
	return slices.DeleteFunc(slices.Clone(c.earlier.Chunks), func(e chunk) bool {
		if contained[e.SHA256] { // a restore omits the part below the log start offset
			e.End = min(e.End, c.later.Start)
		}
		return !c.wanted.Overlaps(e.offsets())
	})
}

// counterparts returns the new chunks that overlap an earlier one.
func (c *lossCheck) counterparts(e chunk) []chunk {
	all := c.later.Chunks
	all = all[sort.Search(len(all), func(i int) bool { return all[i].End > e.First }):]
	return all[:sort.Search(len(all), func(i int) bool { return all[i].First >= e.End })]
}

// compare checks the batches of a suspect against those of its counterparts.
func (c *lossCheck) compare(earlier, later []batch.Header) {
	for _, h := range earlier {
		for len(later) > 0 && later[0].NextOffset() <= max(h.BaseOffset, c.later.Start) {
			later = later[1:]
		}
		var found *batch.Header
		if len(later) > 0 && later[0].BaseOffset < h.NextOffset() {
			found = &later[0]
		}
		if h.NumRecords > 0 && c.isLost(h, found) {
			c.add(batchOffsets(h))
		}
	}
}

// unreadable replaces compare for a suspect that is corrupt or missing. That neither shows a loss nor ends one.
func (c *lossCheck) unreadable(e chunk) {
	if c.known {
		c.add(e.offsets())
	}
}

// isLost reports whether an earlier batch is lost. found is the new backup's first batch at its offsets, or nil.
func (c *lossCheck) isLost(h batch.Header, found *batch.Header) bool {
	sameOffsets := found != nil && found.BaseOffset == h.BaseOffset && found.NextOffset() == h.NextOffset()
	switch {
	case sameOffsets && found.CRC == h.CRC:
		return false
	case sameOffsets && found.IsControl() && h.IsControl(): // lost markers are written again
		return false
	case c.known, h.BaseOffset >= c.later.End:
		return true
	case h.NextOffset() <= c.later.Start:
		return h.MaxTimestamp >= c.expiredMillis
	case !c.earlier.Compact && !c.later.Compact:
		return true
	case found == nil:
		// A replica may have fetched records that its leader had compacted, so any gap may be due to compaction.
		return false
	case !sameOffsets:
		return true
	}
	// The batches differ, which only the compaction of one of them can explain.
	return isUncompacted(h) && isUncompacted(*found)
}

func isUncompacted(h batch.Header) bool {
	_, rewritten := h.DeleteHorizonMillis()
	return h.NumRecords > h.LastOffsetDelta && !rewritten
}

// add adds the wanted part of a range to the result.
func (c *lossCheck) add(lost storage.OffsetRange) {
	for _, r := range c.wanted.Within(lost) {
		if len(c.Offsets) == maxLostRanges {
			r.Start = c.Offsets.End()
		}
		c.Offsets.Add(r)
	}
}

// byBackup groups losses by the backup that has their records, oldest first.
func byBackup(losses []loss) (groups [][]loss) {
	byName := func(a, b loss) int { return cmp.Compare(a.Backup, b.Backup) }
	for _, l := range slices.SortedStableFunc(slices.Values(losses), byName) {
		if n := len(groups); n > 0 && groups[n-1][0].Backup == l.Backup {
			groups[n-1] = append(groups[n-1], l)
		} else {
			groups = append(groups, []loss{l})
		}
	}
	return groups
}
