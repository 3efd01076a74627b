package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
	"pgregory.net/rapid"
)

// afterLogStart is a Checkpointer that calls then when it has saved a log start.
type afterLogStart struct {
	Checkpointer
	then func() error
}

func (a afterLogStart) SaveLogStart(offset int64) error {
	if err := a.Checkpointer.SaveLogStart(offset); err != nil {
		return err
	}
	return a.then()
}

// A checkpoint that is written while a new log start is being made durable must contain the new one.
func TestLogStart_DREC_05_survives_a_checkpoint_while_it_is_made_durable(t *testing.T) {
	fsys := newMem(t, vfs.MemOptions{TrackSync: true})
	m, l := openCrashLog(t, fsys, testConfig())
	for range 5 {
		mustAppend(t, l, produce{})
	}

	l.checkpointer = afterLogStart{l.checkpointer, func() error {
		expect.Equal(t, "log start offset that readers see before the new one is durable", l.LogStartOffset(), 0)
		return m.Checkpoint()
	}}
	expect.RequireNoError(t, "AdvanceLogStart", l.AdvanceLogStart(3))
	expect.RequireEqual(t, "log start offset", l.LogStartOffset(), 3)

	_, l = openCrashLog(t, fsys.Crash(vfs.CrashOptions{}), testConfig())
	expect.Equal(t, "log start offset after a crash", l.LogStartOffset(), 3)
}

// The first entry of leader-epoch-checkpoint moves up with the log start, as in Kafka.
func TestLogStart_the_leader_epochs_begin_with_the_log(t *testing.T) {
	fsys := testDirFS(t)
	cfg := testConfig()
	cfg.SegmentBytes = 600
	l := openTest(t, fsys, cfg, OpenOptions{})
	wantCheckpoint := func(when, want string) {
		t.Helper()
		expect.RequireEqual(t, leaderEpochFile+" "+when, string(slurp(t, fsys, "/data/t-0/"+leaderEpochFile)), want)
	}
	testkit.Check(t, l.AssignEpoch(0))
	for i := range 12 {
		if _, err := appendAsLeader(l, testNow, int32(i/4), OriginClient, produce{size: 200}.batch()); err != nil {
			t.Fatal(err)
		}
	}

	testkit.Check(t, l.AdvanceLogStart(3))
	wantCheckpoint("after DeleteRecords", "0\n3\n0 3\n1 4\n2 8\n")

	cfg.RetentionBytes = 600
	l.SetConfig(cfg)
	if _, err := l.ApplyRetention(testNow, 12); err != nil {
		t.Fatal(err)
	}
	start := l.LogStartOffset()
	if start < 8 {
		t.Fatalf("log start offset after retention: got %d, want at least 8", start)
	}
	wantCheckpoint("after retention", fmt.Sprintf("0\n1\n2 %d\n", start))
}

// While segments are being deleted, reads from the log start on still find their files, under either name.
func TestLogStart_LOG_10_reads_continue_while_segments_are_deleted(t *testing.T) {
	fsys := &hookedFS{FS: testDirFS(t)}
	cfg := testConfig()
	cfg.SegmentBytes, cfg.RetentionBytes = 600, 600
	l := openTest(t, fsys, cfg, OpenOptions{})
	for range 12 {
		mustAppend(t, l, produce{size: 200})
	}
	testkit.Check(t, l.Sync())

	reads := 0
	fsys.set(func(string) {
		for _, s := range l.segments.current().segments { // so that reads have to open the files again
			if h := s.handle.Swap(nil); h != nil {
				l.dataDir.Load().files.remove(s)
				h.unref()
			}
		}
		for offset := l.LogStartOffset(); offset < 12; offset++ {
			r, err := l.Read(offset, 12, 1, true)
			if err != nil {
				t.Fatalf("reading offset %d during the deletion: %v", offset, err)
			}
			r.Release()
			reads++
		}
	})

	if _, err := l.ApplyRetention(testNow, 12); err != nil {
		t.Fatal(err)
	}
	if got := l.LogStartOffset(); got < 8 {
		t.Errorf("log start offset after retention: got %d, want at least 8", got)
	}
	if reads < 50 {
		t.Errorf("reads during the deletion: got %d, want at least 50", reads)
	}
}

