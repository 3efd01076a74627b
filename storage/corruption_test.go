package storage

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

func slurp(t testing.TB, fsys vfs.FS, path string) []byte {
	t.Helper()
	b, err := vfs.ReadFile(fsys, path, 1<<30)
	testkit.Check(t, err)
	return b
}

func spit(t testing.TB, fsys vfs.FS, path string, b []byte) {
	t.Helper()
	testkit.Check(t, vfs.WriteFile(fsys, path, b, false))
}

// files lists the files of the partition's directory that end with suffix, in order.
func files(t testing.TB, fsys vfs.FS, suffix string) []string {
	t.Helper()
	var names []string
	for _, name := range dirOf(t, fsys, "/data/t-0") {
		if strings.HasSuffix(name, suffix) {
			names = append(names, "/data/t-0/"+name)
		}
	}
	return names
}

// state returns everything that a log knows, as text to compare.
func state(t testing.TB, l *Log) string {
	t.Helper()
	var b strings.Builder
	fmt.Fprintf(&b, "start %d end %d size %d\n", l.LogStartOffset(), l.LogEndOffset(), l.Size())
	for _, h := range readAll(t, l, 900) {
		fmt.Fprintln(&b, h)
	}
	for _, p := range l.Producers() {
		fmt.Fprintf(&b, "%+v\n", p)
	}
	for _, id := range slices.Sorted(maps.Keys(l.producers.producers)) {
		p := l.producers.producers[id]
		window := slices.Clone(p.batches)
		if n := len(window); n > 0 {
			window[n-1].timestamp = p.lastTimestamp // as in snapshots: a marker's timestamp replaces the batch's
		}
		fmt.Fprintf(&b, "producer %d has the cached batches %+v\n", id, window)
	}
	fmt.Fprintln(&b, "leader epochs", l.epochs.load())
	l.SetHighWatermark(l.LogEndOffset())
	first, ok := l.FirstUnstableOffset()
	fmt.Fprintln(&b, "first unstable offset", first, ok)
	aborted, err := l.AbortedTxns(l.LogStartOffset(), l.LogEndOffset())
	testkit.Check(t, err)
	fmt.Fprintln(&b, "aborted transactions", aborted)
	for _, ts := range []int64{0, testNow + 3, testNow + 41, testNow + 77, testNow + 1000} {
		at, err := l.OffsetForTimestamp(ts, l.LogEndOffset())
		testkit.Check(t, err)
		fmt.Fprintf(&b, "lookup of time %d: %+v\n", ts, at)
	}
	latest, err := l.MaxTimestamp(l.LogEndOffset())
	testkit.Check(t, err)
	fmt.Fprintf(&b, "max timestamp %+v\n", latest)
	return b.String()
}

// wantState ends the test unless state returns want for the log.
func wantState(t testing.TB, when string, l *Log, want string) {
	t.Helper()
	expect.RequireEqual(t, "state of the log "+when, state(t, l), want)
}

