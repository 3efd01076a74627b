package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
)

func legacySample(codec Codec) []byte {
	return NewBuilder().SetBaseOffset(10).SetCodec(codec, DefaultLevel).
		Append(1000, []byte("k"), bytes.Repeat([]byte("v"), 100), RecordHeader{Key: "h"}).
		Append(900, nil, []byte{}).Append(1100, []byte{}, nil).Build()
}

func describeRecords(t *testing.T, b []byte) (records []string) {
	t.Helper()
	h, err := ParseHeader(b)
	if err == nil {
		err = EachRecord(b, maxLegacyBytes, func(_ int, r Record) error {
			records = append(records, fmt.Sprintf("%s %d %#v %d %v", h.Codec(), h.Timestamp(r), r.Key, len(r.Value),
				r.Value == nil))
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return records
}

func TestLegacy_conversions_keep_keys_values_and_compression(t *testing.T) {
	for codec := None; codec <= LZ4; codec++ {
		for magic, times := range [][]int64{{-1, -1, -1}, {1000, 900, 1100}} {
			set, err := AppendLegacy(nil, legacySample(codec), int8(magic), 10)
			if err != nil || !IsLegacy(set) {
				t.Fatalf("%s, magic %d: %v", codec, magic, err)
			}
			converted, err := FromLegacy(set)
			if err != nil {
				t.Fatalf("%s, magic %d: %v", codec, magic, err)
			}
			want := []string{fmt.Sprintf("%s %d []byte{0x6b} 100 false", codec, times[0]),
				fmt.Sprintf("%s %d []byte(nil) 0 false", codec, times[1]), fmt.Sprintf("%s %d []byte{} 0 true", codec, times[2])}
			if got := describeRecords(t, converted); !slices.Equal(got, want) {
				t.Errorf("magic %d: got %q, want %q", magic, got, want)
			}
		}
	}
}

func TestAppendLegacy_writes_the_lz4_checksum_of_each_magic(t *testing.T) {
	for magic, want := range []byte{0x1a, 0x82} { // as Kafka 3.9 writes them
		set, _ := AppendLegacy(nil, legacySample(LZ4), int8(magic), 0)
		if m, err := parseLegacy(set); err != nil || m.offset != 12 || m.value[6] != want {
			t.Errorf("magic %d: offset %d, header %x, %v", magic, m.offset, m.value[:7], err)
		}
	}
}

func TestAppendLegacy_does_not_give_corrupt_records_a_valid_checksum(t *testing.T) {
	b := legacySample(None)
	b[HeaderSize+20]++
	if set, err := AppendLegacy(nil, b, 1, 0); !errors.Is(err, ErrCorrupt) || len(set) > 0 {
		t.Errorf("%d bytes, %v", len(set), err)
	}
}

func TestFromLegacy_rejects(t *testing.T) {
	plain, _ := AppendLegacy(nil, legacySample(None), 1, 0)
	gzip, _ := AppendLegacy(nil, legacySample(Gzip), 1, 0)
	wrap := func(magic int8, inner []byte) []byte {
		value, _ := compress(nil, inner, Gzip, 1)
		return (&legacyMessage{magic: magic, attributes: int8(Gzip), value: value}).appendTo(nil)
	}
	for name, tc := range map[string]struct {
		set  []byte
		want error
	}{
		"a wrong checksum":           {append(slices.Clone(plain[:len(plain)-1]), 1), ErrCorrupt},
		"an incomplete message":      {plain[:30], ErrInvalidRecord},
		"a batch after a message":    {slices.Concat(plain, legacySample(None)), ErrInvalidRecord},
		"two compressed messages":    {slices.Concat(gzip, gzip), ErrInvalidRecord},
		"nested compression":         {wrap(1, gzip), ErrInvalidRecord},
		"another inner magic":        {wrap(0, plain), ErrInvalidRecord},
		"contents beyond the limit":  {wrap(1, make([]byte, maxLegacyBytes+1)), ErrTooLarge},
		"a wrapper without contents": {wrap(1, nil), ErrInvalidRecord},
	} {
		if _, err := FromLegacy(tc.set); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
}

// FuzzFromLegacy checks that any message is rejected or becomes a valid batch. It gives the message a valid checksum.
func FuzzFromLegacy(f *testing.F) {
	for codec := None; codec <= LZ4; codec++ {
		for magic := range int8(2) {
			set, _ := AppendLegacy(nil, legacySample(codec), magic, 0)
			first, _, _, _ := Split(set)
			f.Add(first)
		}
	}
	f.Fuzz(func(t *testing.T, set []byte) {
		if b, _, ok, _ := Split(set); ok {
			binary.BigEndian.PutUint32(b[offLegacyCRC:], crc32.ChecksumIEEE(b[offMagic:]))
		}
		if converted, err := FromLegacy(set); err == nil && (!ValidCRC(converted) || describeRecords(t, converted) == nil) {
			t.Errorf("invalid batch %x", converted)
		}
	})
}
