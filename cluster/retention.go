package cluster

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// followerRetentionTimeout limits how long one run of retention waits for the followers.
	followerRetentionTimeout = 2 * time.Second
	// urgentRetentionJobs is how many logs retention shortens at a time when space is short. Each takes several syncs,
	// so one after the other, hundreds of logs would take longer than producers need to fill the rest of the budget.
	urgentRetentionJobs = 16
)

// runRetention has its own goroutine, because it may wait for the controller, and flush.ms must not. Between the
// rounds, retry makes it repeat the deletions that the file system has refused.
func (n *Node) runRetention(ctx context.Context, rounds *clock.Rounds, retry <-chan struct{}) {
	defer rounds.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-rounds.C:
			shortened := n.applyRetention(ctx, everyPartition)
			awaitFollowerStarts(ctx, shortened)
			rounds.EndRound(len(shortened) > 0)
			n.disk.requestCheck() // other programs may have filled a file system
		case <-retry:
			n.applyRetention(ctx, isRetentionRefused)
		}
	}
}

func everyPartition(*replica.Partition) bool { return true }

// applyRetention applies retention to the selected logs, and returns the partitions that have lost segments.
func (n *Node) applyRetention(ctx context.Context,
	isSelected func(*replica.Partition) bool) (shortened []*replica.Partition) {
	now := n.cfg.Clock.NowMillis()
	if !n.configsAreCurrent(ctx) {
		return nil
	}
	n.eachOpen(ctx, func(p *replica.Partition) {
		if isSelected(p) && n.retain(p, now) {
			shortened = append(shortened, p)
		}
	})
	return shortened
}

// applyRetentionForSpace is applyRetention for a node that is short of space. It shortens several logs at a time, and
// removes the files of each immediately. It reports whether any has lost segments.
func (n *Node) applyRetentionForSpace(ctx context.Context) bool {
	now := n.cfg.Clock.NowMillis()
	if !n.configsAreCurrent(ctx) {
		return false
	}
	var shortened atomic.Bool
	var jobs errgroup.Group
	jobs.SetLimit(urgentRetentionJobs)
	n.eachOpen(ctx, func(p *replica.Partition) {
		if !p.RetentionDue(now) {
			return
		}
		l := p.OpenedLog()
		jobs.Go(func() error {
			if n.retain(p, now) {
				shortened.Store(true)
			}
			return l.RemoveDeletedSegments()
		})
	})
	_ = jobs.Wait() // the next removeDeleted tries again, and reports an error
	return shortened.Load()
}

// retain applies retention to a log, and reports whether it has lost segments.
func (n *Node) retain(p *replica.Partition, now int64) bool {
	segments := p.ApplyLeadersRetention(now)
	if segments > 0 {
		n.cfg.Clock.RecordDue(clock.Due{SegmentsDeleted: segments})
	}
	return segments > 0
}

// awaitFollowerStarts waits until the in-sync followers have adopted the log start offsets of the partitions that this
// node leads. Until then, a new leader would bring the expired records back.
func awaitFollowerStarts(ctx context.Context, partitions []*replica.Partition) {
	ctx, cancel := context.WithTimeout(ctx, followerRetentionTimeout)
	defer cancel()
	changed := make(startWatcher, 1)
	for _, p := range partitions {
		p.WatchStarts(changed)
		for ctx.Err() == nil && hasLongerFollower(p) {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		p.UnwatchStarts(changed)
	}
}

// hasLongerFollower reports whether an in-sync follower may still have records that this leader has deleted.
func hasLongerFollower(p *replica.Partition) bool {
	if p.Stopped() || p.RemoteLog() != nil { // the log start offset of a tiered partition is in the metadata
		return false
	}
	start := p.OpenedLog().LogStartOffset()
	return slices.ContainsFunc(p.FollowerStarts(), func(f replica.FollowerStart) bool {
		return f.InSync && f.Offset < start
	})
}

// startWatcher is a replica.Watcher that signals its channel.
type startWatcher chan struct{}

func (w startWatcher) Wake(int64, bool) { wake.Signal(w) }
