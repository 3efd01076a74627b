package tier

import (
	"context"
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/clock"
)

// due reports whether the round method would have anything to do at the given time.
func (m *Manager) due(now int64) (due bool) {
	m.eachTiered(func(p *replica.Partition) bool {
		due = p.RetentionDue(now)
		if _, s, ok := leaderSnapshot(p); ok && !due {
			start, _ := s.retainedStart(now)
			_, copies := s.nextCopy(now, false)
			expires := start > s.remote.Start && !m.ownership.suspended()
			due = copies || expires
		}
		return !due
	})
	return due
}

// round applies retention to all tiered partitions and starts their uploads. Once the store has responded to this
// process, it doesn't wait for the store, so retention continues while the store is unresponsive.
func (m *Manager) round(ctx context.Context) (worked bool) {
	m.uploader.removeIdleCopiers()
	m.releaser.forgetStopped()
	controllerDown := false
	var releases []Release
	m.eachTiered(func(p *replica.Partition) bool {
		if !controllerDown {
			moved, err := m.expire(ctx, p)
			if err == nil {
				_, err = m.uploader.reconcileReplicas(ctx, p)
			}
			var rejected *metadata.APIError
			controllerDown = err != nil && !errors.As(err, &rejected)
			worked = worked || moved
		}
		worked = m.releaser.retainLocal(p, 0) || worked
		if m.releaser.awaitsRelease(p) {
			releases = append(releases, m.releaser.localRetention(p))
		}
		m.uploader.rollForFullFollower(p)
		// Failing uploads don't count as work. Otherwise, advancing the test clock would retry them once for every task
		// interval that is skipped.
		copying := m.uploader.startCopier(p) && m.uploader.failure.get() == nil
		worked = worked || copying
		return ctx.Err() == nil
	})
	noneBad := len(m.checker.bad.listed(m.node.Image())) == 0
	if len(releases) > 0 {
		mayRelease := noneBad && m.identity.confirmFailure.get() == nil && m.checker.checkError() == nil
		worked = worked || mayRelease
		// Local retention may roll the active segment, which can then be copied.
		m.releaser.retainInBackground(releases, func(p *replica.Partition) { m.uploader.startCopier(p) })
	}
	return worked
}

// expire applies retention.ms and retention.bytes to a partition that this broker leads. It waits while deletions are
// suspended: after a rollback of the metadata, the topic's retention may be one that was raised long ago.
func (m *Manager) expire(ctx context.Context, p *replica.Partition) (moved bool, err error) {
	v, s, ok := leaderSnapshot(p)
	if !ok || m.ownership.suspended() {
		return false, nil
	}
	start, segments := s.retainedStart(m.cfg.Clock.NowMillis())
	if start == s.remote.Start {
		return false, nil
	}
	if m.node.Image().RemoteStoreID() != "" { // even an empty remote log may have had objects before a rollback
		if err := m.ownership.checkRollback(ctx); err != nil {
			return false, err
		}
	}
	if err := m.advanceLogStart(ctx, p, v.LeaderEpoch, start); err != nil {
		return false, err
	}
	m.cfg.Clock.RecordDue(clock.Due{SegmentsDeleted: segments})
	return true, nil
}

func (m *Manager) advanceLogStart(ctx context.Context, p *replica.Partition, leaderEpoch int32, start int64) error {
	return m.do(ctx, metadata.AdvanceRemoteLogStart{RemoteLogChange: changeOf(p, leaderEpoch), Start: start})
}

// AdvanceLogStart implements replica.Tier.
func (m *Manager) AdvanceLogStart(p *replica.Partition, leaderEpoch int32, offset int64) error {
	err := m.advanceLogStart(m.stopped, p, leaderEpoch, offset)
	if superseded(err) {
		return replica.ErrNotLeader
	}
	return err
}

// Settle immediately applies retention to a partition and starts its uploads, as the round method does. It then waits
// for the uploads.
func (m *Manager) Settle(p *replica.Partition) error {
	if _, err := m.expire(m.stopped, p); err != nil && !superseded(err) {
		return err
	}
	if _, err := m.uploader.reconcileReplicas(m.stopped, p); err != nil && !superseded(err) {
		return err
	}
	m.releaser.checkAndRetain(p)
	m.uploader.startCopier(p)
	err := m.uploader.awaitCopier(p)
	m.releaser.checkAndRetain(p)
	return err
}
