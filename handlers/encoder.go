package handlers

import (
	"encoding/binary"

	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kbin"
)

// encoder appends Kafka's primitive types, in the flexible or the non-flexible encoding.
type encoder struct {
	buf        []byte
	flexible   bool
	firstError int16 // the first error code that isn't 0
}

// body returns the encoded response, which consists of chunks.
func (e *encoder) body(chunks []vfs.Chunk) wire.Body {
	return wire.Body{Chunks: chunks, AllocatedBytes: len(e.buf), ErrorCode: e.firstError}
}

func (e *encoder) errorCode(code int16) {
	if e.firstError == 0 {
		e.firstError = code
	}
	e.int16(code)
}

func (e *encoder) bool(v bool)   { e.buf = kbin.AppendBool(e.buf, v) }
func (e *encoder) int8(v int8)   { e.buf = append(e.buf, byte(v)) }
func (e *encoder) int16(v int16) { e.buf = binary.BigEndian.AppendUint16(e.buf, uint16(v)) }
func (e *encoder) int32(v int32) { e.buf = binary.BigEndian.AppendUint32(e.buf, uint32(v)) }
func (e *encoder) int64(v int64) { e.buf = binary.BigEndian.AppendUint64(e.buf, uint64(v)) }
func (e *encoder) uvarint(v int) { e.buf = binary.AppendUvarint(e.buf, uint64(v)) }

// arrayLen starts an array of n elements; -1 means null.
func (e *encoder) arrayLen(n int) {
	if e.flexible {
		e.uvarint(n + 1)
	} else {
		e.int32(int32(n))
	}
}

func (e *encoder) string(s string) {
	s = wire.FitString(s)
	if e.flexible {
		e.uvarint(len(s) + 1)
	} else {
		e.int16(int16(len(s)))
	}
	e.buf = append(e.buf, s...)
}

func (e *encoder) nullString() {
	if e.flexible {
		e.uvarint(0)
	} else {
		e.int16(-1)
	}
}

// bytesLen writes the length prefix of a bytes field. The caller appends the n bytes.
func (e *encoder) bytesLen(n int) { e.arrayLen(n) }

// startTag starts a tagged field. The caller appends its value, which must have size bytes.
func (e *encoder) startTag(tag, size int) {
	e.uvarint(tag)
	e.uvarint(size)
}

// noTags ends a struct that has no tagged fields. It writes nothing in the non-flexible encoding.
func (e *encoder) noTags() {
	if e.flexible {
		e.buf = append(e.buf, 0)
	}
}
