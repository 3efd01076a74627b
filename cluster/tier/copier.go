package tier

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

const (
	// objectBytes is the size of the objects into which a local segment is split. The last object may have up to
	// maxLastObjectBytes, so that a small remainder doesn't need an upload of its own.
	objectBytes        = 32 << 20
	maxLastObjectBytes = 48 << 20
	// readBytes is how much is read from the log at a time, and the unit of the copy quota.
	readBytes = 1 << 20
	// putAttempts is the number of attempts to upload an object. If all fail, the whole segment is retried later, normally
	// after remote.log.manager.task.interval.ms.
	putAttempts = 3
	putBackoff  = 50 * time.Millisecond
	// minUploadRate is the slowest tolerated upload rate, in bytes per second. An upload's timeout is derived from it.
	minUploadRate = 64 << 10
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

// urgent reports whether disk space is low on this broker or on the broker of another replica.
func (m *Manager) urgent(p *replica.Partition) bool {
	return int64(time.Since(m.started)) < m.urgentUntil.Load() || m.replicaFull(p)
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
		_, due = s.nextCopy(m.cfg.Clock.NowMillis(), m.urgent(p))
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
			m.retainLocal(p)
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

// upload is one attempt to copy one local segment.
type upload struct {
	m       *Manager
	p       *replica.Partition
	leader  replica.LeaderView
	storeID string
	segment storage.SegmentInfo
	// sent lists the objects whose upload was started, and which may therefore exist in the store.
	sent []metadata.RemoteSegment
	// object holds the object that is being built or uploaded. scratch is the buffer for one read from the log.
	object  *object.Buffer
	scratch []byte
}

// copyNext copies the partition's next segment if one is due.
func (m *Manager) copyNext(ctx context.Context, p *replica.Partition) (copied bool, err error) {
	v, s, ok := leaderSnapshot(p)
	if !ok {
		return false, nil
	}
	u := &upload{m: m, p: p, leader: v}
	if u.segment, ok = s.nextCopy(m.cfg.Clock.NowMillis(), m.urgent(p)); !ok {
		return false, nil
	}
	if m.node.Image().NumRemoteSegments()+int(u.segment.Bytes/objectBytes) >= metadata.MaxRemoteSegments {
		return false, metadata.ErrTooManyRemoteSegments()
	}
	if u.storeID, err = m.verify(ctx); err != nil {
		return false, err
	}
	localStart := v.Log.LogStartOffset()
	if err := u.send(ctx); err != nil {
		u.discard(ctx)
		return false, err
	}
	// From here on the objects may become part of the remote log, even if the operation returns an error. So this upload
	// must not delete them. If they end up unused, they are deleted later (see sweeper.go).
	err = m.do(ctx, metadata.AppendRemoteSegments{RemoteLogChange: changeOf(p, v.LeaderEpoch), StoreID: u.storeID,
		Segments: u.sent})
	if err != nil {
		return false, err
	}
	if from, to := missingOffsets(p.RemoteLog(), v.Remote.End, min(localStart, u.segment.Base)); from < to {
		m.log.Error("records are neither in tiered storage nor in the new leader's log, so consumers skip their offsets",
			"partition", p.Name().String(), "first_offset", from, "last_offset", to-1)
	}
	return true, nil
}

// send uploads the segment as one or more objects. The last object includes the producer state and the leader epochs.
func (u *upload) send(ctx context.Context) error {
	// Without the sync, a power failure could leave the local log shorter than the remote log, and the partition could
	// then start only if the object store is reachable.
	if err := u.leader.Log.SyncClosed(); err != nil {
		return err
	}
	u.object = object.NewBuffer(min(u.segment.Bytes, maxLastObjectBytes) + min(u.segment.Bytes/16, readBytes) + 1024)
	defer u.object.Free()
	for base, left := u.segment.Base, u.segment.Bytes; base < u.segment.End; {
		limit := int64(objectBytes)
		if left <= maxLastObjectBytes {
			limit = maxLastObjectBytes
		}
		s, data, err := u.build(ctx, base, limit, left)
		if err != nil {
			return err
		}
		u.sent = append(u.sent, s)
		if err := u.put(ctx, s, data); err != nil {
			return err
		}
		base, left = s.End, left-s.Bytes
	}
	// Uploads succeed even if the directory was unmounted or the bucket was emptied, so check that this is still the
	// cluster's store.
	return u.m.checkMarker(ctx, u.storeID)
}

// build reads batches from the log into an object. It starts at the given base offset, and reads about limit bytes. The
// parameter left is the number of bytes from the base offset to the end of the segment.
func (u *upload) build(ctx context.Context, base, limit, left int64) (s metadata.RemoteSegment, data []byte,
	err error) {
	l, w := u.leader.Log, object.NewWriter(u.object.Bytes)
	s = metadata.RemoteSegment{Base: base, End: base, LeaderEpoch: u.leader.LeaderEpoch, Version: u.leader.Remote.Version,
		Nonce: rand.Uint64(), CopiedMillis: u.m.cfg.Clock.NowMillis()}
	// Once all of the segment's bytes have been read, keep looping until its end offset is reached. Compaction may have
	// left an offset gap at the end, which shows only as a read that returns nothing.
	for s.End < u.segment.End && (s.Bytes < limit || s.Bytes >= left) {
		if err := u.awaitQuota(ctx); err != nil {
			return s, nil, err
		}
		batches, next, err := u.read(s.End)
		if err != nil {
			return s, nil, err
		}
		if len(batches) == 0 {
			s.End = u.segment.End
			break
		}
		if err := w.Append(batches); err != nil {
			return s, nil, fmt.Errorf("the local log is corrupt at offset %d: %w", s.End, err)
		}
		s.End, s.Bytes = next, s.Bytes+int64(len(batches))
		u.m.quota.Take(u.m.nowMillis(), int64(len(batches)))
	}
	if s.Bytes == 0 {
		return s, nil, errSuperseded // a compaction that started before the topic was tiered has replaced the segment
	}
	var state []byte
	if s.End == u.segment.End {
		resume, err := l.StateAt(s.End)
		if err != nil {
			return s, nil, err
		}
		state = resume.Encode()
	}
	aborted, err := l.AbortedTxns(s.Base, s.End)
	if err != nil {
		return s, nil, err
	}
	data, summary := w.Finish(aborted, state)
	s.ObjectBytes, s.MaxTimestamp, s.LastEpoch = int64(len(data)), summary.MaxTimestamp, l.EpochOf(s.End-1)
	return s, data, nil
}

// read returns the next batches of the segment, if there are any. They are valid until the next call.
func (u *upload) read(offset int64) (batches []byte, next int64, err error) {
	if v, ok := u.p.TieredLeader(); !ok || v.LeaderEpoch != u.leader.LeaderEpoch ||
		v.Remote.Version != u.leader.Remote.Version {
		return nil, 0, errSuperseded
	}
	records, err := u.leader.Log.Read(offset, u.segment.End, readBytes, true)
	if err != nil {
		return nil, 0, err
	}
	defer records.Release()
	if int64(cap(u.scratch)) < records.Bytes {
		u.scratch = make([]byte, records.Bytes)
	}
	batches = u.scratch[:records.Bytes]
	rest := batches
	for _, c := range records.Chunks {
		if c.Bytes != nil {
			copy(rest, c.Bytes)
		} else if _, err := c.File.ReadAt(rest[:c.N], c.Off); err != nil {
			return nil, 0, fmt.Errorf("reading the local log at offset %d: %w", offset, err)
		}
		rest = rest[c.Len():]
	}
	return batches, records.Next, nil
}

func (m *Manager) nowMillis() int64 {
	return m.started.UnixMilli() + time.Since(m.started).Milliseconds()
}

// awaitQuota waits until remote.log.manager.copy.max.bytes.per.second allows the next read. It rechecks periodically,
// because the quota may change.
func (u *upload) awaitQuota(ctx context.Context) error {
	for ctx.Err() == nil {
		now := u.m.nowMillis()
		wait := time.Duration(u.m.quota.Until(now)-now) * time.Millisecond
		if wait <= 0 {
			break
		}
		wake.Sleep(ctx, min(wait, retryInterval))
	}
	return ctx.Err()
}

func (u *upload) key(s metadata.RemoteSegment) string {
	return s.Key(u.storeID, u.p.TopicID(), u.p.Name().Partition)
}

// put uploads an object. All attempts send the same bytes, so it does no harm if a timed-out attempt reaches the store
// late.
func (u *upload) put(ctx context.Context, s metadata.RemoteSegment, data []byte) (err error) {
	for attempt := 1; ; attempt++ {
		u.m.counts.copyRequests.Add(1)
		request, cancel := context.WithTimeout(ctx, requestTimeout+time.Duration(len(data)/minUploadRate)*time.Second)
		err = u.m.cfg.Store.Put(request, u.key(s), data)
		timedOut := request.Err() != nil
		cancel()
		if err == nil {
			u.m.counts.copyBytes.Add(s.Bytes)
			return nil
		}
		if attempt == putAttempts || timedOut {
			return fmt.Errorf("uploading %s: %w", u.key(s), err)
		}
		wake.Sleep(ctx, time.Duration(attempt)*putBackoff)
	}
}

// discard deletes the objects of an upload that was never reported to the controller. If that fails, a later listing of
// the store finds them, and they are deleted then (see sweeper.go).
func (u *upload) discard(ctx context.Context) {
	for _, s := range u.sent {
		if u.m.deleteObject(ctx, u.key(s)) != nil {
			return
		}
	}
}
