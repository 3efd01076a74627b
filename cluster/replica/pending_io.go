package replica

import (
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// PendingIO tracks disk operations of one kind, to detect when they hang. It is safe for concurrent use.
type PendingIO struct {
	count atomic.Int32
	// progressMillis is when an operation last completed or advanced, or when one started while none was pending.
	progressMillis atomic.Int64
}

// Begin records the start of an operation.
func (io *PendingIO) Begin(nowMillis func() int64) {
	if io.count.Load() == 0 {
		io.progressMillis.Store(nowMillis())
	}
	io.count.Add(1)
}

// End records the end of an operation.
func (io *PendingIO) End(nowMillis func() int64) {
	if io.count.Load() > 1 {
		io.progressMillis.Store(nowMillis())
	}
	io.count.Add(-1)
}

// WaitMillis returns how long operations have been pending without any of them completing.
func (io *PendingIO) WaitMillis(now int64) int64 {
	if io.count.Load() == 0 {
		return 0
	}
	return max(now-io.progressMillis.Load(), 0)
}

// diskIO tracks the disk operations of a partition that clients or followers wait for.
type diskIO struct{ writes, syncs, reads PendingIO }

// recordProgress is for a truncation that has completed a read. That counts for the partition's other operations too,
// because they wait for the truncation.
func (io *diskIO) recordProgress(now int64) {
	io.writes.progressMillis.Store(now)
	io.syncs.progressMillis.Store(now)
	io.reads.progressMillis.Store(now)
}

// sync syncs the log in a slot of its data directory. The caller holds no lock and no other slot.
//
// The sync is tracked from when it has its slot, because a long queue that advances is no stall. The coordinators'
// topics take no slot: their partitions are few, and a commit shouldn't wait for a burst of records.
func (io *diskIO) sync(l *storage.Log, host *Host) (err error) {
	tracked := func() {
		io.syncs.Begin(host.NowMillis)
		defer io.syncs.End(host.NowMillis)
		err = host.Syncs.sync(l)
	}
	if metadata.IsInternalTopic(l.Partition().Topic) {
		tracked()
	} else {
		host.Syncs.inSlot(l, tracked)
	}
	return err
}

// DiskWaitMillis returns how long the partition has been waiting for its disk: for an append, a truncation, a read, or
// an fsync that acknowledgements depend on. Recovery and background flushes may take long on a healthy disk, and do not
// count.
func (p *Partition) DiskWaitMillis(now int64) int64 {
	return max(p.io.writes.WaitMillis(now), p.io.syncs.WaitMillis(now), p.io.reads.WaitMillis(now))
}
