package tier

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestMatchBatches_rejects_another_record_unless_the_local_batch_is_compacted(t *testing.T) {
	build := func(offset int64, value string) []byte {
		return batch.NewBuilder().SetBaseOffset(offset).Append(5, nil, []byte(value)).Build()
	}
	for name, c := range map[string]struct {
		value              string
		compacted, differs bool
	}{
		"the same record":   {value: "b"},
		"another record":    {value: "x", differs: true},
		"a compacted batch": {value: "x", compacted: true},
	} {
		h := testkit.Must(batch.ParseHeader(build(1, c.value)))
		local := storage.FingerprintList{{Offsets: storage.OffsetRange{Start: 1, End: 2}, LeaderEpoch: h.LeaderEpoch,
			CRC: h.CRC, Whole: !c.compacted}}
		if _, err := matchBatches(slices.Concat(build(0, "a"), build(1, "b")), local); (err != nil) != c.differs {
			t.Errorf("%s: got the error %v, want a difference: %t", name, err, c.differs)
		}
	}
}
