package storage

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

var (
	removeSegment  = segmentFaults[0]
	removeAllFiles = segmentFaults[1]
	corruptRecords = segmentFaults[6]
)

func openDamaged(t *testing.T, f segmentFault, i int) (l, good *Log, hole OffsetRange) {
	t.Helper()
	fsys, good, hole := damagedLog(t, f, i)
	l = openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
	verifyAll(t, l)
	return l, good, hole
}

func wantSameState(t *testing.T, l, good *Log) {
	t.Helper()
	wantState(t, "compared with the intact copy", l, state(t, good))
}

func TestRepair_TakesFromEachCopyWhatItHas(t *testing.T) {
	l, good, _ := openDamaged(t, removeAllFiles, 1)
	partial, _, shared := openDamaged(t, corruptRecords, 1)
	testkit.Check(t, l.Repair(repairFrom(partial)))
	l = reopenCrashed(t, l)
	wantDamaged(t, l, shared)
	wantReadsAround(t, l, shared)
	testkit.Check(t, l.Repair(repairFrom(good)))
	wantSameState(t, l, good)
}

func TestRepair_RejectsWhatItCannotVerify(t *testing.T) {
	for name, change := range map[string]func(b []byte) []byte{
		"wrong checksum": func(b []byte) []byte { b[len(b)-1] ^= 1; return b },
		"torn":           func(b []byte) []byte { return b[:len(b)-1] },
		"wrong offset":   func(b []byte) []byte { batch.SetBaseOffset(b, 0); return b },
		"diverged":       func(b []byte) []byte { batch.SetLeaderEpoch(b, 2); return b },
	} {
		t.Run(name, func(t *testing.T) {
			l, good, hole := openDamaged(t, corruptRecords, 1)
			err := l.Repair(RepairRequest{Fetch: func(r OffsetRange) (IntactRecords, error) {
				found, err := good.ReadIntact(r, 1)
				found.Records = change(found.Records)
				return found, err
			}})
			expect.ErrorIs(t, "repair", err, ErrBadRepairSource)
			wantDamaged(t, l, hole)
			expect.Equal(t, "leftover .cleaned files", files(t, l.fs, suffixCleaned), nil)
		})
	}
}

func TestRepair_AWrongEpochCheckpointDoesNotRejectTheIntactCopy(t *testing.T) {
	for name, shift := range map[string]int64{"epoch begins too late": 1, "epoch begins too early": -1} {
		t.Run(name, func(t *testing.T) {
			l, good, hole := openDamaged(t, corruptRecords, map[int64]int{1: 3, -1: 1}[shift])
			epoch := good.EpochOf(hole.Start)
			wrong := slices.Clone(l.epochs.load())
			if shift > 0 {
				wrong[epoch].start = hole.End + 1
			} else {
				wrong[epoch+1].start = hole.Start - 1
			}
			l.epochs.set(wrong)
			request := repairFrom(good)
			request.InSync = true
			testkit.Check(t, l.Repair(request))
			wantDamaged(t, l)
			expect.Equal(t, "batches after the repair", readAll(t, l, 1<<20), readAll(t, good, 1<<20))
		})
	}
}

func TestRepair_AGapInTheOtherCopyRepairsNothing_ButAcceptLossDoes(t *testing.T) {
	l, _, hole := openDamaged(t, removeSegment, 1)
	gap := func(r OffsetRange) (IntactRecords, error) { return IntactRecords{Covers: r}, nil }
	testkit.Check(t, l.Repair(RepairRequest{Fetch: gap, InSync: true}))
	wantDamaged(t, l, hole)

	testkit.Check(t, l.AcceptLoss(testNow))
	end := l.LogEndOffset()
	l = reopenCrashed(t, l)
	expect.Equal(t, "log end offset", l.LogEndOffset(), end)
	all := readAll(t, l, 1<<20)
	i := slices.IndexFunc(all, func(h batch.Header) bool { return h.BaseOffset >= hole.Start })
	expect.Equal(t, "the first offset after the loss", all[i].BaseOffset, hole.End)
}

