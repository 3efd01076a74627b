package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/dirs"
)

// logWriter writes one partition of a restore.
type logWriter struct {
	log *storage.Log
	// now is the current time. timestamp is the timestamp for the batches that the restore adds.
	now, timestamp int64
	// start is the partition's first offset. started is set once a batch has been appended.
	start   int64
	started bool
	// open holds the epochs of the producers that have an open transaction, by producer ID.
	open map[int64]int16
	// coordinatorEpochs holds the coordinator epoch of each producer's last marker.
	coordinatorEpochs map[int64]int32
	// holes is the result of findLostMarkers.
	holes map[int64]*holeMarkers
	// offsets finds the committed offsets that need a correction. It is nil unless the partition belongs to
	// __consumer_offsets.
	offsets *offsetCorrector
}

func (r *restorer) writeLog(ctx context.Context, manager *dirs.Manager, p *partition) error {
	tp := p.TopicPartition()
	cfg := metadata.LogConfig(r.image.Layers(r.Static, r.NodeID, p.Topic))
	// No periodic flushes are needed: closing the log syncs it.
	cfg.FlushMessages = storage.DefaultLogConfig().FlushMessages
	l, err := manager.Open(tp, storage.TopicID(r.image.Topic(p.Topic).ID), cfg)
	if err != nil || p.Topic == metadata.TransactionStateTopic {
		return err
	}
	w := &logWriter{log: l, now: r.env.now().UnixMilli(), timestamp: r.plan.millis, start: p.Start,
		open: map[int64]int16{}, coordinatorEpochs: map[int64]int32{}}
	if p.Topic == metadata.ConsumerOffsetsTopic {
		w.offsets = newOffsetCorrector(r.plan.ends, r.plan.omitted)
	}
	end := r.plan.ends[tp]
	if w.holes, err = r.findLostMarkers(ctx, p); err != nil {
		return err
	}
	var appendErr error
	err = r.runScan(ctx, &scan{chunks: r.plan.chunks(p), visit: func(h batch.Header, b []byte) bool {
		r.Meter.Add(int64(len(b)))
		if h.NextOffset() <= p.Start || h.NextOffset() > end || r.plan.joins[tp].omits(h) {
			return true
		}
		if r.plan.revoked[position{tp, h.BaseOffset}] {
			b = toAbortMarker(h, b)
		}
		appendErr = w.appendAndFill(h, b)
		return appendErr == nil
	}})
	if err = cmp.Or(err, appendErr); err != nil {
		return err
	}
	commits := func(id int64, epoch int16) bool { return r.plan.commits(tp, id, epoch) }
	if m := r.plan.merges[tp]; m != nil {
		if commits, err = m.appendTo(ctx, w); err != nil {
			return err
		}
	}
	if !w.started && end > 0 {
		if err := l.Reset(end); err != nil {
			return err
		}
	}
	if err := w.finish(commits); err != nil {
		return err
	}
	if tp == r.schemasPartition() {
		if err := w.addSchemas(r.schemas); err != nil {
			return err
		}
	}
	l.SetHighWatermark(l.LogEndOffset())
	if start := min(p.Start, l.LogEndOffset()); start > l.LogStartOffset() {
		return l.AdvanceLogStart(start)
	}
	return nil
}

// append appends a batch unchanged. Appending one batch at a time produces the same segments and indexes as on a
// leader.
func (w *logWriter) append(h batch.Header, b []byte) error {
	if !w.started && h.BaseOffset > 0 {
		if err := w.log.Reset(min(h.BaseOffset, w.start)); err != nil {
			return err
		}
	}
	w.started = true
	if _, err := w.log.AppendAsFollower(w.now, b); err != nil {
		return err
	}
	if h.IsControl() {
		delete(w.open, h.ProducerID)
		_, epoch := readMarker(h, b)
		w.coordinatorEpochs[h.ProducerID] = max(epoch, 0)
	} else if h.IsTransactional() {
		w.open[h.ProducerID] = h.ProducerEpoch
	}
	if w.offsets != nil {
		return w.offsets.replay(h, b)
	}
	return nil
}

// add appends a batch that is not from the backup, such as a transaction marker, at the log end offset.
func (w *logWriter) add(b []byte) error {
	batch.SetBaseOffset(b, w.log.LogEndOffset())
	batch.SetLeaderEpoch(b, max(w.log.LatestEpoch(), 0))
	h, err := batch.ParseHeader(b)
	if err != nil {
		return err
	}
	return w.append(h, b)
}

// addMarker ends a producer's transaction.
func (w *logWriter) addMarker(p producer, commits bool, millis int64) error {
	kind := batch.ControlAbort
	if commits {
		kind = batch.ControlCommit
	}
	return w.add(batch.EndTxnMarker(millis, p.id, p.epoch, kind, w.coordinatorEpochs[p.id]))
}

// finish ends the open transactions, and corrects committed offsets.
func (w *logWriter) finish(commits func(producerID int64, epoch int16) bool) error {
	for _, id := range slices.Sorted(maps.Keys(w.open)) {
		if err := w.addMarker(producer{id, w.open[id]}, commits(id, w.open[id]), w.timestamp); err != nil {
			return err
		}
	}
	if w.offsets == nil {
		return nil
	}
	for _, b := range w.offsets.corrections(w.timestamp) {
		if err := w.add(b); err != nil {
			return err
		}
	}
	return nil
}
