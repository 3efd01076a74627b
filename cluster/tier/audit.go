package tier

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"path"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// An upload that a leader commits turns all other objects of the same version into garbage. The metadata can't tell
// whether such an object was never committed, or whether its commit was rolled back and it now holds the only copy of
// its records. So before its first upload, a leader lists its partition's directory, and proceeds only if its own log
// has the records of every unlisted object.

// leadership is what this broker knows about a partition in one leader epoch. uploader.mu guards it.
type leadership struct {
	epoch   int32
	audited bool
	// described is set once the store is known to describe the topic as tiered.
	described bool
}

func (up *uploader) leadership(p *replica.Partition, epoch int32) leadership {
	up.mu.Lock()
	defer up.mu.Unlock()
	if l := up.leaderships[p]; l.epoch == epoch {
		return l
	}
	return leadership{epoch: epoch}
}

func (up *uploader) updateLeadership(p *replica.Partition, epoch int32, update func(*leadership)) {
	up.mu.Lock()
	defer up.mu.Unlock()
	l := up.leaderships[p]
	if l.epoch != epoch {
		l = leadership{epoch: epoch}
	}
	update(&l)
	up.leaderships[p] = l
}

// leaderFoundUnexplained reports whether the audit of a partition has failed with ErrUnexplained.
func (up *uploader) leaderFoundUnexplained() bool {
	up.mu.Lock()
	defer up.mu.Unlock()
	for _, c := range up.copiers {
		if errors.Is(c.err, ErrUnexplained) {
			return true
		}
	}
	return false
}

// audit returns ErrUnexplained if the partition's directory has unlisted objects with records that the leader lacks.
func (up *uploader) audit(ctx context.Context, storeID string, p *replica.Partition, v replica.LeaderView) error {
	if up.leadership(p, v.LeaderEpoch).audited {
		return nil
	}
	_ = up.ownership.checkRollback(ctx) // so that retention doesn't depend on the store later; expire tries again
	dir := metadata.RemoteDir(storeID, p.TopicID(), p.Name().Partition)
	objects, err := list(ctx, up.cfg.Store, dir)
	if err == nil && len(objects) == 0 { // believe an empty listing only from a store that is responding properly
		if err = up.identity.checkMarker(ctx, storeID); err == nil {
			objects, err = list(ctx, up.cfg.Store, dir)
		}
	}
	if err == nil {
		err = up.node.CatchUp(ctx)
	}
	if err != nil {
		return err
	}
	img := up.node.Image()
	var unexplained []metadata.RemoteKey
	for _, o := range objects {
		o.Name = path.Join(dir[len(storeID)+1:], o.Name)
		k, ok := storedSegment(storeID, o)
		if !ok {
			continue
		}
		switch explained, err := up.explains(ctx, img, v.Log, k); {
		case err != nil:
			return err
		case !explained:
			unexplained = append(unexplained, k)
		}
	}
	if !unchanged(p, v) {
		return errSuperseded
	}
	if len(unexplained) > 0 {
		return unexplainedError(storeID, unexplained)
	}
	up.updateLeadership(p, v.LeaderEpoch, func(l *leadership) { l.audited = true })
	return nil
}

// unchanged reports whether this broker still has the leader epoch and the remote log version of v.
func unchanged(p *replica.Partition, v replica.LeaderView) bool {
	now, ok := p.TieredLeader()
	return ok && now.LeaderEpoch == v.LeaderEpoch && now.Remote.Version == v.Remote.Version
}

// explains reports whether the metadata accounts for an object, or the leader's log has all of its records and
// their outcomes.
func (up *uploader) explains(
	ctx context.Context, img *metadata.Image, l *storage.Log, k metadata.RemoteKey,
) (bool, error) {
	state := classify(img, k)
	if state != objectUndecided {
		return state != objectUnexplained, nil
	}
	remote, s := partitionOf(img, k).Remote, k.Segment
	if s.Version < remote.Version {
		return true, nil // it fills a gap, and is kept
	}
	if max(s.Base, remote.Next()) < l.LogStartOffset() || s.End > l.LogEndOffset() {
		return false, nil
	}
	r := &recovery{store: up.cfg.Store, storeID: img.RemoteStoreID()}
	id := partitionID{topic: k.Topic, partition: k.Partition}
	if s.End <= l.LogStartOffset() { // only the remote log still has these offsets
		conflicts, err := r.conflicts(ctx, id, remote, s)
		return !conflicts, err
	}
	if slices.ContainsFunc(l.Producers(), func(p storage.ProducerInfo) bool { return openAt(p, s.End-1) }) {
		return false, nil // only the object knows how that transaction has ended
	}
	same, err := r.sameHistory(ctx, id, s, l, s.End-1)
	if same && err == nil {
		same, err = r.survivedCompaction(ctx, id, l, s)
	}
	if isMissingOrCorrupt(err) { // its upload has failed, or its uploader has deleted it
		return true, nil
	}
	return same, err
}

