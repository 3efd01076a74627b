package tier

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
)

// kbroker tier accept-loss records a metadata.Loss for each missing object, and for the corrupt blocks of others. That
// confirms the store, so a replica that has the records uploads the object again. If no in-sync replica has them, the
// leader marks the loss as acknowledged, and only then do reads skip it. A check that finds the object intact removes
// the loss.

// objectLosses returns the recorded losses of a partition's objects, by key.
func objectLosses(img *metadata.Image, id partitionID) map[string][]metadata.Loss {
	byKey := map[string][]metadata.Loss{}
	for _, l := range img.Losses(id.topic, id.partition) {
		if l.Object != "" {
			byKey[l.Object] = append(byKey[l.Object], l)
		}
	}
	return byKey
}

// lossIndex looks up the losses of many objects.
type lossIndex struct {
	img         *metadata.Image
	byPartition map[partitionID]map[string][]metadata.Loss
}

func indexLosses(img *metadata.Image) lossIndex {
	return lossIndex{img, map[partitionID]map[string][]metadata.Loss{}}
}

func (x lossIndex) of(k metadata.RemoteKey) []metadata.Loss {
	id := partitionID{k.Topic, k.Partition}
	if x.byPartition[id] == nil {
		x.byPartition[id] = objectLosses(x.img, id)
	}
	if len(x.byPartition[id]) == 0 {
		return nil
	}
	return x.byPartition[id][keyOf(x.img.RemoteStoreID(), k)]
}

// covering returns the recorded loss that includes some offsets of an object.
func (x lossIndex) covering(k metadata.RemoteKey, offsets storage.OffsetRange) (_ metadata.Loss, found bool) {
	for _, l := range x.of(k) {
		if l.Start <= offsets.Start && offsets.End <= l.End {
			return l, true
		}
	}
	return metadata.Loss{}, false
}

func isPending(l metadata.Loss) bool { return !l.Acknowledged }

// unaccepted returns the missing objects whose loss no operator has accepted.
func unaccepted(img *metadata.Image, missing []metadata.RemoteKey) []metadata.RemoteKey {
	losses := indexLosses(img)
	return slices.DeleteFunc(slices.Clone(missing), func(k metadata.RemoteKey) bool {
		_, found := losses.covering(k, k.Segment.Offsets())
		return found
	})
}

// unsettled returns the missing objects that still need attention: reads fail there, or this broker keeps their
// records.
func (e *env) unsettled(missing []metadata.RemoteKey) []metadata.RemoteKey {
	if len(missing) == 0 {
		return nil
	}
	losses, local := indexLosses(e.node.Image()), setOf(e.locallyHeld())
	return slices.DeleteFunc(slices.Clone(missing), func(k metadata.RemoteKey) bool {
		l, _ := losses.covering(k, k.Segment.Offsets())
		return l.Acknowledged && !local[k]
	})
}

// lostOffsets returns the offsets of a bad object that can't be read. If only its producer state is corrupt, that is an
// empty range.
func (ck *checker) lostOffsets(ctx context.Context, k metadata.RemoteKey) (lost []storage.OffsetRange, _ error) {
	r, id := &recovery{store: ck.cfg.Store, storeID: ck.node.Image().RemoteStoreID()}, partitionID{k.Topic, k.Partition}
	footer, err := r.readFooter(ctx, id, k.Segment)
	if err != nil && !isMissingOrCorrupt(err) {
		return nil, err
	}
	if err != nil || footer.Bytes != k.Segment.Bytes || footer.MaxTimestamp != k.Segment.MaxTimestamp {
		return []storage.OffsetRange{k.Segment.Offsets()}, nil
	}
	for sum := range footer.Sums() {
		switch _, err := r.readBatches(ctx, id, k.Segment, sum.Offsets.Start, (*object.Footer).BlockAt); {
		case isMissingOrCorrupt(err):
			lost = append(lost, sum.Offsets)
		case err != nil:
			return nil, err
		}
	}
	if len(lost) == 0 {
		lost = append(lost, storage.OffsetRange{Start: k.Segment.End, End: k.Segment.End})
	}
	return lost, nil
}

