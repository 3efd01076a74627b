package storage

import (
	"bytes"
	"fmt"
	"path"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// moveScript fills a log and moves it. After each sync it stores the log's bytes in synced.
func moveScript(fsys vfs.FS, synced *[]byte) error {
	m, err := OpenDataDirs(DataDirsConfig{FS: fsys, Dirs: []string{"/a", "/b"}, NowMillis: atTestNow})
	if err != nil {
		return err
	}
	cfg := testConfig()
	cfg.SegmentBytes = 1500
	l, err := m.Open(testTP, testID, cfg)
	if err != nil {
		return err
	}
	seq := int32(0)
	appendSome := func(n int) error {
		for range n {
			if _, err := appendAsLeader(l, testNow, 1, OriginClient, produce{producer: true, pid: 1, seq: seq, n: 2,
				size: 120}.batch()); err != nil {
				return err
			}
			seq += 2
		}
		return nil
	}
	if err := appendSome(12); err != nil {
		return err
	}
	if err := l.AdvanceLogStart(3); err != nil {
		return err
	}
	sync := func() error {
		err := l.Sync()
		if err == nil {
			*synced, err = allBytes(l)
		}
		return err
	}
	if err := sync(); err != nil {
		return err
	}
	if err := m.Move(testTP, "/b"); err != nil {
		return err
	}
	mv := m.Moves()[0]
	for step := 0; ; step++ {
		_, ended, _, err := mv.Step(900)
		if err != nil {
			return err
		}
		if ended {
			break
		}
		if step < 3 {
			if err := appendSome(1); err != nil {
				return err
			}
		}
		if step == 1 {
			if err := sync(); err != nil {
				return err
			}
			if err := m.Checkpoint(); err != nil {
				return err
			}
		}
	}
	if err := appendSome(2); err != nil {
		return err
	}
	if err := sync(); err != nil {
		return err
	}
	if err := m.RemoveDeleted(testNow + 1e9); err != nil {
		return err
	}
	return m.Close()
}

func allBytes(l *Log) ([]byte, error) {
	var all []byte
	for at := l.LogStartOffset(); at < l.LogEndOffset(); {
		r, err := l.Read(at, l.LogEndOffset(), 1<<20, true)
		if err != nil {
			return nil, err
		}
		for _, c := range r.Chunks {
			all = append(all, c.Bytes...)
		}
		at = r.Next
		r.Release()
	}
	return all, nil
}

// After a crash at any operation of a move, one of the two directories has the complete partition, with everything that
// was synced. An unfinished move resumes and ends with the same records.
func TestMove_ADM_01_LOG_03_survives_a_crash_at_every_operation(t *testing.T) {
	testkit.SlowInRace(t)
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	var whole []byte
	testkit.Check(t, moveScript(fsys, &whole))
	ops := fsys.Ops()
	step := int64(1)
	if testing.Short() {
		step = 5
	}
	ends := map[string]int{}
	for n := int64(1); n <= ops; n += step {
		for _, opts := range []vfs.CrashOptions{
			{Unsynced: vfs.LoseUnsynced}, {Unsynced: vfs.KeepAll}, {Unsynced: vfs.KeepPrefix, Seed: uint64(n)},
			{Unsynced: vfs.KeepSubset, Tear: true, Seed: uint64(n)},
		} {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true, Fault: vfs.CrashAt(n)})
			var synced []byte
			err := moveScript(fsys, &synced)
			expect.RequireErrorIs(t, fmt.Sprintf("the script, with a crash at operation %d", n), err, vfs.ErrCrashed)
			if !t.Run(fmt.Sprintf("%d/%v", n, opts.Unsynced),
				func(t *testing.T) { ends[afterMoveCrash(t, fsys.Crash(opts), synced)]++ }) {
				t.FailNow()
			}
		}
	}

	for _, end := range []string{"/a", "/b", "resumed"} {
		if ends[end] < 10 {
			t.Errorf("crashes with the outcome %q: got %d, want at least 10; all outcomes: %v", end, ends[end], ends)
		}
	}
}

func afterMoveCrash(t *testing.T, fsys *vfs.Mem, synced []byte) (end string) {
	m := openTwoDirs(t, fsys)
	cfg := testConfig()
	cfg.SegmentBytes = 1500
	l := openIn(t, m, cfg)
	got, err := allBytes(l)
	testkit.Check(t, err)
	if !bytes.HasPrefix(got, synced) {
		t.Fatalf("after the crash: got %d bytes, want them to start with the %d synced ones; the batches:\n%s", len(got),
			len(synced), lines(headersOf(t, got)))
	}
	if len(synced) > 0 {
		expect.RequireEqual(t, "log start offset after the crash", l.LogStartOffset(), 3)
	}

	end = path.Dir(l.Dir())
	appendInEpoch(t, l, 2, produce{size: 33})
	want := state(t, l)
	if len(m.Moves()) > 0 {
		end = "resumed"
		workOff(t, m, 700, nil)
		expect.RequireEqual(t, "directory after the resumed move", l.Dir(), "/b/t-0")
	}
	wantState(t, "once no move is left", l, want)
	testkit.Check(t, m.RemoveDeleted(testNow+1e9))
	inBoth := append(testkit.Subdirs(t, fsys, "/a"), testkit.Subdirs(t, fsys, "/b")...)
	expect.RequireEqual(t, "directories in /a and /b", inBoth, []string{"t-0"})

	testkit.Check(t, m.Close())
	m = openTwoDirs(t, fsys)
	l = openIn(t, m, cfg)
	wantState(t, "after another restart", l, want)
	return end
}