func TestVerify_FindsAHoleThatIsOlderThanTheManifest(t *testing.T) {
	fsys, good, hole := damagedLog(t, removeSegment, 1)
	testkit.Check(t, fsys.Remove("/data/t-0/"+manifest.File))
	l := openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
	testkit.Check(t, l.Verify(VerifyRequest{VerifiedBeforeMillis: 1, IsMissing: func(gap OffsetRange) bool {
		return len(testkit.Must(good.ReadIntact(gap, 1)).Records) > 0
	}}))
	wantDamaged(t, l, hole)
	testkit.Check(t, l.Repair(repairFrom(good)))
	wantSameState(t, l, good)
}

func TestRead_VerifiesASegmentWhoseFileHasChanged(t *testing.T) {
	fsys, _, hole := damagedLog(t, corruptRecords, 1)
	l := openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
	wantReadStopsAt(t, l, hole.Start)
	expect.Equal(t, "the log has suspect segments", l.Integrity().HasSuspects(), true)
	testkit.Check(t, l.Verify(VerifyRequest{}))
	wantDamaged(t, l, hole)
}

func TestAbortedTxns_FailsWhileAMarkerMayBeMissing(t *testing.T) {
	l, _, hole := openDamaged(t, removeAllFiles, 1)
	_, err := l.AbortedTxns(0, hole.Start)
	expect.ErrorIs(t, "aborted transactions before the hole", err, ErrDamaged)
}

func TestOffsetForTimestamp_DoesNotSkipAHole(t *testing.T) {
	l, _, _ := openDamaged(t, removeSegment, 0)
	_, err := l.OffsetForTimestamp(testNow, l.LogEndOffset())
	expect.ErrorIs(t, "lookup of a timestamp in the hole", err, ErrDamaged)
	_, err = l.OffsetForTimestamp(testNow+1000, l.LogEndOffset())
	expect.ErrorIs(t, "lookup of a timestamp after all records", err, nil)
}

func TestRecovery_KeepsTheDurableBatchesBehindCorruptionInTheActiveSegment(t *testing.T) {
	cfg := testConfig()
	cfg.SegmentBytes = 1 << 20
	l, good := openTest(t, testDirFS(t), cfg, OpenOptions{}), openTest(t, testDirFS(t), cfg, OpenOptions{})
	workload(t, l)
	workload(t, good)
	testkit.Check(t, l.Sync())
	l.Discard()
	hole := applyFault(t, l.fs, segmentFaults[7], 0) // a corrupt header, which the replay of the producers reaches
	l = openTest(t, l.fs, cfg, OpenOptions{RecoveryPoint: good.LogEndOffset()})
	wantDamaged(t, l, hole)
	wantReadsAround(t, l, hole)
	testkit.Check(t, l.Repair(repairFrom(good)))
	wantSameState(t, l, good)
}

// tombstoneHistory returns a log with the segments a=1 b=1, then c=1 a=null, then c=null d=1, and an active one.
func tombstoneHistory(t *testing.T) *cleanLog {
	l := openClean(t, cleanConfig())
	for _, segment := range [][]kv{{{"a", "1"}, {"b", "1"}}, {{"c", "1"}, {"a", ""}}, {{"c", ""}, {"d", "1"}}} {
		for _, record := range segment {
			l.put(record)
		}
		l.newSegment()
	}
	return l
}

// purgeTombstones compacts the segments separately, until their tombstones are gone.
func purgeTombstones(l *cleanLog) {
	cfg := l.Config()
	cfg.SegmentBytes = 1
	l.SetConfig(cfg)
	for range 2 {
		l.firstDirty.Store(0)
		l.compact()
		l.now += cfg.DeleteRetentionMillis + 1
	}
}

func latestValues(t *testing.T, l *Log) map[string]string {
	values := map[string]string{}
	for _, b := range readStored(t, l, 1<<20) {
		for _, r := range b.records {
			values[r.key] = r.value
			if r.tombstone {
				delete(values, r.key)
			}
		}
	}
	return values
}

func TestRepair_NeverBringsBackADeletedKey(t *testing.T) {
	for _, purged := range []string{"the damaged copy", "the other copy"} {
		t.Run(purged, func(t *testing.T) {
			l, other := tombstoneHistory(t), tombstoneHistory(t)
			purgeTombstones(map[string]*cleanLog{"the damaged copy": l, "the other copy": other}[purged])
			testkit.Check(t, l.Close(l.now))
			testkit.Check(t, l.fs.Remove(files(t, l.fs, suffixLog)[1]))
			l.reopen(true)
			wantDamaged(t, l.Log, OffsetRange{Start: 2, End: 4})
			expect.Equal(t, "bytes to compact", testkit.Must(l.CleanState(l.now)).CleanableBytes, 0)
			testkit.Check(t, l.Repair(repairFrom(other.Log)))
			expect.Equal(t, "latest values after the repair", latestValues(t, l.Log), map[string]string{"b": "1", "d": "1"})
			expect.Equal(t, "the log still needs a repair", l.Integrity().NeedsRepair(), false)
		})
	}
}

