package tier

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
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

// uploader copies the segments of the partitions that this broker leads (upload.go), once it has compared its log with
// the store (audit.go) and with the other replicas (replicas.go). It also uploads lost objects again (replacement.go).
type uploader struct {
	*env
	deleter   segmentDeleter
	missing   *missingObjects
	identity  *storeIdentity
	ownership *ownership
	checker   *checker
	releaser  *releaser
	catalog   *catalog
	schemas   *schemaSaver

	quota replica.ReplicationQuota
	// uploads is a semaphore that limits concurrent uploads.
	uploads chan struct{}
	// urgentUntil is the time until which remote.copy.lag.* is ignored, in nanoseconds since env.started.
	urgentUntil atomic.Int64
	// startsChanged signals that the replicas of a partition may have different uncopied records (see replicasLoop).
	startsChanged chan struct{}
	// lossesChanged signals that an operator may have accepted a loss.
	lossesChanged chan struct{}
	failure       failure

	mu sync.Mutex
	// copiers has an entry for each partition that is being copied, or whose last copy failed.
	copiers map[*replica.Partition]*copier
	// leaderships has an entry for each partition that this broker has audited.
	leaderships map[*replica.Partition]leadership
}

// copier is the state of one partition's uploads. uploader.mu guards it.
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

func (up *uploader) copyUrgently() {
	up.urgentUntil.Store(int64(time.Since(up.started) + urgentTime))
	up.eachTiered(func(p *replica.Partition) bool {
		if !up.failedRecently(p) {
			up.startCopier(p)
		}
		return true
	})
}

// urgent reports whether disk space is low on the broker of any replica, or a replica lacks uncopied records.
func (up *uploader) urgent(p *replica.Partition, starts replicaStarts) bool {
	return int64(time.Since(up.started)) < up.urgentUntil.Load() || up.replicaFull(p) || starts.unevenUpTo > 0
}

// replicaFull reports whether a replica of the partition is on a broker whose disk is full.
func (up *uploader) replicaFull(p *replica.Partition) bool {
	img := up.node.Image()
	info := img.Partition(p.Name().Topic, p.Name().Partition)
	return info != nil && slices.ContainsFunc(info.Replicas, func(id int32) bool {
		b := img.Broker(id)
		return b != nil && b.Full && !b.Fenced
	})
}

// rollForFullFollower rolls the leader's active segment if a follower's disk is full. A follower can delete only the
// segments that its leader has copied.
func (up *uploader) rollForFullFollower(p *replica.Partition) {
	if v, ok := p.TieredLeader(); ok && up.replicaFull(p) && !v.Log.Config().Tiering.CopyDisabled {
		p.RollEarly(v.Log, up.cfg.Clock.NowMillis(), minFollowerRollBytes)
	}
}

func (up *uploader) failedRecently(p *replica.Partition) bool {
	up.mu.Lock()
	defer up.mu.Unlock()
	c := up.copiers[p]
	return c != nil && c.err != nil && time.Since(c.failedAt) < retryInterval
}

// startCopier starts copying a partition's eligible segments in the background, and reports whether there are any.
func (up *uploader) startCopier(p *replica.Partition) bool {
	v, s, due := leaderSnapshot(p)
	if due {
		starts := up.starts(p, v)
		_, due = s.nextCopy(up.cfg.Clock.NowMillis(), up.urgent(p, starts))
		due = due || starts.hasGap() // the attempt reports the gap
	}
	up.mu.Lock()
	defer up.mu.Unlock()
	c := up.copiers[p]
	if !due {
		if c != nil && c.done == nil {
			delete(up.copiers, p) // nothing is left to copy, so forget the error of any earlier attempt
		}
		return false
	}
	if c == nil {
		c = &copier{}
		up.copiers[p] = c
	}
	c.again, c.until = true, v.Log.LogEndOffset()
	if c.done == nil && up.spawn(func() { up.runCopier(p, c) }) {
		c.done = make(chan struct{})
	}
	return c.done != nil
}

// runCopier copies the eligible segments up to c.until, unless an attempt fails. It acquires an upload slot for each
// segment separately, so that a long backlog doesn't delay other partitions.
func (up *uploader) runCopier(p *replica.Partition, c *copier) {
	for {
		copied, err := false, up.stopped.Err()
		select {
		case up.uploads <- struct{}{}:
			copied, err = up.copyNext(up.stopped, p)
			<-up.uploads
		case <-up.stopped.Done():
		}
		if copied {
			up.releaser.checkAndRetain(p)
		}
		if !up.finishAttempt(p, c, copied, err) {
			return
		}
	}
}

// finishAttempt records the result of an attempt, and reports whether the copier should make another one.
func (up *uploader) finishAttempt(p *replica.Partition, c *copier, copied bool, err error) bool {
	up.mu.Lock()
	defer up.mu.Unlock()
	if up.stopped.Err() != nil || superseded(err) {
		copied, err, c.again = false, nil, false
	}
	if err != nil {
		up.counts.copyErrors.Add(1)
		if up.failure.set(err) {
			up.log.Warn("cannot copy to tiered storage; keeping the segments on disk and retrying", "partition",
				p.Name().String(), "error", err)
		}
	}
	failedBefore := c.err != nil
	c.err, c.failedAt = err, time.Now()
	if copied && failedBefore && up.failingCopier() == nil && up.failure.clear() {
		up.log.Info("copying to tiered storage has resumed")
	}
	remote := p.RemoteLog()
	unfinished := copied && remote != nil && remote.End < c.until
	if more := unfinished || c.again; err == nil && more {
		c.again = false
		return true
	}
	close(c.done)
	c.done = nil
	return false
}

// failingCopier returns the error of any partition whose last attempt failed. The caller holds mu.
func (up *uploader) failingCopier() error {
	for _, c := range up.copiers {
		if c.err != nil {
			return c.err
		}
	}
	return nil
}

// removeIdleCopiers removes the copiers that aren't running. It keeps a copier that holds an error if this broker still
// hosts the partition and the partition is still tiered.
func (up *uploader) removeIdleCopiers() {
	up.mu.Lock()
	defer up.mu.Unlock()
	for p, c := range up.copiers {
		reportsError := c.err != nil && !p.Stopped() && p.RemoteLog() != nil
		if c.done == nil && !reportsError {
			delete(up.copiers, p)
		}
	}
	if up.failingCopier() == nil {
		up.failure.clear()
	}
	for p, l := range up.leaderships {
		if p.Stopped() || p.LeaderEpoch() != l.epoch {
			delete(up.leaderships, p)
		}
	}
}

// awaitCopier waits for a partition's uploads, and returns the error of the last one.
func (up *uploader) awaitCopier(p *replica.Partition) error {
	up.mu.Lock()
	c := up.copiers[p]
	var done chan struct{}
	if c != nil {
		done = c.done
	}
	up.mu.Unlock()
	if done != nil {
		<-done
	}
	return up.copyError(p)
}

func (up *uploader) copyError(p *replica.Partition) error {
	up.mu.Lock()
	defer up.mu.Unlock()
	if c := up.copiers[p]; c != nil {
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

func (up *uploader) forgetCopyError(p *replica.Partition) {
	up.mu.Lock()
	defer up.mu.Unlock()
	if c := up.copiers[p]; c != nil {
		c.err = nil
	}
}
