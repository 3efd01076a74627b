package txncoord

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
)

// ErrMarkerNotNeeded means that the partition was deleted, or that the producer already has a later epoch there.
var ErrMarkerNotNeeded = errors.New("no transaction marker is needed: the partition was deleted, or the producer " +
	"already has a later epoch")

// ErrNextTxnStarted means that the partition already has the marker, and that the producer's next transaction has
// started there.
var ErrNextTxnStarted = fmt.Errorf("%w: the producer's next transaction has already started in the partition",
	storage.ErrInvalidProducerEpoch)

const (
	// markerRetryMin is the initial backoff for retrying a marker write. It doubles with each retry.
	markerRetryMin = 20 * time.Millisecond
	// markerRetryMax is the maximum backoff.
	markerRetryMax = 500 * time.Millisecond
	// lazyMarkerSyncDelay is how long the fsync of a lazy marker is delayed, so that a later append can share it. A marker
	// is lazy if the coordinator doesn't wait for it to be committed (Markers.Lazy).
	lazyMarkerSyncDelay = time.Millisecond
	// offsetsMarkerSyncDelay is used instead of lazyMarkerSyncDelay for __consumer_offsets, where no consumer is waiting
	// to read the transaction's records (see OwnMarkers.HasReaders).
	offsetsMarkerSyncDelay = 10 * time.Millisecond
	// markerWarningDelay is how long the markers of a decision may keep failing before that is logged as a warning.
	markerWarningDelay = 30 * time.Second
)

// markerQueue writes transaction markers, retries until the writes succeed, and reports the results to the shards. It
// needs no size limit of its own, because each transactional ID has at most one commit or abort in progress.
type markerQueue struct {
	s       *Service
	retries coord.Alarms
}

// markerFailures tracks the failed attempts to write the markers of one decision.
type markerFailures struct {
	// sinceMillis is when the first attempt failed, on the clock of Host.RealMillis.
	sinceMillis int64
	warned      bool
	// raiseErr is the reason why the coordinator epoch could not be raised, or nil.
	raiseErr atomic.Pointer[error]
}

// failedMarker is a marker that could not be written.
type failedMarker struct {
	tp  TopicPartition
	err error
}

// write writes the markers of a decision. Partitions that succeed in the same attempt are reported together.
func (q *markerQueue) write(m Markers) { q.attempt(m, markerRetryMin, q.s.deps.Host.Hold(), nil) }

// attempt makes one attempt to write markers. The parameter wait is the backoff before the next attempt, and the
// parameter hold makes Clock.Advance wait for the result. The parameter earlier is nil for the first attempt.
func (q *markerQueue) attempt(m Markers, wait time.Duration, hold clock.Hold, earlier *markerFailures) {
	marker := coord.Marker{
		ProducerID: m.ProducerID, Epoch: m.Epoch, Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch,
		RaisedEpoch: m.TransactionVersion >= ProtocolV2, Lazy: m.Lazy,
	}
	var mu sync.Mutex
	var done, started []TopicPartition
	var failed []failedMarker
	left := len(m.Partitions)
	q.s.deps.Markers.WriteMarkers(m.Partitions, marker, func(tp TopicPartition, err error) {
		mu.Lock()
		switch {
		case errors.Is(err, ErrNextTxnStarted):
			started = append(started, tp)
		case err == nil, isMarkerNotNeeded(err):
			done = append(done, tp)
		default:
			q.s.log.Debug("failed to write transaction marker; retrying", "transactional_id", m.ID, "partition", tp.String(),
				"error", err)
			failed = append(failed, failedMarker{tp, err})
		}
		left--
		last := left == 0
		mu.Unlock()
		if last {
			q.report(m, done, started)
			q.retryFailed(m, failed, wait, hold, earlier)
		}
	})
}

// isMarkerNotNeeded reports whether an error means that the marker isn't needed: the partition is gone, or a later
// epoch of the producer was written there. A later epoch can only be written after the transaction has ended.
func isMarkerNotNeeded(err error) bool {
	return errors.Is(err, ErrMarkerNotNeeded) || errors.Is(err, storage.ErrInvalidProducerEpoch)
}

// report notifies the shard of the partitions whose markers are written, and of those where the next transaction has
// started.
func (q *markerQueue) report(m Markers, done, started []TopicPartition) {
	if len(done)+len(started) == 0 {
		return
	}
	// A shard that was unloaded doesn't need the report: the next coordinator writes the markers again.
	_ = q.s.runtime.DoLoaded(m.Shard, func(s *Shard, out *coord.Output) {
		if len(started) > 0 {
			s.onNextTxnStarted(out, m.ID, m.Decision, started)
		}
		if len(done) > 0 {
			s.onMarkersWritten(out, m.ID, m.Decision, done)
		}
	})
	if m.Lazy && !q.s.MarkersCommitted(m.ProducerID, done) {
		q.syncLater(m, done)
	}
}

