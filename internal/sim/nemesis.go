package sim

import (
	"errors"
	"syscall"

	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// nemesis injects one fault at a time, at random moments, until the healing phase starts.
func (w *world) nemesis() {
	faults := []struct {
		weight int
		name   string
		f      func(b *broker)
	}{
		{6, "kill", func(b *broker) { b.Die(w.losesPower(0.6)) }},
		{6, "crash in an operation", func(b *broker) { b.DieWithin(b.fs, w.losesPower(0.6)) }},
		{2, "disk error", w.diskError},
		{3, "full disk", w.fullDisk},
		{2, "stop", func(b *broker) { b.stop() }},
		{4, "clock", func(*broker) {
			w.wallBase += w.Rand.Int64N(60_000) - 30_000
			w.stats.Jumps++
			w.Note("the clock jumps to %d", w.WallMillis())
		}},
		{5, "cut off", func(b *broker) {
			if len(b.conns) > 0 {
				c := b.conns[w.Rand.IntN(len(b.conns))]
				w.cuts[c.Client] = w.Now + w.Between(0, 4*second)
				w.Note("%s is cut off", c.Client)
				c.Cut()
			}
		}},
		{4, "delete records", w.deleteRecords},
		{4, "retain", func(b *broker) {
			for _, tp := range b.names {
				if l := b.logs[tp]; l.Err() == nil {
					_, _ = l.ApplyRetention(w.WallMillis(), l.HighWatermark()) // the log keeps its first error
				}
			}
		}},
		{10, "clean", w.clean},
		{5, "checkpoint", func(b *broker) { _, _ = b.manager.Checkpoint(), b.manager.SnapshotBusyLogs(1) }},
		{3, "expire producers", func(b *broker) {
			for _, tp := range b.names {
				b.logs[tp].ExpireProducers(w.WallMillis())
			}
		}},
		{3, "remove deleted", func(b *broker) { _ = b.manager.RemoveDeleted(w.WallMillis()) }},
	}
	total := 0
	for _, f := range faults {
		total += f.weight
	}
	var next func()
	next = func() {
		if w.Healing {
			return
		}
		if b := w.broker; b != nil && !b.Dead && b.txns != nil {
			n := w.Rand.IntN(total)
			for _, f := range faults {
				n -= f.weight
				if n < 0 {
					w.Note("-- %s", f.name)
					f.f(b)
					break
				}
			}
		}
		w.After(w.Between(0, w.calm), "nemesis", next)
	}
	w.After(w.Between(0, w.calm), "nemesis", next)
}

// diskError makes one of the next writes or syncs fail, or all subsequent ones. The broker is killed shortly
// afterwards, because a node without a working directory exits.
func (w *world) diskError(b *broker) {
	w.stats.DiskErrors++
	left := 1 + w.Rand.IntN(10)
	once := w.Chance(0.5)
	b.fs.SetFault(func(op vfs.Op) error {
		if op.Kind != vfs.OpWrite && op.Kind != vfs.OpSync {
			return nil
		}
		left--
		recovered := once && left < 0
		if left > 0 || recovered {
			return nil
		}
		w.Note("disk error in %v", op)
		if left == 0 {
			b.Later(w.Between(0, second), "end", func() { b.Die(w.losesPower(0.5)) })
		}
		return syscall.EIO
	})
}

// fullDisk fills the disk for a while. Some small writes still succeed.
func (w *world) fullDisk(b *broker) {
	w.stats.FullDisks++
	b.fs.SetFault(func(op vfs.Op) error {
		switch {
		case op.Kind == vfs.OpWrite && op.Len > 0:
			return &vfs.PartialWrite{N: w.Rand.IntN(int(op.Len)), Err: syscall.ENOSPC}
		case op.Kind == vfs.OpCreate, op.Kind == vfs.OpMkdir:
			return syscall.ENOSPC
		}
		return nil
	})
	b.Later(w.Between(10*millisecond, 2*second), "room again", func() { b.fs.SetFault(nil) })
}

// deleteRecords moves the log start of a partition that may lose records.
func (w *world) deleteRecords(b *broker) {
	tp := w.trimmed
	start, highWatermark, _ := b.parts[tp].Offsets()
	if highWatermark <= start {
		return
	}
	to := start + w.Rand.Int64N((highWatermark-start)/2+1)
	if _, err := b.parts[tp].DeleteRecords(to); err == nil {
		w.stats.Deletions++
		w.Note("%v begins at %d", tp, to)
	}
}

// clean compacts a partition.
func (w *world) clean(b *broker) {
	of := []storage.TopicPartition{w.keyed, {Topic: groupcoord.OffsetsTopic}, {Topic: txncoord.StateTopic}}
	l := b.logs[of[w.Rand.IntN(len(of))]]
	if l.Err() != nil {
		return
	}
	keys := storage.NewOffsetMap(1<<20, 0.9)
	state, err := l.CleanState(w.WallMillis())
	if err != nil || state.CleanableBytes == 0 {
		return
	}
	keys.Reset(state.FirstDirty)
	r, err := l.Clean(storage.CleanRequest{NowMillis: w.WallMillis(), Keys: keys})
	w.Note("cleaned %v: %+v, %v", l.Partition(), r, err)
	if err != nil && !b.Dead && l.Err() == nil && !errors.Is(err, storage.ErrCleaningAborted) &&
		!errors.Is(err, syscall.EIO) && !errors.Is(err, syscall.ENOSPC) && !vfs.InUse(err) {
		w.Broken("Cleaning", "%v: %v", l.Partition(), err)
	}
	w.stats.Cleanings++
}
