package manifest

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

var (
	allFieldsHeader = header{owner: Owner{TopicID: [16]byte{1}, Partition: 2}, start: Start{Offset: 3, Unverified: true},
		bounds:     [numBounds]int64{GapsBelow: 4, DeletionsRemovedBelow: 5, CleanedBelow: 6, TxnsCheckedBelow: 7},
		activeTxns: ActiveTxns{Base: 8, TxnChecksum: TxnChecksum{Entries: 9, CRC: 10}}}
	allFieldsRecords = []Record{{
		Entry: Entry{Start: 11, End: 20, Bytes: 21, ModifiedNanos: 22, Txns: TxnChecksum{Entries: 23, CRC: 24},
			Sums: OffsetSums{plain: 25, weighted: 26}, MaxTimestamp: 27},
		Damage: Damage{Missing: []Range{{12, 13}, {14, 15}}, StaleState: true},
	}}
)

func sample(t testing.TB, name string) []byte {
	return []byte(testkit.ReadFile(t, released.Dir+"/"+name))
}

func TestReleased_EveryFieldKeepsItsPlace(t *testing.T) {
	const name = "76e52d8-all-fields.bin"
	h, records, err := decode(released.Form(t, name, encode(allFieldsHeader, allFieldsRecords)))
	expect.RequireNoError(t, "decoding "+name, err)
	expect.Equal(t, "header of "+name, h, allFieldsHeader)
	expect.Equal(t, "records of "+name, records, allFieldsRecords)
}

// A broker wrote one record into each segment. The first record was deleted, the third segment was removed by hand, and
// the broker was killed after two more rolls. Only the boot ID has been changed.
func TestReleased_ABrokersFilesAreReadAndWrittenAlike(t *testing.T) {
	l := newTestLog(t)
	samples := map[string]string{File: "76e52d8-damaged.bin", unsyncedFile: "76e52d8-unsynced.bin"}
	for file, name := range samples {
		testkit.Check(t, vfs.WriteFile(l.mem, l.path(file), sample(t, name), false))
	}
	s := read(t, l.mem)
	expect.Equal(t, "log start", s.Start, Start{Offset: 1})
	expect.Equal(t, "durable end", s.DurableEnd, 4)
	expect.RequireEqual(t, "listed segments", len(s.Records), 6)
	released.Same(t, "the missing segment", s.Records[2], Record{Damage: Damage{Missing: []Range{{2, 3}}},
		Entry: Entry{Start: 2, End: 3, Bytes: 600072, ModifiedNanos: 1798596724756052009, MaxTimestamp: 1798596724744,
			ExactTime: true}})

	l = newTestLog(t)
	l.options.Owner = s.header.owner
	l.SetStart(s.Start)
	for _, r := range s.Records {
		if listing := listingWith(r.Damage); r.Unsynced {
			l.AddUnsynced(listing, r.Entry)
		} else {
			l.Add(listing, r.Entry)
			testkit.Check(t, l.Flush())
		}
	}
	for file, name := range samples {
		released.Form(t, name, l.contents(file))
	}
}

func TestReleased_AJournalIsWrittenAlike(t *testing.T) {
	released.Form(t, "journal.bin", journaledLog(t).contents(journalFile))
}

func FuzzRead(f *testing.F) {
	l := journaledLog(f)
	f.Add(l.contents(File), l.contents(journalFile), []byte{})
	f.Add(sample(f, "76e52d8-all-fields.bin"), []byte{}, []byte{})
	f.Add(sample(f, "76e52d8-damaged.bin"), []byte{}, sample(f, "76e52d8-unsynced.bin")[len(bootID):])
	// withChecksum lets mutations reach the decoder.
	withChecksum := func(b []byte) []byte {
		b = slices.Clone(b)
		if len(b) >= bodyAt {
			binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[bodyAt:], castagnoli))
		}
		return b
	}
	f.Fuzz(func(t *testing.T, main, journal, unsynced []byte) {
		l := newTestLog(t)
		for name, b := range map[string][]byte{File: withChecksum(main), journalFile: journal,
			unsyncedFile: append([]byte(bootID), withChecksum(unsynced)...)} {
			testkit.Check(t, vfs.WriteFile(l.mem, l.path(name), b, false))
		}

		s := read(t, l.mem)
		expect.RequireEqual(t, fmt.Sprintf("the manifest is found (problem: %v)", s.Problem), s.Found, s.Problem == nil)
		for i, r := range s.Records {
			if previousEnd := endOf(s.Records[:i]); r.Start < previousEnd || r.Start >= r.End {
				t.Fatalf("offsets of record %d: got [%d, %d), want a nonempty range from %d on", i, r.Start, r.End, previousEnd)
			}
			expect.RequireEqual(t, fmt.Sprintf("record %d, which ends at %d, is unsynced with the durable end %d", i, r.End,
				s.DurableEnd), r.Unsynced, r.End > s.DurableEnd)
			s.Records[i].Unsynced = false
		}

		h, records, err := decode(encode(s.header, s.Records))
		expect.RequireNoError(t, "decoding what was read and encoded again", err)
		expect.Equal(t, "header after a round trip", h, s.header)
		expect.Equal(t, "records after a round trip", records, s.Records)
	})
}
