package storage

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestAbortedTxns_IncludesTheMarkersThatAPartialRepairHasBroughtBack(t *testing.T) {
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
	lost := OffsetRange{Start: 4, End: 5}
	wantDamaged(t, l.Log, lost)

	for _, when := range []string{"after the repair", "after a restart"} {
		l.Integrity().SetLosses([]Loss{{OffsetRange: lost}})
		expect.Equal(t, "aborted transactions "+when, testkit.Must(l.AbortedTxns(1, 2)),
			[]AbortedTxn{{ProducerID: 7, FirstOffset: 1, LastOffset: 2, LastStableOffset: 3}})
		expect.Equal(t, "those at the first offset "+when, len(testkit.Must(l.AbortedTxns(0, 1))), 0)
		expect.Equal(t, "those behind the marker "+when, len(testkit.Must(l.AbortedTxns(3, 5))), 0)
		l.reopen(true)
	}
}
