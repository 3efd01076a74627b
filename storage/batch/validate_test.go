package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const now = 1_700_000_000_000

// defaultRules returns the rules of a topic with default settings.
func defaultRules() Rules {
	return Rules{
		Partition: "t-0", TimestampBeforeMaxMillis: math.MaxInt64, TimestampAfterMaxMillis: 3_600_000, TargetCodec: Producer,
		GzipLevel: -1, LZ4Level: 9, ZstdLevel: 3, MaxMessageBytes: 1_048_588,
		MaxDecompressedBytes: DefaultMaxDecompressedBytes,
		NowMillis:            now,
	}
}

// timed returns three records with keys and the timestamps now, now+2 and now+1.
func timed() []Record {
	return []Record{
		{Key: []byte("a"), Value: []byte("1")},
		{TimestampDelta: 2, OffsetDelta: 1, Key: []byte("b"), Value: []byte("2")},
		{TimestampDelta: 1, OffsetDelta: 2, Key: []byte("c"), Value: nil, Headers: []RecordHeader{{"h", []byte("v")}}},
	}
}

// validate parses and validates a produced batch.
func validate(b []byte, r Rules) (Validated, error) {
	sent, err := Parse(b)
	if err != nil {
		return Validated{}, err
	}
	return Validate(sent, r)
}

// rejected checks that a batch is rejected with the error want and isn't changed. It returns the error.
func rejected(t *testing.T, what string, b []byte, r Rules, want error) Error {
	t.Helper()
	before := bytes.Clone(b)
	_, err := validate(b, r)
	expect.RequireErrorIs(t, "validating "+what, err, want)
	var e *Error
	if !errors.As(err, &e) {
		t.Fatalf("type of the error for %s: got %T, want *Error", what, err)
	}
	expect.Equal(t, "bytes of "+what+" after its rejection", b, before)
	return *e
}

func accepted(t *testing.T, b []byte, r Rules) Validated {
	t.Helper()
	v, err := validate(b, r)
	expect.RequireNoError(t, "validating a batch that should be accepted", err)
	wantConsistent(t, v)
	return v
}

// wantConsistent ends the test unless the validated batch is intact and has the header that the result reports.
func wantConsistent(t *testing.T, v Validated) {
	t.Helper()
	h, err := ParseHeader(v.Batch)
	expect.RequireNoError(t, "parsing the validated batch", err)
	expect.RequireEqual(t, "header in the result, compared with that of the batch", v.Header, h)
	expect.RequireEqual(t, "the validated batch has a valid checksum", ValidCRC(v.Batch), true)
	expect.RequireEqual(t, "size of the validated batch", len(v.Batch), h.Size())
	expect.RequireEqual(t, "records in the result", v.NumRecords, h.NumRecords)
}

func TestValidate_PROD_14_a_good_batch_stays_as_it_is(t *testing.T) {
	for _, codec := range codecs {
		t.Run(codec.String(), func(t *testing.T) {
			b := kmsgBatch(t, plainHeader(now, now+2), codec, timed())
			before := bytes.Clone(b)
			v := accepted(t, b, defaultRules())
			expect.Equal(t, "bytes of the validated batch", v.Batch, before)
			expect.Equal(t, "the batch is copied", &v.Batch[0] != &b[0], false)
			expect.Equal(t, "the batch is recompressed", v.Recompressed, false)
			expect.Equal(t, "max timestamp", v.MaxTimestamp, now+2)
			expect.Equal(t, "offset delta of the max timestamp", v.OffsetOfMaxTimestampDelta, 2)
			expect.Equal(t, "records", v.NumRecords, 3)

			v = accepted(t, append(b, "some bytes"...), defaultRules())
			expect.Equal(t, "validated bytes of a batch that other bytes follow", v.Batch, before)
			expect.Equal(t, "capacity of that batch, which must protect those bytes", cap(v.Batch), len(v.Batch))
		})
	}
}

