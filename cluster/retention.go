package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// followerRetentionTimeout limits how long one run of retention waits for the followers.
const followerRetentionTimeout = 2 * time.Second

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
		case <-retry:
			n.applyRetention(ctx, isRetentionRefused)
		}
	}
}

// ApplyRetention applies retention to every log now.
func (n *Node) ApplyRetention(ctx context.Context) { n.applyRetention(ctx, everyPartition) }

func everyPartition(*replica.Partition) bool { return true }

// applyRetention applies retention to the selected logs, and returns the partitions that have lost segments.
func (n *Node) applyRetention(ctx context.Context,
	isSelected func(*replica.Partition) bool) (shortened []*replica.Partition) {
	now := n.cfg.Clock.NowMillis()
	if !n.configsAreCurrent(ctx) {
		return nil
	}
	segments := 0
	n.eachOpen(ctx, func(p *replica.Partition) {
		if !isSelected(p) {
			return
		}
		if deleted := p.ApplyLeadersRetention(now); deleted > 0 {
			segments += deleted
			shortened = append(shortened, p)
		}
		n.rollForRetention(p, now)
	})
	n.cfg.Clock.RecordDue(clock.Due{SegmentsDeleted: segments})
	return shortened
}

// rollForRetention rolls an active segment that is large relative to the disk budget. Retention deletes only whole
// segments, so expired records could otherwise fill the budget. A roll at the soft limit would be too late, because the
// segment's last record has yet to expire then.
func (n *Node) rollForRetention(p *replica.Partition, now int64) {
	l := p.OpenedLog()
	if !n.disk.limits.HasBudget() || p.RemoteLog() != nil || l.Err() != nil {
		return
	}
	if cfg := l.Config(); cfg.Delete && (cfg.RetentionMillis >= 0 || cfg.RetentionBytes >= 0) {
		p.RollEarly(l, now, earlyRollBytes(n.disk.limits.Soft))
	}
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
