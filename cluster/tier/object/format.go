package object

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// ErrCorrupt means that an object differs from what was written.
var ErrCorrupt = errors.New("corrupt remote segment")

const (
	magic           = "kbtier1\n"
	trailerBytes    = 16 + int64(len(magic))
	blockEntryBytes = 24
	txnEntryBytes   = 32
	// LabelBytes is what Writer.Label adds to an object.
	LabelBytes = txnEntryBytes
	// labelMark is the producer ID and the offsets of a label. No transaction has them.
	labelMark = -1
)

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

// blockInfo is an entry of an index.
type blockInfo struct {
	position, bytes int64
	checksum        uint32
	// nextOffset is the offset after the block's last batch.
	nextOffset, maxTimestamp int64
}

type index struct {
	blocks  []blockInfo
	aborted []storage.AbortedTxn
	// nonce is that of the object's name, or 0 if the object has no label.
	nonce uint64
}

func (x *index) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(x.blocks)))
	for _, block := range x.blocks {
		b = binary.BigEndian.AppendUint32(b, uint32(block.bytes))
		b = binary.BigEndian.AppendUint32(b, block.checksum)
		b = appendInt64s(b, block.nextOffset, block.maxTimestamp)
	}
	for _, t := range x.aborted {
		b = appendInt64s(b, t.ProducerID, t.FirstOffset, t.LastOffset, t.LastStableOffset)
	}
	if x.nonce != 0 {
		b = appendInt64s(b, labelMark, labelMark, labelMark, int64(x.nonce))
	}
	return b
}

func appendInt64s(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return b
}

func int64At(b []byte, position int) int64 { return int64(binary.BigEndian.Uint64(b[position:])) }

// abortedWithin appends the aborted transactions that overlap the offset range [from, upTo).
func (x *index) abortedWithin(found []storage.AbortedTxn, from, upTo int64) []storage.AbortedTxn {
	for _, t := range x.aborted {
		if t.LastOffset >= from && t.FirstOffset < upTo {
			found = append(found, t)
		}
	}
	return found
}

type trailer struct {
	stateBytes, stateChecksum, indexBytes, indexChecksum uint32
}

func (t trailer) appendTo(b []byte) []byte {
	for _, n := range []uint32{t.stateBytes, t.stateChecksum, t.indexBytes, t.indexChecksum} {
		b = binary.BigEndian.AppendUint32(b, n)
	}
	return append(b, magic...)
}

// parseTrailer parses the trailer from the last bytes of a segment's object.
func parseTrailer(tail []byte, seg metadata.RemoteSegment) (trailer, error) {
	if int64(len(tail)) < trailerBytes || string(tail[len(tail)-len(magic):]) != magic {
		return trailer{}, corrupt("the object doesn't end with the magic bytes %q", magic)
	}
	b, be := tail[int64(len(tail))-trailerBytes:], binary.BigEndian
	t := trailer{be.Uint32(b), be.Uint32(b[4:]), be.Uint32(b[8:]), be.Uint32(b[12:])}
	if size := seg.Bytes + int64(t.stateBytes) + int64(t.indexBytes) + trailerBytes; size != seg.ObjectBytes {
		return trailer{}, corrupt("the object's sections add up to %d bytes instead of %d", size, seg.ObjectBytes)
	}
	return t, nil
}

// parseIndex parses the index from the last bytes of a segment's object. Those bytes must include the whole index.
func parseIndex(tail []byte, t trailer, seg metadata.RemoteSegment) (*index, error) {
	end := int64(len(tail)) - trailerBytes
	b := tail[end-int64(t.indexBytes) : end]
	if len(b) < 4 || checksum(b) != t.indexChecksum {
		return nil, corrupt("wrong checksum for the index")
	}
	count, b := int64(binary.BigEndian.Uint32(b)), b[4:]
	txnBytes := int64(len(b)) - count*blockEntryBytes
	if txnBytes < 0 || txnBytes%txnEntryBytes != 0 {
		return nil, corrupt("an index of %d bytes can't have %d blocks", t.indexBytes, count)
	}
	x := &index{blocks: make([]blockInfo, count), aborted: make([]storage.AbortedTxn, txnBytes/txnEntryBytes)}
	position, next := int64(0), seg.Base
	for i := range x.blocks {
		block := blockInfo{position: position, bytes: int64(binary.BigEndian.Uint32(b)),
			checksum: binary.BigEndian.Uint32(b[4:]), nextOffset: int64At(b, 8), maxTimestamp: int64At(b, 16)}
		if block.nextOffset <= next || block.nextOffset > seg.End {
			return nil, corrupt("block %d ends at offset %d, but the segment has offsets %d to %d", i, block.nextOffset,
				seg.Base, seg.End-1)
		}
		x.blocks[i], b = block, b[blockEntryBytes:]
		position, next = position+block.bytes, block.nextOffset
	}
	if position != seg.Bytes {
		return nil, corrupt("the object's blocks have %d bytes instead of %d", position, seg.Bytes)
	}
	for i := range x.aborted {
		x.aborted[i] = storage.AbortedTxn{ProducerID: int64At(b, 0), FirstOffset: int64At(b, 8),
			LastOffset: int64At(b, 16), LastStableOffset: int64At(b, 24)}
		b = b[txnEntryBytes:]
	}
	if last := len(x.aborted) - 1; last >= 0 && x.aborted[last].LastOffset == labelMark {
		x.nonce = uint64(x.aborted[last].LastStableOffset)
		x.aborted = x.aborted[:last]
	}
	if x.nonce != 0 && seg.Nonce != 0 && x.nonce != seg.Nonce {
		return nil, corrupt("the object was written under another name, which ends with %016x.segment", x.nonce)
	}
	return x, nil
}

func (x *index) maxTimestamp() int64 {
	largest := batch.NoTimestamp
	for _, b := range x.blocks {
		largest = max(largest, b.maxTimestamp)
	}
	return largest
}

func (x *index) checkTimestamp(seg metadata.RemoteSegment) error {
	if largest := x.maxTimestamp(); largest != seg.MaxTimestamp {
		return corrupt("the object's largest timestamp is %d instead of %d", largest, seg.MaxTimestamp)
	}
	return nil
}

// firstBatch returns the header of the batch at the start of b. It returns an error if the batch is incomplete.
func firstBatch(b []byte) (batch.Header, error) {
	h, err := batch.ParseHeader(b)
	if err == nil {
		err = storage.CheckStoredHeader(&h, int64(len(b)), b[:batch.HeaderSize])
	}
	return h, err
}
