package storage

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// countingOpens counts the attempts to open a file.
type countingOpens struct {
	vfs.FS
	opens int
}

func (c *countingOpens) Open(name string, flag int) (vfs.File, error) {
	c.opens++
	return c.FS.Open(name, flag)
}

func TestAbortedTxns_SkipsSegmentsWithoutAny(t *testing.T) {
	fsys := &countingOpens{FS: testDirFS(t)}
	l := openTest(t, fsys, DefaultLogConfig(), OpenOptions{})
	mustAppend(t, l, txn(1, 0, 0))
	endTxn(t, l, 1, 0, batch.ControlAbort, 0)
	for range 100 {
		mustAppend(t, l, produce{})
		testkit.Check(t, rollNow(l, testNow))
	}

	for _, when := range []string{"before a restart", "after a restart"} {
		fsys.opens = 0
		expect.Equal(t, "aborted transactions "+when, len(mustListAborted(t, l, 0, 5)), 1)
		expect.Equal(t, "opened files "+when, fsys.opens, 1)
		expect.Equal(t, "searched segments "+when, len(l.txnSegments.selected), 2)
		l = reopenClean(t, l)
	}
}

func TestAbortedTxns_ReadsOnlyThePagesThatItNeeds(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	const long, n = 1, 10 * txnPageEntries
	for i := range int64(n) {
		switch i {
		case n / 4:
			mustAppend(t, o.Log, txn(long, 0, 0))
		case 3 * n / 4:
			endTxn(t, o.Log, long, 0, batch.ControlAbort, 0)
		}
		mustAppend(t, o.Log, txn(i+2, 0, 0))
		endTxn(t, o.Log, i+2, 0, batch.ControlAbort, 0)
	}

	for _, when := range []string{"before a restart", "after a restart"} {
		s := o.segments.current().active()
		all := append(testkit.Must(s.readTxns()), s.txns.tail...)
		expect.Equal(t, "entries of the transaction index "+when, len(all), n+1)
		for from := o.LogEndOffset() - 3; from >= 0; from -= 7 {
			want := slices.DeleteFunc(slices.Clone(all), func(a AbortedTxn) bool {
				return a.LastOffset < from || a.FirstOffset >= from+3
			})
			search := func() {
				expect.Equal(t, fmt.Sprintf("aborted transactions from offset %d %s", from, when),
					mustListAborted(t, o.Log, from, from+3), want)
			}
			bytes := int64(0)
			for _, op := range o.opsOf(vfs.OpRead, search) {
				bytes += op.Len
			}
			const limit = 3 * txnPageEntries * txnEntrySize // two adjacent pages, and that of the long transaction
			if bytes > limit {
				t.Fatalf("bytes read for offset %d %s: got %d, want at most %d", from, when, bytes, limit)
			}
		}
		o.reopen(true)
	}
}
