package manifest

import (
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/vfs"
)

// Owner identifies a manifest's log. With another log's manifest, a log would delete records up to that one's start
// offset.
type Owner struct {
	TopicID   [16]byte
	Partition int32
}

// matches reports whether both are the same log. Without a topic ID on either side, they are taken to be.
func (o Owner) matches(other Owner) bool {
	return o == other || o.TopicID == [16]byte{} || other.TopicID == [16]byte{}
}

// Start is a log start offset.
type Start struct {
	Offset int64
	// Unverified means that the loss of the records below Offset may be the only reason why the log starts there.
	Unverified bool
}

// Options are the options of New.
type Options struct {
	Owner Owner
	// BootID identifies the operating system's current boot. If it is empty, unsynced segments aren't listed.
	BootID string
	// Disabled is true for a log that keeps no manifest, and therefore never reports damage.
	Disabled bool
	// KnowsBounds is true if every writer of the log has maintained the bounds.
	KnowsBounds bool
}

// Manifest is the manifest of an open log. Its methods are safe for concurrent use, and may be called with any of the
// log's locks held.
type Manifest struct {
	fs      vfs.FS
	options Options

	// pending is true if the log's next sync has to look for segments to add, and call Flush. changed is true if Flush has
	// to rewrite the files even if none was added.
	pending, changed atomic.Bool
	// unsyncedChanged is like changed, for the next write of the unsynced segments.
	unsyncedChanged atomic.Bool
	start           atomic.Pointer[Start]
	activeTxns      atomic.Pointer[ActiveTxns]
	bounds          [numBounds]atomic.Int64

	// writeMu is held while the durable files are written and synced. It is taken before mu.
	writeMu         sync.Mutex
	journal         journal // guarded by writeMu
	hasOutdatedFile bool    // guarded by writeMu

	// mu guards the fields below and the file of unsynced segments. A roll takes it, so it is never held during an fsync.
	mu sync.Mutex
	// dir changes only with both locks held.
	dir string
	// listed is sorted by offset. Each listing has an entry, and none is withdrawn.
	listed []*Listing
	// added are the durable listings that no file has yet.
	added    []*Listing
	unsynced appendedFile
}

// New returns an empty manifest for the log in dir. It does no I/O: see Read and Restore.
func New(fsys vfs.FS, dir string, o Options) *Manifest {
	return &Manifest{fs: fsys, dir: dir, options: o}
}

// Disabled returns Options.Disabled.
func (m *Manifest) Disabled() bool { return m.options.Disabled }

// KnowsBounds reports whether the bounds can be relied on.
func (m *Manifest) KnowsBounds() bool { return m.options.KnowsBounds && !m.Disabled() }

// Pending reports whether the log's next sync has work to do for the manifest.
func (m *Manifest) Pending() bool { return m.pending.Load() && !m.Disabled() }

// SetPending sets whether the log may have closed segments that aren't listed as durable.
func (m *Manifest) SetPending(pending bool) { m.pending.Store(pending) }

// MarkChanged makes the next Flush rewrite the files.
func (m *Manifest) MarkChanged() {
	m.unsyncedChanged.Store(true)
	m.changed.Store(true)
	m.pending.Store(true)
}

// Start returns the log start offset that is stored, or about to be.
func (m *Manifest) Start() Start {
	if start := m.start.Load(); start != nil {
		return *start
	}
	return Start{}
}

// SetStart leaves it to the next Flush to store a log start offset. Withdraw stores one at once.
func (m *Manifest) SetStart(start Start) {
	m.start.Store(&start)
	m.MarkChanged()
}

// ActiveTxns returns the checksum of the active segment's transaction index, or the zero value.
func (m *Manifest) ActiveTxns() ActiveTxns {
	if a := m.activeTxns.Load(); a != nil {
		return *a
	}
	return ActiveTxns{}
}

// SetActiveTxns leaves it to the next Flush to store a checksum.
func (m *Manifest) SetActiveTxns(a ActiveTxns) {
	if a.Entries == 0 {
		a = ActiveTxns{}
	}
	if a != m.ActiveTxns() {
		m.activeTxns.Store(&a)
		m.MarkChanged()
	}
}

// SwitchTo takes over the segments and files of a complete copy of the log, which is now in dir. Nothing may use the
// copy's manifest any more.
func (m *Manifest) SwitchTo(dir string, copied *Manifest) {
	m.writeMu.Lock()
	defer m.writeMu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dir, m.listed, m.added = dir, copied.listed, copied.added
	m.journal, m.unsynced, m.hasOutdatedFile = copied.journal, copied.unsynced, copied.hasOutdatedFile
	m.InheritBounds(copied)
	if copied.Pending() {
		m.MarkChanged()
	}
}
