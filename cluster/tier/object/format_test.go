package object

import (
	"bytes"
	"encoding/hex"
	"errors"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

var smallAborted = []storage.AbortedTxn{{ProducerID: 7, FirstOffset: 9, LastOffset: 20, LastStableOffset: 21}}

func smallObject(t *testing.T) ([]byte, metadata.RemoteSegment) {
	return build(t, 10, 13, [][]byte{batchAt(10, 3, 5, 8), batchAt(12, 3, 6)}, smallAborted, []byte("state"))
}

func verify(t *testing.T, data []byte, seg metadata.RemoteSegment) error {
	store := &objectstore.Memory{}
	testkit.Check(t, store.Put(t.Context(), "a", data))
	return Verify(t.Context(), store, "a", seg)
}

// Objects outlive every version of the program.
func TestFooterHasTheDocumentedBytes(t *testing.T) {
	data, seg := smallObject(t)
	const want = "7374617465" + // state
		"00000001" + "00000098" + "9f5ad5c7" + "000000000000000d" + "0000000000000008" + // one block
		"0000000000000007" + "0000000000000009" + "0000000000000014" + "0000000000000015" + // one aborted transaction
		"00000005" + "66db68df" + "0000003c" + "97916ec2" + "6b6274696572310a" // trailer
	if got := hex.EncodeToString(data[seg.Bytes:]); got != want || seg.MaxTimestamp != 8 {
		t.Errorf("largest timestamp %d, footer\n%s", seg.MaxTimestamp, got)
	}
}

func TestScanAndReadStateReturnWhatWasWritten(t *testing.T) {
	data, seg := smallObject(t)
	store := &objectstore.Memory{}
	testkit.Check(t, store.Put(t.Context(), "a", data))
	if state := testkit.Must(ReadState(t.Context(), store, "a", seg)); string(state) != "state" {
		t.Errorf("state %q", state)
	}
	var batches []byte
	var aborted []storage.AbortedTxn
	testkit.Check(t, Scan(t.Context(), store, "a", seg, func(b []byte, a []storage.AbortedTxn) error {
		batches, aborted = append(batches, b...), append(aborted, a...)
		return nil
	}))
	if !bytes.Equal(batches, slices.Concat(batchAt(10, 3, 5, 8), batchAt(12, 3, 6))) ||
		!slices.Equal(aborted, smallAborted) {
		t.Errorf("batches %x, aborted %v", batches, aborted)
	}
}

func TestVerifyNoticesEveryChangedByteAndEveryTruncation(t *testing.T) {
	data, seg := smallObject(t)
	testkit.Check(t, verify(t, data, seg))
	for i := range data {
		changed := slices.Clone(data)
		changed[i] ^= 1 << (i % 8)
		if err := verify(t, changed, seg); !errors.Is(err, ErrCorrupt) {
			t.Errorf("byte %d changed: %v", i, err)
		}
		if err := verify(t, data[:i], seg); !errors.Is(err, objectstore.ErrRange) {
			t.Errorf("truncated to %d bytes: %v", i, err)
		}
	}
}

func TestVerifyRejectsAnIntactObjectOfOtherOffsets(t *testing.T) {
	data, seg := smallObject(t)
	for _, shift := range []int64{-3, 3} {
		other := seg
		other.Base, other.End = seg.Base+shift, seg.End+shift
		if err := verify(t, data, other); !errors.Is(err, ErrCorrupt) {
			t.Errorf("offsets shifted by %d: %v", shift, err)
		}
	}
}

func TestWriterRejectsCorruptBatches(t *testing.T) {
	good, flipped := batchAt(5, 10, 1), batchAt(5, 10, 1)
	flipped[len(flipped)-2] ^= 1
	for name, batches := range map[string][]byte{"a wrong checksum": flipped, "half a batch": good[:65],
		"half a header": good[:30], "zeros": make([]byte, 100), "a repeated offset": slices.Concat(good, good)} {
		if err := NewWriter(nil).Append(batches); !errors.Is(err, storage.ErrCorruptMessage) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
