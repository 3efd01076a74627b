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

const (
	// unverified is the value of mirror.verifiedEpoch while the mirror still has to be compared with the source.
	unverified = -2
	// The initial copy of a compacted partition may have missed tombstones if it takes longer than both
	// delete.retention.ms and minInitialCopyTime. Without this minimum, no topic with a tiny delete.retention.ms could be
	// promoted. The minimum relies on the fact that the log cleaner needs two passes to remove a tombstone.
	minInitialCopyTime = 5 * time.Second
)

// origin describes where a partition is fetched from. The partition's fetcher is restarted when its origin changes.
type origin struct {
	topicID metadata.TopicID
	// address and epoch are the address and leader epoch of the partition's leader at the source.
	address string
	epoch   int32
	// deleteRetention is the topic's delete.retention.ms if it is compacted, otherwise negative.
	deleteRetention time.Duration
}

// tombstoneState tracks whether a compacted mirror may have other keys than the source (see unverified.go).
type tombstoneState int8

const (
	// tombstonesSeen: this leader has found no reason for a difference.
	tombstonesSeen tombstoneState = iota
	// tombstonesMissed: the source may have removed tombstones before the initial copy reached them, or has lost records
	// in whose favor compaction may have removed others.
	tombstonesMissed
	// recopyRequested: the operator has resumed the link, so the partition must be copied again.
	recopyRequested
	// recopyStarted: the log was emptied to copy it from the start, so any earlier tombstonesMissed no longer applies.
	recopyStarted
)

// mirror applies the source's responses to a partition that this broker leads. Its only I/O is on that partition's log,
// and the caller passes in the current time. A mirror is owned by one fetcher at a time; only its report is shared.
type mirror struct {
	tp    partition
	local *replica.Partition
	origin
	// wasForwarded reports whether this broker has forwarded a batch. It is nil if the link does not forward.
	wasForwarded func(partition, batch.Header) bool
	// at is the position of the local log when it was last checked.
	at replica.MirrorPosition
	// verifiedEpoch is the leader epoch that the source had when the mirror last passed the check for divergence.
	verifiedEpoch int32
	// sourceEnd has the source's leader epoch and high watermark at the latest fetch.
	sourceEnd storage.EpochEnd
	// initialized is set once the log's start offset has been determined. outOfRange is set if the mirror's end offset is
	// out of range at the source.
	initialized, outOfRange bool
	// targetStart is the offset to which the local log start offset must advance. The log start offset is advanced once
	// the records below targetStart are committed.
	targetStart int64

	// syncedAt is used to detect missed tombstones. If the mirror has not fetched a tombstone yet, that tombstone's
	// retention time at the source started no earlier than syncedAt. The source therefore keeps such a tombstone until at
	// least syncedAt plus deleteRetention.
	//
	// checkpoint holds an end offset of the source and the time at which it was observed. When the local log reaches that
	// offset, syncedAt advances to that time.
	syncedAt   time.Time
	checkpoint struct {
		at  time.Time
		end int64
	}
	// estimated is set once syncedAt has been estimated from the log.
	estimated bool
	// initialCopy is set during the initial copy: the log started out empty and has not caught up yet.
	initialCopy bool
	// emptied is set from when the log is emptied until no replica that may lead has its former records.
	emptied bool

	retryAt time.Time
	backoff time.Duration

	mu     sync.Mutex
	report report
}

// report is the part of a mirror's state that other goroutines use.
type report struct {
	// lag is the number of offsets by which the mirror is behind the source. caughtUpAt is when the lag was last 0.
	lag         int64
	caughtUpAt  time.Time
	truncations int64
	// directWriteAt is when the mirror last received a batch that this broker had not forwarded.
	directWriteAt time.Time
	// problem is the reason why the mirror currently makes no progress. stopReason is the reason why it has stopped
	// permanently. event describes something that the operator should know about.
	problem, stopReason, event string
	// staleMetadata is set if the source's metadata must be refreshed. neededEpoch is the value to which the local leader
	// epoch must be raised.
	staleMetadata bool
	neededEpoch   int32
	tombstones    tombstoneState
	// markStored is set while the link's state marks the partition as unverified, and that isn't being withdrawn.
	markStored bool
}

func newMirror(local *replica.Partition, now time.Time) *mirror {
	m := &mirror{tp: local.Name(), local: local, verifiedEpoch: unverified, report: report{caughtUpAt: now}}
	m.estimateSync(now)
	return m
}

