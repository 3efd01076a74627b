package cluster

import (
	"context"
	"math"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// evictTiered deletes approximately the given number of bytes of local segments that are intact in the object store,
// oldest first and regardless of local retention. If that isn't enough, it triggers more uploads. It returns the bytes
// that it deleted, and the bytes that those uploads will free. limit is the allowed total size of all logs.
func (n *Node) evictTiered(ctx context.Context, bytes, limit int64) (evicted, uploading int64) {
	if n.tier == nil || n.Image().NumTieredPartitions() == 0 {
		return 0, 0
	}

	copied := func(p *replica.Partition, _ *storage.Log) (int64, bool) { return p.CopiedEnd(), p.RemoteLog() != nil }
	evicted = n.tier.Evict(ctx, func(ctx context.Context) (total int64) {
		for _, dropped := range n.dropOldest(ctx, bytes, copied) {
			total += dropped.bytes
		}
		return total
	})
	if evicted >= bytes {
		return evicted, 0
	}

	uploading = n.rollForUpload(ctx, limit)
	n.tier.CopyUrgently()
	if !n.tier.Healthy() {
		// Uploaded segments wait for the store to return. Records that have no other copy must not go in their place.
		uploading = n.uploadedBytes(ctx)
	}
	return evicted, uploading
}

// rollForUpload rolls the large active segments of the partitions that are being copied, because only closed segments
// are uploaded. It returns the size of all their closed segments. limit is the allowed total size of all logs.
func (n *Node) rollForUpload(ctx context.Context, limit int64) (closedBytes int64) {
	now := n.cfg.Clock.NowMillis()
	copying := map[*replica.Partition]*storage.Log{}
	n.eachOpen(ctx, func(p *replica.Partition) {
		l := p.OpenedLog()
		if p.RemoteLog() != nil && l.Err() == nil && !l.Config().Tiering.CopyDisabled {
			copying[p] = l
		}
	})

	for p, l := range copying {
		p.RollEarly(l, now, evictionRollBytes(limit, len(copying)))
		closedBytes += l.Size() - l.ActiveBytes()
	}
	return closedBytes
}

// uploadedBytes returns the size of the local segments that the remote logs cover.
func (n *Node) uploadedBytes(ctx context.Context) (total int64) {
	n.eachOpen(ctx, func(p *replica.Partition) {
		copiedEnd := p.CopiedEnd()
		if copiedEnd <= 0 {
			return
		}
		for i := 0; ; i++ {
			_, bytes, found, err := p.OpenedLog().ClosedSegment(i, copiedEnd)
			if !found || err != nil {
				return
			}
			total += bytes
		}
	})
	return total
}

// maxEvictionRoll caps the size at which a tiered partition's active segment is rolled when disk space is low. Without
// the cap, that size would keep growing with the disk budget.
const maxEvictionRoll = 32 << 20

// evictionRollBytes returns the size at which the active segments of tiered partitions are rolled when disk space is
// low. The segments that stay below that size take at most half of the limit together.
func evictionRollBytes(limit int64, partitions int) int64 {
	return min(earlyRollBytes(limit), maxEvictionRoll, limit/int64(2*partitions))
}

// evictAllTiered deletes all local segments that are already in the object store, and triggers the upload of the
// others. It is called when the file system is full.
func (n *Node) evictAllTiered(ctx context.Context) (bytes int64) {
	// What the logs use now is all that fits. The cap keeps the roll size at minEarlyRoll or less.
	bytes, _ = n.evictTiered(ctx, math.MaxInt64, min(n.cfg.Manager.DiskBytes(), earlyRollDivisor*minEarlyRoll))
	return bytes
}
