package share

import (
	"bytes"
	"math"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestFindBatches_takes_only_intact_markers_and_emptied_batches_for_empty(t *testing.T) {
	record := batch.NewBuilder().Append(1, nil, nil).Build()
	withoutRecords := func(millis int64) []byte {
		return testkit.Must(batch.AppendRewritten(nil, testkit.Must(batch.ParseHeader(record)),
			batch.Rewritten{BaseTimestamp: batch.NoTimestamp, MaxTimestamp: millis}))
	}
	zeroedCount := bytes.Clone(record)
	zeroedCount[batch.HeaderSize-1] = 0

	for _, c := range []struct {
		name  string
		batch []byte
		want  bool
	}{
		{"a marker", batch.EndTxnMarker(1, 7, 0, batch.ControlCommit, 0), true},
		{"an emptied batch", withoutRecords(1), true},
		{"a record", record, false},
		{"a placeholder", withoutRecords(batch.NoTimestamp), false},
		{"a corrupt record count", zeroedCount, false},
	} {
		const copies = 1000 // some lie across the end of the scan buffer
		large := batch.NewBuilder().Append(1, nil, make([]byte, scanBuffer)).Build()
		log := append(large, bytes.Repeat(c.batch, copies)...)
		records := storage.Records{Chunks: []vfs.Chunk{{Bytes: log}}, Bytes: int64(len(log)), MayHaveEmptyBatches: true}
		found := testkit.Must(findBatches(nil, &records, nil, math.MaxInt64))

		expect.RequireEqual(t, "batches", len(found), 1+copies)
		for _, b := range found[1:] {
			expect.RequireEqual(t, "Empty of "+c.name, b.Empty, c.want)
		}
	}
}
