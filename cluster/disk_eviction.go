package cluster

import (
	"context"
	"math"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// eviction is the result of evictTiered.
type eviction struct {
	// bytes were deleted, and pending uploads will free uploadingBytes.
	bytes, uploadingBytes int64
}

// evictTiered deletes approximately the given number of bytes of a room's local segments that are intact in the object
// store, oldest first and regardless of local retention. If that isn't enough, it triggers more uploads.
func (n *Node) evictTiered(ctx context.Context, from *room, bytes int64) (e eviction) {
	if n.tier == nil || n.Image().NumTieredPartitions() == 0 {
		return e
	}

	copied := func(p *replica.Partition, l *storage.Log) (int64, bool) {
		return p.CopiedEnd(), p.RemoteLog() != nil && from.holds(l)
	}
	e.bytes = n.tier.Evict(ctx, func(ctx context.Context) (total int64) {
		for _, dropped := range n.dropOldest(ctx, bytes, copied) {
			total += dropped.bytes
		}
		return total
	})
	if e.bytes >= bytes {
		return e
	}

	n.tier.CopyUrgently()
	if !n.tier.Healthy() {
		// Uploaded segments wait for the store to return. Records that have no other copy must not go in their place.
		e.uploadingBytes = n.uploadedBytes(ctx)
		return e
	}
	n.eachOpen(ctx, func(p *replica.Partition) {
		l := p.OpenedLog()
		if isUploaded(p, l) && from.holds(l) && l.Err() == nil {
			e.uploadingBytes += l.Size() - l.ActiveBytes()
		}
	})
	return e
}

// isUploaded reports whether the closed segments of a partition's log are copied to the object store.
func isUploaded(p *replica.Partition, l *storage.Log) bool {
	return p.RemoteLog() != nil && !l.Config().Tiering.CopyDisabled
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

// evictAllTiered deletes all local segments that are already in the object store, and triggers the upload of the
// others. It is called when the file system is full.
func (n *Node) evictAllTiered(ctx context.Context) (bytes int64) {
	return n.evictTiered(ctx, &room{}, math.MaxInt64).bytes
}