// sameHistory reports whether an object and a log have the same records up to an offset, with the same outcomes.
func (r *recovery) sameHistory(
	ctx context.Context, id partitionID, s metadata.RemoteSegment, l *storage.Log, offset int64,
) (bool, error) {
	footer, err := r.readFooter(ctx, id, s)
	if err != nil {
		return false, err
	}
	same, err := r.sameBatch(ctx, id, s, l, offset)
	if errors.Is(err, object.ErrCorrupt) && hasBlock(l, footer.SumAt(offset)) {
		same, err = true, nil
	}
	if err != nil || !same {
		return false, err
	}
	producers := l.Producers() // first, so that a transaction that is aborted meanwhile doesn't look committed
	aborted, err := l.AbortedTxns(offset, offset+1)
	return sameOutcomes(offset, footer.Aborted, aborted, producers), err
}

// survivedCompaction reports whether the compacted part of a local log still has all that the objects have there.
// Otherwise it would hide their records from reads, or replace them when it is uploaded.
func (r *recovery) survivedCompaction(
	ctx context.Context, id partitionID, local *storage.Log, segments ...metadata.RemoteSegment,
) (bool, error) {
	compacted := storage.OffsetRange{Start: local.LogStartOffset(), End: local.KnownCompactedBelow()}
	for _, s := range overlapping(&metadata.RemoteLog{Segments: segments}, compacted) {
		footer, err := r.readFooter(ctx, id, s)
		if err != nil {
			return false, err
		}
		for offset := max(s.Base, compacted.Start); offset < min(s.End, compacted.End); {
			sum := footer.SumAt(offset)
			if sum.Offsets.End <= offset { // the object ends with a gap
				break
			}
			if !hasBlock(local, sum) {
				return false, nil
			}
			offset = sum.Offsets.End
		}
	}
	return true, nil
}

// hasBlock reports whether a log is known to have all the batches of a block.
func hasBlock(l *storage.Log, sum object.BlockSum) bool {
	var batches []byte
	for rest := sum.Offsets; int64(len(batches)) < sum.Bytes; {
		part, err := l.ReadIntact(rest, readBytes)
		if err != nil || len(part.Records) == 0 {
			return false
		}
		batches, rest.Start = append(batches, part.Records...), part.Covers.End
	}
	return sum.Matches(batches)
}

// sameOutcomes reports whether two histories that are equal up to an offset have ended the transactions that were open
// there in the same way. One that is still open in the local log contradicts nothing yet.
func sameOutcomes(offset int64, stored, local []storage.AbortedTxn, producers []storage.ProducerInfo) bool {
	aborted := func(txns []storage.AbortedTxn) map[int64]bool {
		ids := map[int64]bool{}
		for _, t := range txns {
			if t.FirstOffset <= offset && offset < t.LastOffset {
				ids[t.ProducerID] = true
			}
		}
		for _, p := range producers {
			if openAt(p, offset) {
				delete(ids, p.ProducerID)
			}
		}
		return ids
	}
	return maps.Equal(aborted(stored), aborted(local))
}

// openAt reports whether a producer has an open transaction that began at or before an offset.
func openAt(p storage.ProducerInfo, offset int64) bool {
	return p.CurrentTxnStartOffset >= 0 && p.CurrentTxnStartOffset <= offset
}

// sameBatch reports whether an object and a log have the same batch at an offset. If so, they have the same history up
// to there: a batch has its offset, leader epoch, timestamps and producer.
func (r *recovery) sameBatch(
	ctx context.Context, id partitionID, s metadata.RemoteSegment, l *storage.Log, offset int64,
) (bool, error) {
	stored, err := r.readBatches(ctx, id, s, offset, (*object.Footer).BatchAt)
	if err != nil {
		return false, err
	}
	records, err := l.Read(offset, l.LogEndOffset(), 1, true)
	if err != nil {
		return false, err
	}
	local, err := metadata.AppendRecords(nil, records)
	if err != nil {
		return false, err
	}
	if h, err := batch.ParseHeader(local); err == nil && h.BaseOffset >= s.End {
		local = nil // compaction has removed the last batches
	}
	return bytes.Equal(local, stored), nil
}
