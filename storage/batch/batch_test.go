package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var codecs = []Codec{None, Gzip, Snappy, LZ4, Zstd}

// kmsgRecords encodes records with franz-go.
func kmsgRecords(rs []Record) []byte {
	var out []byte
	for _, r := range rs {
		k := kmsg.Record{
			Attributes: r.Attributes, TimestampDelta64: r.TimestampDelta, OffsetDelta: r.OffsetDelta, Key: r.Key, Value: r.Value,
		}
		for _, h := range r.Headers {
			k.Headers = append(k.Headers, kmsg.Header{Key: h.Key, Value: h.Value})
		}
		body := k.AppendTo(nil)
		k.Length = int32(len(body) - 1) // kmsg encodes the length, still 0, in one byte
		out = append(out, k.AppendTo(nil)...)
	}
	return out
}

// kmsgBatch encodes a batch with franz-go. Header fields that depend on the records are computed, the others come from
// h.
func kmsgBatch(t testing.TB, h Header, codec Codec, rs []Record) []byte {
	t.Helper()
	payload := kmsgRecords(rs)
	if codec != None {
		c, err := kgo.DefaultCompressor(map[Codec]kgo.CompressionCodec{
			Gzip: kgo.GzipCompression(), Snappy: kgo.SnappyCompression(), LZ4: kgo.Lz4Compression(), Zstd: kgo.ZstdCompression(),
		}[codec])
		testkit.Check(t, err)
		packed, used := c.Compress(new(bytes.Buffer), payload)
		expect.RequireEqual(t, "codec that franz-go used", Codec(used), codec)
		payload = bytes.Clone(packed)
	}
	b := kmsg.RecordBatch{
		FirstOffset: h.BaseOffset, PartitionLeaderEpoch: h.LeaderEpoch, Magic: 2, Attributes: h.Attributes | int16(codec),
		LastOffsetDelta: int32(len(rs) - 1), FirstTimestamp: h.BaseTimestamp, MaxTimestamp: h.MaxTimestamp,
		ProducerID:    h.ProducerID,
		ProducerEpoch: h.ProducerEpoch, FirstSequence: h.BaseSequence, NumRecords: int32(len(rs)), Records: payload,
		Length: int32(HeaderSize - Overhead + len(payload)),
	}
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}

// plainHeader returns the header of a client's batch without a producer ID.
func plainHeader(base, maxTimestamp int64) Header {
	return Header{BaseTimestamp: base, MaxTimestamp: maxTimestamp, LeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1,
		BaseSequence: -1}
}

func sampleRecords() []Record {
	return []Record{
		{Key: []byte("k0"), Value: []byte("v0")},
		{TimestampDelta: 5, OffsetDelta: 1, Key: []byte{}, Value: nil},
		{TimestampDelta: -3, OffsetDelta: 2, Key: []byte("k2"), Value: []byte{},
			Headers: []RecordHeader{{"h", []byte("x")}, {"", nil}, {"e", []byte{}}}},
		{TimestampDelta: math.MaxInt32 + 10, OffsetDelta: 3, Key: bytes.Repeat([]byte("k"), 300),
			Value: bytes.Repeat([]byte("value"), 5000)},
	}
}

func sameRecord(a, b Record) bool {
	if a.Attributes != b.Attributes || a.TimestampDelta != b.TimestampDelta || a.OffsetDelta != b.OffsetDelta ||
		!sameBytes(a.Key, b.Key) ||
		!sameBytes(a.Value, b.Value) || len(a.Headers) != len(b.Headers) {
		return false
	}
	for i := range a.Headers {
		if a.Headers[i].Key != b.Headers[i].Key || !sameBytes(a.Headers[i].Value, b.Headers[i].Value) {
			return false
		}
	}
	return true
}

