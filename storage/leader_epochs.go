package storage

import (
	"fmt"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/vfs"
)

// epochEntry is a leader epoch and its start offset. The epoch ends at the next entry's start offset.
type epochEntry struct {
	epoch int32
	start int64
}

// leaderEpochs is a log's leader epoch cache (KIP-101). Both epochs and offsets increase from entry to entry. Writers
// hold the log's mu and replace the slice; readers load it without a lock. The checkpoint file is synced before the
// recovery point passes an epoch's first record, so an epoch that a crash removes from the file is still in the batches
// that recovery reads.
type leaderEpochs struct {
	entries atomic.Pointer[[]epochEntry]
	dir     string // the directory of the file
	// unsaved is true if the entries haven't been written to the file. unsynced is true if the file has changed since it
	// was last synced.
	unsaved, unsynced bool
	// idle is true if the only unsaved or unsynced entry is an epoch without records at the log end. Every new leader adds
	// such an entry. The entry doesn't have to be durable, because after a crash the leader assigns the same or a higher
	// epoch again. A log that receives no writes therefore needs no sync.
	idle bool
	// stored has the entries that are in the file, or nil if there is no file.
	stored []epochEntry
}

func (c *leaderEpochs) path() string { return c.dir + "/" + leaderEpochFile }

func (c *leaderEpochs) load() []epochEntry {
	if p := c.entries.Load(); p != nil {
		return *p
	}
	return nil
}

func (c *leaderEpochs) set(entries []epochEntry) {
	c.entries.Store(&entries)
	c.unsaved, c.idle = true, false
}

// moved records that the log has moved to another directory. The file there must already be complete and durable.
func (c *leaderEpochs) moved(dir string) {
	c.dir, c.stored = dir, c.load()
	if c.stored == nil {
		c.stored = []epochEntry{}
	}
	c.unsaved, c.unsynced, c.idle = false, false, false
}

// needsSync reports whether the file has to be made durable before the recovery point may advance.
func (c *leaderEpochs) needsSync() bool { return (c.unsaved || c.unsynced) && !c.idle }

// assignIdle is like assign, for a new epoch that begins at the log end offset and has no records yet (see idle).
func (c *leaderEpochs) assignIdle(epoch int32, end int64) {
	before, idle, unsynced := c.load(), c.idle, c.unsynced
	clean := !c.unsaved && !c.unsynced
	if !c.assign(epoch, end) {
		return
	}
	kept := len(c.load()) - 1
	c.idle = (idle || clean) && (kept == len(before) || before[kept].start >= end)
	if c.stored != nil && slices.Equal(c.load(), c.stored) {
		c.unsaved, c.unsynced = false, unsynced || !clean
	}
}

const (
	// maxEpochFile limits the size of leader-epoch-checkpoint in bytes.
	maxEpochFile = 16 << 20
	// maxEpochs limits the number of entries in leader-epoch-checkpoint.
	maxEpochs = 1 << 18
)

// read replaces the entries with those in the file.
func (c *leaderEpochs) read(fsys vfs.FS) error {
	b, err := vfs.ReadFile(fsys, c.path(), maxEpochFile)
	if err != nil {
		return unreadableAs(ErrBadCheckpoint, err)
	}
	lines, err := ParseLeaderEpochs(b)
	if err != nil {
		return err
	}
	entries := make([]epochEntry, len(lines))
	for i, e := range lines {
		entries[i] = epochEntry{epoch: e.Epoch, start: e.StartOffset}
	}
	c.entries.Store(&entries)
	c.stored = entries
	return nil
}

// truncateLoaded is like truncateEnd, for entries that were just read from the file. If it removes only an epoch
// without records at the log end, the file doesn't have to be rewritten (see idle).
func (c *leaderEpochs) truncateLoaded(end int64) {
	n := len(c.load())
	c.truncateEnd(end)
	if kept := c.load(); c.unsaved && len(kept) == n-1 && c.stored[n-1].start == end {
		c.idle = true
	}
}

