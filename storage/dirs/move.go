package dirs

import (
	"errors"
	"sync"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

// Move transfers a partition from one data directory to another (KIP-113). A storage.Copy builds the future log in the
// directory <topic>-<partition>.<ID>-future of the destination. Once the future log has caught up, that directory is
// renamed to the partition's name under the log's locks, and the log switches to it.
//
// A crash leaves the old directory, the new one, or both with the same records. If both exist, the next startup chooses
// the new directory, which it recognizes by the file storage.FileMoveMark (Manager.resolveDuplicate). A restarted
// broker resumes an unfinished copy from the prefix that still matches the source.
type Move struct {
	m        *Manager
	ml       *managedLog
	from, to *dataDir
	copy     *storage.Copy

	// state is guarded by the Manager's mu.
	state moveState
	// cancelRequested means that a cancellation arrived while the directories were being swapped. It takes effect only if
	// the swap fails. Guarded by the Manager's mu.
	cancelRequested bool
	// swapped is closed when the swap of the partition directories has succeeded or failed.
	swapped chan struct{}

	// stepMu is held during Step. It guards futurePath and serializes the calls to the storage.Copy.
	stepMu     sync.Mutex
	futurePath string // path of the future log's directory
}

type moveState int8

const (
	moveCopying moveState = iota
	moveSwapping
	moveCancelled
	moveDone
)

// Partition returns the partition that is being moved.
func (mv *Move) Partition() storage.TopicPartition { return mv.ml.tp }

// To returns the destination directory.
func (mv *Move) To() string { return mv.to.path }

// Future returns the size of the future log in bytes and how many offsets it is behind the source.
func (mv *Move) Future() (size, lag int64) { return mv.copy.Progress() }

// Completed reports whether the partition is in its new directory.
func (mv *Move) Completed() bool {
	mv.m.mu.Lock()
	defer mv.m.mu.Unlock()
	return mv.state == moveDone
}

// Step copies up to about maxBytes and, once the future log has caught up, swaps the partition directories. It returns
// the number of bytes copied, and whether the move has ended. idle is true if the swap has to wait for a running
// compaction. After an error, the next Step retries, unless the log is corrupt or a directory has failed: in those
// cases the move ends, and ended is true. A cancelled move ends without an error.
func (mv *Move) Step(maxBytes int64) (copied int64, ended, idle bool, err error) {
	mv.stepMu.Lock()
	defer mv.stepMu.Unlock()
	if mv.ended() {
		mv.abandon()
		return 0, true, false, nil
	}
	if err := mv.open(); err != nil {
		ended, err = mv.stepFailed(err)
		return 0, ended, false, err
	}
	copied, near, err := mv.copy.Advance(mv.m.cfg.NowMillis(), maxBytes)
	if near {
		idle, err = mv.copy.Finish(mv.m.cfg.NowMillis(), func(s storage.Swap) (err error) {
			ended, err = mv.swap(s)
			return err
		})
	}
	if err != nil {
		ended, err = mv.stepFailed(err)
		return copied, ended, false, err
	}
	return copied, ended, idle, nil
}

// ended reports whether the move is done or cancelled.
func (mv *Move) ended() bool {
	mv.m.mu.Lock()
	defer mv.m.mu.Unlock()
	return mv.state == moveCancelled || mv.state == moveDone
}

// stepFailed ends the move if it was cancelled during the step, or if the log is corrupt.
func (mv *Move) stepFailed(err error) (ended bool, reported error) {
	switch {
	case mv.ended():
		if mv.m.offline(mv.from) == nil && mv.m.offline(mv.to) == nil {
			err = nil // the step may have failed only because the partition was deleted
		}
	case !errors.Is(err, storage.ErrCorruptMessage):
		return false, err
	}
	mv.m.dropMove(mv)
	mv.abandon()
	return true, err
}

// cancel makes the next Step end the move. If the partition directories are being swapped, it waits for the swap, which
// may complete the move.
func (mv *Move) cancel() {
	mv.m.mu.Lock()
	if mv.state == moveSwapping {
		mv.m.mu.Unlock()
		<-mv.swapped
		mv.m.mu.Lock()
	}
	defer mv.m.mu.Unlock()
	mv.requestCancel()
}

// requestCancel is like cancel, but doesn't wait. If a swap is in progress, the move ends only if the swap fails. The
// caller holds the Manager's mu.
func (mv *Move) requestCancel() {
	switch mv.state {
	case moveSwapping:
		mv.cancelRequested = true
	case moveCopying:
		mv.state = moveCancelled
		mv.to.logs--
		mv.copy.Cancel()
		wake.Signal(mv.m.moved)
	case moveCancelled, moveDone:
	}
}

// abandon closes and deletes the future log. The caller holds stepMu.
func (mv *Move) abandon() {
	m := mv.m
	mv.copy.Discard()
	m.mu.Lock()
	done := mv.state == moveDone || mv.futurePath == ""
	failed := mv.to.err != nil
	m.mu.Unlock()
	if done || failed {
		return // if the directory has failed, the next startup removes or resumes the copy
	}
	m.discardDir(mv.to, mv.futurePath, mv.ml.tp)
	mv.futurePath = ""
}

// open opens or creates the future log, unless it is already open.
func (mv *Move) open() error {
	o := mv.m.openOptions(mv.to)
	o.Logger = o.Logger.With("move", "future log")
	err := mv.copy.Open(mv.futurePath, o)
	if errors.Is(err, storage.ErrStaleCopy) {
		mv.m.discardDir(mv.to, mv.futurePath, mv.ml.tp)
		name, err := futureName(mv.ml.tp)
		if err != nil {
			return err
		}
		mv.futurePath = mv.to.path + "/" + name
		return mv.open()
	}
	if storage.DiskFailed(err) {
		mv.m.failDir(mv.to, err)
	}
	return err
}
