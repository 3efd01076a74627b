package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
)

// replicaOptions are the options with which a cluster node opens a log.
func replicaOptions(clean bool, recoveryPoint int64) OpenOptions {
	return OpenOptions{CleanShutdown: clean, RecoveryPoint: recoveryPoint, Replica: true, ExpectManifest: true,
		VerifyReads: true}
}

func TestGaps_InASegmentThatNeverHadOneAreDamage(t *testing.T) {
	const batches = 6
	for _, clean := range []bool{true, false} {
		for cut := range batches - 2 {
			t.Run(fmt.Sprintf("clean=%v batch=%d", clean, cut), func(t *testing.T) {
				o := newObservedLog(t, cleanConfig())
				for i := range int64(batches) {
					o.replicate(i, 1, 0, testNow)
				}
				testkit.Check(t, o.Close(testNow))
				b := slurp(t, o.mem, o.fileName(0, suffixLog))
				size := len(b) / batches
				spit(t, o.mem, o.fileName(0, suffixLog), slices.Delete(b, cut*size, (cut+1)*size))

				o.open(cleanConfig(), replicaOptions(clean, batches))
				wantDamaged(t, o.Log, OffsetRange{Start: int64(cut), End: int64(cut) + 1})
				expect.Equal(t, "log end offset", o.LogEndOffset(), batches)
			})
		}
	}
}

func TestGaps_AWrongOffsetInTheLastBatchIsFoundAfterACrash(t *testing.T) {
	for _, recoveryPoint := range []int64{0, 2, 5} {
		o := newObservedLog(t, cleanConfig())
		for i := range int64(3) {
			o.replicate(i, 1, 0, testNow)
		}
		o.Discard()
		b := slurp(t, o.mem, o.fileName(0, suffixLog))
		binary.BigEndian.PutUint64(b[2*len(b)/3:], 18)
		spit(t, o.mem, o.fileName(0, suffixLog), b)

		o.open(cleanConfig(), replicaOptions(false, recoveryPoint))
		expect.Equal(t, fmt.Sprintf("log end offset with the recovery point %d", recoveryPoint), o.LogEndOffset(), 2)
	}
}

func TestGaps_ThatAFollowerFetchedAreNotDamage(t *testing.T) {
	for name, stop := range map[string]func(o *observedLog){
		"after a crash": func(o *observedLog) { o.Discard() },
		"after an upgrade": func(o *observedLog) {
			o.reopen(true, func() { testkit.Check(t, o.mem.Remove(o.Dir()+"/"+manifest.File)) })
			o.Discard()
			o.open(cleanConfig(), OpenOptions{Replica: true})
			testkit.Check(t, o.SyncClosed())
			o.Discard()
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := newObservedLog(t, cleanConfig())
			for _, offset := range []int64{3, 4, 9} {
				o.replicate(offset, 1, 0, testNow)
			}
			stop(o)
			o.open(cleanConfig(), replicaOptions(false, 0))
			verifyAll(t, o.Log)
			wantDamaged(t, o.Log)
			expect.Equal(t, "log end offset", o.LogEndOffset(), 10)
		})
	}
}

func TestGaps_ThatCompactionLeftAreNotDamageAfterATruncation(t *testing.T) {
	l := openClean(t, cleanConfig())
	for _, key := range []string{"a", "b", "a", "c"} {
		l.put(kv{key, "1"})
	}
	l.newSegment()
	l.compact()
	l.put(kv{"d", "1"})
	testkit.Check(t, l.TruncateTo(3))
	l.Log = openTest(t, l.fs, l.Config(), replicaOptions(false, 0))
	verifyAll(t, l.Log)
	wantDamaged(t, l.Log)
	l.want("1-1 1:b=1", "2-2 2:a=1")
}

func TestGaps_ThatCompactionLeftAreNotDamageWithoutTheManifest(t *testing.T) {
	l := openClean(t, cleanConfig())
	for _, key := range []string{"a", "b", "a", "c", "a"} {
		l.put(kv{key, "1"})
	}
	l.newSegment()
	l.compact()
	testkit.Check(t, errors.Join(l.Close(testNow), l.fs.Remove(l.Dir()+"/"+manifest.File)))
	for _, clean := range []bool{true, false} {
		l.Log = openTest(t, l.fs, l.Config(), replicaOptions(clean, 0))
		verifyAll(t, l.Log)
		wantDamaged(t, l.Log)
		l.want("1-1 1:b=1", "3-3 3:c=1", "4-4 4:a=1")
	}
}

