package tier

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

const (
	// urgentTime is how long remote.copy.lag.* is ignored after a call of CopyUrgently.
	urgentTime = 5 * time.Second
	// minFollowerRollBytes is the size that the leader's active segment must have before a follower's full disk causes it
	// to be rolled.
	minFollowerRollBytes = 1 << 20
)

// copier is the state of one partition's uploads. Manager.mu guards it.
type copier struct {
	// done is closed when the copier's goroutine exits. It is nil if no goroutine is running.
	done chan struct{}
	// again is set if another segment may have become due for copying since the goroutine last checked.
	again bool
	// until is the log end offset at the last call of startCopier. Later records wait for the next call. Otherwise a
	// partition whose local retention rolls each new record into a segment would be copied in a loop, in tiny objects.
	until int64
	// err is the error of the last attempt, and failedAt its time.
	err      error
	failedAt time.Time
}

// CopyUrgently starts copying all closed segments, regardless of remote.copy.lag.*. It is called when disk space is
// low.
func (m *Manager) CopyUrgently() {
	m.urgentUntil.Store(int64(time.Since(m.started) + urgentTime))
	m.eachTiered(func(p *replica.Partition) bool {
		if !m.failedRecently(p) {
			m.startCopier(p)
		}
		return true
	})
}

// Healthy reports whether this broker's object store is the one that the cluster uses, and the last upload succeeded.
func (m *Manager) Healthy() bool { return m.Verified() && m.counts.copyFailure.get() == nil }

// urgent reports whether disk space is low on the broker of any replica, or a replica lacks uncopied records.
func (m *Manager) urgent(p *replica.Partition, starts replicaStarts) bool {
	return int64(time.Since(m.started)) < m.urgentUntil.Load() || m.replicaFull(p) || starts.unevenUpTo > 0
}

// replicaFull reports whether a replica of the partition is on a broker whose disk is full.
func (m *Manager) replicaFull(p *replica.Partition) bool {
	img := m.node.Image()
	info := img.Partition(p.Name().Topic, p.Name().Partition)
	return info != nil && slices.ContainsFunc(info.Replicas, func(id int32) bool {
		b := img.Broker(id)
		return b != nil && b.Full && !b.Fenced
	})
}

// rollForFullFollower rolls the leader's active segment if a follower's disk is full. A follower can delete only the
// segments that its leader has copied.
func (m *Manager) rollForFullFollower(p *replica.Partition) {
	if v, ok := p.TieredLeader(); ok && m.replicaFull(p) && !v.Log.Config().Tiering.CopyDisabled {
		p.RollEarly(v.Log, m.cfg.Clock.NowMillis(), minFollowerRollBytes)
	}
}

func (m *Manager) failedRecently(p *replica.Partition) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.copiers[p]
	return c != nil && c.err != nil && time.Since(c.failedAt) < retryInterval
}

// startCopier starts copying a partition's eligible segments in the background, and reports whether there are any.
func (m *Manager) startCopier(p *replica.Partition) bool {
	v, s, due := leaderSnapshot(p)
	if due {
		starts := m.starts(p, v)
		_, due = s.nextCopy(m.cfg.Clock.NowMillis(), m.urgent(p, starts))
		due = due || starts.lacks() && !starts.first // the attempt reports the gap
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.copiers[p]
	if !due || m.closed {
		if c != nil && c.done == nil {
			delete(m.copiers, p) // nothing is left to copy, so forget the error of any earlier attempt
		}
		return false
	}
	if c == nil {
		c = &copier{}
		m.copiers[p] = c
	}
	c.again, c.until = true, v.Log.LogEndOffset()
	if c.done == nil {
		c.done = make(chan struct{})
		hold := m.cfg.Clock.Hold()
		m.running.Go(func() {
			defer hold.Release()
			m.runCopier(p, c)
		})
	}
	return true
}

// runCopier copies the eligible segments up to c.until, unless an attempt fails. It acquires an upload slot for each
// segment separately, so that a long backlog doesn't delay other partitions.
func (m *Manager) runCopier(p *replica.Partition, c *copier) {
	for {
		copied, err := false, m.stopped.Err()
		select {
		case m.uploads <- struct{}{}:
			copied, err = m.copyNext(m.stopped, p)
			<-m.uploads
		case <-m.stopped.Done():
		}
		if copied {
			m.checkAndRetain(p)
		}
		if !m.finishAttempt(p, c, copied, err) {
			return
		}
	}
}

// finishAttempt records the result of an attempt, and reports whether the copier should make another one.
func (m *Manager) finishAttempt(p *replica.Partition, c *copier, copied bool, err error) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped.Err() != nil || superseded(err) {
		copied, err, c.again = false, nil, false
	}
	if err != nil {
		m.counts.copyErrors.Add(1)
		if m.counts.copyFailure.set(err) {
			m.log.Warn("cannot copy to tiered storage; keeping the segments on disk and retrying", "partition",
				p.Name().String(), "error", err)
		}
	}
	failedBefore := c.err != nil
	c.err, c.failedAt = err, time.Now()
	if copied && failedBefore && m.failingCopier() == nil && m.counts.copyFailure.clear() {
		m.log.Info("copying to tiered storage has resumed")
	}
	remote := p.RemoteLog()
	if err == nil && (copied && remote != nil && remote.End < c.until || c.again) {
		c.again = false
		return true
	}
	close(c.done)
	c.done = nil
	return false
}

// failingCopier returns the error of any partition whose last attempt failed. The caller holds mu.
func (m *Manager) failingCopier() error {
	for _, c := range m.copiers {
		if c.err != nil {
			return c.err
		}
	}
	return nil
}

// removeIdleCopiers removes the copiers that aren't running. It keeps a copier that holds an error if this broker still
// hosts the partition and the partition is still tiered.
func (m *Manager) removeIdleCopiers() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p, c := range m.copiers {
		if c.done == nil && (c.err == nil || p.Stopped() || p.RemoteLog() == nil) {
			delete(m.copiers, p)
		}
	}
	if m.failingCopier() == nil {
		m.counts.copyFailure.clear()
	}
	maps.DeleteFunc(m.releasing, func(p *replica.Partition, _ lock) bool { return p.Stopped() })
	for p, l := range m.leaderships {
		if p.Stopped() || p.LeaderEpoch() != l.epoch {
			delete(m.leaderships, p)
		}
	}
}

// awaitCopier waits for a partition's uploads, and returns the error of the last one.
func (m *Manager) awaitCopier(p *replica.Partition) error {
	m.mu.Lock()
	c := m.copiers[p]
	var done chan struct{}
	if c != nil {
		done = c.done
	}
	m.mu.Unlock()
	if done != nil {
		<-done
	}
	return m.copyError(p)
}

func (m *Manager) copyError(p *replica.Partition) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.copiers[p]; c != nil {
		return c.err
	}
	return nil
}

// superseded reports whether an attempt was aborted because the partition has changed. That doesn't count as a failure.
func superseded(err error) bool {
	for _, target := range []error{errSuperseded, kerr.FencedLeaderEpoch, kerr.InvalidUpdateVersion,
		kerr.UnknownTopicOrPartition, storage.ErrOffsetOutOfRange, storage.ErrClosed} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

var errSuperseded = errors.New("the partition's leader or remote log has changed")

func (m *Manager) forgetCopyError(p *replica.Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.copiers[p]; c != nil {
		c.err = nil
	}
}