func TestValidate_PROD_14_a_wrong_max_timestamp_is_corrected(t *testing.T) {
	for _, codec := range codecs {
		for _, wrong := range []int64{now + 100, now, -1} {
			t.Run(fmt.Sprintf("%v/%d", codec, wrong), func(t *testing.T) {
				v := accepted(t, kmsgBatch(t, plainHeader(now, wrong), codec, timed()), defaultRules())
				expect.Equal(t, "max timestamp in the result", v.MaxTimestamp, now+2)
				expect.Equal(t, "max timestamp in the header", v.Header.MaxTimestamp, now+2)
				wantRecords(t, v.Batch, timed())
			})
		}
	}
}

func TestValidate_PROD_04_rejects_a_wrong_checksum(t *testing.T) {
	for i := offAttributes; i < HeaderSize+10; i++ {
		b := kmsgBatch(t, plainHeader(now, now+2), None, timed())
		b[i] ^= 0x10
		rejected(t, fmt.Sprintf("a batch with byte %d changed", i), b, defaultRules(), ErrCorrupt)
	}

	b := kmsgBatch(t, plainHeader(now, now+2), None, timed())
	b[offCRC]++
	rejected(t, "a batch with another checksum", b, defaultRules(), ErrCorrupt)
	b[offCRC]--
	binary.BigEndian.PutUint32(b[offLength:], uint32(len(b)-Overhead-1)) // one byte less than it has
	rejected(t, "a batch with too small a length", b, defaultRules(), ErrCorrupt)
}

func TestValidate_PROD_05_rejects_a_batch_above_max_message_bytes(t *testing.T) {
	b := kmsgBatch(t, plainHeader(now, now+2), None, timed())
	r := defaultRules()
	r.MaxMessageBytes = len(b)
	accepted(t, b, r)
	r.MaxMessageBytes--
	rejected(t, "a batch one byte above the limit", b, r, ErrTooLarge)
	b[offCRC]++ // the size is checked before the checksum
	rejected(t, "such a batch with a wrong checksum", b, r, ErrTooLarge)
	r.MaxMessageBytes = 0
	b[offCRC]--
	accepted(t, b, r)
}

// edited returns a valid batch after f has changed its header.
func edited(t *testing.T, codec Codec, f func(h *Header)) []byte {
	t.Helper()
	b := kmsgBatch(t, plainHeader(now, now+2), codec, timed())
	h, err := ParseHeader(b)
	testkit.Check(t, err)
	f(&h)
	return finish(append(h.AppendTo(nil), b[HeaderSize:]...))
}

func TestValidate_PROD_07_PROD_08_PROD_09_PROD_10_rejects_headers_that_no_client_may_send(t *testing.T) {
	for _, codec := range codecs {
		for _, c := range []struct {
			name string
			edit func(h *Header)
			// coordinators means that a coordinator may write such a batch.
			coordinators bool
		}{
			{"PROD-07 no records", func(h *Header) { h.NumRecords, h.LastOffsetDelta = 0, -1 }, false},
			{"PROD-07 count below 0", func(h *Header) { h.NumRecords = -1 }, false},
			{"PROD-07 count larger than the offsets say", func(h *Header) { h.NumRecords = 4 }, false},
			{"PROD-07 count smaller than the offsets say", func(h *Header) { h.NumRecords = 2 }, false},
			{"PROD-07 offsets say more", func(h *Header) { h.LastOffsetDelta = 3 }, true},
			{"PROD-07 offsets run backwards", func(h *Header) { h.LastOffsetDelta = -5 }, true},
			{"PROD-07 fewer records than both say", func(h *Header) { h.NumRecords, h.LastOffsetDelta = 4, 3 }, false},
			{"PROD-07 more records than both say", func(h *Header) { h.NumRecords, h.LastOffsetDelta = 2, 1 }, false},
			{"PROD-08 control batch", func(h *Header) { h.Attributes |= attrControl }, true},
			{"PROD-09 producer without a sequence", func(h *Header) { h.ProducerID, h.ProducerEpoch = 5, 0 }, true},
			{"PROD-10 base offset", func(h *Header) { h.BaseOffset = 1 }, true},
		} {
			t.Run(fmt.Sprintf("%v/%s", codec, c.name), func(t *testing.T) {
				b := edited(t, codec, c.edit)
				e := rejected(t, "a client's batch", b, defaultRules(), ErrInvalidRecord)
				expect.Equal(t, "record errors", e.RecordErrors, nil, cmpopts.EquateEmpty())

				r := defaultRules()
				r.AllowControl = true
				_, err := validate(b, r)
				expect.Equal(t, fmt.Sprintf("a coordinator's batch is accepted (error: %v)", err), err == nil, c.coordinators)
			})
		}
	}
}

