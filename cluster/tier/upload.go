package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/objectstore"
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
	// minTransferRate is the slowest tolerated upload or download, in bytes per second.
	minTransferRate = 64 << 10
)

func transferTimeout(bytes int64) time.Duration {
	return requestTimeout + time.Duration(bytes/minTransferRate)*time.Second
}

// upload is one attempt to copy one local segment.
type upload struct {
	up      *uploader
	p       *replica.Partition
	leader  replica.LeaderView
	storeID string
	segment storage.SegmentInfo
	// base is the Base of the first object. It is below the segment if compaction has emptied the segments before it.
	base int64
	// sent lists the objects whose upload was started, and which may therefore exist in the store.
	sent []metadata.RemoteSegment
	// object holds the object that is being built or uploaded. scratch is the buffer for one read from the log.
	object  *object.Buffer
	scratch []byte
}

// copyNext copies the partition's next segment if one is due.
func (up *uploader) copyNext(ctx context.Context, p *replica.Partition) (copied bool, err error) {
	v, s, ok := leaderSnapshot(p)
	if !ok {
		return false, nil
	}
	starts := up.starts(p, v)
	if starts.successor >= 0 || starts.awaitsHolder() {
		return false, errSuperseded // reconcileReplicas is about to move the leadership, or may be
	}
	u := &upload{up: up, p: p, leader: v, base: v.Remote.Next()}
	if v.Remote.End == 0 {
		u.base = max(u.base, v.Log.LogStartOffset())
	}
	u.segment, ok = s.nextCopy(up.cfg.Clock.NowMillis(), up.urgent(p, starts))
	if !ok && !starts.hasGap() {
		return false, nil
	}
	if u.storeID, err = up.identity.verify(ctx); err != nil {
		return false, err
	}
	if err := u.check(ctx, starts); err != nil {
		return false, err
	}
	if err := u.send(ctx); err != nil {
		u.discard(ctx)
		return false, err
	}
	err = u.commit(ctx)
	return err == nil, err
}

// check returns an error if the segment must not be uploaded.
func (u *upload) check(ctx context.Context, starts replicaStarts) error {
	if len(starts.holders) == 0 { // otherwise the unlisted objects may be a holder's
		if err := u.up.audit(ctx, u.storeID, u.p, u.leader); err != nil {
			return err
		}
	}
	if err := starts.check(); err != nil {
		return err
	}
	if u.up.node.Image().NumRemoteSegments()+int(u.segment.Bytes/objectBytes) >= metadata.MaxRemoteSegments {
		return metadata.ErrTooManyRemoteSegments()
	}
	// After a rollback, the store may describe the topic as deleted.
	mayBeDeleted := u.up.ownership.suspended() && !u.up.leadership(u.p, u.leader.LeaderEpoch).described
	if u.leader.Remote.End == 0 || mayBeDeleted {
		if err := u.up.catalog.ensureDescribed(ctx, u.storeID, u.p.TopicID()); err != nil {
			return err
		}
		u.up.updateLeadership(u.p, u.leader.LeaderEpoch, func(l *leadership) { l.described = true })
	}
	if err := u.up.schemas.save(ctx, u.storeID); err != nil {
		return err
	}
	// A reassignment must not remove this replica once the remote log depends on it to continue.
	if starts.unevenUpTo > 0 {
		if _, err := u.up.reconcileReplicas(ctx, u.p); err != nil {
			return err
		}
	}
	return u.checkSegment(ctx)
}

