package storage

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// The simulations run a sync as one step, because it holds a lock. These tests run other calls within it.

// pausingFS blocks once, right before or after an fsync.
type pausingFS struct {
	*vfs.Mem
	// left counts down at each such point. At 0, pause is called.
	left  atomic.Int64
	pause func()
}

func (p *pausingFS) around(fsync func() error) error {
	point := func() {
		if p.left.Add(-1) == 0 {
			p.pause()
		}
	}
	point()
	defer point()
	return fsync()
}

func (p *pausingFS) SyncDir(name string) error {
	return p.around(func() error { return p.Mem.SyncDir(name) })
}

func (p *pausingFS) Open(name string, flag int) (vfs.File, error) {
	f, err := p.Mem.Open(name, flag)
	if err != nil {
		return nil, err
	}
	return pausingFile{f, p}, nil
}

type pausingFile struct {
	vfs.File
	fs *pausingFS
}

func (f pausingFile) Sync() error { return f.fs.around(f.File.Sync) }

// runUntilLocked starts f, and returns once it has ended or waits for a mutex.
func runUntilLocked(f func() error) <-chan error {
	result, name := make(chan error, 1), make(chan []byte)
	go func() {
		own := make([]byte, 64)
		goroutine, _, _ := bytes.Cut(own[:runtime.Stack(own, false)], []byte("["))
		name <- goroutine
		result <- f()
	}()

	waiting, stacks := append(<-name, "[sync.Mutex.Lock"...), make([]byte, 1<<16)
	for len(result) == 0 {
		runtime.Gosched()
		n := runtime.Stack(stacks, true)
		if bytes.Contains(stacks[:n], waiting) {
			break
		}
		if n == len(stacks) {
			stacks = make([]byte, 2*n)
		}
	}
	return result
}

func appendAbortedIn(l *Log, leaderEpoch int32, producerID int64) error {
	_, err := appendAsLeader(l, testNow, leaderEpoch, OriginClient, txn(producerID, 0, 0).batch())
	if err == nil {
		_, err = appendAsLeader(l, testNow, leaderEpoch, OriginCoordinator,
			batch.EndTxnMarker(testNow, producerID, 0, batch.ControlAbort, 0))
	}
	return err
}

// wantDurableEndSurvives checks that a power failure would leave all that the log counts as durable.
func wantDurableEndSurvives(t *testing.T, when string, l *Log, disk *vfs.Mem) {
	t.Helper()
	start, end := l.LogStartOffset(), l.DurableEndOffset()
	recovered := openTest(t, disk.Clone().Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced}), l.Config(),
		OpenOptions{RecoveryPoint: end, LogStart: start})
	defer recovered.Discard()

	durablePart := func(l *Log) (lines []string) {
		for _, h := range readAll(t, l, 1<<20) {
			if h.BaseOffset < end {
				lines = append(lines, fmt.Sprintf("offset %d, CRC %d, epoch %d", h.BaseOffset, h.CRC, l.EpochOf(h.BaseOffset)))
			}
		}
		aborted := slices.Clone(mustListAborted(t, l, start, l.LogEndOffset()))
		return append(lines, fmt.Sprint(slices.DeleteFunc(aborted, func(a AbortedTxn) bool { return a.LastOffset >= end })))
	}
	expect.Equal(t, "records after a power failure "+when, durablePart(recovered), durablePart(l))
	expect.Equal(t, "damage after a power failure "+when, recovered.Integrity().NeedsRepair(), false)
	expect.Equal(t, "whether the recovered log reaches the durable end "+when, recovered.LogEndOffset() >= end, true)
}

func TestSync_claims_only_what_is_durable_whatever_runs_within_it(t *testing.T) {
	for name, call := range map[string]func(*Log) error{
		"appends":      func(l *Log) error { return appendAbortedIn(l, 1, 3) },
		"a new epoch":  func(l *Log) error { return errors.Join(l.AssignEpoch(2), appendAbortedIn(l, 2, 3)) },
		"a roll":       func(l *Log) error { return errors.Join(rollNow(l, testNow), appendAbortedIn(l, 1, 3)) },
		"another sync": func(l *Log) error { return errors.Join(appendAbortedIn(l, 1, 3), l.Sync()) },
		"a truncation": func(l *Log) error { return errors.Join(l.TruncateTo(2), appendAbortedIn(l, 2, 3)) },
		"a reset":      func(l *Log) error { return errors.Join(l.Reset(1), appendAbortedIn(l, 2, 3)) },
		"a deletion": func(l *Log) error {
			_, _, err := l.DropOldest(testNow, 4, 1)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, sync := range []func(*Log) error{(*Log).Sync, (*Log).SyncClosed} {
				point := int64(1)
				for interleaveSync(t, sync, call, point) {
					point++
				}
				expect.Equal(t, "whether the sync was paused", point > 1, true)
			}
		})
	}
}

// interleaveSync runs a call at one point of a sync. It returns false if the sync has fewer points.
func interleaveSync(t *testing.T, sync, call func(*Log) error, point int64) bool {
	t.Helper()
	disk := &pausingFS{Mem: testDirFS(t).(*vfs.Mem)}
	testkit.Check(t, disk.SyncDir("/"))
	l := openTest(t, disk, testConfig(), OpenOptions{})
	defer l.Discard()
	testkit.Check(t, errors.Join(appendAbortedIn(l, 1, 1), rollNow(l, testNow), appendAbortedIn(l, 1, 2)))

	var result <-chan error
	disk.pause = func() {
		expect.Equal(t, fmt.Sprint("durable end at point ", point), l.DurableEndOffset(), 0)
		result = runUntilLocked(func() error { return call(l) })
	}
	disk.left.Store(point)
	testkit.Check(t, sync(l))
	if result == nil {
		return false
	}
	testkit.Check(t, <-result)
	wantDurableEndSurvives(t, fmt.Sprint("with the call at point ", point), l, disk.Mem)

	testkit.Check(t, l.Sync())
	expect.Equal(t, "durable end after the next sync", l.DurableEndOffset(), l.LogEndOffset())
	wantDurableEndSurvives(t, fmt.Sprint("with another sync after point ", point), l, disk.Mem)
	return true
}