// estimateSync estimates when a new leader's log was last in sync: no earlier than its latest record was written, or
// its copy began. While neither is known, any tombstone may have expired.
func (m *mirror) estimateSync(now time.Time) {
	written, begun, err := m.local.MirrorTimes()
	m.estimated = err == nil
	if !m.estimated {
		return
	}
	m.syncedAt = time.UnixMilli(min(max(written, begun), now.UnixMilli()))
	if written > 0 {
		m.updateReport(func(r *report) { r.directWriteAt = time.UnixMilli(min(written, now.UnixMilli())) })
	}
}

func (m *mirror) updateReport(change func(*report)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.report)
}

func (m *mirror) currentReport() (r report) {
	m.updateReport(func(current *report) { r = *current })
	return r
}

// ready reads the local log's position and reports whether the partition may be fetched from the source now.
func (m *mirror) ready(now time.Time) bool {
	if now.Before(m.retryAt) || m.currentReport().stopReason != "" {
		return false
	}
	at, err := m.local.MirrorPosition()
	if err == nil && m.targetStart > at.Start {
		err = m.local.AdvanceMirrorStart(m.targetStart)
	}
	if err != nil {
		m.fail(now, err)
		return false
	}
	if !m.estimated && !m.initialized { // the log wasn't open yet
		m.estimateSync(now)
	}
	if at.End != m.at.End { // another broker has been the leader in the meantime
		m.verifiedEpoch = unverified
	}
	m.at, m.initialized = at, m.initialized || at.End > 0
	m.confirmEmptied()
	if m.at.LastEpoch < 0 || m.epoch < 0 {
		m.verifiedEpoch = m.epoch // without a leader epoch on both sides, there is nothing to compare
	}
	return true
}

// fail backs off after an error.
func (m *mirror) fail(now time.Time, err error) {
	m.backoff = nextBackoff(m.backoff)
	m.retryAt = now.Add(m.backoff)
	rejected, isRejected := errors.AsType[*storage.AppendError](err)
	m.updateReport(func(r *report) {
		switch {
		case isRejected:
			r.stopReason = fmt.Sprintf("partition %d: the source's batch at offset %d was rejected: %s", m.tp.Partition,
				m.at.End, rejected.Message)
		case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrMirrorMoved):
			m.retryAt = now.Add(minBackoff)
		case errors.Is(err, replica.ErrEpochAhead), errors.Is(err, errMarkPending), kerr.IsRetriable(err):
			r.staleMetadata = true
			if m.backoff == maxBackoff { // most errors are transient, so report only those that persist
				r.problem = describe(err)
			}
		default:
			r.problem, r.staleMetadata = describe(err), true
		}
	})
}

// initialize sets the start offset of an empty log to the first offset that must be mirrored. start and end are the
// source's log start and end offsets. wanted is the offset of the first record that is recent enough for --since, or -1
// if there is no such record.
func (m *mirror) initialize(start, end, wanted int64) error {
	if wanted < 0 {
		wanted = end
	}
	if first := max(start, wanted); first > 0 {
		if err := m.reset(first); err != nil {
			return err
		}
	}
	m.initialized, m.outOfRange, m.emptied = true, false, true
	m.confirmEmptied()
	return nil
}

// confirmEmptied withdraws the mark unverified, once no other leader could bring the keys back.
func (m *mirror) confirmEmptied() {
	if m.emptied && m.local.RewindReplicated() {
		m.emptied = false
		m.updateReport(func(r *report) { r.tombstones = recopyStarted })
	}
}

// handleOutOfRange recovers from OFFSET_OUT_OF_RANGE, given the source's log start and end offsets.
func (m *mirror) handleOutOfRange(start, end int64) error {
	from := m.at.End
	switch {
	case from < start:
		if err := m.reset(start); err != nil {
			return err
		}
		m.recordEvent("the source deleted offsets %d to %d before they were mirrored", from, start-1)
	case from > end && m.at.LastEpoch < 0:
		if err := m.reset(end); err != nil {
			return err
		}
	case from > end || m.at.LastEpoch > m.epoch:
		m.stopDiverged()
	default:
		m.verifiedEpoch = unverified
		return kerr.OffsetNotAvailable
	}
	m.outOfRange = false
	return nil
}

func (m *mirror) stopDiverged() {
	m.updateReport(func(r *report) {
		r.stopReason = fmt.Sprintf("partition %d has diverged from the source, where it was re-created or restored",
			m.tp.Partition)
	})
}

