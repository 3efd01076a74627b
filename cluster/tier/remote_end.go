package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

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
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	// The leader may have deleted local segments because of metadata that this node hasn't applied yet.
	if err := m.node.CatchUp(ctx); err != nil && p.RemoteLog() != nil {
		return nil, err
	}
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
	state, err := m.loadState(ctx, p, remote.Segments[len(remote.Segments)-1])
	if err != nil {
		return nil, fmt.Errorf("loading the producer state at offset %d from tiered storage: %w", remote.End, err)
	}
	return &replica.RemoteEnd{Offset: remote.End, State: state}, nil
}

// loadState downloads the producer state and leader epochs at the end of a segment. If they are permanently lost, it
// returns an empty producer state, because the replica could otherwise never start.
func (m *Manager) loadState(ctx context.Context, p *replica.Partition,
	last metadata.RemoteSegment) (state storage.ResumeState, err error) {
	storeID, err := m.verify(ctx)
	if err != nil {
		return state, err
	}
	key := last.Key(storeID, p.TopicID(), p.Name().Partition)
	for range stateAttempts {
		m.counts.stateRequests.Add(1)
		var encoded []byte
		if encoded, err = object.ReadState(ctx, m.cfg.Store, key, last); err == nil {
			state, err = storage.DecodeResumeState(encoded)
		}
		if err == nil {
			break
		}
		m.counts.stateErrors.Add(1)
		if !isMissingOrCorrupt(err) {
			return state, err
		}
	}
	if err != nil {
		if err := m.checkMarker(ctx, storeID); err != nil {
			return state, err
		}
		m.log.Error("the last remote segment is missing or corrupt; starting the replica without its producer state",
			"partition", p.Name().String(), "object", key, "error", err)
	}
	if len(state.Epochs) == 0 && last.LastEpoch >= 0 {
		state.Epochs = []storage.EpochStart{{Epoch: last.LastEpoch, StartOffset: last.End - 1}}
	}
	return state, nil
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
}

// takeoverLoop handles newly elected leaders whose local log conflicts with the remote log: it restarts their logs at
// the end of the remote log. It runs until ctx is done.
func (m *Manager) takeoverLoop(ctx context.Context) {
	for {
		var retry <-chan time.Time
		var g errgroup.Group
		g.SetLimit(maxStateLoads)
		m.node.Partitions(func(p *replica.Partition) bool {
			if p.BehindTier() {
				retry = time.After(min(m.interval, retryInterval))
				g.Go(func() error { return m.takeOver(ctx, p) })
			}
			return ctx.Err() == nil
		})
		if err := g.Wait(); err == nil {
			m.counts.takeoverFailure.clear()
		} else if ctx.Err() == nil && m.counts.takeoverFailure.set(err) {
			m.log.Error("this broker became a partition's leader but cannot reset its log to the remote log end "+
				"offset; the partition is offline until a retry succeeds", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-m.elected:
		case <-retry:
		}
	}
}

func (m *Manager) takeOver(ctx context.Context, p *replica.Partition) error {
	before := p.LogEndOffset()
	if err := p.LeadFromRemoteEnd(ctx); err != nil {
		return fmt.Errorf("partition %v: %w", p.Name(), err)
	}
	if v, ok := p.TieredLeader(); ok {
		m.log.Warn("this broker became leader with a local log that conflicts with tiered storage; discarded the "+
			"local log and continued from the remote log end offset",
			"partition", p.Name().String(), "old_end", before, "new_end", v.Log.LogStartOffset())
	}
	return nil
}