func TestValidate_PROD_12_rejects_malformed_inner_records(t *testing.T) {
	disordered := timed()
	disordered[1].OffsetDelta, disordered[2].OffsetDelta = 2, 1
	b := kmsgBatch(t, plainHeader(now, now+2), None, disordered)
	before := bytes.Clone(b)
	expect.Equal(t, "uncompressed batch with offset deltas out of order", accepted(t, b, defaultRules()).Batch, before)

	for _, codec := range codecs[1:] {
		t.Run(codec.String(), func(t *testing.T) {
			rejected(t, "offset deltas out of order", kmsgBatch(t, plainHeader(now, now+2), codec, disordered), defaultRules(),
				ErrInvalidRecord)
			garbage := edited(t, None, func(h *Header) { h.Attributes |= int16(codec) })
			rejected(t, "records that aren't compressed", garbage, defaultRules(), ErrCorrupt)

			// Compressed data that isn't a record.
			packed, err := compress(nil, []byte("this is no record at all, no, not at all"), codec, DefaultLevel)
			testkit.Check(t, err)
			h := plainHeader(now, now)
			h.Magic, h.NumRecords, h.Attributes = 2, 1, int16(codec)
			rejected(t, "compressed text", finish(append(h.AppendTo(nil), packed...)), defaultRules(), ErrInvalidRecord)

			// A record whose length is wrong by one, while everything else is right. No consumer could read it.
			record := appendRecord(nil, &Record{Value: []byte("value")})
			record[0] += 2
			packed, err = compress(nil, append(record, 0), codec, DefaultLevel)
			testkit.Check(t, err)
			rejected(t, "a record with a wrong length", finish(append(h.AppendTo(nil), packed...)), defaultRules(),
				ErrInvalidRecord)

			// No records, although the header has one.
			rejected(t, "a header without its record", finish(h.AppendTo(nil)), defaultRules(), ErrCorrupt)
		})
	}

	for _, unknown := range []int16{5, 6, 7} {
		b := edited(t, None, func(h *Header) { h.Attributes |= unknown })
		rejected(t, fmt.Sprintf("a batch with codec %d", unknown), b, defaultRules(), ErrUnsupportedCodec)
	}

	bad := kmsgBatch(t, plainHeader(now, now+2), None, timed())
	bad[HeaderSize] = 0xfe
	SetCRC(bad)
	rejected(t, "an uncompressed record with a wrong length", bad, defaultRules(), ErrInvalidRecord)
}

