package tier

import (
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// missingObjects are the segments in the metadata that the last listing didn't find, or found with the wrong size.
type missingObjects struct {
	*env
	// changed is signaled when a replica may have the last copy of other records than before.
	changed chan struct{}
	// keepsLocal is set if the last call of set has made a replica keep its records.
	keepsLocal atomic.Bool

	mu   sync.Mutex
	keys []metadata.RemoteKey
	// last has the last of the keys for each partition.
	last map[partitionID]metadata.RemoteKey
}

// set records the listed segments that the store lacks. This broker keeps its local copies of their records,
// even if the loss of the objects was accepted: they may be the last ones.
func (mo *missingObjects) set(img *metadata.Image, missing []metadata.RemoteKey) {
	mo.mu.Lock()
	known := len(mo.keys)
	mo.keys, mo.last = missing, map[partitionID]metadata.RemoteKey{}
	for _, k := range missing {
		if id := (partitionID{k.Topic, k.Partition}); k.Segment.End > mo.last[id].Segment.End {
			mo.last[id] = k
		}
	}
	mo.mu.Unlock()
	if open := mo.unsettled(missing); len(missing) > known && len(open) > 0 {
		mo.log.Error("objects are missing from tiered storage or have the wrong size; their records can't be read",
			"objects", len(open), "first", keyOf(img.RemoteStoreID(), open[0]))
	}
	if known+len(missing) == 0 {
		return
	}
	byPartition, keeps := groupByPartition(missing), false
	mo.node.Partitions(func(p *replica.Partition) bool {
		var keepFrom *int64
		for _, s := range byPartition[partitionID{p.TopicID(), p.Name().Partition}] {
			if l := p.OpenedLog(); keepFrom == nil && (l == nil || s.End > l.LogStartOffset()) {
				keepFrom, keeps = &s.Base, true
			}
		}
		p.KeepLocalFrom(keepFrom)
		return true
	})
	mo.keepsLocal.Store(keeps)
	wake.Signal(mo.changed)
}

// end returns the highest end offset of a partition's missing segments that img still lists, or 0.
func (mo *missingObjects) end(img *metadata.Image, id partitionID) int64 {
	mo.mu.Lock()
	defer mo.mu.Unlock()
	if k, ok := mo.last[id]; ok && isListed(img, k) {
		return k.Segment.End
	}
	return 0
}

func (mo *missingObjects) all() []metadata.RemoteKey {
	mo.mu.Lock()
	defer mo.mu.Unlock()
	return mo.keys
}

// needsRecheck reports whether objects may be put back, or a local copy is kept for them.
func (mo *missingObjects) needsRecheck() bool {
	return len(mo.unsettled(mo.all())) > 0 || mo.keepsLocal.Load()
}