// workload fills a log with batches of all kinds over several segments and epochs.
func workload(t testing.TB, l *Log) {
	t.Helper()
	seq := int32(0)
	for i := range 60 {
		p := produce{n: 1 + i%4, size: 90, ts: testNow + int64(i*7%80), step: 1}
		epoch := int32(i / 20)
		switch {
		case i%5 == 0:
			p.producer, p.pid, p.seq = true, 1, seq
			seq += int32(p.n)
		case i%7 == 0:
			p.producer, p.pid, p.epoch, p.seq, p.txn = true, 100+int64(i), 0, 0, true
		case i%3 == 0:
			p.codec = batch.Zstd
		}
		if _, err := appendAsLeader(l, testNow, epoch, OriginClient, p.batch()); err != nil {
			t.Fatal(err)
		}
		if p.txn && i != 49 { // this transaction stays open
			kind := batch.ControlAbort
			if i%2 == 0 {
				kind = batch.ControlCommit
			}
			m := batch.EndTxnMarker(testNow+int64(i), p.pid, p.epoch, kind, 1)
			if _, err := appendAsLeader(l, testNow, epoch, OriginCoordinator, m); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestRecovery_LOG_03_LOG_04_LOG_18_rebuilds_each_corrupt_derived_file(t *testing.T) {
	truncated := func(n int) func([]byte) []byte {
		return func(b []byte) []byte { return b[:max(len(b)-n, 0)] }
	}
	emptied := func([]byte) []byte { return nil }
	zeroed := func(b []byte) []byte { return make([]byte, len(b)) }
	// Kafka preallocates the index files of active segments
	padded := func(b []byte) []byte { return append(bytes.Clone(b), make([]byte, 4096)...) }
	garbage := func(b []byte) []byte { return bytes.Repeat([]byte{0x5a}, max(len(b), 24)) }
	for _, c := range []struct {
		name, suffix string
		damage       func([]byte) []byte
		crash        []bool // false: after a clean shutdown, true: after a crash
	}{
		{"index torn", suffixIndex, truncated(3), []bool{false, true}},
		{"index short", suffixIndex, truncated(8), []bool{false, true}},
		{"index emptied", suffixIndex, emptied, []bool{false, true}},
		{"index zeroed", suffixIndex, zeroed, []bool{false, true}},
		{"index not trimmed", suffixIndex, padded, []bool{false, true}},
		{"index garbage", suffixIndex, garbage, []bool{false, true}},
		{"index missing", suffixIndex, nil, []bool{false, true}},
		{"index of another log", suffixIndex, func(b []byte) []byte {
			for i := 7; i < len(b); i += 8 {
				b[i] ^= 0x11 // positions rise and are within the log, but no batch begins there
			}
			return b
		}, []bool{false, true}},
		{"time index torn", suffixTimes, truncated(5), []bool{false, true}},
		{"time index emptied", suffixTimes, emptied, []bool{false, true}},
		{"time index zeroed", suffixTimes, zeroed, []bool{true}},
		{"time index not trimmed", suffixTimes, padded, []bool{false, true}},
		{"time index missing", suffixTimes, nil, []bool{false, true}},
		{"snapshot torn", suffixSnapshot, truncated(3), []bool{false, true}},
		{"snapshot emptied", suffixSnapshot, emptied, []bool{false, true}},
		{"snapshot zeroed", suffixSnapshot, zeroed, []bool{false, true}},
		{"snapshot garbage", suffixSnapshot, garbage, []bool{false, true}},
		{"snapshot missing", suffixSnapshot, nil, []bool{false, true}},
		{"transaction index torn", suffixTxns, truncated(1), []bool{false, true}},
		{"transaction index zeroed", suffixTxns, zeroed, []bool{false, true}},
		{"transaction index garbage", suffixTxns, garbage, []bool{false, true}},
		{"epochs torn", leaderEpochFile, truncated(2), []bool{false, true}},
		{"epochs emptied", leaderEpochFile, emptied, []bool{false, true}},
		{"epochs zeroed", leaderEpochFile, zeroed, []bool{false, true}},
		{"epochs garbage", leaderEpochFile, garbage, []bool{false, true}},
		{"epochs without entries", leaderEpochFile, func([]byte) []byte { return []byte("0\n0\n") }, []bool{false, true}},
		{"epochs missing", leaderEpochFile, nil, []bool{false, true}},
		{"partition.metadata garbage", partitionMetadataFile, garbage, []bool{false, true}},
		{"partition.metadata missing", partitionMetadataFile, nil, []bool{false, true}},
	} {
		for _, crash := range c.crash {
			t.Run(fmt.Sprintf("%s/crash=%v", c.name, crash), func(t *testing.T) {
				fsys := testDirFS(t)
				l := openTest(t, fsys, testConfig(), OpenOptions{})
				workload(t, l)
				want := state(t, l)
				o := OpenOptions{CleanShutdown: !crash, RecoveryPoint: l.LogEndOffset() / 2}
				if crash {
					testkit.Check(t, l.Sync())
				}
				testkit.Check(t, l.Close(testNow))

				damaged := files(t, fsys, c.suffix)
				if len(damaged) == 0 {
					t.Fatalf("files that end with %s: got none, want some to corrupt", c.suffix)
				}
				for _, path := range damaged {
					if c.damage == nil {
						testkit.Check(t, fsys.Remove(path))
						continue
					}
					spit(t, fsys, path, c.damage(slurp(t, fsys, path)))
				}

				l = openTest(t, fsys, testConfig(), o)
				wantState(t, "after the restart", l, want)

				// Open the log again, with the files that were rebuilt.
				l = reopenClean(t, l)
				wantState(t, "after another restart", l, want)
				id, err := ReadTopicID(fsys, "/data/t-0")
				expect.RequireNoError(t, "ReadTopicID", err)
				expect.Equal(t, "topic ID", id, testID)
			})
		}
	}
}

func TestRecovery_LOG_03_truncates_a_bad_tail_and_keeps_the_batches_before_it(t *testing.T) {
	for _, c := range []struct {
		name string
		// tail returns what a crash left of the last segment's bytes b. last is the position of its last batch.
		tail func(b []byte, last int) []byte
		kept bool // the last batch is still valid
	}{
		{"torn in the header", func(b []byte, last int) []byte { return b[:last+30] }, false},
		{"torn in the records", func(b []byte, last int) []byte { return b[:len(b)-1] }, false},
		{"zeroed last batch", func(b []byte, last int) []byte { clear(b[last:]); return b }, false},
		{"zeroed last bytes", func(b []byte, last int) []byte { clear(b[len(b)-5:]); return b }, false},
		{"flipped bit", func(b []byte, last int) []byte { b[len(b)-1] ^= 1; return b }, false},
		{"wrong magic", func(b []byte, last int) []byte { b[last+16] = 1; return b }, false},
		{"negative length", func(b []byte, last int) []byte { b[last+8] = 0xff; return b }, false},
		{"huge length", func(b []byte, last int) []byte { b[last+8] = 0x7f; return b }, false},
		{"tiny length", func(b []byte, last int) []byte { copy(b[last+8:], []byte{0, 0, 0, 1}); return b }, false},
		{"offset that goes back", func(b []byte, last int) []byte { batch.SetBaseOffset(b[last:], 0); return b }, false},
		{"offset far away", func(b []byte, last int) []byte { batch.SetBaseOffset(b[last:], 1<<40); return b }, false},
		{"zeros behind", func(b []byte, _ int) []byte { return append(b, make([]byte, 5000)...) }, true},
		{"few zeros behind", func(b []byte, _ int) []byte { return append(b, 0, 0, 0) }, true},
		{"garbage behind", func(b []byte, _ int) []byte { return append(b, bytes.Repeat([]byte{0xa5}, 100)...) }, true},
		{"half a batch behind", func(b []byte, last int) []byte { return append(b, b[last:last+70]...) }, true},
	} {
		for _, clean := range []bool{false, true} { // true: the log is wrongly marked as cleanly stopped
			if clean && (c.name == "flipped bit" || c.name == "zeroed last bytes" || strings.HasPrefix(c.name, "offset")) {
				continue // batches before the end aren't read after a clean shutdown
			}
			t.Run(fmt.Sprintf("%s/clean=%v", c.name, clean), func(t *testing.T) {
				fsys := testDirFS(t)
				l := openTest(t, fsys, testConfig(), OpenOptions{})
				workload(t, l)
				before := readAll(t, l, 1<<20)
				rp := before[len(before)-2].BaseOffset
				testkit.Check(t, l.Close(testNow))

				logs := files(t, fsys, suffixLog)
				path := logs[len(logs)-1]
				b := slurp(t, fsys, path)
				last := 0
				for at := 0; at < len(b); {
					h, err := batch.ParseHeader(b[at:])
					testkit.Check(t, err)
					last = at
					at += h.Size()
				}
				spit(t, fsys, path, c.tail(b, last))

				l = openTest(t, fsys, testConfig(), OpenOptions{RecoveryPoint: rp, CleanShutdown: clean})
				want := before
				if !c.kept {
					want = before[:len(before)-1]
				}
				wantBatches(t, "batches after recovery", readAll(t, l, 1<<20), want)
				end := want[len(want)-1].NextOffset()
				expect.RequireEqual(t, "log end offset after recovery", l.LogEndOffset(), end)
				expect.RequireEqual(t, "offset of the next append", mustAppend(t, l, produce{}).FirstOffset, end)
				l = reopenCrashed(t, l)
				expect.Equal(t, "batches after another crash", len(readAll(t, l, 1<<20)), len(want)+1)
			})
		}
	}
}

func TestRecovery_a_bad_batch_or_a_hole_that_was_not_durable_ends_the_log(t *testing.T) {
	for _, c := range []struct {
		name   string
		damage func(t *testing.T, fsys vfs.FS, path string)
	}{
		{"damaged", func(t *testing.T, fsys vfs.FS, path string) {
			b := slurp(t, fsys, path)
			b[len(b)-1] ^= 1
			spit(t, fsys, path, b)
		}},
		{"short by a whole batch", func(t *testing.T, fsys vfs.FS, path string) {
			b := slurp(t, fsys, path)
			last := 0
			for at := 0; at < len(b); {
				h, _ := batch.ParseHeader(b[at:])
				last = at
				at += h.Size()
			}
			spit(t, fsys, path, b[:last])
		}},
		{"missing", func(t *testing.T, fsys vfs.FS, path string) {
			testkit.Check(t, fsys.Remove(path))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := testDirFS(t)
			l := openTest(t, fsys, testConfig(), OpenOptions{})
			workload(t, l)
			before := readAll(t, l, 1<<20)
			testkit.Check(t, l.Close(testNow))
			logs := files(t, fsys, suffixLog)
			testkit.Check(t, l.fs.Remove(l.Dir()+"/"+manifest.File)) // as if no segment had been synced
			c.damage(t, fsys, logs[1])
			var later [][]byte
			for _, path := range logs[2:] {
				later = append(later, slurp(t, fsys, path))
			}

			l = openTest(t, fsys, testConfig(), OpenOptions{})
			got := readAll(t, l, 1<<20)
			if len(got) == 0 || len(got) >= len(before) {
				t.Fatalf("batches after recovery: got %d, want some but not all of %d", len(got), len(before))
			}
			wantBatches(t, "batches after recovery, compared with a prefix of those before", got, before[:len(got)])
			if n := len(files(t, fsys, suffixLog)); n > 2 {
				t.Fatalf("segments after recovery: got %d, want at most 2", n)
			}
			l = reopenClean(t, l)
			wantBatches(t, "batches after another restart", readAll(t, l, 1<<20), got)

			var kept [][]byte
			for _, path := range files(t, fsys, suffixCut) {
				kept = append(kept, slurp(t, fsys, path))
			}
			expect.Equal(t, "contents of the .cut files", kept, later)
			testkit.Check(t, l.RemoveDeleted(testNow+SetAsideMillis-1))
			expect.Equal(t, ".cut files just before they expire", len(files(t, fsys, suffixCut)), len(later))
			testkit.Check(t, l.RemoveDeleted(testNow+SetAsideMillis))
			expect.Equal(t, ".cut files after a week", files(t, fsys, suffixCut), nil)
		})
	}
}

func TestRecovery_below_the_recovery_point_nothing_is_read_again(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, fsys.MkdirAll("/data"))
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	workload(t, l)
	testkit.Check(t, l.Close(testNow))
	for _, c := range []struct {
		name  string
		o     OpenOptions
		limit int64
	}{
		{"clean", OpenOptions{CleanShutdown: true}, 0},
		{"crash", OpenOptions{RecoveryPoint: l.LogEndOffset()}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			read := map[string]int64{}
			fsys.SetFault(func(op vfs.Op) error {
				if op.Kind == vfs.OpRead && strings.HasSuffix(op.Name, suffixLog) {
					read[op.Name] += op.Len
				}
				return nil
			})
			defer fsys.SetFault(nil)
			again := openTest(t, fsys, testConfig(), c.o)
			logs := files(t, fsys, suffixLog)
			for _, name := range logs[:len(logs)-1] {
				expect.Equal(t, "bytes read from the closed segment "+name, read[name], 0)
			}
			expect.Equal(t, "log end offset", again.LogEndOffset(), l.LogEndOffset())
		})
	}
}

func TestRecovery_leftovers_are_removed(t *testing.T) {
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	workload(t, l)
	want := state(t, l)
	testkit.Check(t, l.Close(testNow))
	for _, name := range []string{"00000000000000000000.log.deleted", "00000000000000000099.index",
		"00000000000000000099.timeindex",
		"00000000000000000099.txnindex", "leader-epoch-checkpoint.tmp", "00000000000000000003.log.cleaned"} {
		spit(t, fsys, "/data/t-0/"+name, []byte("x"))
	}
	spit(t, fsys, "/data/t-0/README", []byte("somebody's own"))

	l = openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
	wantState(t, "after the restart", l, want)
	for _, suffix := range []string{suffixDeleted, "checkpoint.tmp", suffixCleaned, "99.index"} {
		expect.Equal(t, "leftovers that end with "+suffix, files(t, fsys, suffix), nil)
	}
	_, err := fsys.Stat("/data/t-0/README")
	expect.ErrorIs(t, "Stat of a file that isn't the log's", err, nil)
}

func TestOpenLog_rejects_another_topics_directory(t *testing.T) {
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	testkit.Check(t, l.Close(testNow))

	_, err := OpenLog(fsys, "/data/t-0", testTP, TopicID{9}, testConfig(), OpenOptions{})
	expect.RequireErrorIs(t, "OpenLog with another topic ID", err, ErrInconsistentTopicID)
	expect.Equal(t, "partition.metadata", string(slurp(t, fsys, "/data/t-0/partition.metadata")),
		"version: 0\ntopic_id: AQIDAAAAAAAAAAAAAAAAAA")
	_, err = fsys.Stat("/data/t-0/none")
	expect.ErrorIs(t, "Stat of a file that doesn't exist", err, fs.ErrNotExist)
}
