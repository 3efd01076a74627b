package storage

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestAppend_PROD_04_to_21_a_rejected_batch_changes_nothing_and_its_error_has_the_log_start(t *testing.T) {
	damaged := func(change func(b []byte)) func() []byte {
		return func() []byte {
			b := produce{n: 2, size: 20}.batch()
			change(b)
			return b
		}
	}
	for _, c := range []struct {
		name         string
		change       func(*LogConfig)
		records      func() []byte
		want         error
		logStart     int64
		recordErrors int
	}{
		{"PROD_04 checksum", nil, damaged(func(b []byte) { b[len(b)-1] ^= 1 }), ErrCorruptMessage, -1, 0},
		{"PROD_05 too large", func(c *LogConfig) { c.MaxMessageBytes = 90 }, damaged(func([]byte) {}),
			ErrMessageTooLarge, -1, 0},
		{"PROD_06 larger than a segment", func(c *LogConfig) { c.SegmentBytes = 90 }, damaged(func([]byte) {}),
			ErrRecordListTooLarge, -1, 0},
		{"PROD_07 counts", nil, damaged(func(b []byte) { b[26] = 7; batch.SetCRC(b) }), ErrInvalidRecord, 5, 0},
		{"PROD_08 control batch", nil, damaged(func(b []byte) { b[22] |= 0x20; batch.SetCRC(b) }), ErrInvalidRecord,
			5, 0},
		{"PROD_10 base offset", nil, damaged(func(b []byte) { batch.SetBaseOffset(b, 3) }), ErrInvalidRecord, 5, 0},
		{"PROD_18 too new", nil, func() []byte { return produce{ts: testNow + 3600_001, n: 2}.batch() },
			ErrInvalidTimestamp, 5, 2},
		{"PROD_20 no key", func(c *LogConfig) { c.Compact = true }, func() []byte {
			return batch.NewBuilder().Append(testNow, []byte("k"), nil).Append(testNow, nil, []byte("v")).Build()
		}, ErrInvalidRecord, 5, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
			mustAppend(t, l, produce{n: 6})
			testkit.Check(t, l.AdvanceLogStart(5))
			cfg := testConfig()
			if c.change != nil {
				c.change(&cfg)
			}
			l.SetConfig(cfg)
			size := l.Size()

			_, err := appendAsLeader(l, testNow, 0, OriginClient, c.records())
			expect.RequireErrorIs(t, "append", err, c.want)
			var rejected *AppendError
			if !errors.As(err, &rejected) {
				t.Fatalf("type of the error: got %T, want *AppendError", err)
			}
			expect.Equal(t, "log start offset in the error", rejected.LogStartOffset, c.logStart)
			expect.Equal(t, "record errors", len(rejected.RecordErrors), c.recordErrors)
			if rejected.Message == "" {
				t.Error("message of the error: got none, want one")
			}

			expect.Equal(t, "log end offset", l.LogEndOffset(), 6)
			expect.Equal(t, "size of the log", l.Size(), size)
			expect.ErrorIs(t, "Log.Err", l.Err(), nil)
		})
	}
}

func TestAppend_PROD_14_15_19_32_sets_offsets_epoch_time_and_codec(t *testing.T) {
	cfg := testConfig()
	l := openTest(t, testDirFS(t), cfg, OpenOptions{})
	mustAppend(t, l, produce{n: 3})
	if _, err := appendAsLeader(l, testNow, 9, OriginClient, produce{n: 2, codec: batch.Gzip,
		size: 99}.batch()); err != nil {
		t.Fatal(err)
	}

	cfg.TimestampType = batch.LogAppendTime
	cfg.TargetCodec = batch.LZ4
	l.SetConfig(cfg)
	info, err := appendAsLeader(l, testNow+77, 9, OriginClient, produce{n: 2, codec: batch.Gzip, size: 99}.batch())
	expect.RequireNoError(t, "append with LogAppendTime", err)
	expect.RequireEqual(t, "result of the append with LogAppendTime", info,
		AppendInfo{FirstOffset: 5, LastOffset: 6, LogAppendTimeMillis: testNow + 77, Bytes: info.Bytes})

	hs := readAll(t, l, 1<<20)
	for i, want := range []struct {
		base  int64
		epoch int32
		codec batch.Codec
		max   int64
		kind  batch.TimestampType
	}{{0, 0, batch.None, testNow, batch.CreateTime}, {3, 9, batch.Gzip, testNow, batch.CreateTime},
		{5, 9, batch.LZ4, testNow + 77, batch.LogAppendTime}} {
		h := hs[i]
		expect.Equal(t, fmt.Sprintf("base offset of batch %d", i), h.BaseOffset, want.base)
		expect.Equal(t, fmt.Sprintf("leader epoch of batch %d", i), h.LeaderEpoch, want.epoch)
		expect.Equal(t, fmt.Sprintf("codec of batch %d", i), h.Codec(), want.codec)
		expect.Equal(t, fmt.Sprintf("max timestamp of batch %d", i), h.MaxTimestamp, want.max)
		expect.Equal(t, fmt.Sprintf("timestamp type of batch %d", i), h.TimestampType(), want.kind)
	}
	expect.Equal(t, "leader epoch of offset 3", l.EpochOf(3), 9)
}