// isSettled reports whether reads skip all that a bad object lacks, and the replica p, if any, has none of its records.
func (ck *checker) isSettled(ctx context.Context, p *replica.Partition, k metadata.RemoteKey) bool {
	losses := indexLosses(ck.node.Image())
	keepsRecords := p != nil && isOpenTiered(p) && p.OpenedLog().LogStartOffset() < k.Segment.End
	if keepsRecords || len(losses.of(k)) == 0 {
		return false
	}
	lost, err := ck.lostOffsets(ctx, k)
	return err == nil && !slices.ContainsFunc(lost, func(offsets storage.OffsetRange) bool {
		l, _ := losses.covering(k, offsets)
		return !l.Acknowledged
	})
}

// removeLosses makes an intact object readable again.
func (ck *checker) removeLosses(ctx context.Context, k metadata.RemoteKey) error {
	losses := indexLosses(ck.node.Image()).of(k)
	if len(losses) == 0 {
		return nil
	}
	return ck.do(ctx, metadata.ChangeLosses{TopicID: k.Topic, Partition: k.Partition, Remove: losses})
}

// lossLoop reviews the losses after each operator's command and once per task interval, until ctx is done.
func (up *uploader) lossLoop(ctx context.Context) {
	for awaitSignal(ctx, up.lossesChanged, up.interval) {
		up.reviewLosses(ctx)
	}
}

// reviewLosses does this broker's part for the recorded losses of objects. What fails is repeated by the next call.
func (up *uploader) reviewLosses(ctx context.Context) {
	changed := false
	up.eachTiered(func(p *replica.Partition) bool {
		changed = up.reviewLossesOf(ctx, p) || changed
		return ctx.Err() == nil
	})
	if changed {
		_ = up.announce(ctx) // otherwise, brokers notice at their next listing
	}
}

func (up *uploader) reviewLossesOf(ctx context.Context, p *replica.Partition) (changed bool) {
	img := up.node.Image()
	op := metadata.ChangeLosses{TopicID: p.TopicID(), Partition: p.Name().Partition}
	losses := objectLosses(img, partitionID{op.TopicID, op.Partition})
	if len(losses) == 0 {
		return false
	}
	before, leads := p.TieredLeader() // only a leader knows what the followers have
	for _, key := range slices.Sorted(maps.Keys(losses)) {
		k, listed := lostObject(img, losses[key][0])
		mayHave := func(f replica.FollowerStart) bool {
			return f.InSync && f.Offset <= k.Segment.Base && k.Segment.Origin == ""
		}
		switch {
		case !listed:
			op.Remove = append(op.Remove, losses[key]...)
		case hasRecordsOf(p, k.Segment):
			changed = up.replaceLost(ctx, p, k) || changed
		case !slices.ContainsFunc(p.FollowerStarts(), mayHave):
			for _, l := range losses[key] {
				if !l.Acknowledged {
					l.Acknowledged = true
					op.Add = append(op.Add, l)
				}
			}
		}
	}
	if len(op.Add)+len(op.Remove) == 0 {
		return changed
	}
	acknowledged := leads && unchanged(p, before) && up.do(ctx, op) == nil && len(op.Add) > 0
	return changed || acknowledged
}

// lostObject returns the object of a loss, if img still lists it.
func lostObject(img *metadata.Image, l metadata.Loss) (_ metadata.RemoteKey, listed bool) {
	k := metadata.RemoteKey{Topic: l.TopicID, Partition: l.Partition}
	if p := partitionOf(img, k); p != nil && len(p.Remote.From(l.End-1)) > 0 {
		k.Segment = p.Remote.From(l.End - 1)[0]
	}
	return k, keyOf(img.RemoteStoreID(), k) == l.Object
}

// replaceLost uploads an object again unless it is back, and reports whether it is intact now.
func (up *uploader) replaceLost(ctx context.Context, p *replica.Partition, k metadata.RemoteKey) bool {
	storeID, err := up.identity.verify(ctx)
	if err == nil {
		err = up.checker.requireIntact(ctx, p, k.Segment)
	}
	if !errors.Is(err, ErrUnreadable) {
		return err == nil
	}
	key := keyOf(storeID, k)
	hasProducers, err := up.replace(ctx, p, k.Segment)
	if err != nil {
		up.log.Warn("cannot replace a lost object with the local records", "object", key, "error", err)
		return false
	}
	up.log.Info("replaced a lost object with the local records", "object", key, "producer_state", hasProducers)
	return true
}