func TestValidate_PROD_12_handles_records_larger_than_the_window(t *testing.T) {
	rs := []Record{
		{Value: bytes.Repeat([]byte("v"), streamWindow-10)},
		{OffsetDelta: 1, Key: bytes.Repeat([]byte("k"), 2*streamWindow+17), Value: bytes.Repeat([]byte("v"), 3*streamWindow)},
		{OffsetDelta: 2, Key: []byte("k"),
			Headers: []RecordHeader{{strings.Repeat("h", streamWindow+1), bytes.Repeat([]byte("v"), streamWindow+1)},
				{"x", nil}}},
		{OffsetDelta: 3, Value: bytes.Repeat([]byte("v"), streamWindow-7)},
		{OffsetDelta: 4},
	}
	for _, codec := range codecs {
		t.Run(codec.String(), func(t *testing.T) {
			v := accepted(t, kmsgBatch(t, plainHeader(now, now), codec, rs), defaultRules())
			wantRecords(t, v.Batch, rs)
			for _, target := range codecs {
				t.Run("to "+target.String(), func(t *testing.T) {
					r := defaultRules()
					r.TargetCodec = target
					r.GzipLevel = 1
					v := accepted(t, kmsgBatch(t, plainHeader(now, now), codec, rs), r)
					wantRecords(t, v.Batch, rs)
				})
			}
		})
	}

	for _, codec := range codecs[1:] {
		whole := kmsgRecords(rs)
		for _, cut := range []int{streamWindow, 2 * streamWindow, 5 * streamWindow, len(whole) - 1,
			len(whole) - streamWindow} {
			packed, err := compress(nil, whole[:cut], codec, DefaultLevel)
			testkit.Check(t, err)
			h := plainHeader(now, now)
			h.Magic, h.NumRecords, h.LastOffsetDelta, h.Attributes = 2, int32(len(rs)), int32(len(rs)-1), int16(codec)
			rejected(t, fmt.Sprintf("%v records truncated to %d bytes", codec, cut), finish(append(h.AppendTo(nil), packed...)),
				defaultRules(), ErrInvalidRecord)
		}
	}
}

func TestValidate_PROD_17_a_clients_LogAppendTime_bit_is_cleared_or_rejected(t *testing.T) {
	lat := func(maxTimestamp int64, codec Codec) []byte {
		return kmsgBatch(t, Header{BaseTimestamp: now, MaxTimestamp: maxTimestamp, Attributes: attrLogAppendTime,
			LeaderEpoch: -1,
			ProducerID:  -1, ProducerEpoch: -1, BaseSequence: -1}, codec, timed())
	}
	for _, codec := range codecs {
		t.Run(codec.String(), func(t *testing.T) {
			// If a batch with LogAppendTime is sent to a CreateTime topic, Kafka uses the batch's timestamp for all records.
			// If it is in range, the batch is accepted and the bit cleared.
			v := accepted(t, lat(now+7, codec), defaultRules())
			expect.Equal(t, "timestamp type", v.Header.TimestampType(), CreateTime)
			expect.Equal(t, "max timestamp", v.MaxTimestamp, now+7)

			// If the batch has no timestamp, it is rejected.
			e := rejected(t, "LogAppendTime without a timestamp", lat(-1, codec), defaultRules(), ErrInvalidTimestamp)
			kind := "PartialDefaultRecord(offset=2, timestamp=-1, key=1 bytes, value=-1 bytes)"
			if codec == None {
				kind = "DefaultRecord(offset=2, timestamp=-1, key=1 bytes, value=0 bytes)"
			}
			expect.RequireEqual(t, "record errors", len(e.RecordErrors), 3)
			expect.Equal(t, "message for the last record", e.RecordErrors[2].Message,
				"Invalid timestamp type in message "+kind+". Producer should not set timestamp type to LogAppendTime.")

			r := defaultRules()
			r.TimestampType = LogAppendTime
			rejected(t, "LogAppendTime for a topic with LogAppendTime", lat(now, codec), r, ErrInvalidTimestamp)
		})
	}
}