// save writes the file if it doesn't have the current entries.
func (c *leaderEpochs) save(fsys vfs.FS) error {
	if !c.unsaved {
		return nil
	}
	entries := c.load()
	b := fmt.Appendf(nil, "0\n%d\n", len(entries))
	for _, e := range entries {
		b = fmt.Appendf(b, "%d %d\n", e.epoch, e.start)
	}
	if err := vfs.WriteFile(fsys, c.path(), b, false); err != nil {
		return err
	}
	c.unsaved, c.unsynced, c.stored = false, true, entries
	if c.stored == nil {
		c.stored = []epochEntry{}
	}
	return nil
}

// sync makes the file durable. The caller has to sync the directory.
func (c *leaderEpochs) sync(fsys vfs.FS) error {
	if err := c.save(fsys); err != nil || !c.unsynced {
		return err
	}
	if err := syncFile(fsys, c.path()); err != nil {
		c.unsaved, c.stored = true, nil // the kernel may have discarded the data, so rewrite the file
		return vfs.PlainNoSpace(err)
	}
	c.unsynced = false
	return nil
}

// assign adds an epoch that begins at start, and removes entries that conflict with it. It reports whether anything
// changed.
func (c *leaderEpochs) assign(epoch int32, start int64) bool {
	entries := c.load()
	if n := len(entries); n > 0 && entries[n-1].epoch == epoch && entries[n-1].start <= start {
		return false
	}
	keep := len(entries)
	for keep > 0 && (entries[keep-1].epoch > epoch || entries[keep-1].start >= start) {
		keep--
	}
	// If this epoch already has an entry, keep it. The later epochs that were just removed had no records, so the entry is
	// still valid.
	if keep > 0 && entries[keep-1].epoch == epoch {
		c.set(slices.Clone(entries[:keep]))
		return true
	}
	c.set(append(slices.Clip(slices.Clone(entries[:keep])), epochEntry{epoch: epoch, start: start}))
	return true
}

// restore records that the batch at offset start has the given epoch, in entries that were rebuilt without that batch.
// Unlike assign, it keeps the later epochs. It does nothing if they contradict the batch.
func (c *leaderEpochs) restore(epoch int32, start int64) {
	entries := c.load()
	before := sort.Search(len(entries), func(i int) bool { return entries[i].start >= start })
	after := sort.Search(len(entries), func(i int) bool { return entries[i].start > start })
	if c.epochAt(start) >= epoch || after == len(entries) || entries[after].epoch < epoch {
		return
	}
	if entries[after].epoch == epoch {
		after++
	}
	c.set(slices.Concat(entries[:before], []epochEntry{{epoch: epoch, start: start}}, entries[after:]))
}

// prepend adds those of the given entries that precede the first one.
func (c *leaderEpochs) prepend(earlier []epochEntry) {
	entries := c.load()
	if len(entries) > 0 {
		earlier = slices.DeleteFunc(slices.Clone(earlier), func(e epochEntry) bool {
			return e.start >= entries[0].start || e.epoch > entries[0].epoch
		})
	}
	if len(earlier) == 0 {
		return
	}
	if len(entries) > 0 && earlier[len(earlier)-1].epoch == entries[0].epoch {
		entries = entries[1:]
	}
	c.set(slices.Concat(earlier, entries))
}

// postponeLater moves a higher epoch that begins among a batch's offsets to its end. Such an epoch had no records, and
// a crash kept the file from being rewritten when the batch was appended.
func (c *leaderEpochs) postponeLater(epoch int32, batch OffsetRange) {
	if epoch < 0 || c.epochAt(batch.End-1) <= epoch || c.epochAt(batch.Start-1) > epoch {
		return
	}
	entries := c.load()
	first := sort.Search(len(entries), func(i int) bool { return entries[i].epoch > epoch })
	after := sort.Search(len(entries), func(i int) bool { return entries[i].start > batch.End })
	c.set(slices.Concat(entries[:first], []epochEntry{{epoch: c.epochAt(batch.End), start: batch.End}}, entries[after:]))
}

