package tier

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/parallel"
	"github.com/kbroker/kbroker/storage"
)

// A new replica doesn't fetch the records that are in the store, so a reassignment can remove their last local copies.
// The controller therefore leaves its last step to the leader, which first checks the objects of those records.

// leavingOffsets returns the offsets that only the replicas which are being removed have on disk. starts includes the
// leader. It returns false until the log start offsets of all replicas are known that are in sync, or leave a
// running broker. Another one that has never fetched from this leader doesn't count, because a dead broker must be
// removable.
func leavingOffsets(
	removing []int32, starts []replica.FollowerStart, running func(broker int32) bool,
) (leaving storage.OffsetRange, known bool) {
	leaving = storage.OffsetRange{Start: math.MaxInt64, End: math.MaxInt64}
	for _, r := range starts {
		leaves := slices.Contains(removing, r.ID)
		switch {
		case !leaves && !r.InSync: // it may never return, so its records don't count
		case r.Offset < 0 && (r.InSync || running(r.ID)):
			return leaving, false
		case r.Offset < 0:
		case leaves:
			leaving.Start = min(leaving.Start, r.Offset)
		default:
			leaving.End = min(leaving.End, r.Offset)
		}
	}
	return leaving, true
}

// overlapping returns the segments that have offsets in a range.
func overlapping(remote *metadata.RemoteLog, offsets storage.OffsetRange) []metadata.RemoteSegment {
	segments := remote.From(offsets.Start)
	for i, s := range segments {
		if max(s.Base, offsets.Start) >= offsets.End {
			return segments[:i]
		}
	}
	return segments
}

// awaitsThisLeader reports whether this broker has to complete a partition's reassignment.
func (rl *releaser) awaitsThisLeader(info *metadata.PartitionInfo) bool {
	return info != nil && info.Leader == rl.node.NodeID() && info.Remote != nil && info.ReadyToRemoveReplicas()
}

// reassignmentLoop completes reassignments until ctx is done.
func (rl *releaser) reassignmentLoop(ctx context.Context) {
	for {
		var retry <-chan time.Time
		if rl.completeReassignments(ctx) {
			retry = time.After(min(rl.interval, retryInterval))
		}
		select {
		case <-ctx.Done():
			return
		case <-rl.reassigned:
		case <-retry:
		}
	}
}

// completeReassignments tries to complete the reassignments that wait for this broker, and reports whether there were
// any. It includes partitions whose tiering was disabled while they waited.
func (rl *releaser) completeReassignments(ctx context.Context) bool {
	img := rl.node.Image()
	var waiting []*replica.Partition
	rl.node.Partitions(func(p *replica.Partition) bool {
		if rl.awaitsThisLeader(img.Partition(p.Name().Topic, p.Name().Partition)) {
			waiting = append(waiting, p)
		}
		return true
	})
	_ = parallel.ForEach(ctx, min(rl.parallelism, maxChecks), len(waiting), func(_ context.Context, i int) error {
		_ = rl.completeReassignment(ctx, waiting[i]) // it is retried, and Status reports the store's errors
		return nil
	})
	return len(waiting) > 0
}

func (rl *releaser) completeReassignment(ctx context.Context, p *replica.Partition) error {
	l, err := p.Log()
	if err != nil {
		return err
	}
	img := rl.node.Image()
	info := img.Partition(p.Name().Topic, p.Name().Partition)
	if !rl.awaitsThisLeader(info) || img.HoldsReplicas(img.Topic(p.Name().Topic)) {
		return nil
	}
	own := replica.FollowerStart{ID: info.Leader, Offset: l.LogStartOffset(), InSync: true}
	starts := append(p.FollowerStarts(), own)
	leaving, known := leavingOffsets(info.Removing, starts, func(id int32) bool {
		b := img.Broker(id)
		return b != nil && b.Active()
	})
	if !known || len(starts) < len(info.ISR) {
		return nil
	}
	if info.Remote.Active() && max(leaving.Start, info.Remote.Next()) < leaving.End {
		return nil // only the leaving replicas have these records, until one of them has copied them
	}
	segments := overlapping(info.Remote, leaving)
	mayReturn := func(r replica.FollowerStart) bool {
		return r.Offset < 0 && slices.Contains(info.Removing, r.ID) && img.Broker(r.ID) != nil
	}
	if slices.ContainsFunc(starts, mayReturn) {
		segments = slices.Concat(badBelow(img, p, info, leaving.End), segments)
	}
	if len(segments) > 0 {
		if err := rl.identity.confirmUnlessRecent(ctx); err != nil {
			return err
		}
		if err := rl.checker.requireIntact(ctx, p, segments...); err != nil {
			rl.checker.saveBadRecord(ctx) // for the next leader
			return err
		}
	}
	return rl.do(ctx, metadata.CompleteTieredReassignment{
		RemoteLogChange: changeOf(p, info.LeaderEpoch),
		PartitionEpoch:  info.PartitionEpoch,
	})
}

// badBelow returns the segments below an offset whose objects a replica has found bad. A broker that is down may have
// their last copy.
func badBelow(
	img *metadata.Image, p *replica.Partition, info *metadata.PartitionInfo, end int64,
) (segments []metadata.RemoteSegment) {
	var keys []metadata.RemoteKey
	for _, s := range overlapping(info.Remote, storage.OffsetRange{End: end}) {
		keys = append(keys, remoteKey(p, s))
	}
	losses := indexLosses(img)
	for _, k := range recordedBad(img, info.Replicas, keys) {
		if len(losses.of(k)) == 0 {
			segments = append(segments, k.Segment)
		}
	}
	return segments
}
