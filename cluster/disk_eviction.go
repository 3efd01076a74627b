package cluster

import (
	"context"
	"math"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// evictionPercent is the share of the disk budget above which tiered segments are deleted locally, unless the soft
// limit is lower. The rest is room for what arrives while segments are being uploaded.
const evictionPercent = 60

// evictTiered deletes about so many bytes of local segments that the object store has, oldest first, whatever their
// local retention. If that isn't enough, it has more copied, and returns how many bytes that will free soon. limit is
// how many bytes all logs may have.
func (n *Node) evictTiered(ctx context.Context, bytes, limit int64) (evicted, soon int64) {
	if n.tier == nil || n.Image().NumTieredPartitions() == 0 {
		return 0, 0
	}
	for _, dropped := range n.dropOldest(ctx, bytes, func(p *replica.Partition, _ *storage.Log) (int64, bool) {
		return p.CopiedEnd(), p.RemoteLog() != nil
	}) {
		evicted += dropped.bytes
	}
	if evicted >= bytes {
		return evicted, 0
	}
	now := n.cfg.Clock.NowMillis()
	n.eachOpen(ctx, func(p *replica.Partition) {
		l := p.OpenedLog()
		if p.RemoteLog() == nil || l.Err() != nil || l.Config().Tiering.CopyDisabled {
			return
		}
		p.RollEarly(l, now, min(earlyRollBytes(limit), maxEvictionRoll))
		soon += l.Size() - l.ActiveBytes()
	})
	n.tier.CopyUrgently()
	if !n.tier.Healthy() {
		soon = 0
	}
	return evicted, soon
}

// maxEvictionRoll is the size from which the active segment of a tiered partition is always closed when space is short.
const maxEvictionRoll = 32 << 20

// EvictTiered deletes all local segments that the object store has, and has the others copied. It is for when the file
// system is full.
func (n *Node) EvictTiered(ctx context.Context) (bytes int64) {
	bytes, _ = n.evictTiered(ctx, math.MaxInt64, 0)
	return bytes
}
