package storage

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestTxnsBegunBefore_waits_only_for_a_repair_that_will_happen(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	mustAppend(t, o.Log, txn(1, 0, 0))
	endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
	o.rollSegment()
	second := o.LogEndOffset()
	mustAppend(t, o.Log, txn(2, 0, 0))
	end := o.LogEndOffset()
	o.SetHighWatermark(end)

	o.segments.current().segments[0].markStaleState()
	expect.Equal(t, "transactions behind a stale segment", len(o.TxnsBegunBefore(end)), 0)

	testkit.Check(t, o.AdvanceLogStart(second))
	expect.Equal(t, "the log needs a repair", o.Integrity().NeedsRepair(), false)
	expect.Equal(t, "transactions once its records are deleted", len(o.TxnsBegunBefore(end)), 1)
}
