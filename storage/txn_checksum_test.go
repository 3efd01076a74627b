package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
)

func TestTxnIndex_AWrongEntryIsRebuilt(t *testing.T) {
	abort := func(t *testing.T, l *Log, producer int64) {
		mustAppend(t, l, txn(producer, 0, 0))
		endTxn(t, l, producer, 0, batch.ControlAbort, 0)
	}
	for name, c := range map[string]struct {
		stop  func(t *testing.T, o *observedLog)
		clean bool
	}{
		"after a shutdown": {clean: true, stop: func(t *testing.T, o *observedLog) { testkit.Check(t, o.Close(testNow)) }},
		"after a crash":    {stop: func(t *testing.T, o *observedLog) { testkit.Check(t, o.Sync()) }},
		"after a shutdown and a later crash": {stop: func(t *testing.T, o *observedLog) {
			o.reopen(true)
			abort(t, o.Log, 9)
			testkit.Check(t, o.Sync())
		}},
		"in a closed segment": {stop: func(t *testing.T, o *observedLog) {
			o.rollSegment()
			testkit.Check(t, o.Sync())
		}},
	} {
		for field := range 4 {
			t.Run(fmt.Sprintf("%s, field %d", name, field), func(t *testing.T) {
				o := newObservedLog(t, DefaultLogConfig())
				for producer := range int64(3) {
					abort(t, o.Log, producer)
				}
				c.stop(t, o)
				end := o.LogEndOffset()
				want := mustListAborted(t, o.Log, 0, end)
				o.Discard()
				path := o.fileName(0, suffixTxns)
				b := slurp(t, o.mem, path)
				b[txnEntrySize+2+8*field+7]-- // the last byte of a field of the second entry
				spit(t, o.mem, path, b)

				o.open(DefaultLogConfig(), OpenOptions{CleanShutdown: c.clean, RecoveryPoint: end})
				expect.Equal(t, "aborted transactions", mustListAborted(t, o.Log, 0, end), want)
				expect.Equal(t, "the log needs a repair", o.Integrity().NeedsRepair(), false)
			})
		}
	}
}

// Compaction has removed the aborted records, so no replay finds their transaction.
func TestTxnIndex_AnEntryWithoutBatchesIsNotBelievedWithoutTheManifest(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	mustAppend(t, o.Log, txn(1, 0, 0))
	endTxn(t, o.Log, 1, 0, batch.ControlCommit, 0)
	endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
	o.rollSegment()
	testkit.Check(t, o.Close(testNow))
	spit(t, o.mem, o.fileName(0, suffixTxns),
		appendTxnEntries(nil, []AbortedTxn{{ProducerID: 1, LastOffset: 2, LastStableOffset: 3}}))
	testkit.Check(t, o.mem.Remove(o.Dir()+"/"+manifest.File))
	o.open(DefaultLogConfig(), replicaOptions(true, 3))
	expect.Equal(t, "aborted transactions", len(mustListAborted(t, o.Log, 0, 3)), 0)
}

// A copy of a running broker's partition lacks the entries that were in memory. The clean-shutdown marker is newer.
func TestTxnIndex_EntriesThatAnOlderCopyLackedSurviveACrash(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	mustAppend(t, o.Log, txn(1, 0, 0))
	endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
	want := mustListAborted(t, o.Log, 0, 2)
	o.Discard()
	o.open(DefaultLogConfig(), replicaOptions(true, 5))
	testkit.Check(t, o.Snapshot())
	o.reopen(false)
	expect.Equal(t, "aborted transactions", mustListAborted(t, o.Log, 0, 2), want)
}

// With a corrupt producer ID, the marker wouldn't end the first transaction, and the abort would include its record.
func TestTxnIndex_IsNotDerivedFromCorruptBatches(t *testing.T) {
	for name, derive := range map[string]func(o *observedLog){
		"at startup": func(o *observedLog) {
			testkit.Check(t, o.mem.Remove(o.fileName(5, suffixSnapshot)))
			o.open(DefaultLogConfig(), replicaOptions(true, 5))
		},
		"in a truncation": func(o *observedLog) {
			o.open(DefaultLogConfig(), replicaOptions(true, 5))
			testkit.Check(t, o.TruncateTo(4))
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := newObservedLog(t, DefaultLogConfig())
			mustAppend(t, o.Log, txn(1, 0, 0))
			endTxn(t, o.Log, 1, 0, batch.ControlCommit, 0)
			mustAppend(t, o.Log, txn(1, 0, 1))
			endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
			mustAppend(t, o.Log, produce{n: 1, size: 10})
			testkit.Check(t, o.Close(testNow))
			const producerIDAt = 43
			hole := applyFault(t, o.mem, overwriteSecondBatch("", producerIDAt+7, 9), 0)

			derive(o)
			wantDamaged(t, o.Log, hole)
			_, err := o.AbortedTxns(0, 4)
			expect.ErrorIs(t, "AbortedTxns with a corrupt marker", err, ErrDamaged)
		})
	}
}

// The new history aborts the transaction earlier, so the old entry would hide the producer's next transaction.
func TestTxnIndex_LosesTheEntriesOfALostEnd(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	mustAppend(t, o.Log, txn(1, 0, 0))
	kept := slurp(t, o.mem, o.fileName(0, suffixLog))
	mustAppend(t, o.Log, txn(2, 0, 0))
	endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
	testkit.Check(t, o.Close(testNow))
	spit(t, o.mem, o.fileName(0, suffixLog), kept)

	o.open(DefaultLogConfig(), replicaOptions(true, 1)) // the checkpoint is as old as the segment
	endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
	mustAppend(t, o.Log, txn(1, 0, 1))
	endTxn(t, o.Log, 1, 0, batch.ControlCommit, 0)
	expect.Equal(t, "aborted transactions", len(mustListAborted(t, o.Log, 2, 4)), 0)
}
