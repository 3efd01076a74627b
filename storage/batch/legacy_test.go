package batch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
			what := fmt.Sprintf("%s with magic %d", codec, magic)
			set, err := AppendLegacy(nil, legacySample(codec), int8(magic), 10)
			expect.RequireNoError(t, "converting to "+what, err)
			expect.RequireEqual(t, what+" is a legacy message set", IsLegacy(set), true)
			converted, err := FromLegacy(set)
			expect.RequireNoError(t, "converting from "+what, err)
			want := []string{fmt.Sprintf("%s %d []byte{0x6b} 100 false", codec, times[0]),
				fmt.Sprintf("%s %d []byte(nil) 0 false", codec, times[1]), fmt.Sprintf("%s %d []byte{} 0 true", codec, times[2])}
			expect.Equal(t, "records after a round trip through "+what, describeRecords(t, converted), want)
		}
	}
}

func TestAppendLegacy_writes_the_lz4_checksum_of_each_magic(t *testing.T) {
	for magic, want := range []byte{0x1a, 0x82} { // as Kafka 3.9 writes them
		set, _ := AppendLegacy(nil, legacySample(LZ4), int8(magic), 0)
		m, err := parseLegacy(set)
		expect.RequireNoError(t, fmt.Sprintf("parsing the message of magic %d", magic), err)
		expect.Equal(t, fmt.Sprintf("offset of the wrapper of magic %d", magic), m.offset, 12)
		expect.Equal(t, fmt.Sprintf("checksum of the lz4 header for magic %d", magic), m.value[6], want)
	}
}

func TestAppendLegacy_does_not_give_corrupt_records_a_valid_checksum(t *testing.T) {
	b := legacySample(None)
	b[HeaderSize+20]++
	set, err := AppendLegacy(nil, b, 1, 0)
	expect.ErrorIs(t, "converting a corrupt batch", err, ErrCorrupt)
	expect.Equal(t, "bytes of the message set", len(set), 0)
}

func TestFromLegacy_rejects_malformed_message_sets(t *testing.T) {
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
		_, err := FromLegacy(tc.set)
		expect.ErrorIs(t, name, err, tc.want)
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
		converted, err := FromLegacy(set)
		if err != nil {
			return
		}
		expect.RequireEqual(t, "the converted batch has a valid checksum", ValidCRC(converted), true)
		if describeRecords(t, converted) == nil {
			t.Errorf("records of the converted batch %x: got none, want some", converted)
		}
	})
}
