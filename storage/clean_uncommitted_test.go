package storage

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestClean_COMPACT_08_a_producers_last_committed_batch_stays_while_later_ones_can_be_truncated(t *testing.T) {
	const other = "2-2 2:a=3\n"
	for name, c := range map[string]struct {
		later, committed int32
		want             string
	}{
		"one batch is uncommitted":     {later: 1, want: "1-1 pid 1/0 seq 1 empty\n" + other},
		"five batches are uncommitted": {later: dedupWindow, want: "1-1 pid 1/0 seq 1 empty\n" + other},
		"a later batch is committed":   {later: 2, committed: 1, want: other},
		"all batches are committed":    {later: 2, committed: 2, want: other},
	} {
		l := openClean(t, cleanConfig())
		l.send(send{records: []kv{{"a", "1"}}, pid: 1})
		l.send(send{records: []kv{{"a", "2"}}, pid: 1, seq: 1})
		l.put(kv{"a", "3"})
		l.newSegment()
		for i := range c.later {
			_, err := appendAsLeader(l, l.now, 0, OriginClient, send{records: []kv{{"b", "1"}}, pid: 1, seq: 2 + i}.batch())
			expect.RequireNoError(t, "append", err)
		}
		l.SetHighWatermark(3 + int64(c.committed))
		l.compact()

		all := readStored(t, l.Log, 1<<20)
		expect.Equal(t, "compacted batches if "+name, linesOf(all[:len(all)-int(c.later)]), c.want)
	}
}

func TestClean_COMPACT_08_a_producers_last_committed_batch_stays_while_its_new_epoch_can_be_truncated(t *testing.T) {
	const last, other = "1-1 pid 1/0 seq 1 empty\n", "2-2 2:a=3\n"
	for name, c := range map[string]struct {
		marker        bool
		highWatermark int64
		want          string
	}{
		"its first batch is uncommitted": {highWatermark: 3, want: last + other},
		"its first batch is committed":   {highWatermark: 4, want: other},
		"its marker is uncommitted":      {marker: true, highWatermark: 3, want: last + other},
		"its marker is committed":        {marker: true, highWatermark: 4, want: other},
	} {
		l := openClean(t, cleanConfig())
		l.send(send{records: []kv{{"a", "1"}}, pid: 1})
		l.send(send{records: []kv{{"a", "2"}}, pid: 1, seq: 1})
		l.put(kv{"a", "3"})
		l.newSegment()
		origin, bump := OriginClient, send{records: []kv{{"b", "1"}}, pid: 1, epoch: 1}.batch()
		if c.marker {
			origin, bump = OriginCoordinator, batch.EndTxnMarker(l.now, 1, 1, batch.ControlAbort, 0)
		}
		_, err := appendAsLeader(l, l.now, 0, origin, bump)
		expect.RequireNoError(t, "append in the new epoch", err)
		l.SetHighWatermark(c.highWatermark)
		l.compact()

		all := readStored(t, l.Log, 1<<20)
		expect.Equal(t, "compacted batches if "+name, linesOf(all[:len(all)-1]), c.want)
	}
}
