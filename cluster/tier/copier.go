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
	// objectBytes is the size at which a local segment is split into objects. The last one takes up to
	// maxLastObjectBytes, so that a small rest costs no request.
	objectBytes        = 32 << 20
	maxLastObjectBytes = 48 << 20
	// readBytes is how much is read from the log at a time, and the unit of the copy quota.
	readBytes = 1 << 20
	// putAttempts is how often an upload is tried before the whole segment waits for the next round.
	putAttempts = 3
	putBackoff  = 50 * time.Millisecond
	// minUploadRate, in bytes per second, determines the deadline of an upload.
	minUploadRate = 64 << 10
	// urgentTime is how long Hurry lasts.
	urgentTime = 5 * time.Second
	// minReliefBytes is the smallest segment that is closed early for a follower.
	minReliefBytes = 1 << 20
)

// copier is the state of one partition's uploads. Manager.mu guards it.
type copier struct {
	// done is closed when its goroutine ends, and nil if there is none.
	done chan struct{}
	// again is set if more may have become due since the goroutine last looked.
	again bool
	// err is why the last attempt failed, at failedAt.
	err      error
	failedAt time.Time
}

// Hurry copies all closed segments now, whatever remote.copy.lag.* says, because the disk is short of space.
func (m *Manager) Hurry() {
	m.urgentUntil.Store(int64(time.Since(m.started) + urgentTime))
	m.eachTiered(func(p *replica.Partition) bool {
		if !m.failedJustNow(p) {
			m.startCopier(p)
		}
		return true
	})
}

// Healthy reports whether the store is the cluster's and the last upload succeeded.
func (m *Manager) Healthy() bool { return m.Verified() && m.counts.copyFailure.get() == nil }

// urgent reports whether this broker or another replica's is short of space.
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

// relieveFollowers closes the leader's active segment if a follower's disk is full. A follower can only delete what its
// leader has copied.
func (m *Manager) relieveFollowers(p *replica.Partition) {
	v, ok := p.TieredLeader()
	if !ok || !m.replicaFull(p) || v.Log.Config().Tiering.CopyDisabled {
		return
	}
	if _, err := v.Log.RollActive(m.cfg.Clock.NowMillis(), minReliefBytes); err != nil {
		_ = p.Reason(v.Log, err)
	}
}

func (m *Manager) failedJustNow(p *replica.Partition) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.copiers[p]
	return c != nil && c.err != nil && time.Since(c.failedAt) < retryInterval
}

// startCopier copies in the background what is due of a partition, and reports whether anything is.
func (m *Manager) startCopier(p *replica.Partition) bool {
	_, s, due := leaderSnapshot(p)
	if due {
		_, due = s.nextCopy(m.cfg.Clock.NowMillis(), m.urgent(p))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.copiers[p]
	if !due || m.closed {
		if c != nil && c.done == nil {
			delete(m.copiers, p) // its error no longer matters
		}
		return false
	}
	if c == nil {
		c = &copier{}
		m.copiers[p] = c
	}
	c.again = true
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

// runCopier copies until nothing is due or an attempt fails. Each segment waits for its turn, so that a long backlog
// doesn't hold up other partitions.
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
		if !m.continues(p, c, copied, err) {
			return
		}
	}
}

// continues records the result of an attempt, and reports whether the copier makes another one.
func (m *Manager) continues(p *replica.Partition, c *copier, copied bool, err error) bool {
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
		m.log.Info("copying to tiered storage works again")
	}
	if err == nil && (copied || c.again) {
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

// forgetIdleCopiers drops the entries that hold neither a goroutine nor the error of a hosted tiered partition.
func (m *Manager) forgetIdleCopiers() {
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

// awaitCopier waits for a partition's uploads, and returns why the last one failed.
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

// superseded reports whether an attempt ended because the partition has changed, which is no failure.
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
	// sent are the objects that may be in the store.
	sent []metadata.RemoteSegment
	// object and scratch are buffers for the object and for one read.
	object, scratch []byte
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
	if err := u.send(ctx); err != nil {
		u.discard(ctx)
		return false, err
	}
	// From here on the objects may become part of the list, whatever Do returns. Only the sweeper may delete them.
	err = m.do(ctx, metadata.AppendRemoteSegments{RemoteLogChange: changeOf(p, v.LeaderEpoch), StoreID: u.storeID,
		Segments: u.sent})
	return err == nil, err
}

// send uploads the segment's objects. The last one has the state at its end.
func (u *upload) send(ctx context.Context) error {
	// Otherwise a power failure could leave the log shorter than the remote log, and the start would need the store.
	if err := u.leader.Log.SyncClosed(); err != nil {
		return err
	}
	u.object = make([]byte, 0, min(u.segment.Bytes, maxLastObjectBytes)+min(u.segment.Bytes/16, readBytes)+1024)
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
	// A directory whose file system was unmounted, or a bucket that was emptied, accepts uploads too.
	return u.m.checkMarker(ctx, u.storeID)
}

// build reads about limit bytes from base on into an object. left is the size of the rest of the segment.
func (u *upload) build(ctx context.Context, base, limit, left int64) (s metadata.RemoteSegment, data []byte,
	err error) {
	l, w := u.leader.Log, object.NewWriter(u.object)
	s = metadata.RemoteSegment{Base: base, End: base, LeaderEpoch: u.leader.LeaderEpoch, Version: u.leader.Remote.Version,
		Nonce: rand.Uint64(), CopiedMillis: u.m.cfg.Clock.NowMillis()}
	// With all expected bytes read, the loop goes on to the segment's end: only the log can tell that the rest is a gap.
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
		return s, nil, errSuperseded // a compaction from before the topic was tiered has replaced the segment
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

// awaitQuota waits until remote.log.manager.copy.max.bytes.per.second allows more. The rate may change meanwhile.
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

// put uploads an object. All attempts send the same bytes, so it doesn't matter which of them arrive.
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

// discard deletes the objects of an attempt that the controller never heard of. The sweeper finds what is left.
func (u *upload) discard(ctx context.Context) {
	for _, s := range u.sent {
		if u.m.deleteObject(ctx, u.key(s)) != nil {
			return
		}
	}
}