// During any sequence of appends, syncs, checkpoints, retention, deletions, rolls, clean shutdowns and crashes, the log
// start only rises, all acknowledged records from there on can be read, and retention keeps what it has to.
func TestModel_LOG_04_08_09_10_11_DREC_02_04_05_the_log_start_only_rises(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		cfg := testConfig()
		cfg.SegmentBytes = rapid.IntRange(1100, 3000).Draw(t, "segment.bytes")
		cfg.RetentionMillis = -1
		cfg.TimestampAfterMillis = 1e12
		var m DataDirs
		var l *Log
		open := func() {
			m, l = openCrashLog(t, fsys, cfg)
		}
		open()
		var batches []batch.Header
		start, end, durable, high := int64(0), int64(0), int64(0), int64(0)
		now := testNow
		lastsOf := func() (from int) {
			for from < len(batches) && batches[from].LastOffset() < start {
				from++
			}
			return from
		}
		moved := func(what string) {
			if s := l.LogStartOffset(); s < start || s > l.LogEndOffset() {
				t.Fatalf("log start offset after %s: got %d, want %d to %d", what, s, start, l.LogEndOffset())
			}
			start = l.LogStartOffset()
		}

		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				now += rapid.Int64Range(0, 2000).Draw(t, "later")
				b := produce{n: rapid.IntRange(1, 3).Draw(t, "n"), size: rapid.IntRange(0, 300).Draw(t, "size"), ts: now}.batch()
				info, err := appendAsLeader(l, now, 0, OriginClient, b)
				expect.RequireNoError(t, "append", err)
				expect.RequireEqual(t, "first offset of the append", info.FirstOffset, end)
				h, _ := batch.ParseHeader(b)
				batches, end = append(batches, h), h.NextOffset()
			},
			"replicate": func(t *rapid.T) { high = rapid.Int64Range(high, end).Draw(t, "high watermark") },
			"sync": func(t *rapid.T) {
				testkit.Check(t, l.Sync())
				durable = end
			},
			"checkpoint": func(t *rapid.T) {
				testkit.Check(t, m.Checkpoint())
			},
			"remove": func(t *rapid.T) {
				testkit.Check(t, m.RemoveDeleted(now+1e9))
			},
			"retain": func(t *rapid.T) {
				c := cfg
				if rapid.Bool().Draw(t, "by time") {
					c.RetentionMillis = rapid.Int64Range(0, 10_000).Draw(t, "retention.ms")
				} else {
					c.RetentionBytes = rapid.Int64Range(0, 3000).Draw(t, "retention.bytes")
				}
				l.SetConfig(c)
				if _, err := l.ApplyRetention(now, high); err != nil {
					t.Fatal(err)
				}
				l.SetConfig(cfg)
				moved("retention")
				if start > high {
					t.Fatalf("log start offset after retention: got %d, want at most the high watermark %d", start, high)
				}
				for _, b := range batches[lastsOf():] {
					if c.RetentionMillis >= 0 && b.LastOffset() < high &&
						l.SegmentBaseOf(b.BaseOffset) == l.segments.current().segments[0].base {
						// The oldest segment is still there, so a record in it must be young enough or above the high
						// watermark.
						v := l.segments.current()
						latest, _ := v.maxTimestampMillis(0)
						deletable := v.endOf(0) <= high && v.sizeOf(0) > 0
						if deletable && now-latest > c.RetentionMillis {
							t.Fatalf("age of segment %d after retention: got %d ms, want at most %d", v.segments[0].base, now-latest,
								c.RetentionMillis)
						}
						break
					}
				}
			},
			"delete records": func(t *rapid.T) {
				to := rapid.Int64Range(0, end+1).Draw(t, "before")
				high = max(high, min(to, end)) // a leader deletes records only below the high watermark
				err := l.AdvanceLogStart(to)
				if to > end {
					expect.RequireErrorIs(t, "AdvanceLogStart beyond the log end offset", err, ErrOffsetOutOfRange)
					return
				}
				expect.RequireNoError(t, "AdvanceLogStart", err)
				expect.RequireEqual(t, "log start offset after AdvanceLogStart", l.LogStartOffset(), max(start, to))
				start = l.LogStartOffset()
			},
			"drop early": func(t *rapid.T) {
				if _, _, err := l.DropOldest(now, high, rapid.IntRange(1, 3).Draw(t, "segments")); err != nil {
					t.Fatal(err)
				}
				moved("an early drop")
			},
			"roll": func(t *rapid.T) {
				if _, err := l.RollActive(now, 1); err != nil {
					t.Fatal(err)
				}
			},
			"stop": func(t *rapid.T) {
				testkit.Check(t, m.Close())
				durable = end
				open()
			},
			"lose power": func(t *rapid.T) {
				fsys = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.Survival(rapid.IntRange(0, 3).Draw(t, "survival")),
					Tear: rapid.Bool().Draw(t, "tear"),
					Seed: rapid.Uint64().Draw(t, "seed")})
				open()
				moved("a crash")
				e := l.LogEndOffset()
				if e < durable {
					t.Fatalf("log end offset after a power failure: got %d, want at least the synced offset %d", e, durable)
				}
				for len(batches) > 0 && batches[len(batches)-1].LastOffset() >= e {
					batches = batches[:len(batches)-1]
				}
				end, high = e, min(high, e)
				durable = min(durable, e)
			},
			"": func(t *rapid.T) {
				wantOffsets(t, "compared with the model", l, start, end)
				want := batches[lastsOf():]
				var got []batch.Header
				for offset := start; offset < end; {
					r, err := l.Read(offset, end, 1<<20, true)
					testkit.Check(t, err)
					for _, c := range r.Chunks {
						for rest := c.Bytes; len(rest) > 0; {
							h, err := batch.ParseHeader(rest)
							if err != nil {
								t.Skip("a batch in two blocks of memory")
							}
							got = append(got, h)
							rest = rest[min(h.Size(), len(rest)):]
						}
					}
					r.Release()
					if r.Next <= offset {
						t.Fatalf("next offset of a read at %d of %d: got %d, want a higher one", offset, end, r.Next)
					}
					offset = r.Next
				}
				wantBatches(t, "batches from the log start offset on", got, want)
				_, err := l.Read(start-1, end, 1, true)
				if start > 0 {
					expect.RequireErrorIs(t, "read below the log start offset", err, ErrOffsetOutOfRange)
				}
			},
		})
	})
}

// An earlier epoch would make the leader see a divergence, and the replica would truncate below its log start.
func TestLogStart_a_log_that_retention_has_emptied_keeps_its_last_epoch_through_a_crash(t *testing.T) {
	fsys, cfg := testDirFS(t).(*vfs.Mem), testConfig()
	l := openTest(t, fsys, cfg, OpenOptions{})
	defer l.Discard()
	testkit.Check(t, fsys.SyncDir("/"))
	testkit.Check(t, fsys.SyncDir("/data"))
	testkit.Must(appendAsLeader(l, testNow, 0, OriginClient, produce{size: 200}.batch()))
	testkit.Check(t, l.Sync())
	testkit.Must(appendAsLeader(l, testNow, 1, OriginClient, produce{size: 200}.batch()))

	cfg.RetentionBytes = 0
	l.SetConfig(cfg)
	testkit.Must(l.ApplyRetention(testNow, 2))

	crashed := openTest(t, fsys.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced}), cfg, OpenOptions{})
	defer crashed.Discard()
	expect.Equal(t, "log start offset after the crash", crashed.LogStartOffset(), 2)
	expect.Equal(t, "latest leader epoch after the crash", crashed.LatestEpoch(), 1)
}
