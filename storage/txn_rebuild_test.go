package storage

import (
	"fmt"
	"os"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A crash while corrupt transaction indexes are rebuilt loses none of their entries. Below the recovery point these
// entries are the only record of aborted transactions.
func TestTxnIndex_TXN_22_rebuilding_survives_a_crash_at_every_step(t *testing.T) {
	cfg := testConfig()
	cfg.SegmentBytes = 600
	open := func(mem *vfs.Mem) (DataDirs, *Log, error) {
		m, err := openCrashManager(mem)
		if err != nil {
			return nil, nil, err
		}
		l, err := m.Open(testTP, testID, cfg)
		return m, l, err
	}

	mem := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	m, l, err := open(mem)
	testkit.Check(t, err)
	for pid := range int64(7) {
		mustAppend(t, l, txn(pid, 0, 0))
		endTxn(t, l, pid, 0, batch.ControlAbort, 0)
	}
	end := l.LogEndOffset()
	want, err := l.AbortedTxns(0, end)
	testkit.Check(t, err)
	expect.RequireEqual(t, "aborted transactions before the corruption", len(want), 7)
	mustAppend(t, l, txn(100, 0, 0)) // the active segment then isn't the one with all the entries
	testkit.Check(t, l.Sync())
	testkit.Check(t, m.Checkpoint())

	active, tried := l.segments.current().active(), 0
	for _, s := range l.segments.current().segments {
		name := s.path(suffixTxns)
		if _, err := mem.Stat(name); err != nil {
			continue
		}
		tried++
		torn := mem.Clone()
		f, err := torn.Open(name, os.O_RDWR)
		testkit.Check(t, err)
		size, _ := f.Size()
		if _, err := f.WriteAt([]byte{0, 0, 0}, size); err != nil {
			t.Fatal(err)
		}
		testkit.Check(t, f.Sync())

		crashed := 0
		for n := int64(1); ; n++ {
			start := torn.Clone()
			start.SetFault(vfs.CrashAt(n))
			_, l, err := open(start)
			if err == nil {
				_ = l.Sync()
			}
			done := start.Ops() < n
			if err != nil {
				crashed++
			}
			for what, after := range map[string]*vfs.Mem{"a kill": start.Clone(),
				"a loss of power": start.Crash(vfs.CrashOptions{})} {
				_, l, err := open(after)
				testkit.Check(t, err)
				got, err := l.AbortedTxns(0, end)
				when := fmt.Sprintf("after %s at step %d of rebuilding segment %d (active: %t)", what, n, s.base, s == active)
				expect.RequireNoError(t, "AbortedTxns "+when, err)
				expect.RequireEqual(t, "aborted transactions "+when, got, want)
			}
			if done {
				break
			}
		}
		if crashed == 0 {
			t.Fatalf("starts that crashed while rebuilding segment %d: got none, want some", s.base)
		}
	}
	if tried < 2 {
		t.Fatalf("segments with a transaction index: got %d, want at least 2", tried)
	}
}