func TestDeletionsRemovedBelow_CoversTombstonesAndMarkers(t *testing.T) {
	for name, write := range map[string]func(l *cleanLog){
		"tombstone": func(l *cleanLog) {
			l.put(kv{"a", "1"})
			l.put(kv{"a", ""})
		},
		"marker": func(l *cleanLog) {
			mustAppend(t, l.Log, txn(1, 0, 0))
			l.end(1, batch.ControlAbort)
			l.send(send{records: []kv{{"b", "1"}}, pid: 1, seq: 1}) // a producer's last batch would keep the marker
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := cleanConfig()
			cfg.DeleteRetentionMillis = 1000
			l := openClean(t, cfg)
			write(l)
			pass := func(keep bool) int64 {
				l.put(kv{"x", "1"})
				l.newSegment()
				testkit.Must(l.Clean(CleanRequest{NowMillis: l.now, KeepDeletions: keep, Keys: tinyMap(9)}))
				l.now += 1000
				return l.DeletionsRemovedBelow()
			}

			expect.Equal(t, "DeletionsRemovedBelow before the horizon", pass(false), 0)
			expect.Equal(t, "DeletionsRemovedBelow while a replica is out of sync", pass(true), 0)
			expect.Equal(t, "DeletionsRemovedBelow after the horizon", pass(false), 2)
			l.reopen(false)
			expect.Equal(t, "DeletionsRemovedBelow after a crash", l.DeletionsRemovedBelow(), 2)
			testkit.Check(t, l.Reset(7))
			expect.Equal(t, "DeletionsRemovedBelow after a reset", l.DeletionsRemovedBelow(), 0)
		})
	}
}

func TestCleanedBelow_ACheckpointThatIsNewerThanTheLogIsNotBelieved(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.Log = openTest(t, l.fs, cleanConfig(), replicaOptions(false, 0))
	l.put(kv{"a", "1"})
	l.newSegment()
	l.compact()
	l.put(kv{"a", ""})
	l.newSegment()
	testkit.Check(t, l.Close(testNow))

	for checkpoint, want := range map[int64]int64{0: 0, 1: 1, 2: 1} {
		options := replicaOptions(true, 2)
		options.FirstDirty = checkpoint
		expect.Equal(t, fmt.Sprintf("first dirty offset with %d in the checkpoint", checkpoint),
			openTest(t, l.fs, cleanConfig(), options).FirstDirtyOffset(), want)
	}
}

func TestDeletionsRemovedBelow_ASegmentFromBeforeTheCompactionIsDamage(t *testing.T) {
	cfg := cleanConfig()
	cfg.DeleteRetentionMillis = 0
	l := openClean(t, cfg)
	l.put(kv{"a", "a value that makes the file larger than any that compaction leaves"})
	path := files(t, l.fs, suffixLog)[0]
	before := slurp(t, l.fs, path)
	l.put(kv{"a", ""})
	cfg.SegmentBytes = len(before) // no segments are merged
	l.SetConfig(cfg)
	for range 2 {
		l.put(kv{"b", "1"})
		l.newSegment()
		l.compact()
	}

	testkit.Check(t, l.Close(testNow))
	spit(t, l.fs, path, before)
	damaged := openTest(t, l.fs, cfg, replicaOptions(true, 4)).Integrity().Damaged()
	if len(damaged) == 0 || damaged[0].Start != 0 {
		t.Errorf("damaged offsets: got %v, want a range that starts at 0", damaged)
	}
}

func TestTxnsCheckedBelow_ALostIndexIsRebuilt(t *testing.T) {
	for name, c := range map[string]struct {
		roll, clean bool
		lost        []string
	}{
		"after a crash":                 {},
		"with the manifest":             {clean: true, lost: []string{manifest.File}},
		"with a closed segment's entry": {roll: true, clean: true, lost: []string{manifest.File}},
	} {
		t.Run(name, func(t *testing.T) {
			o := newObservedLog(t, DefaultLogConfig())
			o.open(DefaultLogConfig(), replicaOptions(false, 0))
			mustAppend(t, o.Log, txn(1, 0, 0))
			endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
			want := mustListAborted(t, o.Log, 0, 2)
			if c.roll {
				o.rollSegment()
			}
			testkit.Check(t, errors.Join(o.Sync(), o.Snapshot()))
			if c.clean {
				testkit.Check(t, o.Close(testNow))
			}
			o.Discard()
			for _, name := range append(c.lost, offsetFile(0, suffixTxns)) {
				testkit.Check(t, o.mem.Remove(o.Dir()+"/"+name))
			}
			o.open(DefaultLogConfig(), replicaOptions(c.clean, 2))
			expect.Equal(t, "aborted transactions", mustListAborted(t, o.Log, 0, 2), want)
		})
	}
}
