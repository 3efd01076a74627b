package metadata

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// SnapshotMagic is the prefix of an encoded image. It is followed by the CRC-32C of everything after it (4 bytes, big
// endian), the image's Index (uvarint), and the records that build the image (Image.Records) as one batch.
const SnapshotMagic = "kbimg1\r\n"

var (
	ErrBadSnapshot = errors.New("metadata snapshot can't be decoded")
	Castagnoli     = crc32.MakeTable(crc32.Castagnoli)
)

// EncodeSnapshot encodes the image. The result is deterministic.
func (i *Image) EncodeSnapshot() []byte {
	b := append([]byte(SnapshotMagic), 0, 0, 0, 0)
	b = binary.AppendUvarint(b, i.Index)
	b = EncodeRecords(b, i.Records())
	crc := len(SnapshotMagic)
	binary.BigEndian.PutUint32(b[crc:], crc32.Checksum(b[crc+4:], Castagnoli))
	return b
}

// DecodeSnapshot is the inverse of EncodeSnapshot. It never panics on malformed input.
func DecodeSnapshot(b []byte) (*Image, error) {
	header := len(SnapshotMagic) + 4
	if len(b) < header || string(b[:len(SnapshotMagic)]) != SnapshotMagic {
		return nil, fmt.Errorf("%w: it does not start with the expected magic bytes", ErrBadSnapshot)
	}
	body := b[header:]
	if crc32.Checksum(body, Castagnoli) != binary.BigEndian.Uint32(b[header-4:]) {
		return nil, fmt.Errorf("%w: checksum mismatch", ErrBadSnapshot)
	}
	index, n := binary.Uvarint(body)
	if n <= 0 {
		return nil, fmt.Errorf("%w: invalid Raft index", ErrBadSnapshot)
	}
	records, err := DecodeRecords(body[n:])
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBadSnapshot, err)
	}
	img, _, err := (&Image{}).Apply(index, records)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBadSnapshot, err)
	}
	return img, nil
}
