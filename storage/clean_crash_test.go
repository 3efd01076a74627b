package storage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// cleanHistory is what the clients of a compacted log know about it.
type cleanHistory struct {
	sent    map[int64]storedRecord // acknowledged records, by offset
	aborted map[int64]bool         // offsets of records of aborted transactions
	open    map[int64][]int64      // offsets of records of open transactions, by producer
	end     int64                  // offset after the last acknowledged batch
	durable int64                  // offset up to which the log must survive a crash
	start   int64
	// removed are the offsets of records that a completed cleaning removed. They must not come back.
	removed map[int64]bool
}

func cleanCrashConfig() LogConfig {
	cfg := cleanConfig()
	cfg.SegmentBytes = 700
	cfg.DeleteRetentionMillis = 500
	return cfg
}

// cleanScript writes, cleans, deletes and truncates, several times. It returns the first error.
func cleanScript(fsys vfs.FS, h *cleanHistory) error {
	*h = cleanHistory{sent: map[int64]storedRecord{}, aborted: map[int64]bool{}, open: map[int64][]int64{},
		removed: map[int64]bool{}}
	now := testNow
	m, err := OpenDataDirs(DataDirsConfig{FS: fsys, Dirs: []string{"/data"},
		NowMillis: func() int64 { return now }})
	if err != nil {
		return err
	}
	l, err := m.Open(testTP, testID, cleanCrashConfig())
	if err != nil {
		return err
	}
	seqs := map[int64]int32{}
	put := func(s send) error {
		s.ts, s.seq = now, seqs[s.pid]
		info, err := appendAsLeader(l, now, 0, OriginClient, s.batch())
		if err != nil {
			return err
		}
		seqs[s.pid] += int32(len(s.records))
		for i, r := range s.records {
			at := info.FirstOffset + int64(i)
			h.sent[at] = storedRecord{at, now + int64(i), r.key, r.value, r.value == ""}
			if s.txn {
				h.open[s.pid] = append(h.open[s.pid], at)
			}
		}
		h.end = info.LastOffset + 1
		l.SetHighWatermark(h.end)
		return nil
	}
	finish := func(pid int64, kind batch.ControlType) error {
		info, err := appendAsLeader(l, now, 0, OriginCoordinator, batch.EndTxnMarker(now, pid, 0, kind, 0))
		if err != nil {
			return err
		}
		for _, at := range h.open[pid] {
			h.aborted[at] = kind == batch.ControlAbort
		}
		delete(h.open, pid)
		h.end = info.LastOffset + 1
		l.SetHighWatermark(h.end)
		return nil
	}
	some := func(round int) error {
		for i := range 10 {
			s := send{records: []kv{{fmt.Sprint("k", i%4), fmt.Sprint(round, "-", i)}, {fmt.Sprint("u", round), "x"}}}
			switch i {
			case 3, 7:
				s.records[0].value = "" // a tombstone
			case 4:
				s.pid = 1
			case 5:
				s.pid, s.txn, s.codec = 7, true, batch.Snappy
			case 6:
				s.pid, s.txn = 8, true
			}
			if err := put(s); err != nil {
				return err
			}
		}
		if err := finish(7, batch.ControlAbort); err != nil {
			return err
		}
		return finish(8, batch.ControlCommit)
	}
	compact := func() error {
		now += 400
		r, err := l.Clean(CleanRequest{NowMillis: now, Keys: NewOffsetMap(1<<20, 0.9), BufferBytes: 1})
		if err != nil {
			return err
		}
		h.durable = max(h.durable, l.DurableEndOffset())
		there := offsetsOf(l)
		for at := range h.sent {
			if at < r.CleanedTo && !there[at] {
				h.removed[at] = true
			}
		}
		return nil
	}
	deleteSome := func() error {
		at := h.end / 2
		if err := l.AdvanceLogStart(at); err != nil {
			return err
		}
		h.start = at
		_, err := l.ApplyRetention(now, h.end)
		return err
	}
	truncate := func() error {
		at := h.end - 3
		if err := l.TruncateTo(at); err != nil {
			return err
		}
		// After a crash during the truncation, the log may have either its old or its new end.
		for o := l.LogEndOffset(); o < h.end; o++ {
			delete(h.sent, o)
			delete(h.removed, o)
		}
		h.end = l.LogEndOffset()
		h.durable = min(h.durable, h.end)
		l.SetHighWatermark(h.end)
		return nil
	}
	for _, step := range []func() error{
		func() error { return some(0) }, func() error { return some(1) }, compact, func() error { return some(2) },
		m.Checkpoint, compact,
		deleteSome, func() error { return some(3) }, compact, truncate,
		func() error { return put(send{records: []kv{{"k1", "again"}}}) }, compact,
		func() error {
			if err := m.Close(); err != nil {
				return err
			}
			h.durable = h.end
			return nil
		},
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// offsetsOf returns the offsets of the records in a log.
func offsetsOf(l *Log) map[int64]bool {
	there := map[int64]bool{}
	v := l.segments.current()
	_ = v.walk(v.segments[0].base, func(w *walker) error {
		b, err := w.batch()
		if err != nil {
			return err
		}
		return batch.EachRecord(b, 1<<20, func(_ int, r batch.Record) error {
			there[w.header.BaseOffset+int64(r.OffsetDelta)] = true
			return nil
		})
	})
	return there
}

// latest returns the value of each key that a client has after reading all committed records in [from, end).
func (h *cleanHistory) latest(from, end int64) map[string]string {
	m := map[string]string{}
	for at := from; at < end; at++ {
		r, ok := h.sent[at]
		if ok && !h.aborted[at] {
			if m[r.key] = r.value; r.tombstone {
				delete(m, r.key)
			}
		}
	}
	return m
}

func checkCleanAfterCrash(t *testing.T, fsys *vfs.Mem, h *cleanHistory, truncating bool) {
	t.Helper()
	now := testNow + 5000
	m, err := OpenDataDirs(DataDirsConfig{FS: fsys, Dirs: []string{"/data"},
		NowMillis: func() int64 { return now }})
	testkit.Check(t, err)
	l := openIn(t, m, cleanCrashConfig())
	l.SetHighWatermark(l.LogEndOffset())
	wantDamaged(t, l)
	for _, name := range dirOf(t, fsys, "/data/t-0") {
		isTemporary := strings.HasSuffix(name, suffixTemp) && name != manifest.File
		if isTemporary || strings.HasSuffix(name, suffixCleaned) || strings.HasSuffix(name, suffixSwap) {
			t.Fatalf("files after recovery: got the leftover %s, want none", name)
		}
	}

	check := func(when string) {
		t.Helper()
		start, end := l.LogStartOffset(), l.LogEndOffset()
		if start < h.start {
			t.Fatalf("log start offset %s: got %d, want at least %d", when, start, h.start)
		}
		if !truncating && end < h.durable {
			t.Fatalf("log end offset %s: got %d, want at least the durable end %d", when, end, h.durable)
		}

		got := cleanHistory{sent: map[int64]storedRecord{}, aborted: h.aborted}
		for _, s := range readStored(t, l, 300) {
			for _, r := range s.records {
				if want, ok := h.sent[r.offset]; ok && want != r {
					t.Fatalf("record at offset %d %s: got %+v, want %+v", r.offset, when, r, want)
				}
				if h.removed[r.offset] {
					t.Fatalf("record at offset %d %s: got %+v, want none, because compaction had removed it", r.offset, when, r)
				}
				got.sent[r.offset] = r
			}
		}
		upTo := min(end, h.end)
		if !expect.Equal(t, fmt.Sprintf("latest values in [%d, %d) %s", start, upTo, when), got.latest(start, upTo),
			h.latest(start, upTo)) {
			t.Fatalf("the log's batches:\n%s", linesOf(readStored(t, l, 1<<20)))
		}
	}

	check("after the crash")
	testkit.Check(t, rollNow(l, now))
	if _, err := l.Clean(CleanRequest{NowMillis: now, Keys: NewOffsetMap(1<<20, 0.9)}); err != nil {
		t.Fatal(err)
	}
	check("after another compaction")
	testkit.Check(t, m.Close())
}

// A crash at any file system operation of cleanScript leaves either the old segments or the new ones, and removed
// records don't come back.
func TestClean_COMPACT_14_survives_a_crash_at_every_operation(t *testing.T) {
	testkit.SlowInRace(t)
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	var whole cleanHistory
	testkit.Check(t, cleanScript(fsys, &whole))
	ops := fsys.Ops()
	if ops < 200 || len(whole.removed) < 20 {
		t.Fatalf("the script has %d operations and removes %d records, want at least 200 and 20", ops, len(whole.removed))
	}
	crashAtEach(t, ops, func(fsys *vfs.Mem) (func(*testing.T, *vfs.Mem), error) {
		var h cleanHistory
		err := cleanScript(fsys, &h)
		return func(t *testing.T, left *vfs.Mem) {
			checkCleanAfterCrash(t, left, &h, strings.Contains(err.Error(), "truncat") ||
				strings.Contains(err.Error(), "recovery point"))
		}, err
	})
}

// If any operation fails and the process then dies, the next startup can tell whether the new segments had replaced the
// old ones.
func TestClean_COMPACT_14_survives_a_failure_of_every_operation(t *testing.T) {
	testkit.SlowInRace(t)
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	var whole cleanHistory
	testkit.Check(t, cleanScript(fsys, &whole))
	for n := int64(1); n <= fsys.Ops(); n += testkit.Stride() {
		fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true, Fault: vfs.FailWhere(func(op vfs.Op) bool { return op.N == n },
			errBoom)})
		var h cleanHistory
		err := cleanScript(fsys, &h)
		if err == nil {
			continue
		}
		expect.RequireErrorIs(t, fmt.Sprintf("the script, when operation %d fails", n), err, errBoom)
		if !t.Run(fmt.Sprint(n), func(t *testing.T) {
			checkCleanAfterCrash(t, fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll}), &h, true)
		}) {
			t.FailNow()
		}
	}
}