func TestRepair_ACrashAtAnyOperationLeavesTheDamageKnownOrRepaired(t *testing.T) {
	good := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	workload(t, good)
	built := newMem(t, vfs.MemOptions{TrackSync: true})
	testkit.Check(t, vfs.MakeDurableDir(built, "/data"))
	l := openTest(t, built, testConfig(), OpenOptions{})
	workload(t, l)
	testkit.Check(t, l.Close(testNow))
	applyFault(t, built, removeAllFiles, 1)
	testkit.Check(t, built.SyncDir("/data/t-0"))

	for n, done := int64(1), false; !done; n += testkit.Stride() {
		fsys := built.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll})
		l := openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
		fsys.SetFault(vfs.CrashAt(fsys.Ops() + n))
		done = l.Repair(repairFrom(good)) == nil
		for _, unsynced := range []vfs.CrashOptions{{Unsynced: vfs.LoseUnsynced}, {Unsynced: vfs.KeepAll},
			{Unsynced: vfs.KeepSubset, Tear: true, Seed: uint64(n)}} {
			t.Run(fmt.Sprintf("crash at %d, %v", n, unsynced.Unsynced), func(t *testing.T) {
				again := openTest(t, fsys.Crash(unsynced), testConfig(), OpenOptions{RecoveryPoint: good.LogEndOffset()})
				testkit.Check(t, again.Repair(repairFrom(good)))
				wantSameState(t, again, good)
			})
		}
	}
}

func TestSync_MakesTheTimeIndexOfAClosedSegmentDurable(t *testing.T) {
	fsys := newMem(t, vfs.MemOptions{TrackSync: true})
	testkit.Check(t, vfs.MakeDurableDir(fsys, "/data"))
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	workload(t, l)
	testkit.Check(t, l.SyncClosed())
	path := files(t, fsys, suffixTimes)[0]
	want := slurp(t, fsys, path)
	expect.Equal(t, "the time index after a power failure", slurp(t, fsys.Crash(vfs.CrashOptions{}), path), want)
}

func TestRepair_FillsAnEpochThatBeganInSeveralMissingSegments(t *testing.T) {
	good, o := newObservedLog(t, DefaultLogConfig()), newObservedLog(t, DefaultLogConfig())
	for _, l := range []*observedLog{good, o} {
		for offset, epoch := range []int32{0, 1, 1, 1} {
			l.replicate(int64(offset), 1, epoch, testNow)
			l.rollSegment()
		}
	}
	o.reopen(true, func() {
		for _, name := range []string{o.fileName(1, suffixLog), o.fileName(2, suffixLog), o.epochs.path()} {
			testkit.Check(t, o.mem.Remove(name))
		}
	})
	wantRepairedFrom(t, o.Log, good.Log)
	expect.Equal(t, "epoch of offset 1", o.EpochOf(1), 1)
}

// Compaction has left no batch directly behind the hole, so only a later one shows how high its epochs can be.
func TestRepair_FillsAnEpochInFrontOfAGap(t *testing.T) {
	cfg := DefaultLogConfig()
	cfg.Compact = true
	good, o := newObservedLog(t, cfg), newObservedLog(t, cfg)
	for _, l := range []*observedLog{good, o} {
		l.replicate(0, 1, 0, testNow)
		l.rollSegment()
		l.replicate(1, 1, 1, testNow)
		l.rollSegment()
		l.replicate(5, 1, 2, testNow)
	}
	o.reopen(true, func() {
		testkit.Check(t, o.mem.Remove(o.fileName(1, suffixLog)))
		testkit.Check(t, o.mem.Remove(o.epochs.path()))
	})
	request := repairFrom(good.Log)
	request.InSync = true
	expect.RequireNoError(t, "repair", o.Repair(request))
	wantDamaged(t, o.Log)
	expect.Equal(t, "epoch of offset 1", o.EpochOf(1), 1)
}