// sameBytes is bytes.Equal, but distinguishes null from empty.
func sameBytes(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

func collect(t testing.TB, b []byte) []Record {
	t.Helper()
	var out []Record
	testkit.Check(t, EachRecord(b, 1<<30, func(i int, r Record) error {
		expect.Equal(t, "index that EachRecord passes", i, len(out))
		out = append(out, r)
		return nil
	}))
	return out
}

func wantRecords(t testing.TB, b []byte, want []Record) {
	t.Helper()
	got := collect(t, b)
	expect.RequireEqual(t, "number of records", len(got), len(want))
	for i := range got {
		if !sameRecord(got[i], want[i]) {
			expect.RequireEqual(t, fmt.Sprintf("record %d", i), got[i], want[i])
		}
	}
}

func TestHeader_is_what_a_client_writes(t *testing.T) {
	want := Header{
		BaseOffset: 1 << 40, LeaderEpoch: 7, Magic: 2, Attributes: attrTransactional | attrLogAppendTime, LastOffsetDelta: 3,
		BaseTimestamp: 1_700_000_000_000, MaxTimestamp: 1_700_000_000_005, ProducerID: 99, ProducerEpoch: 3,
		BaseSequence: 12, NumRecords: 4,
	}
	b := kmsgBatch(t, want, None, sampleRecords())
	h, err := ParseHeader(b)
	testkit.Check(t, err)
	want.Length, want.CRC = h.Length, h.CRC
	expect.Equal(t, "parsed header", h, want)
	expect.Equal(t, "size", h.Size(), len(b))
	expect.Equal(t, "last offset", h.LastOffset(), 1<<40+3)
	expect.Equal(t, "next offset", h.NextOffset(), 1<<40+4)
	expect.Equal(t, "last sequence", h.LastSequence(), 15)
	expect.Equal(t, "the batch has a producer ID", h.HasProducerID(), true)
	expect.Equal(t, "the batch is transactional", h.IsTransactional(), true)
	expect.Equal(t, "the batch is a control batch", h.IsControl(), false)
	expect.Equal(t, "timestamp type", h.TimestampType(), LogAppendTime)
	expect.Equal(t, "codec", h.Codec(), None)
	expect.Equal(t, "encoded header", h.AppendTo(nil), b[:HeaderSize])
	expect.Equal(t, "the checksum is valid", ValidCRC(b), true)

	for n := range HeaderSize {
		_, err := ParseHeader(b[:n])
		expect.RequireErrorIs(t, fmt.Sprintf("parsing a header of %d bytes", n), err, ErrShort)
		expect.Equal(t, fmt.Sprintf("%d bytes have a valid checksum", n), ValidCRC(b[:n]), false)
	}
}

func TestHeader_PROD_14_offset_and_epoch_lie_outside_the_checksum(t *testing.T) {
	b := kmsgBatch(t, plainHeader(0, 0), None, sampleRecords())
	SetBaseOffset(b, 1<<50)
	SetLeaderEpoch(b, 42)
	h, err := ParseHeader(b)
	testkit.Check(t, err)
	expect.Equal(t, "base offset", h.BaseOffset, 1<<50)
	expect.Equal(t, "leader epoch", h.LeaderEpoch, 42)
	expect.Equal(t, "the checksum is still valid", ValidCRC(b), true)

	for i := offAttributes; i < len(b); i++ {
		b[i] ^= 4
		if ValidCRC(b) {
			t.Fatalf("checksum after a change of byte %d: got a valid one, want an invalid one", i)
		}
		b[i] ^= 4
	}

	b[30]++
	SetCRC(b)
	expect.Equal(t, "the checksum is valid after SetCRC", ValidCRC(b), true)
}

func TestHeader_IDEM_04_sequences_wrap(t *testing.T) {
	for _, c := range []struct{ base, delta, want int32 }{
		{0, 0, 0}, {0, 4, 4}, {math.MaxInt32, 0, math.MaxInt32}, {math.MaxInt32, 1, 0}, {math.MaxInt32 - 2, 5, 2},
		{NoSequence, 3, NoSequence},
	} {
		h := Header{BaseSequence: c.base, LastOffsetDelta: c.delta}
		expect.Equal(t, fmt.Sprintf("last sequence for the base sequence %d and the delta %d", c.base, c.delta),
			h.LastSequence(), c.want)
	}
}

func TestEachRecord_PROD_13_reads_what_clients_write(t *testing.T) {
	for _, codec := range codecs {
		t.Run(codec.String(), func(t *testing.T) {
			wantRecords(t, kmsgBatch(t, plainHeader(0, 5), codec, sampleRecords()), sampleRecords())
		})
	}
}

func TestAppendRecord_writes_what_clients_write(t *testing.T) {
	var got []byte
	for _, r := range sampleRecords() {
		got = appendRecord(got, &r)
	}
	expect.Equal(t, "encoded records, compared with franz-go's", got, kmsgRecords(sampleRecords()))
}

func TestEachRecord_rejects_malformed_records(t *testing.T) {
	good := appendRecord(nil,
		&Record{Key: []byte("key"), Value: []byte("value"), Headers: []RecordHeader{{"h", []byte("x")}}})
	wrap := func(records []byte, n int32) []byte {
		h := plainHeader(0, 0)
		h.Magic, h.NumRecords, h.LastOffsetDelta = 2, n, n-1
		return finish(append(h.AppendTo(nil), records...))
	}
	ignore := func(int, Record) error { return nil }
	expect.RequireNoError(t, "an intact record", EachRecord(wrap(good, 1), 1<<20, ignore))

	for n := range len(good) { // truncated, with the original length and with a matching one
		for _, b := range [][]byte{good[:n], append(appendVarint32(nil, int32(n)-1), good[1:max(n, 1)]...)} {
			if n == 0 && len(b) > 0 {
				continue
			}
			expect.ErrorIs(t, fmt.Sprintf("the truncated record % x", b), EachRecord(wrap(b, 1), 1<<20, ignore),
				ErrInvalidRecord)
		}
	}

	longer := append(appendVarint32(nil, int32(len(good))), append(bytes.Clone(good[1:]), 0)...)
	for name, b := range map[string][]byte{
		"more than counted":        wrap(append(bytes.Clone(good), good...), 1),
		"fewer than counted":       wrap(good, 2),
		"count below 0":            wrap(nil, -1),
		"no records but bytes":     wrap(good, 0),
		"length with a byte left":  wrap(longer, 1),
		"length below 0":           wrap(append(appendVarint32(nil, -5), good[1:]...), 1),
		"length that never ends":   wrap(bytes.Repeat([]byte{0xff}, 20), 1),
		"headers below 0":          wrap([]byte{14, 0, 0, 0, 1, 1, 1, 0}, 1),
		"a header key that's null": wrap([]byte{16, 0, 0, 0, 1, 1, 2, 1, 1}, 1),
		"more headers than bytes":  wrap([]byte{22, 0, 0, 0, 1, 1, 0xfe, 0xff, 0xff, 0xff, 0x0f, 0}, 1),
	} {
		expect.ErrorIs(t, name, EachRecord(b, 1<<20, ignore), ErrInvalidRecord)
	}

	expect.ErrorIs(t, "a batch without a whole header", EachRecord(good[:3], 1<<20, nil), ErrShort)
	stop := errors.New("stop")
	expect.ErrorIs(t, "a callback that fails", EachRecord(wrap(good, 1), 1<<20, func(int, Record) error { return stop }),
		stop)
}

// finish sets the length and the checksum of a batch.
func finish(b []byte) []byte {
	binary.BigEndian.PutUint32(b[offLength:], uint32(len(b)-Overhead))
	SetCRC(b)
	return b
}

func TestBuilder_output_is_readable_by_clients_and_this_package(t *testing.T) {
	for _, codec := range codecs {
		t.Run(codec.String(), func(t *testing.T) {
			b := NewBuilder().SetBaseOffset(100).SetLeaderEpoch(4).SetProducer(7, 2, 50).SetTransactional().SetCodec(codec,
				DefaultLevel)
			b.Append(1000, []byte("a"), nil)
			b.Append(1005, nil, []byte("b"), RecordHeader{"h", nil})
			b.Append(990, nil, nil)
			expect.Equal(t, "records in the builder", b.Len(), 3)

			out := b.Build()
			if codec == None {
				expect.Equal(t, "size that the builder predicts", b.Size(), len(out))
			}
			expect.Equal(t, "the checksum is valid", ValidCRC(out), true)

			h, err := ParseHeader(out)
			testkit.Check(t, err)
			want := Header{
				BaseOffset: 100, Length: int32(len(out) - 12), LeaderEpoch: 4, Magic: 2, CRC: h.CRC,
				Attributes:      attrTransactional | int16(codec),
				LastOffsetDelta: 2, BaseTimestamp: 1000, MaxTimestamp: 1005, ProducerID: 7, ProducerEpoch: 2, BaseSequence: 50,
				NumRecords: 3,
			}
			expect.Equal(t, "header", h, want)
			wantRecords(t, out, []Record{
				{Key: []byte("a")}, {TimestampDelta: 5, OffsetDelta: 1, Value: []byte("b"), Headers: []RecordHeader{{"h", nil}}},
				{TimestampDelta: -10, OffsetDelta: 2},
			})

			var k kmsg.RecordBatch
			testkit.Check(t, k.ReadFrom(out))
			d := kgo.DefaultDecompressor()
			payload, err := d.Decompress(k.Records, kgo.CompressionCodecType(codec))
			testkit.Check(t, err)
			expect.Equal(t, "records that franz-go decompresses", payload, kmsgRecords(collect(t, out)))
		})
	}
}

func TestBuilder_Reset_clears_the_settings_and_leaves_the_built_batch_alone(t *testing.T) {
	b := NewBuilder().SetControl().SetLogAppendTime(5)
	first := b.Append(1, nil, nil).Build()
	b.Reset()
	second := b.Append(2, []byte("x"), nil).Build()

	h, _ := ParseHeader(first)
	expect.Equal(t, "the first batch is a control batch", h.IsControl(), true)
	expect.Equal(t, "max timestamp of the first batch", h.MaxTimestamp, 5)
	expect.Equal(t, "timestamp type of the first batch", h.TimestampType(), LogAppendTime)
	expect.Equal(t, "the first batch has a valid checksum", ValidCRC(first), true)
	expect.Equal(t, "timestamp of its record", h.Timestamp(collect(t, first)[0]), 5)

	h, _ = ParseHeader(second)
	expect.Equal(t, "the second batch is a control batch", h.IsControl(), false)
	expect.Equal(t, "max timestamp of the second batch", h.MaxTimestamp, 2)
	expect.Equal(t, "records in the second batch", h.NumRecords, 1)
	expect.Equal(t, "timestamp of its record", h.Timestamp(collect(t, second)[0]), 2)
}

func TestEndTxnMarker_is_readable_by_clients_and_this_package(t *testing.T) {
	b := EndTxnMarker(1234, 9, 3, ControlCommit, 17)
	h, err := ParseHeader(b)
	testkit.Check(t, err)
	expect.Equal(t, "the marker is a control batch", h.IsControl(), true)
	expect.Equal(t, "the marker is transactional", h.IsTransactional(), true)
	expect.Equal(t, "producer ID", h.ProducerID, 9)
	expect.Equal(t, "producer epoch", h.ProducerEpoch, 3)
	expect.Equal(t, "base sequence", h.BaseSequence, -1)
	expect.Equal(t, "last sequence", h.LastSequence(), -1)
	expect.Equal(t, "max timestamp", h.MaxTimestamp, 1234)
	expect.Equal(t, "the checksum is valid", ValidCRC(b), true)

	r := collect(t, b)[0]
	kind, err := ParseControl(r.Key)
	testkit.Check(t, err)
	epoch, err := ParseEndTxnValue(r.Value)
	testkit.Check(t, err)
	expect.Equal(t, "control type", kind, ControlCommit)
	expect.Equal(t, "coordinator epoch", epoch, 17)

	var key kmsg.ControlRecordKey
	testkit.Check(t, key.ReadFrom(r.Key))
	var value kmsg.EndTxnMarker
	testkit.Check(t, value.ReadFrom(r.Value))
	expect.Equal(t, "control type that franz-go reads", key.Type, kmsg.ControlRecordKeyTypeCommit)
	expect.Equal(t, "coordinator epoch that franz-go reads", value.CoordinatorEpoch, 17)

	for _, bad := range [][]byte{nil, {0, 0, 0}, {0xff, 0xff, 0, 1, 0, 0}} {
		_, err := ParseControl(bad)
		expect.ErrorIs(t, fmt.Sprintf("ParseControl of [% x]", bad), err, ErrInvalidRecord)
		_, err = ParseEndTxnValue(bad)
		expect.ErrorIs(t, fmt.Sprintf("ParseEndTxnValue of [% x]", bad), err, ErrInvalidRecord)
	}
}

func TestVarints_match_encoding_binary_and_reject_overlong_input(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range 10_000 {
		v := int64(rng.Uint64() >> (rng.IntN(64)))
		if i%2 == 0 {
			v = -v
		}
		b := binary.AppendVarint(nil, v)
		if got := appendVarint64(nil, v); !bytes.Equal(got, b) || sizeVarint64(v) != len(b) {
			t.Fatalf("varlong %d: got [% x] with the size %d, want [% x]", v, got, sizeVarint64(v), b)
		}
		if got, n := varint64(append(b, 0xff)); got != v || n != len(b) {
			t.Fatalf("reading the varlong [% x]: got %d of %d bytes, want %d of %d", b, got, n, v, len(b))
		}

		w := int32(v)
		b = binary.AppendVarint(nil, int64(w))
		if got := appendVarint32(nil, w); !bytes.Equal(got, b) || sizeVarint32(w) != len(b) {
			t.Fatalf("varint %d: got [% x] with the size %d, want [% x]", w, got, sizeVarint32(w), b)
		}
		if got, n := varint32(append(b, 0xff)); got != w || n != len(b) {
			t.Fatalf("reading the varint [% x]: got %d of %d bytes, want %d of %d", b, got, n, w, len(b))
		}
		if _, n := varint32(b[:len(b)-1]); n != 0 {
			t.Fatalf("bytes read of the varint [% x] without its last byte: got %d, want 0", b, n)
		}
	}

	for _, v := range []int64{math.MaxInt64, math.MinInt64, 0, -1, math.MaxInt32, math.MinInt32} {
		got, _ := varint64(appendVarint64(nil, v))
		expect.Equal(t, "varlong after a round trip", got, v)
	}
	_, n := varint32(bytes.Repeat([]byte{0x80}, 6))
	expect.Equal(t, "bytes read of a varint of six bytes", n, 0)
	_, n = varint64(bytes.Repeat([]byte{0x80}, 11))
	expect.Equal(t, "bytes read of a varlong of eleven bytes", n, 0)
}

func TestCodec_has_Kafkas_names(t *testing.T) {
	for name, want := range map[string]Codec{"producer": Producer, "uncompressed": None, "gzip": Gzip, "snappy": Snappy,
		"lz4": LZ4, "zstd": Zstd} {
		got, ok := CodecByName(name)
		expect.Equal(t, name+" is a codec's name", ok, true)
		expect.Equal(t, "codec named "+name, got, want)
		if want != None {
			expect.Equal(t, "name of the codec", got.String(), name)
		}
	}

	_, ok := CodecByName("brotli")
	expect.Equal(t, "brotli is a codec's name", ok, false)
	for codec, want := range map[Codec]bool{Producer: false, 5: false, Zstd: true} {
		expect.Equal(t, fmt.Sprintf("codec %d is valid", codec), codec.Valid(), want)
	}
	if got := Codec(6).String(); !strings.Contains(got, "6") {
		t.Errorf("name of the unknown codec 6: got %q, want one with its number", got)
	}
	expect.Equal(t, "names of the timestamp types", fmt.Sprint(CreateTime, LogAppendTime), "CreateTime LogAppendTime")
}
