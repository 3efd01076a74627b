package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/base/parallel"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

const (
	// maxStateLoads is how many replicas may download their producer state at the same time.
	maxStateLoads = 16
	// stateAttempts is how many times a missing or corrupt producer state is requested before it counts as lost.
	stateAttempts = 3
)

// logResetter restarts a replica's log at the end of the remote log.
type logResetter struct {
	*env
	identity *storeIdentity
	checker  *checker

	// stateLoads is a semaphore that limits concurrent downloads of producer state.
	stateLoads chan struct{}
	// elected signals that this broker may have been elected leader of a partition whose log must first be reset.
	elected chan struct{}
	failure failure
}

func (lr *logResetter) loadRemoteEnd(
	ctx context.Context, p *replica.Partition, atLeast int64,
) (*replica.RemoteEnd, error) {
	// The leader may have deleted local segments because of metadata that this node hasn't applied yet.
	catchUp, cancelCatchUp := context.WithTimeout(ctx, requestTimeout)
	defer cancelCatchUp()
	if err := lr.node.CatchUp(catchUp); err != nil && p.RemoteLog() != nil {
		return nil, err
	}
	if err := lr.checkBeforeReset(ctx, p); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	remote := p.RemoteLog()
	if remote.Empty() || remote.End < atLeast {
		return nil, nil //nolint:nilnil // the caller continues without the remote log
	}
	select {
	case lr.stateLoads <- struct{}{}:
		defer func() { <-lr.stateLoads }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	end, err := lr.loadEnd(ctx, p, remote.Segments[len(remote.Segments)-1])
	if err != nil {
		return nil, fmt.Errorf("loading the producer state at offset %d from tiered storage: %w", remote.End, err)
	}
	return end, nil
}

// checkBeforeReset checks the objects of which a replica has any offsets, if it has fallen behind the remote log and is
// about to drop its own. The other replicas may have deleted their copies long ago.
func (lr *logResetter) checkBeforeReset(ctx context.Context, p *replica.Partition) error {
	l := p.OpenedLog()
	remote := p.RemoteLog()
	if l == nil || remote.Empty() || l.LogEndOffset() >= remote.End {
		return nil
	}
	held := overlapping(remote, storage.OffsetRange{Start: max(l.LogStartOffset(), remote.Start), End: l.LogEndOffset()})
	if err := lr.checker.requireIntact(ctx, p, held...); err != nil {
		return fmt.Errorf("keeping the local log, which may have the last copy of records (kbroker tier accept-loss on "+
			"this broker uploads them again; if it can't, give them up by stopping the broker and moving the partition's "+
			"directory away): %w", err)
	}
	return nil
}

// loadEnd downloads the producer state and leader epochs at the end of a segment. If they are permanently lost, it
// returns an empty producer state, because the replica could otherwise never start.
func (lr *logResetter) loadEnd(ctx context.Context, p *replica.Partition, last metadata.RemoteSegment) (
	*replica.RemoteEnd, error,
) {
	key := last.Key(lr.node.Image().RemoteStoreID(), p.TopicID(), p.Name().Partition)
	lr.counts.stateRequests.Add(1)
	end, err := ReadRemoteEnd(ctx, lr.cfg.Store, key, last)
	if err == nil {
		return end, nil
	}
	lr.counts.stateErrors.Add(1)
	if !isMissingOrCorrupt(err) {
		return nil, err
	}
	if _, err := lr.identity.confirm(ctx); err != nil {
		return nil, err
	}
	lr.log.Error("the last remote segment is missing or corrupt; starting the replica without its producer state",
		"partition", p.Name().String(), "object", key, "error", err)
	return end, nil
}

// ReadRemoteEnd downloads what a replica needs to start its log after a segment. If the object is missing or corrupt,
// it returns the error together with a result that has no producer state.
func ReadRemoteEnd(
	ctx context.Context, store object.Store, key string, last metadata.RemoteSegment,
) (end *replica.RemoteEnd, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	end = &replica.RemoteEnd{Offset: last.End}
	for range stateAttempts {
		if err = readEnd(ctx, store, key, last, end); !isMissingOrCorrupt(err) {
			break
		}
	}
	if err != nil && !isMissingOrCorrupt(err) {
		return nil, err
	}
	if len(end.State.Epochs) == 0 && last.LastEpoch >= 0 {
		end.State.Epochs = []storage.EpochStart{{Epoch: last.LastEpoch, StartOffset: last.End - 1}}
	}
	return end, err
}

func readEnd(
	ctx context.Context, store object.Store, key string, s metadata.RemoteSegment, end *replica.RemoteEnd,
) error {
	footer, err := object.ReadFooter(ctx, store, key, s)
	if err != nil {
		return err
	}
	end.Aborted, end.AbortedKnown = footer.Aborted, true
	encoded, err := object.ReadState(ctx, store, key, s)
	if err == nil {
		end.State, err = decodeState(encoded)
	}
	return err
}

func isMissingOrCorrupt(err error) bool {
	return errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrRange) ||
		errors.Is(err, object.ErrCorrupt) || errors.Is(err, storage.ErrBadResumeState)
}

// resetLoop handles newly elected leaders whose local log conflicts with the remote log: it restarts their logs at
// the end of the remote log. It runs until ctx is done.
func (lr *logResetter) resetLoop(ctx context.Context) {
	for {
		var retry <-chan time.Time
		if lr.resetAll(ctx) {
			retry = time.After(min(lr.interval, retryInterval))
		}
		select {
		case <-ctx.Done():
			return
		case <-lr.elected:
		case <-retry:
		}
	}
}

func (lr *logResetter) behindTier() (behind []*replica.Partition) {
	lr.node.Partitions(func(p *replica.Partition) bool {
		if p.BehindTier() {
			behind = append(behind, p)
		}
		return true
	})
	return behind
}

// resetAll calls reset for the partitions that need it, and reports whether there were any.
func (lr *logResetter) resetAll(ctx context.Context) bool {
	behind := lr.behindTier()
	errs := make([]error, len(behind))
	_ = parallel.ForEach(ctx, lr.parallelism, len(behind), func(_ context.Context, i int) error {
		errs[i] = lr.reset(ctx, behind[i]) // one partition's failure doesn't stop the others
		return nil
	})
	if err := cmp.Or(errs...); err == nil {
		lr.failure.clear()
	} else if ctx.Err() == nil && lr.failure.set(err) {
		lr.log.Error("this broker became a partition's leader but cannot reset its log to the remote log end "+
			"offset; the partition is offline until a retry succeeds", "error", err)
	}
	return len(behind) > 0
}

// describeOffline lists the partitions that this broker should lead, but for which reset fails.
func (lr *logResetter) describeOffline(ctx context.Context) (problems []string) {
	for _, p := range lr.behindTier() {
		if err := lr.reset(ctx, p); err != nil && p.BehindTier() {
			problems = append(problems, fmt.Sprintf("%v. The partition is offline", err))
		}
	}
	slices.Sort(problems)
	return problems
}

func (lr *logResetter) reset(ctx context.Context, p *replica.Partition) error {
	before := p.LogEndOffset()
	if err := p.LeadFromRemoteEnd(ctx); err != nil {
		return fmt.Errorf("partition %v: %w", p.Name(), err)
	}
	if v, ok := p.TieredLeader(); ok {
		lr.log.Warn("this broker became leader with a local log that conflicts with tiered storage or lacks its "+
			"transaction markers; continued from the remote log",
			"partition", p.Name().String(), "old_end", before, "new_end", v.Log.LogEndOffset())
	}
	return nil
}
