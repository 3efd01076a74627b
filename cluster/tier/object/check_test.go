package object

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestCheck_covers_every_byte(t *testing.T) {
	w := NewWriter(nil)
	testkit.Check(t, w.Append(batch.NewBuilder().Append(5, nil, []byte("value")).Build()))
	data, summary := w.Finish(nil, []byte("state"))
	seg := metadata.RemoteSegment{End: 1, Bytes: summary.Bytes, ObjectBytes: int64(len(data)), MaxTimestamp: 5}
	expect.RequireNoError(t, "check of the intact object", Check(data, seg))

	for i := range data {
		data[i] ^= 1
		expect.ErrorIs(t, fmt.Sprint("check after a change of byte ", i), Check(data, seg), ErrCorrupt)
		data[i] ^= 1
	}
	seg.MaxTimestamp++
	expect.ErrorIs(t, "check of another object of the same size", Check(data, seg), ErrCorrupt)
}

func TestCheck_and_Verify_reject_another_object_of_the_same_size(t *testing.T) {
	for name, c := range map[string]struct {
		label     uint64
		timestamp int64
		want      error
	}{
		"the right object":  {label: 7, timestamp: 5},
		"an older broker's": {timestamp: 5},
		"another name":      {label: 8, timestamp: 5, want: ErrCorrupt},
		"another timestamp": {timestamp: 6, want: ErrCorrupt},
	} {
		w := NewWriter(nil)
		w.Label(c.label)
		testkit.Check(t, w.Append(batch.NewBuilder().Append(c.timestamp, nil, []byte("value")).Build()))
		data, summary := w.Finish(nil, nil)
		seg := metadata.RemoteSegment{End: 1, Bytes: summary.Bytes, ObjectBytes: int64(len(data)), MaxTimestamp: 5, Nonce: 7}
		store := &objectstore.Memory{}
		testkit.Check(t, store.Put(t.Context(), "key", data))
		expect.ErrorIs(t, name+": Check", Check(data, seg), c.want)
		expect.ErrorIs(t, name+": Verify", Verify(t.Context(), store, "key", seg), c.want)
	}
}
