package manifest

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
)

const (
	version = 3

	crcAt      = 1
	bodyAt     = crcAt + crc32.Size
	flagsAt    = bodyAt + 8
	headerSize = flagsAt + 1 + len(Owner{}.TopicID) + (1+numBounds+3)*8
	recordSize = 11 * 8
	rangeSize  = 2 * 8

	flagUnverifiedStart = 1

	flagStaleState = 1
	flagExactTime  = 2
)

// ErrCorrupt means that a manifest's file is invalid or unreadable.
var ErrCorrupt = errors.New("the segment manifest is corrupt")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// header is what a file has in front of its records.
type header struct {
	owner      Owner
	start      Start
	bounds     [numBounds]int64
	activeTxns ActiveTxns
}

func encode(h header, records []Record) []byte {
	b := make([]byte, flagsAt+1, headerSize+len(records)*recordSize)
	b[0] = version
	binary.BigEndian.PutUint64(b[bodyAt:], uint64(h.start.Offset))
	if h.start.Unverified {
		b[flagsAt] = flagUnverifiedStart
	}
	b = append(b, h.owner.TopicID[:]...)
	b = appendNumbers(b, int64(h.owner.Partition))
	b = appendNumbers(b, h.bounds[:]...)
	b = appendNumbers(b, h.activeTxns.Base, h.activeTxns.Entries, int64(h.activeTxns.CRC))
	for _, r := range records {
		b = appendRecord(b, r)
	}
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[bodyAt:], castagnoli))
	return b
}

func appendRecord(b []byte, r Record) []byte {
	flags := int64(0)
	if r.StaleState {
		flags = flagStaleState
	}
	if r.ExactTime {
		flags |= flagExactTime
	}
	b = appendNumbers(b, r.Start, r.End, r.Bytes, r.ModifiedNanos, r.Txns.Entries, int64(r.Txns.CRC), r.MaxTimestamp,
		r.Sums.plain, r.Sums.weighted, flags, int64(len(r.Missing)))
	for _, missing := range r.Missing {
		b = appendNumbers(b, missing.Start, missing.End)
	}
	return b
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return b
}

func decode(b []byte) (header, []Record, error) {
	if len(b) < headerSize || b[0] != version || storedCRC(b) != crc32.Checksum(b[bodyAt:], castagnoli) {
		return header{}, nil, ErrCorrupt
	}
	var h header
	h.start = Start{Offset: int64(binary.BigEndian.Uint64(b[bodyAt:])), Unverified: b[flagsAt]&flagUnverifiedStart != 0}
	d := decoder(b[flagsAt+1:])
	d = d[copy(h.owner.TopicID[:], d):]
	h.owner.Partition = int32(d.number())
	for i := range h.bounds {
		h.bounds[i] = d.number()
	}
	h.activeTxns = ActiveTxns{Base: d.number(), TxnChecksum: d.checksum()}
	var records []Record
	for len(d) > 0 {
		r, ok := d.record()
		if !ok || r.Start < endOf(records) {
			return header{}, nil, ErrCorrupt
		}
		records = append(records, r)
	}
	return h, records, nil
}

// storedCRC returns the checksum in the result of encode.
func storedCRC(b []byte) uint32 { return binary.BigEndian.Uint32(b[crcAt:]) }

// endOf returns the end of the last record, or 0.
func endOf(records []Record) int64 {
	if len(records) == 0 {
		return 0
	}
	return records[len(records)-1].End
}

// decoder holds the bytes that haven't been decoded yet.
type decoder []byte

func (d *decoder) number() int64 {
	n := int64(binary.BigEndian.Uint64(*d))
	*d = (*d)[8:]
	return n
}

func (d *decoder) checksum() TxnChecksum {
	return TxnChecksum{Entries: max(d.number(), 0), CRC: uint32(d.number())}
}

func (d *decoder) record() (r Record, ok bool) {
	if len(*d) < recordSize {
		return r, false
	}
	r.Entry = Entry{Start: d.number(), End: d.number(), Bytes: d.number(), ModifiedNanos: d.number(), Txns: d.checksum(),
		MaxTimestamp: d.number(), Sums: OffsetSums{plain: d.number(), weighted: d.number()}}
	flags, ranges := d.number(), d.number()
	r.StaleState, r.ExactTime = flags&flagStaleState != 0, flags&flagExactTime != 0
	if r.Start >= r.End || ranges < 0 || ranges > int64(len(*d)/rangeSize) {
		return r, false
	}
	for range ranges {
		r.Missing = append(r.Missing, Range{Start: d.number(), End: d.number()})
	}
	return r, true
}
