package manifest

import "io/fs"

// Entry describes one closed segment.
type Entry struct {
	// Start is the base offset, and End is that of the next segment.
	Start, End int64
	// Bytes and ModifiedNanos describe the .log file.
	Bytes, ModifiedNanos int64
	Txns                 TxnChecksum
	Sums                 OffsetSums
	// MaxTimestamp is the segment's largest timestamp if ExactTime is true, and otherwise that of its last append.
	MaxTimestamp int64
	ExactTime    bool
	// Unsynced is true if the segment isn't durable yet.
	Unsynced bool
}

// Describes reports whether a .log file still has the size and the modification time of its entry.
func (e *Entry) Describes(file fs.FileInfo) bool {
	return file.Size() == e.Bytes && file.ModTime().UnixNano() == e.ModifiedNanos
}

// Range is the offsets from Start up to, but not including, End.
type Range struct{ Start, End int64 }

// Damage is what is known to be wrong with a segment.
type Damage struct {
	// Missing are the offsets that can't be read.
	Missing []Range
	// StaleState means that the producer state or the transaction indexes may not reflect the segment's batches.
	StaleState bool
}

// Record is what the files have about a segment.
type Record struct {
	Entry
	Damage
}

// TxnChecksum describes the first entries of a transaction index.
type TxnChecksum struct {
	Entries int64
	CRC     uint32
}

// ActiveTxns is the checksum for the segment with the given base offset, which isn't listed yet.
type ActiveTxns struct {
	Base int64
	TxnChecksum
}

// OffsetSums are sums over a segment's batches. They may wrap around. The zero value means that they are unknown.
type OffsetSums struct {
	// plain is the sum of the base offsets plus one. In weighted, each term is multiplied by the batch's position.
	plain, weighted int64
}

// Add adds the batch with the given base offset and position.
func (o *OffsetSums) Add(base, pos int64) {
	o.plain += base + 1
	o.weighted += (base + 1) * pos
}

// Shifted returns the position of the batch whose base offset explains the difference from the expected sums.
func (o OffsetSums) Shifted(expected OffsetSums) (pos int64, ok bool) {
	shift, weighted := o.plain-expected.plain, o.weighted-expected.weighted
	if shift == 0 || weighted%shift != 0 {
		return 0, false
	}
	return weighted / shift, true
}