func TestAppendAsFollower_reproduces_the_leaders_log_and_rejects_bad_batches(t *testing.T) {
	leader := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	workload(t, leader)
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})

	var all []byte
	for at := int64(0); at < leader.LogEndOffset(); {
		r, err := leader.Read(at, leader.LogEndOffset(), 1000, true)
		testkit.Check(t, err)
		b := contents(t, r)
		all = append(all, b...)
		at = r.Next
		partial := append(b[:len(b):len(b)], b[:50]...) // a partial batch at the end is ignored
		info, err := l.AppendAsFollower(testNow, partial)
		expect.RequireNoError(t, fmt.Sprintf("append up to offset %d", at), err)
		expect.RequireEqual(t, fmt.Sprintf("bytes of the append up to offset %d", at), info.Bytes, len(b))
		expect.RequireEqual(t, "last offset of the append", info.LastOffset, at-1)
	}
	wantState(t, "of the follower, compared with the leader", l, state(t, leader))

	end := l.LogEndOffset()
	for _, c := range []struct {
		name string
		b    func() []byte
		want error
	}{
		{"offsets that are there already", func() []byte { return all[:200] }, errUnexpectedOffset},
		{"damaged", func() []byte {
			b := produce{}.batch()
			batch.SetBaseOffset(b, end)
			b[len(b)-1] ^= 1
			return b
		}, ErrCorruptMessage},
		{"second one goes back", func() []byte {
			a, b := produce{}.batch(), produce{}.batch()
			batch.SetBaseOffset(a, end)
			batch.SetBaseOffset(b, end)
			return append(a, b...)
		}, errUnexpectedOffset},
	} {
		_, err := l.AppendAsFollower(testNow, c.b())
		expect.ErrorIs(t, c.name, err, c.want)
		expect.RequireEqual(t, c.name+": log end offset", l.LogEndOffset(), end)
	}
}

func TestAppend_allocates_little_and_copies_nothing(t *testing.T) {
	cfg := DefaultLogConfig()
	for _, size := range []int{100, 20_000} {
		l, err := OpenLog(vfs.OS(), t.TempDir()+"/t-0", testTP, testID, cfg, OpenOptions{NowMillis: testNow})
		testkit.Check(t, err)
		b := produce{size: size}.batch()
		h, err := batch.ParseHeader(b)
		testkit.Check(t, err)

		one := func() {
			// the timestamp rises with each batch
			h.BaseOffset, h.MaxTimestamp, h.BaseTimestamp = 0, h.MaxTimestamp+1, h.BaseTimestamp+1
			h.AppendTo(b[:0])
			batch.SetCRC(b)
			if _, err := appendAsLeader(l, testNow, 0, OriginClient, b); err != nil {
				t.Fatal(err)
			}
		}
		one()
		expect.Equal(t, fmt.Sprintf("allocations for an append of %d bytes", size), testing.AllocsPerRun(400, one), 0)

		end := l.LogEndOffset()
		read := func() {
			r, err := l.Read(0, end, 1<<20, true)
			testkit.Check(t, err)
			r.Release()
		}
		read()
		if n := testing.AllocsPerRun(400, read); n > 4 {
			t.Errorf("allocations for a read of batches of %d bytes: got %v, want at most 4", size, n)
		}
		testkit.Check(t, l.Close(testNow))
	}
}

