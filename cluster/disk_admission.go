package cluster

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/diskbudget"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

var (
	errBudgetExhausted = errors.New("the disk budget is exhausted")
	errKeptForCleaner  = errors.New("compaction needs the rest of the file system")
)

// diskBudget is what appends, the cleaner and monitorDiskUsage share. It decides whether records may be appended, and
// counts rejected writes. It implements replica.DiskSpace, and is safe for concurrent use.
type diskBudget struct {
	limits diskbudget.Limits
	fs     vfs.FS
	// rooms has the budget, if there is one, and the data directories, unless they are in memory.
	rooms []*room
	// estimate returns the size of the logs cheaply enough for each append, and measure returns it exactly.
	estimate, measure func() int64
	// checkRequested wakes monitorDiskUsage, unless that is pausing. grown wakes it in any case, because
	// Room.CheckBytes have been appended. The capacity of both is 1.
	checkRequested, grown chan struct{}
	// appendedBytes counts toward the next signal on grown.
	appendedBytes atomic.Int64
	// cleanerBytes is the size of the cleaner's copies. They use the room that is kept for them, not that for appends.
	cleanerBytes atomic.Int64
	// rejectedCommitBytes is the size of the latest rejected write of a coordinator, until there is space again.
	rejectedCommitBytes atomic.Int64

	// rejectedWrites and fileSystemFull are the next diskbudget.Measurement's fields of those names.
	rejectedWrites atomic.Int64
	fileSystemFull atomic.Bool

	// exhausted is the latest diskbudget.State.Exhausted, which covers the first checkedRejections of the rejectedWrites.
	// Since the first pastRejections, there has been space again.
	exhausted                         atomic.Bool
	checkedRejections, pastRejections atomic.Int64
	// earlyDroppedBytes counts the bytes that were deleted before their retention expired.
	earlyDroppedBytes atomic.Int64
}

func newDiskBudget(n *Node) *diskBudget {
	cfg := &n.cfg
	d := &diskBudget{fs: cfg.FS, checkRequested: make(chan struct{}, 1), grown: make(chan struct{}, 1)}
	if cfg.MemoryUsed != nil {
		d.limits = diskbudget.NewMemoryLimits(cfg.MemoryBudget)
		d.estimate, d.measure = n.MemoryUsed, n.MemoryUsed
	} else {
		d.limits = diskbudget.NewLimits(cfg.DiskBudget, cfg.DiskSoftBytes, cfg.TieredStore != nil)
		d.limits.DeletesEarly = cfg.DeletesEarly
		d.estimate, d.measure = cfg.Manager.Usage().Bytes, cfg.Manager.DiskBytes
	}

	if d.limits.HasBudget() {
		budget := &room{}
		budget.measured.Store(&measuredRoom{Room: d.limits.Room(0)})
		d.rooms = append(d.rooms, budget)
	}
	if !cfg.InMemory && !d.limits.InMemory {
		for _, dir := range cfg.Manager.Dirs() {
			d.rooms = append(d.rooms, &room{dir: dir.Path})
		}
		d.requestCheck()
	}
	return d
}

// Admit returns ErrNoSpace, or in memory ErrMemoryBudget, if an append would exceed the writer's part of the budget, or
// take the room that the cleaner needs in the log's data directory.
func (d *diskBudget) Admit(l *storage.Log, by replica.Writer, size int) error {
	bytes := int64(size)
	if by == replica.ByNewTransaction {
		bytes = d.rejectedCommitBytes.Load()
	}

	used, checkBytes := d.estimate(), int64(math.MaxInt64)
	for _, r := range d.rooms {
		left, known := r.at(used)
		if !known || !r.holds(l) {
			continue
		}
		if !d.fits(r, left, l, by, bytes) {
			return d.reject(r, by, bytes)
		}

		evicts := r.isBudget() && used+bytes > d.limits.Evict
		if evicts || l.ActiveBytes() >= left.SegmentBytes() {
			d.requestCheck()
		}
		checkBytes = min(checkBytes, left.CheckBytes())
	}

	if d.appendedBytes.Add(int64(size)) > checkBytes {
		d.appendedBytes.Store(0)
		wake.Signal(d.grown)
	}
	return nil
}