func TestValidate_PROD_18_PROD_21_reports_each_timestamp_that_is_out_of_range(t *testing.T) {
	for _, codec := range codecs {
		t.Run(codec.String(), func(t *testing.T) {
			r := defaultRules()
			r.TimestampBeforeMaxMillis, r.TimestampAfterMaxMillis = 1000, 500
			at := func(deltas ...int64) []byte {
				var rs []Record
				for i, d := range deltas {
					rs = append(rs, Record{TimestampDelta: d, OffsetDelta: int32(i)})
				}
				return kmsgBatch(t, plainHeader(now, now), codec, rs)
			}

			accepted(t, at(-1000, 500, 0), r)
			accepted(t, at(-1-now), r) // no timestamp
			e := rejected(t, "timestamps out of range", at(0, -1001, 0, 501), r, ErrInvalidTimestamp)
			expect.Equal(t, "error message", e.Message, "One or more records have been rejected due to invalid timestamp")
			want := []RecordError{
				{1, fmt.Sprintf("Timestamp %d of message with offset 1 is out of range. The timestamp should be within [%d, %d]",
					now-1001, now-1000, now+500)},
				{3, fmt.Sprintf("Timestamp %d of message with offset 3 is out of range. The timestamp should be within [%d, %d]",
					now+501, now-1000, now+500)},
			}
			expect.Equal(t, "record errors", e.RecordErrors, want)

			r.TimestampType = LogAppendTime
			accepted(t, at(-1001, 501), r)
			accepted(t, at(-now), defaultRules()) // by default 1970 is accepted
		})
	}
}

func TestValidate_PROD_19_sets_the_log_append_time_in_place(t *testing.T) {
	r := defaultRules()
	r.TimestampType = LogAppendTime
	for _, codec := range codecs {
		t.Run(codec.String(), func(t *testing.T) {
			b := kmsgBatch(t, plainHeader(now-50, now-48), codec, timed())
			v := accepted(t, b, r)
			expect.Equal(t, "timestamp type", v.Header.TimestampType(), LogAppendTime)
			expect.Equal(t, "max timestamp in the header", v.Header.MaxTimestamp, now)
			expect.Equal(t, "max timestamp in the result", v.MaxTimestamp, now)
			expect.Equal(t, "offset delta of the max timestamp", v.OffsetOfMaxTimestampDelta, 2)
			expect.Equal(t, "base timestamp", v.Header.BaseTimestamp, now-50)
			expect.Equal(t, "codec", v.Header.Codec(), codec)
			expect.Equal(t, "the batch is copied", &v.Batch[0] != &b[0], false)
			wantRecords(t, v.Batch, timed())
			for i, rec := range collect(t, v.Batch) {
				expect.Equal(t, fmt.Sprintf("timestamp of record %d", i), v.Header.Timestamp(rec), now)
			}
		})
	}
}

func TestValidate_PROD_20_PROD_21_COMPACT_11_a_compacted_topic_rejects_null_keys(t *testing.T) {
	r := defaultRules()
	r.CompactedTopic = true
	rs := []Record{{Key: []byte("k")}, {OffsetDelta: 1}, {OffsetDelta: 2, Key: []byte{}}, {OffsetDelta: 3},
		{OffsetDelta: 4}, {OffsetDelta: 5}}
	for _, codec := range codecs {
		e := rejected(t, fmt.Sprintf("%v records without keys", codec), kmsgBatch(t, plainHeader(now, now), codec, rs), r,
			ErrInvalidRecord)
		const each = "Compacted topic cannot accept message without key in topic partition t-0"
		expect.Equal(t, fmt.Sprintf("record errors for %v", codec), e.RecordErrors,
			[]RecordError{{1, each}, {3, each}, {4, each}, {5, each}})
		want :=
			"One or more records have been rejected due to 4 record errors in total, and only showing the first three errors " +
				"at most: [" +
				"RecordError(batchIndex=1, message='" + each + "'), RecordError(batchIndex=3, message='" + each +
				"'), RecordError(batchIndex=4, message='" + each + "')]"
		expect.Equal(t, fmt.Sprintf("error message for %v", codec), e.Message, want)
		accepted(t, kmsgBatch(t, plainHeader(now, now+2), codec, timed()), r)
	}

	// If one of the errors is about a timestamp, the whole batch gets ErrInvalidTimestamp.
	r.TimestampAfterMaxMillis = 1
	e := rejected(t, "a null key and a timestamp out of range", kmsgBatch(t, plainHeader(now, now), None,
		[]Record{{}, {OffsetDelta: 1, TimestampDelta: 2, Key: []byte("k")}}), r, ErrInvalidTimestamp)
	expect.Equal(t, "record errors for a null key and a timestamp", len(e.RecordErrors), 2)

	many := make([]Record, 5*maxRecordErrors)
	for i := range many {
		many[i].OffsetDelta = int32(i)
	}
	e = rejected(t, "many records without keys", kmsgBatch(t, plainHeader(now, now), Gzip, many), r, ErrInvalidRecord)
	expect.Equal(t, "record errors for many records without keys", len(e.RecordErrors), maxRecordErrors)
	if want := "5000 record errors"; !strings.Contains(e.Message, want) {
		t.Errorf("error message: got %q, want one that contains %q", e.Message, want)
	}
}