// Readers run concurrently with an appender, syncs, retention and lookups by time. They must always get whole batches
// in order.
func TestLog_concurrent_readers_get_whole_batches_in_order(t *testing.T) {
	cfg := testConfig()
	cfg.RetentionBytes = 20_000
	cfg.FileDeleteDelayMillis = 0
	fsys := testDirFS(t)
	l := openTest(t, fsys, cfg, OpenOptions{DataDir: dataDirWith(fsys, NewFileCache(3, 100))})

	const n = 3000
	var wg sync.WaitGroup
	done := make(chan struct{})
	background := func(what string, fn func() error) {
		wg.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if err := fn(); err != nil {
					t.Errorf("concurrent %s: %v", what, err)
					return
				}
			}
		})
	}

	for _, maxBytes := range []int64{1, 700, 100_000} {
		at := int64(0)
		background(fmt.Sprintf("read of %d bytes", maxBytes), func() error {
			r, err := l.Read(at, l.LogEndOffset(), maxBytes, true)
			if errors.Is(err, ErrOffsetOutOfRange) {
				at = l.LogStartOffset()
				return nil
			}
			if err != nil {
				return err
			}
			for _, h := range headersOf(t, contents(t, r)) {
				if h.BaseOffset != at {
					return fmt.Errorf("base offset of the next batch: got %d, want %d", h.BaseOffset, at)
				}
				at = h.NextOffset()
			}
			if at == l.LogEndOffset() {
				at = l.LogStartOffset()
			}
			return nil
		})
	}
	background("lookup by time", func() error {
		_, err := l.OffsetForTimestamp(testNow, l.LogEndOffset())
		return ignoreRange(err)
	})
	background("retention", func() error { _, err := l.ApplyRetention(testNow, l.LogEndOffset()); return err })
	background("sync", l.Sync)
	background("search for aborted transactions", func() error {
		_, err := l.AbortedTxns(l.LogStartOffset(), l.LogEndOffset())
		return ignoreRange(err)
	})

	for range n {
		mustAppend(t, l, produce{size: 100})
	}
	close(done)
	wg.Wait()
	expect.RequireEqual(t, "log end offset", l.LogEndOffset(), n)
	testkit.Check(t, l.Close(testNow))
}

func ignoreRange(err error) error {
	if errors.Is(err, ErrOffsetOutOfRange) {
		return nil
	}
	return err
}

func TestFileCache_bounds_open_files(t *testing.T) {
	cache := NewFileCache(4, 100)
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), OpenOptions{DataDir: dataDirWith(fsys, cache)})
	workload(t, l)
	testkit.Check(t, l.Sync())

	for range 3 {
		readAll(t, l, 500)
		if n := len(cache.open); n > 5 {
			t.Fatalf("open segments after reading the log: got %d, want at most 5", n)
		}
	}
	expect.RequireNoError(t, "Close", l.Close(testNow))
	expect.Equal(t, "open segments after Close", len(cache.open), 0)
}

// There are more segments with unsynced bytes than files may be open. The oldest files are closed, and opened again
// for the sync.
func TestFileCache_bounds_files_with_unsynced_bytes(t *testing.T) {
	cache := NewFileCache(2, 4)
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	testkit.Check(t, errors.Join(fsys.MkdirAll("/data"), fsys.SyncDir("/")))
	var logs []*Log
	for i := range 9 {
		tp := TopicPartition{Topic: "t", Partition: int32(i)}
		l, err := OpenLog(fsys, fmt.Sprintf("/data/t-%d", i), tp, testID, testConfig(),
			OpenOptions{NowMillis: testNow, DataDir: dataDirWith(fsys, cache)})
		testkit.Check(t, err)
		logs = append(logs, l)
	}

	for range 2 {
		for _, l := range logs {
			mustAppend(t, l, produce{size: 100})
			if n := len(cache.open); n > 4 {
				t.Fatalf("open segments after an append to %v: got %d, want at most 4", l.tp, n)
			}
		}
	}
	for _, l := range logs {
		testkit.Check(t, l.Sync())
	}

	crashed := fsys.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})
	for i := range logs {
		l, err := OpenLog(crashed, fmt.Sprintf("/data/t-%d", i), logs[i].tp, testID, testConfig(),
			OpenOptions{NowMillis: testNow, RecoveryPoint: 2})
		testkit.Check(t, err)
		expect.RequireEqual(t, fmt.Sprintf("log end offset of %v after a crash", l.tp), l.LogEndOffset(), 2)
	}
}

