package storage

import (
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// interceptedFS calls a function in place of waiting for the disk, in the next operation of some kind.
type interceptedFS struct {
	vfs.FS
	next atomic.Pointer[interception]
	// beforeSyncDir, if set, is called before each sync of a directory.
	beforeSyncDir func()
}

type interception struct {
	op, suffix string
	during     func() error
}

func (f *interceptedFS) run(op, name string, proceed func() error) error {
	i := f.next.Load()
	if i != nil && i.op == op && strings.HasSuffix(name, i.suffix) && f.next.CompareAndSwap(i, nil) {
		if err := i.during(); err != nil {
			return err
		}
	}
	return proceed()
}

func (f *interceptedFS) Remove(name string) error {
	return f.run("unlink", name, func() error { return f.FS.Remove(name) })
}

func (f *interceptedFS) SyncDir(name string) error {
	if f.beforeSyncDir != nil {
		f.beforeSyncDir()
	}
	return f.FS.SyncDir(name)
}

func (f *interceptedFS) Open(name string, flag int) (vfs.File, error) {
	file, err := f.FS.Open(name, flag)
	if err != nil {
		return nil, err
	}
	return interceptedFile{file, f}, nil
}

type interceptedFile struct {
	vfs.File
	fs *interceptedFS
}

func (f interceptedFile) Sync() error  { return f.fs.run("sync", f.Name(), f.File.Sync) }
func (f interceptedFile) Close() error { return f.fs.run("close", f.Name(), f.File.Close) }

// hold holds the next such operation until during has returned, and fails the test if it hangs or is never called.
func (f *interceptedFS) hold(t *testing.T, op, suffix string, during func()) {
	f.next.Store(&interception{op, suffix, func() error {
		done := make(chan struct{})
		go func() {
			defer close(done)
			during()
		}()
		select {
		case <-done:
		case <-time.After(time.Minute):
			t.Errorf("other operations wait for the %s of a %s file", op, suffix)
		}
		return nil
	}})
	t.Cleanup(func() { expect.Equal(t, "the "+op+" was held", f.next.Load() == nil, true) })
}

// openIntercepted returns a log with two closed segments, of which the first is below the log start offset.
func openIntercepted(t *testing.T) (*cleanLog, *interceptedFS) {
	fsys := &interceptedFS{FS: testDirFS(t)}
	l := &cleanLog{t: t, Log: openTest(t, fsys, cleanConfig(), OpenOptions{}), now: testNow}
	for range 2 {
		l.put(kv{"k", "1"}, kv{"k", "2"})
		l.newSegment()
	}
	testkit.Check(t, l.AdvanceLogStart(2))
	return l, fsys
}

func (l *cleanLog) appendAndFetch() {
	l.put(kv{"k", "meanwhile"})
	all := readStored(l.t, l.Log, 1<<20)
	expect.Equal(l.t, "the last value", all[len(all)-1].records[0].value, "meanwhile")
	testkit.Must(l.AbortedTxns(l.LogStartOffset(), l.LogEndOffset()))
}

func TestRetention_blocks_nobody_while_it_closes_or_unlinks(t *testing.T) {
	for op, suffix := range map[string]string{"close": suffixLog, "unlink": suffixLog + suffixDeleted} {
		t.Run(op, func(t *testing.T) {
			l, fsys := openIntercepted(t)
			before := l.DiskBytes()
			fsys.hold(t, op, suffix, func() {
				expect.Equal(t, "bytes on disk", l.DiskBytes(), before)
				l.appendAndFetch()
				testkit.Check(t, l.Sync())
				testkit.Check(t, l.AdvanceLogStart(3))
			})

			for range 2 {
				testkit.Must(l.ApplyRetention(l.now, l.LogEndOffset()))
			}
			expect.Equal(t, "bytes of deleted files", l.deletions.bytes.Load(), 0)
		})
	}
}

func TestCompaction_blocks_nobody_while_it_unlinks_what_the_last_one_has_left(t *testing.T) {
	l, fsys := openIntercepted(t)
	cfg := l.Config()
	cfg.FileDeleteDelayMillis = 60_000
	l.SetConfig(cfg)
	l.compact()
	l.put(kv{"k", "3"})
	l.newSegment()

	fsys.hold(t, "unlink", suffixLog+suffixDeleted, func() {
		l.appendAndFetch()
		testkit.Check(t, l.Sync())
	})
	l.compact()
}

// move moves the log to another directory.
func (l *cleanLog) move() {
	c := NewCopy(l.Log, false)
	testkit.Check(l.t, c.Open(futureDir, OpenOptions{NowMillis: l.now, DataDir: l.dataDir.Load()}))
	testkit.Must(c.Finish(l.now, func(s Swap) error {
		defer s.Unmark()
		return s.SwitchTo("/other/t-0", func(Offsets) error { return l.fs.Rename(futureDir, "/other/t-0") })
	}))
	expect.Equal(l.t, "directory after the move", l.Dir(), "/other/t-0")
}

func TestRemoveDeleted_ends_before_the_files_change_hands(t *testing.T) {
	for name, operation := range map[string]func(*cleanLog){
		"a compaction's swap": func(l *cleanLog) { l.compact() },
		"Close":               func(l *cleanLog) { testkit.Check(l.t, l.Close(l.now)) },
		"Discard":             (*cleanLog).Discard,
		"a move":              (*cleanLog).move,
	} {
		t.Run(name, func(t *testing.T) {
			l, fsys := openIntercepted(t)
			testkit.Must(l.ApplyRetention(l.now, l.LogEndOffset()))
			var others sync.WaitGroup
			var ended atomic.Bool
			fsys.hold(t, "unlink", suffixDeleted, func() {
				others.Go(func() {
					operation(l)
					ended.Store(true)
				})
				for range 200 {
					l.appendAndFetch()
				}
				expect.Equal(t, "it has ended during the unlink", ended.Load(), false)
			})

			testkit.Check(t, l.RemoveDeleted(l.now))
			others.Wait()
		})
	}
}

func TestSync_of_a_transaction_index_blocks_nobody_and_is_repeated_after_a_failure(t *testing.T) {
	l, fsys := openIntercepted(t)
	abort := func(pid int64) {
		l.send(send{records: []kv{{"k", "v"}}, pid: pid, txn: true})
		l.end(pid, batch.ControlAbort)
	}
	abort(7)
	before, end := l.DurableEndOffset(), l.LogEndOffset()
	fsys.next.Store(&interception{"sync", suffixTxns, func() error { return syscall.EMFILE }})
	expect.Equal(t, "the sync has failed", l.Sync() != nil, true)

	fsys.hold(t, "sync", suffixTxns, func() {
		abort(8)
		l.appendAndFetch()
		expect.Equal(t, "recovery point during the sync", l.DurableEndOffset(), before)
	})
	testkit.Check(t, l.Sync())
	expect.Equal(t, "recovery point after the sync", l.DurableEndOffset(), end)
}
