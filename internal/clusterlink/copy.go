package clusterlink

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// unchecked is in the place of the epoch in which a copy was compared with the source.
const unchecked = -2

// origin is where a partition is fetched. A fetcher is started anew when that changes.
type origin struct {
	topicID metadata.TopicID
	// address is the leader's, epoch its leader epoch.
	address string
	epoch   int32
	// tombstoneLife is the topic's delete.retention.ms if it is compacted, else negative.
	tombstoneLife time.Duration
}

// partitionCopy decides what becomes of the source's answers for a partition that this broker leads. It does no I/O
// but on that partition's log, and is given the time. One fetcher at a time owns it; only its report is shared.
type partitionCopy struct {
	tp    partition
	local *replica.Partition
	origin
	// at is where the log ended when it was last looked at.
	at replica.CopyPosition
	// checkedIn is the source's leader epoch in which the copy was found to be a prefix of the source's log.
	checkedIn int32
	// placed says that the log has its beginning. lost says that the source doesn't have the offset at its end.
	placed, lost bool
	// floor is where the log is to start once the records before it are committed.
	floor int64
	// answered is when the source last answered; zero while the copy is new and hasn't reached the end yet.
	answered time.Time
	// doubted says that the source may have removed tombstones meanwhile that the copy has never seen.
	doubted bool

	restUntil time.Time
	pause     time.Duration

	mu     sync.Mutex
	report report
}

// report is what others learn of a copy.
type report struct {
	// behind is how many offsets the source has more. caughtUp is when that was last 0.
	behind   int64
	caughtUp time.Time
	cuts     int64
	// trouble is why it doesn't go on at present, stop why it never will. event is the last thing that users should know.
	trouble, stop, event string
	// stale says that the source's metadata have to be asked for; epoch is what the partition's has to be raised to.
	stale bool
	epoch int32
}

func newCopy(local *replica.Partition, now time.Time) *partitionCopy {
	c := &partitionCopy{tp: local.Name(), local: local, checkedIn: unchecked, report: report{caughtUp: now}}
	if found, err := local.MaxTimestamp(); err == nil && found.Offset >= 0 {
		c.answered = time.UnixMilli(found.TimestampMillis) // no later than the truth
	}
	return c
}

func (c *partitionCopy) tell(change func(*report)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.report)
}

func (c *partitionCopy) reported() (r report) {
	c.tell(func(is *report) { r = *is })
	return r
}

// ready looks at the log, and says whether the source may be asked for this partition now.
func (c *partitionCopy) ready(now time.Time) bool {
	if now.Before(c.restUntil) || c.reported().stop != "" {
		return false
	}
	at, err := c.local.CopyPosition()
	if err == nil && c.floor > at.Start {
		err = c.local.AdvanceCopyStart(c.floor)
	}
	if err != nil {
		c.failed(now, err)
		return false
	}
	if at.End != c.at.End { // another broker has led meanwhile
		c.checkedIn = unchecked
	}
	c.at, c.placed = at, c.placed || at.End > 0
	if c.at.LastEpoch < 0 || c.epoch < 0 {
		c.checkedIn = c.epoch // there is nothing to compare
	}
	return true
}

// failed lets the partition rest after an error.
func (c *partitionCopy) failed(now time.Time, err error) {
	c.pause = longer(c.pause)
	c.restUntil = now.Add(c.pause)
	var kafka *kerr.Error
	var refused *storage.AppendError
	c.tell(func(r *report) {
		switch {
		case errors.As(err, &refused):
			r.stop = fmt.Sprintf("partition %d: a batch of the source is refused at offset %d: %s", c.tp.Partition, c.at.End,
				refused.Message)
		case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrCopyMoved):
			c.restUntil = now.Add(firstPause)
		case errors.Is(err, replica.ErrEpochAhead), errors.As(err, &kafka) && kafka.Retriable:
			r.stale = true
			if c.pause == longestPause { // most of these pass by themselves
				r.trouble = inWords(err)
			}
		default:
			r.trouble, r.stale = inWords(err), true
		}
	})
}

// place begins an empty log at the first offset to copy. wanted is -1 if no record is new enough.
func (c *partitionCopy) place(start, end, wanted int64) error {
	if wanted < 0 {
		wanted = end
	}
	if first := max(start, wanted); first > 0 {
		if err := c.restart(first); err != nil {
			return err
		}
	}
	c.placed, c.lost = true, false
	return nil
}

// find goes on after the source has said that it doesn't have the offset. start and end are the source's.
func (c *partitionCopy) find(start, end int64) error {
	from := c.at.End
	switch {
	case from < start:
		if err := c.restart(start); err != nil {
			return err
		}
		c.happened("the source has deleted offsets %d to %d before they were copied", from, start-1)
	case from > end && c.at.LastEpoch < 0:
		if err := c.restart(end); err != nil {
			return err
		}
	case from > end || c.at.LastEpoch > c.epoch:
		c.anotherHistory()
	default:
		c.checkedIn = unchecked
		return kerr.OffsetNotAvailable
	}
	c.lost = false
	return nil
}

func (c *partitionCopy) anotherHistory() {
	c.tell(func(r *report) {
		r.stop = fmt.Sprintf("partition %d has another history at the source: it was made anew or restored there",
			c.tp.Partition)
	})
}