// commit appends the uploaded objects to the remote log. Once the controller has been asked, they may become part of it
// even if the operation returns an error, so only the sweeper may delete them.
func (u *upload) commit(ctx context.Context) error {
	op := metadata.AppendRemoteSegments{RemoteLogChange: changeOf(u.p, u.leader.LeaderEpoch), StoreID: u.storeID,
		Segments: u.sent}
	for attempt := 1; ; attempt++ {
		var err error
		if op.Location, err = u.up.identity.confirmForDeletion(ctx); err != nil {
			if attempt == 1 {
				u.discard(ctx)
			}
			return err
		}
		err = u.up.do(ctx, op)
		// The operation is also rejected if another broker has just started and replaced the location token.
		if !errors.Is(err, kerr.InvalidUpdateVersion) || attempt == locationAttempts ||
			u.up.node.CatchUp(ctx) != nil || u.up.node.Image().TieringState(metadata.TieringLocation) == op.Location {
			return err
		}
	}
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
	return u.checkDamage() // it may have been found during the upload
}

// previous returns the object that the next one follows in the remote log, or nil.
func (u *upload) previous() *metadata.RemoteSegment {
	for _, segments := range [][]metadata.RemoteSegment{u.sent, u.leader.Remote.Segments} {
		if len(segments) > 0 {
			return &segments[len(segments)-1]
		}
	}
	return nil
}

// build reads batches from the log into an object. It starts at the given base offset, and reads about limit bytes. The
// parameter left is the number of bytes from the base offset to the end of the segment.
func (u *upload) build(ctx context.Context, base, limit, left int64) (s metadata.RemoteSegment, data []byte,
	err error) {
	l, w := u.leader.Log, object.NewWriter(u.object.Bytes)
	s = metadata.RemoteSegment{Base: base, End: base, LeaderEpoch: u.leader.LeaderEpoch, Version: u.leader.Remote.Version,
		Nonce: nextNonce(u.previous(), u.up.random()), CopiedMillis: u.up.cfg.Clock.NowMillis()}
	w.Label(s.Nonce)
	if len(u.sent) == 0 {
		s.Base = min(s.Base, u.base)
	}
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
		u.up.quota.Take(u.up.nowMillis(), int64(len(batches)))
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
	aborted, err := l.AbortedTxns(base, s.End)
	if err != nil {
		return s, nil, err
	}
	data, summary := w.Finish(aborted, state)
	s.ObjectBytes, s.MaxTimestamp, s.LastEpoch = int64(len(data)), summary.MaxTimestamp, l.EpochOf(s.End-1)
	return s, data, nil
}

// read returns the next batches of the segment, if there are any. They are valid until the next call.
func (u *upload) read(offset int64) (batches []byte, next int64, err error) {
	if !unchanged(u.p, u.leader) {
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

// awaitQuota waits until remote.log.manager.copy.max.bytes.per.second allows the next read. It rechecks periodically,
// because the quota may change.
func (u *upload) awaitQuota(ctx context.Context) error {
	for ctx.Err() == nil {
		now := u.up.nowMillis()
		wait := time.Duration(u.up.quota.Until(now)-now) * time.Millisecond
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

// put uploads an object, and reads its end back. All attempts send the same bytes, so it does no harm if a timed-out
// attempt reaches the store late.
func (u *upload) put(ctx context.Context, s metadata.RemoteSegment, data []byte) (err error) {
	for attempt := 1; ; attempt++ {
		u.up.counts.copyRequests.Add(1)
		request, cancel := context.WithTimeout(ctx, transferTimeout(int64(len(data))))
		err = u.up.cfg.Store.Put(request, u.key(s), data)
		if err == nil {
			err = objectstore.Confirm(request, u.up.cfg.Store, u.key(s), data)
		}
		timedOut := request.Err() != nil
		cancel()
		if err == nil {
			u.up.counts.copyBytes.Add(s.Bytes)
			return nil
		}
		if attempt == putAttempts || timedOut {
			return fmt.Errorf("uploading %s: %w", u.key(s), err)
		}
		wake.Sleep(ctx, time.Duration(attempt)*putBackoff)
	}
}

// discard deletes the objects of an upload that was never reported to the controller. If that fails, the sweeper
// deletes them once another upload has been committed in their place.
func (u *upload) discard(ctx context.Context) {
	for _, s := range u.sent {
		if u.up.deleter.deleteSegment(ctx, u.key(s)) != nil {
			return
		}
	}
}
