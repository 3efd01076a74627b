package serde

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// maxIndexes is the maximum number of Protobuf message indexes. No valid schema nests messages more deeply.
const maxIndexes = 100

// frame is a key or value, parsed as far as possible without its schema.
type frame struct {
	// Exactly one of id and guid is set.
	id   int
	guid string
	// rest holds the bytes after the ID or GUID: the message indexes (for Protobuf), followed by the payload. If a header
	// identifies the schema, rest holds only the indexes, and frame.payload holds the payload.
	rest []byte
	// payload is set only if a header identifies the schema.
	payload []byte
}

func readFrame(part Part, data []byte, headers []Header) (frame, error) {
	if data == nil {
		return frame{}, ErrNoSchema
	}
	for _, h := range slices.Backward(headers) {
		if h.Key != part.HeaderKey() || h.Value == nil {
			continue
		}
		f, ok := readID(h.Value)
		if guid, rest, err := new(sr.ConfluentHeader).DecodeGUID(h.Value); err == nil {
			f, ok = frame{guid: guid, rest: rest}, true
		}
		if !ok {
			return frame{}, fmt.Errorf("header %s contains neither a schema GUID nor a schema ID", h.Key)
		}
		f.payload = data
		return f, nil
	}
	if f, ok := readID(data); ok {
		return f, nil
	}
	return frame{}, ErrNoSchema
}

// readID parses the magic byte and the schema ID. It accepts only positive IDs, so that most 8-byte integers, which
// also start with zeros, are not mistaken for this format.
func readID(data []byte) (frame, bool) {
	id, rest, err := new(sr.ConfluentHeader).DecodeID(data)
	return frame{id: id, rest: rest}, err == nil && id > 0 && id <= math.MaxInt32
}

// content returns the message indexes, if the schema is Protobuf, and the payload.
func (f frame) content(s *schema.Schema) (indexes []int, data []byte, err error) {
	data = f.rest
	if s.Type() == schema.Protobuf && (f.payload == nil || len(f.rest) > 0) {
		indexes, data, err = readIndexes(f.rest, binary.Varint)
		if err != nil || s.Name(indexes) == "" {
			// Old Python clients wrote the message indexes without zigzag encoding.
			if old, rest, oldErr := readIndexes(f.rest, plainVarint); oldErr == nil && s.Name(old) != "" {
				indexes, data, err = old, rest, nil
			}
		}
	}
	if f.payload != nil {
		data = f.payload
	}
	return indexes, data, err
}

func plainVarint(data []byte) (int64, int) {
	n, size := binary.Uvarint(data)
	return int64(n), size
}

var errIndexes = errors.New("the Protobuf message indexes are missing or malformed")

// readIndexes parses the message indexes. Unlike sr's DecodeIndex, it can read them without zigzag encoding, and it
// rejects negative ones.
func readIndexes(data []byte, varint func([]byte) (int64, int)) (indexes []int, rest []byte, err error) {
	count, size := varint(data)
	if size <= 0 || count < 0 || count > maxIndexes {
		return nil, nil, errIndexes
	}
	for data = data[size:]; count > 0; count-- {
		index, size := varint(data)
		if size <= 0 || index < 0 || index > math.MaxInt32 {
			return nil, nil, errIndexes
		}
		indexes, data = append(indexes, int(index)), data[size:]
	}
	return indexes, data, nil
}