// mayLackLostRecords reports whether the source has elected a leader while a compacted mirror was behind. If it has
// lost records then that the mirror hasn't reached, the logs don't diverge. But the mirror may have copied the gaps
// that compaction had left in favor of those records.
func (m *mirror) mayLackLostRecords() bool {
	return m.deleteRetention >= 0 && m.at.End < m.sourceEnd.EndOffset && 0 <= m.sourceEnd.Epoch &&
		m.sourceEnd.Epoch < m.epoch
}

// epochToVerify returns the leader epoch whose end offset at the source verify needs.
func (m *mirror) epochToVerify() int32 {
	if m.mayLackLostRecords() {
		return m.sourceEnd.Epoch
	}
	return m.at.LastEpoch
}

// verify compares the mirror with the source's end offset for epochToVerify, and truncates the mirror if the logs have
// diverged.
func (m *mirror) verify(end storage.EpochEnd) error {
	if m.mayLackLostRecords() {
		return m.verifySourceEnd(end.EndOffset)
	}
	sourceKnowsEnd := end.EndOffset >= 0
	sourceLacksEpoch := end.Epoch >= 0 && end.Epoch < m.at.LastEpoch
	switch {
	case !sourceKnowsEnd && m.at.LastEpoch > m.epoch:
		m.stopDiverged()
	case sourceKnowsEnd && (sourceLacksEpoch || end.EndOffset < m.at.End):
		return m.truncate(end)
	default:
		m.verifiedEpoch = m.epoch
	}
	return nil
}

// verifySourceEnd checks that the epoch of sourceEnd has ended no earlier than that. The mirror stays unverified, so
// its last epoch is checked next.
func (m *mirror) verifySourceEnd(end int64) error {
	if before := m.at.End; before <= end && end < m.sourceEnd.EndOffset {
		if err := m.local.RollBackMirror(m.at, end, m.markUnverified); err != nil {
			return err
		}
		if err := m.readPosition(); err != nil {
			return err
		}
		if m.at.End < before {
			m.recordTruncation(before)
		}
	}
	m.sourceEnd = storage.EpochEnd{}
	return nil
}

// truncate removes the records that the source no longer has. The remaining log is then verified again.
func (m *mirror) truncate(end storage.EpochEnd) error {
	before := m.at.End
	m.verifiedEpoch = unverified
	if err := m.local.TruncateMirror(m.at, end, m.markUnverified); err != nil {
		return err
	}
	if err := m.readPosition(); err != nil {
		return err
	}
	if m.at.End == before {
		return fmt.Errorf("the source reports that leader epoch %d ends at offset %d, which does not match the mirror",
			end.Epoch,
			end.EndOffset)
	}
	m.recordTruncation(before)
	return nil
}

// recordTruncation is called after a log that ended at the given offset has been truncated.
func (m *mirror) recordTruncation(before int64) {
	m.targetStart = min(m.targetStart, m.at.Start)
	if m.deleteRetention >= 0 && m.at.End == m.at.Start {
		m.emptied = true
	}
	m.recordEvent("the source lost records, so the mirror was truncated from offset %d to %d", before, m.at.End)
	m.updateReport(func(r *report) { // bump the leader epoch, so that consumers validate their position
		r.truncations, r.neededEpoch, r.staleMetadata = r.truncations+1, m.local.LeaderEpoch()+1, true
	})
}

// reset empties the log, so that mirroring continues at offset.
func (m *mirror) reset(offset int64) error {
	if err := m.local.RestartMirror(m.at, offset); err != nil {
		return err
	}
	m.targetStart, m.emptied = offset, true
	m.confirmEmptied()
	return m.readPosition()
}

func (m *mirror) readPosition() (err error) {
	m.at, err = m.local.MirrorPosition()
	return err
}

func (m *mirror) recordEvent(format string, args ...any) {
	m.updateReport(func(r *report) {
		r.event = fmt.Sprintf("partition %d: ", m.tp.Partition) + fmt.Sprintf(format, args...)
	})
}