func TestValidate_never_compresses_a_coordinators_control_batch(t *testing.T) {
	r := defaultRules()
	r.AllowControl, r.TargetCodec = true, Gzip
	b := EndTxnMarker(now, 4, 1, ControlAbort, 2)
	v := accepted(t, b, r)
	expect.Equal(t, "the marker is recompressed", v.Recompressed, false)
	expect.Equal(t, "codec", v.Header.Codec(), None)
	expect.Equal(t, "the marker is a control batch", v.Header.IsControl(), true)
}

func TestValidate_PROD_33_limits_the_decompressed_size_of_each_record(t *testing.T) {
	r := defaultRules()
	r.MaxDecompressedBytes = 1000
	for _, codec := range codecs[1:] {
		t.Run(codec.String(), func(t *testing.T) {
			// As in Kafka, the setting applies to single records.
			rs := make([]Record, 5)
			for i := range rs {
				rs[i] = Record{OffsetDelta: int32(i), Value: make([]byte, 900)}
			}
			accepted(t, kmsgBatch(t, plainHeader(now, now), codec, rs), r)
			rs[3].Value = make([]byte, 1000)
			rejected(t, "a record above the limit", kmsgBatch(t, plainHeader(now, now), codec, rs), r, ErrInvalidRecord)
		})
	}
	accepted(t, kmsgBatch(t, plainHeader(now, now), None, []Record{{Value: make([]byte, 1000)}}), r)

	for _, c := range []struct{ batch, message, set, want int }{
		{100, 1000, DefaultMaxDecompressedBytes, minDecompressedBytes},
		{1 << 20, 1000, DefaultMaxDecompressedBytes, 100 << 20},
		{1, 40 << 20, 10, 80 << 20},
		{1, 1000, 70 << 20, 70 << 20},
		{1 << 30, 1 << 30, DefaultMaxDecompressedBytes, DefaultMaxDecompressedBytes},
	} {
		what := fmt.Sprintf("limit for a batch of %d bytes, max.message.bytes %d and max.decompressed.message.bytes %d",
			c.batch, c.message, c.set)
		expect.Equal(t, what, decompressedLimit(c.batch, c.message, c.set), c.want)
	}
}