// check takes the source's answer to where the copy's last epoch ended.
func (c *partitionCopy) check(end storage.EpochEnd) error {
	switch {
	case end.EndOffset < 0 && c.at.LastEpoch > c.epoch:
		c.anotherHistory()
	case end.EndOffset >= 0 && (end.Epoch >= 0 && end.Epoch < c.at.LastEpoch || end.EndOffset < c.at.End):
		return c.cut(end)
	default:
		c.checkedIn = c.epoch
	}
	return nil
}

// cut removes what the source no longer has. What is left is compared again.
func (c *partitionCopy) cut(end storage.EpochEnd) error {
	before := c.at.End
	c.checkedIn = unchecked
	if err := c.local.CutCopy(c.at, end); err != nil {
		return err
	}
	if err := c.look(); err != nil {
		return err
	}
	if c.at.End == before {
		return fmt.Errorf("the source says that epoch %d ends at %d, which fits no history of the copy", end.Epoch,
			end.EndOffset)
	}
	c.floor = min(c.floor, c.at.Start)
	c.happened("the source has lost records: the copy is cut back from offset %d to %d", before, c.at.End)
	c.tell(func(r *report) { // consumers look whether their position still exists when the epoch rises
		r.cuts, r.epoch, r.stale = r.cuts+1, c.local.LeaderEpoch()+1, true
	})
	return nil
}

func (c *partitionCopy) restart(offset int64) error {
	if err := c.local.RestartCopy(c.at, offset); err != nil {
		return err
	}
	c.floor, c.answered, c.doubted = offset, time.Time{}, false
	return c.look()
}

func (c *partitionCopy) look() (err error) {
	c.at, err = c.local.CopyPosition()
	return err
}

func (c *partitionCopy) happened(format string, args ...any) {
	c.tell(func(r *report) {
		r.event = fmt.Sprintf("partition %d: ", c.tp.Partition) + fmt.Sprintf(format, args...)
	})
}

// fetched takes the partition's row of a fetch's answer.
func (c *partitionCopy) fetched(now time.Time, row *kmsg.FetchResponseTopicPartition) error {
	switch err := kerr.ErrorForCode(row.ErrorCode); {
	case errors.Is(err, kerr.OffsetOutOfRange):
		c.lost = true
		return nil
	case err != nil:
		return err
	case row.DivergingEpoch.EndOffset >= 0:
		return c.cut(storage.EpochEnd{Epoch: row.DivergingEpoch.Epoch, EndOffset: row.DivergingEpoch.EndOffset})
	}
	c.doubted = c.doubted || c.tombstoneLife >= 0 && !c.answered.IsZero() && now.Sub(c.answered) > c.tombstoneLife
	if c.doubted && hasGap(row.RecordBatches, c.at.End) {
		c.happened("it is copied again: the source has compacted it while the link rested for longer than " +
			"delete.retention.ms")
		return c.restart(max(row.LogStartOffset, 0))
	}
	if err := c.append(row.RecordBatches); err != nil {
		return err
	}
	c.floor, c.pause = max(c.floor, row.LogStartOffset), 0
	c.tell(func(r *report) { r.behind, r.trouble = max(row.HighWatermark-c.at.End, 0), "" })
	return nil
}

// heard notes an answer of the source to a fetch that had the partition, with a row for it or without.
func (c *partitionCopy) heard(now time.Time) {
	if c.pause > 0 || c.lost || c.checkedIn != c.epoch {
		return
	}
	caughtUp := false
	c.tell(func(r *report) {
		if caughtUp = r.behind == 0; caughtUp {
			r.caughtUp = now
		}
	})
	if caughtUp && c.at.End > c.at.Start || !c.answered.IsZero() {
		c.answered, c.doubted = now, c.doubted && !caughtUp
	}
}

// append appends a fetch's batches. The first one may begin before the offset that was asked for.
func (c *partitionCopy) append(records []byte) error {
	highest := int32(-1)
	for h := range batch.EachHeader(records) {
		switch wanted := c.at.End; {
		case h.Magic != batch.Magic:
			return &storage.AppendError{Err: storage.ErrCorruptMessage, Message: "it has the format of before Kafka 0.11"}
		case h.LastOffset() < wanted:
			records = records[h.Size():]
		case h.BaseOffset < wanted && c.at.Start == wanted: // the log is to start in the middle of this batch
			if err := c.restart(h.BaseOffset); err != nil {
				return err
			}
			c.floor = wanted
		case h.BaseOffset < wanted:
			return c.cut(storage.EpochEnd{Epoch: -1, EndOffset: h.BaseOffset})
		}
		highest = max(highest, h.LeaderEpoch)
	}
	if len(records) == 0 {
		return nil
	}
	err := c.local.AppendCopied(c.at, records)
	if errors.Is(err, replica.ErrEpochAhead) {
		c.tell(func(r *report) { r.epoch = max(r.epoch, highest) })
	}
	if err != nil {
		return err
	}
	return c.look()
}

// hasGap says whether compaction has removed any record from next on.
func hasGap(records []byte, next int64) bool {
	for h := range batch.EachHeader(records) {
		if h.BaseOffset > next || h.NumRecords <= h.LastOffsetDelta {
			return true
		}
		next = h.NextOffset()
	}
	return false
}
