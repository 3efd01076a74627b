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
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

const (
	// maxStateLoads is how many replicas may download their producer state at the same time.
	maxStateLoads = 16
	// stateAttempts is how many times a missing or corrupt producer state is requested before it counts as lost.
	stateAttempts = 3
)

// LoadRemoteEnd implements replica.Tier.
func (m *Manager) LoadRemoteEnd(ctx context.Context, p *replica.Partition, atLeast int64) (*replica.RemoteEnd, error) {
	// The leader may have deleted local segments because of metadata that this node hasn't applied yet.
	catchUp, cancelCatchUp := context.WithTimeout(ctx, requestTimeout)
	defer cancelCatchUp()
	if err := m.node.CatchUp(catchUp); err != nil && p.RemoteLog() != nil {
		return nil, err
	}
	if err := m.checkBeforeReset(ctx, p); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	remote := p.RemoteLog()
	if remote.Empty() || remote.End < atLeast {
		return nil, nil //nolint:nilnil // the caller continues without the remote log
	}
	select {
	case m.stateLoads <- struct{}{}:
		defer func() { <-m.stateLoads }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	end, err := m.loadEnd(ctx, p, remote.Segments[len(remote.Segments)-1])
	if err != nil {
		return nil, fmt.Errorf("loading the producer state at offset %d from tiered storage: %w", remote.End, err)
	}
	return end, nil
}

// checkBeforeReset checks the objects of which a replica has any offsets, if it has fallen behind the remote log and is
// about to drop its own. The other replicas may have deleted their copies long ago.
func (m *Manager) checkBeforeReset(ctx context.Context, p *replica.Partition) error {
	l := p.OpenedLog()
	remote := p.RemoteLog()
	if l == nil || remote.Empty() || l.LogEndOffset() >= remote.End {
		return nil
	}
	held := overlapping(remote, storage.OffsetRange{Start: max(l.LogStartOffset(), remote.Start), End: l.LogEndOffset()})
	if err := m.requireIntact(ctx, p, held...); err != nil {
		return fmt.Errorf("keeping the local log, which may have the last copy of records (kbroker tier accept-loss on "+
			"this broker uploads them again; if it can't, give them up by stopping the broker and moving the partition's "+
			"directory away): %w", err)
	}
	return nil
}

// loadEnd downloads the producer state and leader epochs at the end of a segment. If they are permanently lost, it
// returns an empty producer state, because the replica could otherwise never start.
func (m *Manager) loadEnd(ctx context.Context, p *replica.Partition, last metadata.RemoteSegment) (
	*replica.RemoteEnd, error,
) {
	key := last.Key(m.node.Image().RemoteStoreID(), p.TopicID(), p.Name().Partition)
	m.counts.stateRequests.Add(1)
	end, err := ReadRemoteEnd(ctx, m.cfg.Store, key, last)
	if err == nil {
		return end, nil
	}
	m.counts.stateErrors.Add(1)
	if !isMissingOrCorrupt(err) {
		return nil, err
	}
	if _, err := m.confirmStore(ctx); err != nil {
		return nil, err
	}
	m.log.Error("the last remote segment is missing or corrupt; starting the replica without its producer state",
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

// RoleChanged must be called when this broker may have been elected leader of a partition.
func (m *Manager) RoleChanged(p *replica.Partition) {
	if p.BehindTier() {
		wake.Signal(m.elected)
	}
	if l, remote := p.OpenedLog(), p.RemoteLog(); l != nil && remote != nil && l.LogStartOffset() > remote.Next() {
		wake.Signal(m.startsChanged)
	}
}

// takeoverLoop handles newly elected leaders whose local log conflicts with the remote log: it restarts their logs at
// the end of the remote log. It runs until ctx is done.
func (m *Manager) takeoverLoop(ctx context.Context) {
	for {
		var retry <-chan time.Time
		if m.takeOverAll(ctx) {
			retry = time.After(min(m.interval, retryInterval))
		}
		select {
		case <-ctx.Done():
			return
		case <-m.elected:
		case <-retry:
		}
	}
}

func (m *Manager) behindTier() (behind []*replica.Partition) {
	m.node.Partitions(func(p *replica.Partition) bool {
		if p.BehindTier() {
			behind = append(behind, p)
		}
		return true
	})
	return behind
}

// takeOverAll calls takeOver for the partitions that need it, and reports whether there were any.
func (m *Manager) takeOverAll(ctx context.Context) bool {
	behind := m.behindTier()
	errs := make([]error, len(behind))
	_ = forEach(ctx, m.parallelism(), len(behind), func(i int) error {
		errs[i] = m.takeOver(ctx, behind[i]) // one partition's failure doesn't stop the others
		return nil
	})
	if err := cmp.Or(errs...); err == nil {
		m.counts.takeoverFailure.clear()
	} else if ctx.Err() == nil && m.counts.takeoverFailure.set(err) {
		m.log.Error("this broker became a partition's leader but cannot reset its log to the remote log end "+
			"offset; the partition is offline until a retry succeeds", "error", err)
	}
	return len(behind) > 0
}

// describeOffline lists the partitions that this broker should lead, but for which takeOver fails.
func (m *Manager) describeOffline(ctx context.Context) (problems []string) {
	for _, p := range m.behindTier() {
		if err := m.takeOver(ctx, p); err != nil && p.BehindTier() {
			problems = append(problems, fmt.Sprintf("%v. The partition is offline", err))
		}
	}
	slices.Sort(problems)
	return problems
}

func (m *Manager) takeOver(ctx context.Context, p *replica.Partition) error {
	before := p.LogEndOffset()
	if err := p.LeadFromRemoteEnd(ctx); err != nil {
		return fmt.Errorf("partition %v: %w", p.Name(), err)
	}
	if v, ok := p.TieredLeader(); ok {
		m.log.Warn("this broker became leader with a local log that conflicts with tiered storage or lacks its "+
			"transaction markers; continued from the remote log",
			"partition", p.Name().String(), "old_end", before, "new_end", v.Log.LogEndOffset())
	}
	return nil
}