// handleFetched applies the partition's part of a fetch response.
func (m *mirror) handleFetched(now time.Time, row *kmsg.FetchResponseTopicPartition) error {
	switch err := kerr.ErrorForCode(row.ErrorCode); {
	case errors.Is(err, kerr.OffsetOutOfRange):
		m.outOfRange = true
		return nil
	case err != nil:
		return err
	case row.DivergingEpoch.EndOffset >= 0:
		return m.truncate(storage.EpochEnd{Epoch: row.DivergingEpoch.Epoch, EndOffset: row.DivergingEpoch.EndOffset})
	}
	switch {
	case m.at.End == m.at.Start: // an empty log has no keys, so it can't have missed a tombstone
		m.syncedAt, m.checkpoint.at, m.initialCopy = now, time.Time{}, true
	case !m.tombstonesMayHaveExpired(now) || !hasGap(row.RecordBatches, m.at.End):
	case m.initialCopy: // don't start over: a second copy would be just as slow
		_ = m.markUnverified() // the copy continues while the mark is being stored
	default:
		m.recordEvent("the partition is being copied again, because the source compacted it while the mirror lagged by " +
			"more than delete.retention.ms")
		m.updateReport(func(r *report) { r.lag = row.HighWatermark - max(row.LogStartOffset, 0) })
		return m.reset(max(row.LogStartOffset, 0))
	}
	m.sourceEnd = storage.EpochEnd{Epoch: m.epoch, EndOffset: row.HighWatermark}
	if err := m.append(now, row.RecordBatches); err != nil {
		return err
	}
	if m.at.End >= row.HighWatermark {
		m.local.MirrorCaughtUp()
	}
	if m.checkpoint.at.IsZero() {
		m.checkpoint.at, m.checkpoint.end = now, row.HighWatermark
	}
	if m.at.End >= m.checkpoint.end {
		m.syncedAt = m.checkpoint.at
		m.checkpoint.at, m.checkpoint.end = now, row.HighWatermark
	}
	m.targetStart, m.backoff = max(m.targetStart, row.LogStartOffset), 0
	m.updateReport(func(r *report) { r.lag, r.problem = max(row.HighWatermark-m.at.End, 0), "" })
	return nil
}

func (m *mirror) tombstonesMayHaveExpired(now time.Time) bool {
	age := now.Sub(m.syncedAt)
	return m.deleteRetention >= 0 && age > m.deleteRetention && (!m.initialCopy || age > minInitialCopyTime)
}

// fetchCompleted is called after each fetch that included the partition, even if the response omitted the partition
// because nothing had changed.
func (m *mirror) fetchCompleted(now time.Time) {
	if m.backoff > 0 || m.outOfRange || m.verifiedEpoch != m.epoch {
		return
	}
	m.updateReport(func(r *report) {
		if r.lag == 0 {
			r.caughtUpAt = now
			m.syncedAt, m.checkpoint.at, m.initialCopy = now, time.Time{}, false
		}
	})
}

// beginsCopy reports whether the next records are the first ones of a compacted mirror.
func (m *mirror) beginsCopy() bool { return m.at.Start == m.at.End && m.deleteRetention >= 0 }

// append appends fetched batches. The first one may start before the requested offset.
func (m *mirror) append(now time.Time, records []byte) error {
	highestEpoch, direct := int32(-1), false
	for h := range batch.EachHeader(records) {
		switch wanted := m.at.End; {
		case h.Magic != batch.Magic:
			return &storage.AppendError{Err: storage.ErrCorruptMessage, Message: "it uses a message format from " +
				"before Kafka 0.11"}
		case h.LastOffset() < wanted:
			records = records[h.Size():]
			continue
		case h.BaseOffset < wanted && m.at.Start < wanted: // only an empty log can continue within a batch
			return m.truncate(storage.EpochEnd{Epoch: -1, EndOffset: h.BaseOffset})
		}
		highestEpoch = max(highestEpoch, h.LeaderEpoch)
		if m.wasForwarded != nil && !m.wasForwarded(m.tp, h) {
			direct = true
		}
	}
	if len(records) == 0 {
		return nil
	}

	if m.beginsCopy() {
		if err := m.local.BeginMirrorCopy(m.at, now.UnixMilli()); err != nil {
			return err
		}
	}
	if direct { // set before the append, so that a reader that sees the records also sees this time
		m.updateReport(func(r *report) { r.directWriteAt = now })
	}
	err := m.local.AppendMirrored(m.at, records)
	if errors.Is(err, replica.ErrEpochAhead) {
		m.updateReport(func(r *report) { r.neededEpoch = max(r.neededEpoch, highestEpoch) })
	}
	if err != nil {
		return err
	}
	return m.readPosition()
}

// hasGap reports whether compaction has removed any record at or after next.
func hasGap(records []byte, next int64) bool {
	for h := range batch.EachHeader(records) {
		if h.BaseOffset > next || h.NumRecords <= h.LastOffsetDelta {
			return true
		}
		next = h.NextOffset()
	}
	return false
}