// bomb returns a batch that decompresses to some 200 MB, in one record or in many.
func bomb(t testing.TB, codec Codec, one bool) []byte {
	t.Helper()
	const size = 200 << 20
	out := sink{b: make([]byte, HeaderSize), max: -1}
	w, err := newCompressor(codec, DefaultLevel, &out)
	testkit.Check(t, err)
	h := plainHeader(now, now)
	h.Magic, h.Attributes = 2, int16(codec)
	if one {
		h.NumRecords = 1
		head := appendVarint32(nil, size)
		_, err = w.Write(append(appendVarint32(append(head, 0, 0, 0, 1), size-15), make([]byte, 1<<20)...))
		testkit.Check(t, err)
		for range 199 {
			_, err = w.Write(make([]byte, 1<<20))
			testkit.Check(t, err)
		}
	} else {
		h.NumRecords = size / 8
		r := appendRecord(nil, &Record{})
		chunk := bytes.Repeat(r, (1<<20)/len(r))
		for range 200 {
			_, err = w.Write(chunk)
			testkit.Check(t, err)
		}
	}
	h.LastOffsetDelta = h.NumRecords - 1
	testkit.Check(t, w.Close())
	w.release()
	copy(out.b, h.AppendTo(nil))
	return finish(out.b)
}

func TestValidate_bombs_cost_little(t *testing.T) {
	testkit.Slow(t)
	for _, codec := range []Codec{Gzip, Zstd} {
		for _, one := range []bool{true, false} {
			if codec == Gzip && !one && testing.Short() {
				continue
			}
			b := bomb(t, codec, one)
			r := defaultRules()
			if len(b) > r.MaxMessageBytes {
				r.MaxMessageBytes = len(b)
			}
			for _, target := range []Codec{Producer, None} {
				if target == None && !one && testing.Short() {
					continue
				}
				r.TargetCodec = target
				_, _ = validate(b, r) // fill the pools first
				what := fmt.Sprintf("a %v bomb (one record: %t) for the codec %v", codec, one, target)
				limit := uint64(4*len(b) + 8<<20)
				if n := allocated(func() { rejected(t, what, b, r, ErrTooLarge) }); n > limit {
					t.Errorf("bytes allocated for %s: got %d, want at most %d", what, n, limit)
				}
			}
		}
	}
}

func TestValidate_allocates_nothing_for_an_uncompressed_batch(t *testing.T) {
	var rs []Record
	for i := range 100 {
		rs = append(rs, Record{OffsetDelta: int32(i), Key: []byte("key"), Value: make([]byte, 90),
			Headers: []RecordHeader{{"h", []byte("v")}}})
	}
	b := kmsgBatch(t, plainHeader(now, now), None, rs)
	for _, compacted := range []bool{false, true} {
		for _, typ := range []TimestampType{CreateTime, LogAppendTime} {
			r := defaultRules()
			r.CompactedTopic, r.TimestampType = compacted, typ
			original := bytes.Clone(b)
			allocations := testing.AllocsPerRun(100, func() {
				copy(b, original)
				if _, err := validate(b, r); err != nil {
					t.Fatal(err)
				}
			})
			expect.Equal(t, fmt.Sprintf("allocations of a validation with %v (compacted: %t)", typ, compacted), allocations, 0)
		}
	}

	allocations := testing.AllocsPerRun(100, func() {
		h, _ := ParseHeader(b)
		SetBaseOffset(b, h.BaseOffset+1)
		SetLeaderEpoch(b, 3)
		if !ValidCRC(b) {
			t.Fatal("checksum after setting the offset and the epoch: got a wrong one, want a valid one")
		}
	})
	expect.Equal(t, "allocations for setting the offset and the epoch", allocations, 0)
}

func BenchmarkValidate(b *testing.B) {
	for _, size := range []int{1 << 10, 10 << 10, 100 << 10} {
		for _, codec := range codecs {
			var rs []Record
			for i := range size / 100 {
				rs = append(rs, Record{OffsetDelta: int32(i), Value: bytes.Repeat([]byte("0123456789"), 9)})
			}
			batch, err := Parse(kmsgBatch(b, plainHeader(now, now), codec, rs))
			testkit.Check(b, err)
			r := defaultRules()
			b.Run(fmt.Sprintf("%dKB/%v", size>>10, codec), func(b *testing.B) {
				b.SetBytes(int64(size))
				b.ReportAllocs()
				for b.Loop() {
					if _, err := Validate(batch, r); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