// On the operating system's file system, reads return file ranges for sendfile, and the log's state is the same as in
// memory.
func TestLog_works_on_the_operating_systems_files_as_in_memory(t *testing.T) {
	dir := t.TempDir() + "/t-0"
	l, err := OpenLog(vfs.OS(), dir, testTP, testID, testConfig(), OpenOptions{NowMillis: testNow})
	testkit.Check(t, err)
	workload(t, l)

	mem := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	workload(t, mem)
	want := state(t, mem)
	wantState(t, "on disk, compared with that in memory", l, want)
	testkit.Check(t, l.Close(testNow))

	for _, clean := range []bool{true, false} {
		if l, err = OpenLog(vfs.OS(), dir, testTP, testID, testConfig(),
			OpenOptions{NowMillis: testNow, CleanShutdown: clean, RecoveryPoint: 40}); err != nil {
			t.Fatal(err)
		}
		wantState(t, fmt.Sprintf("after a restart (clean: %t)", clean), l, want)
		r, err := l.Read(0, 10, 1<<20, true)
		expect.RequireNoError(t, "read", err)
		if r.Chunks[0].File == nil {
			t.Fatalf("result of a read after a restart (clean: %t): got bytes in memory, want a file range", clean)
		}
		r.Release()
		testkit.Check(t, l.Close(testNow))
	}
}

// The result of a read with atLeastOne, which may exceed maxBytes, must not be reused for a read without it.
func TestRead_FETCH_05_at_least_one_applies_per_read(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	mustAppend(t, l, produce{size: 100})
	mustAppend(t, l, produce{size: 100})
	for range 2 {
		for _, atLeastOne := range []bool{true, false} {
			r, err := l.Read(0, 2, 10, atLeastOne)
			testkit.Check(t, err)
			want := 0
			if atLeastOne {
				want = 1
			}
			expect.RequireEqual(t, fmt.Sprintf("batches in a read of 10 bytes (at least one: %t)", atLeastOne),
				len(headersOf(t, contents(t, r))), want)
		}
	}
}

func BenchmarkAppend(b *testing.B) {
	for _, size := range []int{1000, 10_000, 100_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			cfg := DefaultLogConfig()
			cfg.RetentionBytes = 256 << 20
			cfg.SegmentBytes = 64 << 20
			cfg.FileDeleteDelayMillis = 0
			l, err := OpenLog(vfs.OS(), b.TempDir()+"/t-0", testTP, testID, cfg, OpenOptions{NowMillis: testNow})
			if err != nil {
				b.Fatal(err)
			}
			records := produce{size: size}.batch()
			b.SetBytes(int64(len(records)))
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				batch.SetBaseOffset(records, 0)
				if _, err := appendAsLeader(l, testNow, 0, OriginClient, records); err != nil {
					b.Fatal(err)
				}
				if i%1000 == 0 {
					if _, err := l.ApplyRetention(testNow, l.LogEndOffset()); err != nil {
						b.Fatal(err)
					}
				}
			}
			if err := l.Close(testNow); err != nil {
				b.Fatal(err)
			}
		})
	}
}

func BenchmarkRead(b *testing.B) {
	l, err := OpenLog(vfs.OS(), b.TempDir()+"/t-0", testTP, testID, DefaultLogConfig(), OpenOptions{NowMillis: testNow})
	if err != nil {
		b.Fatal(err)
	}
	for range 5000 {
		mustAppend(b, l, produce{size: 10_000})
	}
	end := l.LogEndOffset()
	b.Run("same 1 MB", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			r, err := l.Read(100, end, 1<<20, true)
			if err != nil {
				b.Fatal(err)
			}
			r.Release()
		}
	})
	b.Run("1 MB anywhere", func(b *testing.B) {
		b.ReportAllocs()
		at := int64(0)
		for b.Loop() {
			at = (at + 1237) % end
			r, err := l.Read(at, end, 1<<20, true)
			if err != nil {
				b.Fatal(err)
			}
			r.Release()
		}
	})
	if err := l.Close(testNow); err != nil {
		b.Fatal(err)
	}
}