// needsAssign reports whether assign has to be called for a batch at the log end offset. It allocates nothing.
func (c *leaderEpochs) needsAssign(epoch int32) bool {
	entries := c.load()
	return len(entries) == 0 || entries[len(entries)-1].epoch != epoch
}

// truncateEnd removes the entries that begin at end or later.
func (c *leaderEpochs) truncateEnd(end int64) {
	entries := c.load()
	keep := len(entries)
	for keep > 0 && entries[keep-1].start >= end {
		keep--
	}
	if keep < len(entries) {
		c.set(slices.Clone(entries[:keep]))
	}
}

// truncateIdle removes the epochs without records at the log end. The file doesn't have to be rewritten, because
// startup ignores such epochs (see also idle).
func (c *leaderEpochs) truncateIdle(end int64) {
	n := len(c.load())
	durable := !c.unsaved && !c.unsynced
	idle := c.idle || durable
	c.truncateEnd(end)
	if len(c.load()) < n {
		c.idle = idle
	}
}

// truncateStart removes the epochs that end before the log start offset, and advances the start of the first remaining
// epoch to that offset.
func (c *leaderEpochs) truncateStart(start int64) {
	entries := c.load()
	i := sort.Search(len(entries), func(i int) bool { return entries[i].start > start })
	alreadyTruncated := i == 1 && entries[0].start == start
	if i == 0 || alreadyTruncated {
		return
	}
	kept := slices.Clone(entries[i-1:])
	kept[0].start = start
	c.set(kept)
}

func (c *leaderEpochs) latest() int32 {
	entries := c.load()
	if len(entries) == 0 {
		return -1
	}
	return entries[len(entries)-1].epoch
}

func (c *leaderEpochs) epochAt(offset int64) int32 {
	entries := c.load()
	i := sort.Search(len(entries), func(i int) bool { return entries[i].start > offset })
	if i == 0 {
		return -1
	}
	return entries[i-1].epoch
}

// endOffset returns the largest epoch that isn't above the given one, and its end offset (Kafka's
// LeaderEpochFileCache.endOffsetFor; KIP-279; rules LOFF-13, LOFF-14 in kafka-rules.md).
func (c *leaderEpochs) endOffset(epoch int32, leo int64) EpochEnd {
	unknown := EpochEnd{Epoch: -1, EndOffset: -1}
	entries := c.load()
	if epoch == -1 || len(entries) == 0 {
		return unknown
	}
	last := entries[len(entries)-1]
	if epoch == last.epoch {
		return EpochEnd{Epoch: epoch, EndOffset: leo}
	}
	if epoch > last.epoch {
		return unknown
	}
	i := sort.Search(len(entries), func(i int) bool { return entries[i].epoch > epoch })
	if i == 0 {
		return EpochEnd{Epoch: epoch, EndOffset: entries[0].start}
	}
	return EpochEnd{Epoch: entries[i-1].epoch, EndOffset: entries[i].start}
}

// EpochAge adds up, over all offsets, how far their leader epoch is below that of the last record. Copies of one log
// have the same sum.
func (l *Log) EpochAge() (sum int64) {
	v := l.segments.current()
	entries := l.epochs.before(v.leo)
	for i := 1; i < len(entries); i++ {
		below := max(entries[i].StartOffset-v.start, 0)
		sum += below * int64(entries[i].Epoch-entries[i-1].Epoch)
	}
	return sum
}

// before returns the epochs that start below an offset.
func (c *leaderEpochs) before(offset int64) (epochs []EpochStart) {
	for _, e := range c.load() {
		if e.start < offset && e.epoch >= 0 {
			epochs = append(epochs, EpochStart{Epoch: e.epoch, StartOffset: e.start})
		}
	}
	return epochs
}
