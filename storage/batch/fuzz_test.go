package batch

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// seeds returns valid batches of each codec.
func seeds(f *testing.F) [][]byte {
	var out [][]byte
	for _, codec := range codecs {
		out = append(out, kmsgBatch(f, plainHeader(now, now+2), codec, timed()),
			kmsgBatch(f, plainHeader(now, now), codec, sampleRecords()[:3]))
	}
	return append(out, EndTxnMarker(now, 1, 2, ControlCommit, 3))
}

// fuzzLimit bounds the decompressed size of a fuzzed input.
const fuzzLimit = 1 << 20

func FuzzParse(f *testing.F) {
	for _, b := range seeds(f) {
		f.Add(b)
		f.Add(append(bytes.Clone(b), b...))
	}
	f.Fuzz(func(t *testing.T, records []byte) {
		for rest := records; ; {
			b, next, ok, err := Split(rest)
			if !ok {
				if err != nil && !errors.Is(err, ErrCorrupt) {
					t.Fatalf("Split: got the error %v, want none or ErrCorrupt", err)
				}
				return
			}
			expect.RequireEqual(t, "bytes of the batch and the rest after Split", len(b)+len(next), len(rest))
			if len(b) < headerUpToMagic {
				t.Fatalf("size of the batch from Split: got %d, want at least %d", len(b), headerUpToMagic)
			}
			rest = next
			h, err := ParseHeader(b)
			if err != nil {
				if len(b) >= HeaderSize {
					t.Fatalf("ParseHeader of %d bytes: got the error %v, want none", len(b), err)
				}
				continue
			}
			expect.RequireEqual(t, "size in the header", h.Size(), len(b))
			expect.RequireEqual(t, "header after a round trip", h.AppendTo(nil), b[:HeaderSize])

			n := 0
			err = EachRecord(b, fuzzLimit, func(_ int, r Record) error {
				again := appendRecord(nil, &r)
				var s span
				err := scan(again, 0, &s)
				back := s.record(again)
				back.Headers = s.headersOf(again).collect()
				expect.RequireNoError(t, "scanning a record that was encoded again", err)
				if !sameRecord(back, r) {
					expect.RequireEqual(t, "record after a round trip", back, r)
				}
				n++
				return nil
			})
			if err == nil {
				expect.RequireEqual(t, "records that EachRecord passed", n, int(h.NumRecords))
			}
		}
	})
}

func FuzzValidate(f *testing.F) {
	for i, b := range seeds(f) {
		f.Add(b, byte(i), i%2 == 0, i%3 == 0, i%4 == 0, true)
	}
	f.Fuzz(func(t *testing.T, records []byte, target byte, compacted, logAppendTime, control, fixCRC bool) {
		records = bytes.Clone(records) // fuzz inputs must not be modified
		if fixCRC && len(records) >= HeaderSize {
			SetCRC(records)
		}
		r := defaultRules()
		r.TargetCodec = Codec(target%6) - 1
		r.MaxMessageBytes = fuzzLimit
		r.CompactedTopic, r.AllowControl = compacted, control
		if logAppendTime {
			r.TimestampType = LogAppendTime
		}

		before := bytes.Clone(records)
		if h, err := ParseHeader(records); err == nil {
			checkSkim(t, h, records[HeaderSize:], r)
		}
		sent, err := Parse(records)
		if err != nil {
			return
		}
		v, err := Validate(sent, r)
		if err != nil {
			var e *Error
			if !errors.As(err, &e) || e.Err == nil {
				t.Fatalf("error of Validate: got %#v, want an *Error with a cause", err)
			}
			expect.RequireEqual(t, "bytes of a rejected batch", records, before)
			return
		}

		wantConsistent(t, v)
		h := v.Header

		var want []Record
		original, err := ParseHeader(before)
		if err != nil {
			t.Fatal(err)
		}
		if err := EachRecord(before[:original.Size()], 1<<30,
			func(_ int, r Record) error { want = append(want, r); return nil }); err != nil {
			t.Fatalf("reading the accepted batch: %v", err)
		}
		i := 0
		err = EachRecord(v.Batch, 1<<30, func(_ int, got Record) error {
			expect.RequireEqual(t, fmt.Sprintf("key of record %d", i), got.Key, want[i].Key)
			expect.RequireEqual(t, fmt.Sprintf("value of record %d", i), got.Value, want[i].Value)
			expect.RequireEqual(t, fmt.Sprintf("headers of record %d", i), len(got.Headers), len(want[i].Headers))
			if !logAppendTime && v.Recompressed {
				expect.RequireEqual(t, fmt.Sprintf("timestamp of record %d", i), h.Timestamp(got), original.Timestamp(want[i]))
			}
			i++
			return nil
		})
		expect.RequireNoError(t, "reading the validated batch", err)
		expect.RequireEqual(t, "records in the validated batch", i, len(want))

		if logAppendTime || original.TimestampType() == LogAppendTime {
			return // the records' timestamps have changed
		}
		stored := bytes.Clone(v.Batch)
		again, err := validate(v.Batch, r)
		expect.RequireNoError(t, "second validation", err)
		expect.RequireEqual(t, "the second validation recompresses", again.Recompressed, false)
		expect.RequireEqual(t, "batch after the second validation", again.Batch, stored)
	})
}

func FuzzDecompress(f *testing.F) {
	for _, codec := range codecs {
		for _, src := range samples()[:12] {
			packed, err := compress(nil, src, codec, DefaultLevel)
			testkit.Check(f, err)
			if len(packed) < 4<<10 {
				f.Add(packed, byte(codec), uint32(len(src)))
			}
		}
	}
	f.Fuzz(func(t *testing.T, src []byte, codec byte, limit uint32) {
		c := Codec(codec % 5)
		limit %= fuzzLimit
		out, err := Decompress(nil, src, c, int(limit))
		if err != nil {
			if !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrTooLarge) {
				t.Fatalf("Decompress: got the error %v, want none, ErrCorrupt or ErrTooLarge", err)
			}
			return
		}
		if len(out) > int(limit) {
			t.Fatalf("decompressed bytes: got %d, want at most the limit %d", len(out), limit)
		}
		if len(out) > 0 {
			_, err := Decompress(nil, src, c, len(out)-1)
			expect.RequireErrorIs(t, "Decompress with a limit of one byte less", err, ErrTooLarge)
		}

		packed, err := compress(nil, out, c, DefaultLevel)
		if err != nil {
			t.Fatal(err)
		}
		if len(out) == 0 {
			return
		}
		back, err := Decompress(nil, packed, c, len(out))
		expect.RequireNoError(t, "decompressing what was compressed again", err)
		expect.RequireEqual(t, "bytes after a round trip", back, out)
	})
}