// fits reports whether a writer may append to a log, as far as one of its rooms is concerned.
func (d *diskBudget) fits(r *room, left diskbudget.Room, l *storage.Log, by replica.Writer, bytes int64) bool {
	if by == replica.ByTransactionEnd {
		return true
	}
	if r.isBudget() {
		limit := forWriter(by, d.limits.ForClients(), d.limits.ForCoordinators(), d.limits.Hard)
		if d.limits.InMemory {
			limit += d.cleanerBytes.Load()
		}
		return d.limits.Budget()-left.FreeBytes+bytes <= limit
	}

	clients, coordinators, followers := left.KeptFrom()
	kept := forWriter(by, clients, coordinators, followers)
	if kept == 0 || left.FreeBytes-bytes > 2*kept {
		return true
	}
	// Only the file system's own figure rejects a write. If it reports nothing free, the write itself shows that.
	_, free := d.fs.Usage(l.Dir())
	return free <= 0 || free+d.cleanerBytes.Load()-bytes >= kept
}

// forWriter returns the limit that applies to a writer.
func forWriter(by replica.Writer, clients, coordinators, followers int64) int64 {
	switch by {
	case replica.ByClient:
		return clients
	case replica.ByNewTransaction, replica.ByCoordinator:
		return coordinators
	case replica.ByFollower, replica.ByTransactionEnd:
	}
	return followers
}

func (d *diskBudget) reject(r *room, by replica.Writer, bytes int64) error {
	if by == replica.ByCoordinator {
		d.rejectedCommitBytes.Store(bytes)
	}
	d.countRejection(r)
	switch {
	case !r.isBudget():
		return fmt.Errorf("%w: %w of %s", storage.ErrNoSpace, errKeptForCleaner, r.dir)
	case d.limits.InMemory:
		return fmt.Errorf("%w (%d bytes)", storage.ErrMemoryBudget, d.limits.Budget())
	}
	return fmt.Errorf("%w: %w (%d bytes)", storage.ErrNoSpace, errBudgetExhausted, d.limits.Budget())
}

// countRejection counts a write that was rejected for lack of room in the given places, and has space freed.
func (d *diskBudget) countRejection(rooms ...*room) {
	rejection := d.rejectedWrites.Add(1)
	for _, r := range rooms {
		r.lastRejection.Store(rejection)
		if !r.isBudget() {
			d.fileSystemFull.Store(true)
		}
	}
	d.requestCheck() // last, because the check reads the above
}

// RecordNoSpace records that a write failed because the file system is full.
func (d *diskBudget) RecordNoSpace(l *storage.Log, err error) {
	if errors.Is(err, errBudgetExhausted) || errors.Is(err, errKeptForCleaner) {
		return // Admit has counted it
	}
	var full []*room
	for _, r := range d.rooms {
		if !r.isBudget() && (l == nil || r.holds(l)) {
			r.writeFailed.Store(true)
			full = append(full, r)
		}
	}
	d.fileSystemFull.Store(true)
	d.countRejection(full...)
}

// isExhausted reports whether a write was rejected, and no check has found space since.
func (d *diskBudget) isExhausted() bool {
	return d.rejectedWrites.Load() != d.checkedRejections.Load() || d.exhausted.Load()
}

// recordCheck stores the result of a check that has seen the given number of rejected writes.
func (d *diskBudget) recordCheck(state diskbudget.State, rejectedWrites int64) {
	d.exhausted.Store(state.Exhausted)
	d.checkedRejections.Store(rejectedWrites)
	if !d.isExhausted() {
		d.pastRejections.Store(rejectedWrites)
		d.rejectedCommitBytes.Store(0)
	}
}

// requestCheck triggers an immediate disk usage check.
func (d *diskBudget) requestCheck() {
	if len(d.checkRequested) > 0 {
		return
	}
	wake.Signal(d.checkRequested)
}

// AdmitTransaction implements txncoord.Deps.AdmitTransaction.
func (n *Node) AdmitTransaction(partition int32) error {
	p, err := n.Partition(metadata.TransactionStateTopic, partition)
	if err != nil {
		return nil // the coordinator's write reports that
	}
	return p.AdmitTransaction()
}
