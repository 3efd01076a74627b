package storage

import (
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

type lockedSync struct{ function, reason string }

// lockedSyncs are the functions that may sync while Log.mu is held, so that appends wait for the disk.
var lockedSyncs = []lockedSync{
	{"writeSmallFiles", "appends change the leader epochs too; their file is synced only after such a change"},
	{"secureEpochsBefore", "the same file must be durable before the last batch of its epoch is deleted"},
	{"TruncateWithProgress", "removed records must not reappear behind new ones after a crash"},
	{"restartAndCheckpoint", "the same holds for a reset"},
	{"resume", "the next append builds on the producer state and the epochs that a reset has restored"},
	{"repairBeforeAppend", "no batch may follow the bytes of a failed write or sync"},
	{"copyProducerSnapshot", "once per move, it keeps the lock under which it has read the snapshot"},
	{"(*Copy).Finish", "a move switches directories while both copies are equal"},
	{"rebuildTxnIndexes", "appends extend the index that replaces a corrupt one"},
	{"(*stateRebuild).install", "the state after a repair must match the log end offset"},
	{"restartCompaction", "a repair lowers the first dirty offset, which truncations change under this lock"},
	{"CompareScannedStart", "a missing first segment enters the manifest and the view in one step"},
	{"recreateFile", "an append to a removed file would be missing from its replacement"},
	{"restoreTopicID", "the directory must not move or close while its corrupt partition.metadata is rewritten"},
}

// syncingCheckpointer syncs at each call, as a real one may.
type syncingCheckpointer struct{ fs vfs.FS }

func (c syncingCheckpointer) LowerRecoveryPoint(int64) error { return c.fs.SyncDir("/data") }
func (c syncingCheckpointer) LowerHighWatermark(int64) error { return c.fs.SyncDir("/data") }
func (c syncingCheckpointer) SaveLogStart(int64) error       { return c.fs.SyncDir("/data") }
func (c syncingCheckpointer) SaveFirstDirty() error          { return c.fs.SyncDir("/data") }

func TestLog_syncs_under_the_append_lock_only_for_a_listed_reason(t *testing.T) {
	disk := testDirFS(t).(*vfs.Mem)
	options := OpenOptions{Replica: true, Checkpointer: syncingCheckpointer{disk}}
	l := &cleanLog{t: t, Log: openTest(t, disk, cleanConfig(), options), now: testNow}
	seen := map[lockedSync]bool{}
	check := func(op vfs.Op) error {
		if op.Kind != vfs.OpSync && op.Kind != vfs.OpSyncDir {
			return nil
		}
		if l.mu.TryLock() { // the test has one goroutine, so only the caller can hold the lock
			l.mu.Unlock()
			return nil
		}
		stack := string(debug.Stack())
		i := slices.IndexFunc(lockedSyncs, func(s lockedSync) bool { return strings.Contains(stack, s.function+"(") })
		if i < 0 {
			t.Errorf("%v of %s under the append lock:\n%s", op.Kind, op.Name, stack)
			return nil
		}
		seen[lockedSyncs[i]] = true
		return nil
	}
	disk.SetFault(check)

	// Appends, syncs and rolls. Small synced appends make the log pad its segment.
	for pid := int64(1); pid <= 4; pid++ {
		l.send(send{pid: pid, txn: true, records: []kv{{"aborted", "v"}}})
		l.end(pid, batch.ControlType(markerAbort))
		for range 100 {
			l.put(kv{"k", "v"})
			testkit.Check(t, l.SyncBelow(l.LogEndOffset()))
		}
		l.snapshotNow()
		testkit.Must(l.RollActive(l.now, 0))
		testkit.Check(t, l.SyncClosed())
	}

	// Maintenance.
	testkit.Check(t, l.AdvanceLogStart(110))
	testkit.Must(l.ApplyRetention(l.now, l.LogEndOffset()))
	l.compact()
	testkit.Check(t, l.SyncStart())
	testkit.Check(t, l.RemoveDeleted(l.now))

	// A failed write, and files that another program has changed.
	l.send(send{pid: 5, txn: true, records: []kv{{"aborted", "v"}}})
	l.end(5, batch.ControlType(markerAbort))
	disk.SetFault(func(vfs.Op) error {
		disk.SetFault(check)
		return &vfs.PartialWrite{N: 10, Err: syscall.ENOSPC}
	})
	_, err := appendAsLeader(l, l.now, 0, OriginClient, send{records: []kv{{"k", "v"}}}.batch())
	expect.ErrorIs(t, "append to a full disk", err, ErrNoSpace)
	l.put(kv{"k", "v"})
	verifyAll := func() {
		l.now++
		testkit.Check(t, l.Verify(VerifyRequest{NowMillis: l.now, VerifiedBeforeMillis: l.now}))
	}
	overwrite := func(name, text string) { testkit.Check(t, vfs.WriteFile(disk, name, []byte(text), false)) }
	overwrite(l.dir+"/"+partitionMetadataFile, "version: 0\ntopic_id: testtesttesttesttesttQ\n")
	verifyAll()
	testkit.Check(t, disk.Remove(l.segments.current().active().path(suffixLog)))
	verifyAll()
	testkit.Check(t, l.RebuildAbortedTxns(l.now))
	overwrite(l.segments.current().active().path(suffixTxns), "corrupt")
	testkit.Must(l.AbortedTxns(l.LogStartOffset(), l.LogEndOffset()))

	// A move.
	testkit.Check(t, disk.MkdirAll("/other"))
	move := NewCopy(l.Log, false)
	testkit.Check(t, move.Open("/other/future", OpenOptions{NowMillis: l.now, DataDir: l.dataDir.Load()}))
	_, _, err = move.Advance(l.now, 1<<20)
	testkit.Check(t, err)
	testkit.Must(move.Finish(l.now, func(s Swap) error {
		return s.SwitchTo("/other/t-0", func(Offsets) error { return disk.Rename("/other/future", "/other/t-0") })
	}))

	// A repair of the compacted section, for which the other copy has nothing.
	first := l.segments.current().segments[0]
	first.release()
	overwrite(first.path(suffixLog), "corrupt")
	verifyAll()
	testkit.Check(t, l.Repair(RepairRequest{NowMillis: l.now, InSync: true,
		Fetch: func(wanted OffsetRange) (IntactRecords, error) { return IntactRecords{Covers: wanted}, nil }}))

	// A follower.
	l.put(kv{"k", "v"})
	l.put(kv{"k", "v"})
	testkit.Check(t, l.TruncateTo(l.LogEndOffset()-1))
	testkit.Check(t, l.ResetAsFollower(1000))
	testkit.Check(t, l.CompareStart(900))
	testkit.Check(t, l.ResetTo(2000, ResumeState{}))
	l.put(kv{"k", "v"})
	l.newSegment()
	_, _, err = l.DropOldest(l.now, l.LogEndOffset(), 1)
	testkit.Check(t, err)
	l.put(kv{"k", "v"})
	testkit.Check(t, l.Close(l.now))

	for _, s := range lockedSyncs {
		if !seen[s] {
			t.Errorf("%s didn't sync under the append lock; remove it from the list", s.function)
		}
	}
}
