package object

import (
	"errors"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestCheck_covers_every_byte(t *testing.T) {
	w := NewWriter(nil)
	testkit.Check(t, w.Append(batch.NewBuilder().Append(5, nil, []byte("value")).Build()))
	data, summary := w.Finish(nil, []byte("state"))
	seg := metadata.RemoteSegment{End: 1, Bytes: summary.Bytes, ObjectBytes: int64(len(data)), MaxTimestamp: 5}
	testkit.Check(t, Check(data, seg))
	for i := range data {
		data[i] ^= 1
		if err := Check(data, seg); !errors.Is(err, ErrCorrupt) {
			t.Errorf("byte %d: %v", i, err)
		}
		data[i] ^= 1
	}
	seg.MaxTimestamp++
	if err := Check(data, seg); !errors.Is(err, ErrCorrupt) {
		t.Errorf("another object of the same size: %v", err)
	}
}
