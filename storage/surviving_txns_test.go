package storage

import (
	"errors"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// partlyRepaired returns a log that has got an abort marker back, but not its transaction index or the lost offsets.
func partlyRepaired(t *testing.T) (_ *cleanLog, lost OffsetRange) {
	l, shorter := openClean(t, cleanConfig()), openClean(t, cleanConfig())
	for _, each := range []*cleanLog{l, shorter} {
		each.setCompacted(false)
		each.put(kv{"a", "before"})
		each.send(send{records: []kv{{"a", "aborted"}}, pid: 7, txn: true})
		each.newSegment()
		each.end(7, batch.ControlAbort)
		each.put(kv{"a", "after"})
	}
	l.put(kv{"a", "lost"})
	l.newSegment()
	testkit.Check(t, l.Close(l.now))
	testkit.Check(t, l.fs.Remove(files(t, l.fs, suffixLog)[1]))
	testkit.Check(t, l.fs.Remove(files(t, l.fs, suffixTxns)[0]))
	l.reopen(true)
	testkit.Check(t, l.Repair(repairFrom(shorter.Log)))
	lost = OffsetRange{Start: 4, End: 5}
	wantDamaged(t, l.Log, lost)
	return l, lost
}

func TestAbortedTxns_IncludesTheMarkersThatAPartialRepairHasBroughtBack(t *testing.T) {
	l, lost := partlyRepaired(t)
	for _, when := range []string{"after the repair", "after a restart"} {
		l.Integrity().SetLosses([]Loss{{OffsetRange: lost}})
		expect.Equal(t, "aborted transactions "+when, testkit.Must(l.AbortedTxns(1, 2)),
			[]AbortedTxn{{ProducerID: 7, FirstOffset: 1, LastOffset: 2, LastStableOffset: 3}})
		expect.Equal(t, "those at the first offset "+when, len(testkit.Must(l.AbortedTxns(0, 1))), 0)
		expect.Equal(t, "those behind the marker "+when, len(testkit.Must(l.AbortedTxns(3, 5))), 0)
		l.reopen(true)
	}
}

func TestReplaySurvivingTxns_DoesNotHoldTheLogsMutex(t *testing.T) {
	l, lost := partlyRepaired(t)
	l.Integrity().SetLosses([]Loss{{OffsetRange: lost}})
	expect.Equal(t, "pending before the replay", l.AbortedTxnsPending(0), true)
	expect.Equal(t, "pending behind the segment", l.AbortedTxnsPending(lost.End), false)

	l.mu.Lock()
	l.ReplaySurvivingTxns(neverCanceled)
	l.mu.Unlock()
	expect.Equal(t, "pending after the replay", l.AbortedTxnsPending(0), false)
	expect.Equal(t, "aborted transactions", len(testkit.Must(l.AbortedTxns(1, 2))), 1)
}

func TestReplaySurvivingTxns_HasNoResultIfItIsCanceled(t *testing.T) {
	l, lost := partlyRepaired(t)
	l.Integrity().SetLosses([]Loss{{OffsetRange: lost}})
	l.ReplaySurvivingTxns(func() bool { return true })
	expect.Equal(t, "pending after a canceled replay", l.AbortedTxnsPending(0), true)
}

func TestReplaySurvivingTxns_IsNotRepeatedByReadersAfterAFailure(t *testing.T) {
	l, lost := partlyRepaired(t)
	l.Integrity().SetLosses([]Loss{{OffsetRange: lost}})
	mem := l.fs.(*vfs.Mem)
	mem.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpRead }, errors.New("a failed read")))
	l.ReplaySurvivingTxns(neverCanceled)
	mem.SetFault(nil)

	expect.Equal(t, "pending after the failure", l.AbortedTxnsPending(0), false)
	_, err := l.AbortedTxns(1, 2)
	expect.ErrorIs(t, "a reader after the failure", err, ErrStorage)

	expect.Equal(t, "another replay is due", l.ReplayDue(), true)
	l.ReplaySurvivingTxns(neverCanceled)
	expect.Equal(t, "aborted transactions after that", len(testkit.Must(l.AbortedTxns(1, 2))), 1)
}
