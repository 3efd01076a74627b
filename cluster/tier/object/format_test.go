package object

import (
	"encoding/hex"
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

var smallAborted = []storage.AbortedTxn{{ProducerID: 7, FirstOffset: 9, LastOffset: 20, LastStableOffset: 21}}

func smallObject(t *testing.T) ([]byte, metadata.RemoteSegment) {
	return build(t, 10, 13, [][]byte{batchAt(10, 3, 5, 8), batchAt(12, 3, 6)}, smallAborted, []byte("state"))
}

func verify(t *testing.T, data []byte, seg metadata.RemoteSegment) error {
	t.Helper()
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
	expect.Equal(t, "footer", hex.EncodeToString(data[seg.Bytes:]), want)
	expect.Equal(t, "largest timestamp", seg.MaxTimestamp, 8)
}

func TestScanAndReadStateReturnWhatWasWritten(t *testing.T) {
	data, seg := smallObject(t)
	store := &objectstore.Memory{}
	testkit.Check(t, store.Put(t.Context(), "a", data))
	expect.Equal(t, "state", string(testkit.Must(ReadState(t.Context(), store, "a", seg))), "state")

	var batches []byte
	var aborted []storage.AbortedTxn
	testkit.Check(t, Scan(t.Context(), store, "a", seg, func(b []byte, a []storage.AbortedTxn) error {
		batches, aborted = append(batches, b...), append(aborted, a...)
		return nil
	}))
	expect.Equal(t, "batches", batches, slices.Concat(batchAt(10, 3, 5, 8), batchAt(12, 3, 6)))
	expect.Equal(t, "aborted transactions", aborted, smallAborted)
}

func TestVerifyNoticesEveryChangedByteAndEveryTruncation(t *testing.T) {
	data, seg := smallObject(t)
	expect.RequireNoError(t, "Verify of the intact object", verify(t, data, seg))
	for i := range data {
		changed := slices.Clone(data)
		changed[i] ^= 1 << (i % 8)
		expect.ErrorIs(t, fmt.Sprint("Verify after a change of byte ", i), verify(t, changed, seg), ErrCorrupt)
		expect.ErrorIs(t, fmt.Sprintf("Verify after a truncation to %d bytes", i), verify(t, data[:i], seg),
			objectstore.ErrRange)
	}
}

func TestVerifyRejectsAnIntactObjectOfOtherOffsets(t *testing.T) {
	data, seg := smallObject(t)
	for _, shift := range []int64{-3, 3} {
		other := seg
		other.Base, other.End = seg.Base+shift, seg.End+shift
		expect.ErrorIs(t, fmt.Sprint("Verify with offsets shifted by ", shift), verify(t, data, other), ErrCorrupt)
	}
}

func TestWriterRejectsCorruptBatches(t *testing.T) {
	good, flipped := batchAt(5, 10, 1), batchAt(5, 10, 1)
	flipped[len(flipped)-2] ^= 1
	for name, batches := range map[string][]byte{"a wrong checksum": flipped, "half a batch": good[:65],
		"half a header": good[:30], "zeros": make([]byte, 100), "a repeated offset": slices.Concat(good, good)} {
		expect.ErrorIs(t, "append of "+name, NewWriter(nil).Append(batches), storage.ErrCorruptMessage)
	}
}