// writtenMarker is the position of a marker.
type writtenMarker struct {
	tp     TopicPartition
	offset int64
}

// syncLater schedules an fsync of lazy markers, unless a later append flushes them first. When the delay expires,
// partitions with a newer marker from the same producer are skipped. The newer marker has its own delay, and flushing
// it early could delay the next transaction's records.
func (q *markerQueue) syncLater(m Markers, written []TopicPartition) {
	own := q.s.deps.Own
	var read, unread []writtenMarker
	for _, tp := range written {
		marker := writtenMarker{tp, own.LastMarker(tp, m.ProducerID)}
		if own.HasReaders(tp) {
			read = append(read, marker)
		} else {
			unread = append(unread, marker)
		}
	}
	after := func(delay time.Duration, markers []writtenMarker) {
		if len(markers) == 0 {
			return
		}
		q.retries.After(q.s.deps.Host, delay, func(bool) {
			for _, w := range markers {
				if own.LastMarker(w.tp, m.ProducerID) == w.offset {
					own.AwaitCommitted(w.tp, m.ProducerID, func(error) {})
				}
			}
		})
	}
	after(lazyMarkerSyncDelay, read)
	after(offsetsMarkerSyncDelay, unread)
}

// await notifies the shard once all markers are committed. If some can't be committed, it notifies the shard after a
// backoff, and the shard starts waiting again.
func (q *markerQueue) await(m Markers) {
	var mu sync.Mutex
	left, failed := len(m.Partitions), false
	notify := func(bool) {
		_ = q.s.runtime.DoLoaded(m.Shard, func(s *Shard, out *coord.Output) { s.onMarkersCommitted(out, m.ID, m.Decision) })
	}
	for _, tp := range m.Partitions {
		q.s.deps.Own.AwaitCommitted(tp, m.ProducerID, func(err error) {
			mu.Lock()
			left--
			failed = failed || err != nil
			last, wait := left == 0, failed
			mu.Unlock()
			switch {
			case last && wait:
				q.retries.After(q.s.deps.Host, markerRetryMax, notify)
			case last:
				notify(false)
			}
		})
	}
}

// retryFailed retries the markers that could not be written.
func (q *markerQueue) retryFailed(m Markers, failed []failedMarker, wait time.Duration, hold clock.Hold,
	failures *markerFailures) {
	if len(failed) == 0 || wait == markerRetryMax { // don't block the test clock while a partition stays offline
		hold.Release()
		hold = clock.Hold{}
	}
	if len(failed) == 0 {
		return
	}

	if failures == nil {
		failures = &markerFailures{sinceMillis: q.s.deps.Host.RealMillis()}
	}
	m.Partitions = make([]TopicPartition, len(failed))
	for i, f := range failed {
		m.Partitions[i] = f.tp
		if errors.Is(f.err, storage.ErrCoordinatorFenced) {
			q.s.raiseEpoch(f.tp, m, func(err error) { failures.raiseErr.Store(&err) })
		}
	}
	q.warnIfStuck(m, failed[0], failures)

	q.retries.After(q.s.deps.Host, wait, func(closed bool) {
		if closed {
			hold.Release()
			return
		}
		waiting := false
		_ = q.s.runtime.DoLoaded(m.Shard, func(s *Shard, _ *coord.Output) { waiting = s.awaitsMarkers(m.ID, m.Decision) })
		if waiting {
			q.attempt(m, min(2*wait, markerRetryMax), hold, failures)
		} else {
			hold.Release()
		}
	})
}

// warnIfStuck logs one warning for a decision whose markers have failed for markerWarningDelay. m has the partitions
// that still lack their markers, and first is one of them.
func (q *markerQueue) warnIfStuck(m Markers, first failedMarker, failures *markerFailures) {
	if failures.warned || q.s.deps.Host.RealMillis()-failures.sinceMillis < markerWarningDelay.Milliseconds() {
		return
	}
	failures.warned = true
	err := first.err
	if raiseErr := failures.raiseErr.Load(); raiseErr != nil && errors.Is(err, storage.ErrCoordinatorFenced) {
		err = fmt.Errorf("%w; %w", err, *raiseErr)
	}
	q.s.log.Warn("a transaction marker cannot be written, which blocks read_committed consumers; still retrying",
		"transactional_id", m.ID, "partition", first.tp.String(), "partitions", len(m.Partitions), "error", err)
}
