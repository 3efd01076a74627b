package storage

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// stateRebuild derives the producer state and the transaction indexes from all batches again, once a log with stale
// segments (integrity.staleState) has no damage left.
type stateRebuild struct {
	log       *Log
	now       int64
	producers *producerState
	aborted   map[*segment][]AbortedTxn
	// epochs are the leader epochs of the batches that the log's own epochs don't reach back to.
	epochs []epochEntry
}

// hasStaleState reports whether a rebuild can improve the state that s has contributed. It can't for skipped holes.
func hasStaleState(s *segment) bool { return s.integrity().staleState && !s.log.integrity.onlyLost(s) }

// MayMissBatchesOf reports whether the producer state can't tell if a client's batch is a duplicate or in sequence,
// because its producer's latest batches may lie in damaged segments. A batch that starts a sequence doesn't count, so
// that a new producer can write to a log that nobody repairs.
func (l *Log) MayMissBatchesOf(h *batch.Header) bool {
	if !l.integrity.everDamaged.Load() || !h.HasProducerID() || h.BaseSequence <= 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.segments.current()
	from := v.start
	p := l.producers.producers[h.ProducerID]
	if l.checkOriginal(v, p, h) != nil {
		return false // the batch is known, and the append rejects it
	}
	if p != nil {
		for _, known := range p.batches {
			if known.firstSequence() <= h.BaseSequence {
				from = max(from, known.lastOffset)
			}
		}
	}
	return slices.ContainsFunc(v.segments[v.floor(from):len(v.segments)-1], hasStaleState)
}

// confirmDuplicate returns an error if the log has another batch where the producer state has that of a client, which
// would then be acknowledged but never written. The snapshot may be another log's, so the state is rebuilt. The caller
// holds mu.
func (l *Log) confirmDuplicate(v *view, h *batch.Header, lastOffset int64) error {
	held.Check(&l.mu)
	if lastOffset < v.start || l.manifest.Disabled() {
		return nil
	}

	// A batch that is compacted away contradicts nothing.
	stored, found, err := v.headerAt(lastOffset)
	if err != nil {
		return err
	}
	sameBatch := stored.ProducerID == h.ProducerID && stored.BaseSequence == h.BaseSequence
	contradicted := lastOffset >= v.leo || (found && !sameBatch)
	if !contradicted {
		return nil
	}

	i := v.floor(lastOffset)
	if !v.segments[i].integrity().staleState {
		l.logger.Error("the producer state contradicts the log; rebuilding it", "partition", l.name, "offset", lastOffset)
		v.segments[i].markStaleState()
	}
	return fmt.Errorf("%w: the producer state of %v contradicts offset %d", ErrDamaged, l.tp, lastOffset)
}

// newStateRebuild starts a rebuild at the first segment. The caller holds mu.
func (l *Log) newStateRebuild(now int64) *stateRebuild {
	held.Check(&l.mu)
	p := &producerState{tp: l.tp, maxProducers: l.producers.maxProducers, expiryMillis: l.producers.expiryMillis}
	base := l.segments.current().segments[0].base
	if !l.readSnapshotInto(p, base, now) {
		p.reset(base)
	}
	return &stateRebuild{log: l, now: now, producers: p, aborted: map[*segment][]AbortedTxn{}}
}

// replay applies the batches of v that the rebuild hasn't seen yet. It needs no lock.
func (r *stateRebuild) replay(v *view) error {
	if err := r.collectEpochs(v, r.producers.end); err != nil {
		return err
	}
	for _, s := range v.segments[v.floor(r.producers.end):] {
		s.markReplayed() // damage that is found later makes this state stale again
	}
	err := replayInto(r.log, r.producers, v, r.now, func(s *segment, t AbortedTxn) {
		r.aborted[s] = append(r.aborted[s], t)
	})
	r.producers.end = v.leo
	return err
}

// collectEpochs reads the leader epochs of the batches from an offset on, as far as the log has none for them. A log
// that had lost all its batches has no later epoch, before which a repair could restore them.
func (r *stateRebuild) collectEpochs(v *view, from int64) error {
	l := r.log
	from = max(from, v.start)
	for i := v.floor(from); i < len(v.segments) && l.epochs.epochAt(max(from, v.segments[i].base)) < 0; i++ {
		err := v.walkSegment(i, from, func(w *walker) error {
			h, n := &w.header, len(r.epochs)
			if h.LeaderEpoch >= 0 && (n == 0 || h.LeaderEpoch > r.epochs[n-1].epoch) {
				r.epochs = append(r.epochs, epochEntry{epoch: h.LeaderEpoch, start: max(h.BaseOffset, v.start)})
			}
			return nil
		})
		if err != nil && !isBadData(err) { // the replay reports a bad batch
			return err
		}
	}
	return nil
}

// replayClosed is like replay, for the closed segments.
func (r *stateRebuild) replayClosed(v *view) error {
	n := len(v.segments) - 1
	if n == 0 {
		return nil
	}
	return r.replay(&view{segments: v.segments[:n], start: v.start, leo: v.active().base, size: v.sizeOf(n - 1)})
}

// install replays the rest of the log, and durably replaces the log's state. The segments stay marked if it fails. The
// caller holds mu.
func (r *stateRebuild) install() error {
	l := r.log
	held.Check(&l.mu)
	v := l.segments.current()
	first := slices.IndexFunc(v.segments, hasStaleState)
	if first < 0 {
		return nil
	}
	if err := r.replayClosed(v); err != nil {
		return err
	}
	r.producers.keepLostBatches(&l.producers, l.integrity.Lost(), r.now)
	snapshot := r.producers.encode()
	if err := r.replay(v); err != nil {
		return err
	}
	l.epochs.prepend(r.epochs)
	for _, s := range v.segments {
		if stored, err := s.readTxns(); err == nil && len(s.txns.tail) == 0 && slices.Equal(stored, r.aborted[s]) {
			s.setTxnChecksum(stored)
			s.setKnownTxns(stored)
			continue
		}
		l.hasAborted.Store(true)
		if err := s.replaceTxns(r.aborted[s]); err != nil {
			return err
		}
	}
	if err := l.producers.dropSnapshotsAbove(l.fs, l.dir, v.segments[first].base); err != nil {
		return err
	}
	if base := v.active().base; base > v.segments[first].base {
		if err := vfs.WriteFile(l.fs, l.dir+"/"+offsetFile(base, suffixSnapshot), snapshot, true); err != nil {
			return err
		}
		l.producers.snapshots = append(l.producers.snapshots, base)
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	if err := l.truncateProducers(v, r.now); err != nil {
		return l.failStop("reloading the producer state", err)
	}
	for _, s := range v.segments {
		s.setStaleState(l.integrity.onlyLost(s)) // its batches may still come back
	}
	l.manifest.MarkChanged()
	return nil
}

// RebuildAbortedTxns derives all transaction indexes from the batches again. It is for a log that was opened without
// the manifest, which has their checksums. A log with an invalid batch keeps its indexes.
func (l *Log) RebuildAbortedTxns(now int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	active := l.segments.current().active()
	active.setStaleState(true)
	defer active.setStaleState(false)
	if err := l.newStateRebuild(now).install(); !isInvalidBatch(err) {
		return err
	}
	return nil
}
