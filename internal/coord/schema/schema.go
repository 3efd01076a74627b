// Package schema reads and writes the records that Kafka's coordinators keep in their topics. A type lists its fields
// once, in Kafka's order, and the Codec reads or writes them:
//
//	func (m *Member) Fields(c *schema.Codec) {
//		c.NullableString(&m.InstanceID)
//		c.Int32(&m.RebalanceTimeoutMillis)
//		schema.Array(c, &m.Topics, (*schema.Codec).String)
//		c.Tags()
//	}
//
// A record's key starts with its kind, its value with its version. Keys have fixed lengths, values are flexible:
// compact lengths, and each struct ends with its tagged fields. Numbers are big endian.
//
// The records of committed offsets, classic groups and transactions have several versions, and kmsg has generated types
// for them. The Read functions in classic.go decode those.
package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// ErrMalformed is the error for a record that can't be decoded.
var ErrMalformed = errors.New("malformed record")

// Record lists its fields, in their encoded order.
type Record interface{ Fields(c *Codec) }

// FieldsFunc is a Record whose fields a function lists.
type FieldsFunc func(c *Codec)

// Fields calls f.
func (f FieldsFunc) Fields(c *Codec) { f(c) }

// Codec reads or writes fields. After the first error it does nothing.
type Codec struct {
	b        []byte // what is written so far, or left to read
	reading  bool
	flexible bool
	err      error
}

// Key returns a record's key. It is nil if a string is too long for a key; a coordinator doesn't write such a record.
func Key(kind int16, key Record) []byte {
	c := Codec{}
	c.Int16(&kind)
	key.Fields(&c)
	if c.err != nil {
		return nil
	}
	return c.b
}

// KindOf returns the kind of record that a key belongs to.
func KindOf(key []byte) (int16, error) {
	if len(key) < 2 {
		return 0, fmt.Errorf("%w: a key of %d bytes", ErrMalformed, len(key))
	}
	return int16(binary.BigEndian.Uint16(key)), nil
}

// ReadKey reads the fields of a key.
func ReadKey(b []byte, key Record) error {
	c := Codec{b: b, reading: true}
	var kind int16
	c.Int16(&kind)
	key.Fields(&c)
	if c.err != nil {
		return fmt.Errorf("%w: key of kind %d", c.err, kind)
	}
	return nil
}

// Value returns a record's value in version 0, the only one that flexible records need: new fields are tagged.
func Value(value Record) []byte {
	c := Codec{flexible: true}
	version := int16(0)
	c.Int16(&version)
	value.Fields(&c)
	return c.b
}

// ReadValue reads a value. It keeps nothing of b.
func ReadValue(b []byte, value Record) error {
	if err := checkVersion(b, 0); err != nil {
		return err
	}
	c := Codec{b: b[2:], reading: true, flexible: true}
	value.Fields(&c)
	return c.err
}

// fixed reads or writes n bytes. The slice is valid until the next call; it is nil after an error.
func (c *Codec) fixed(n int) []byte {
	switch {
	case c.err != nil:
		return nil
	case !c.reading:
		at := len(c.b)
		c.b = append(c.b, make([]byte, n)...)
		return c.b[at:]
	case n > len(c.b):
		c.err = fmt.Errorf("%w: truncated by %d bytes", ErrMalformed, n-len(c.b))
		return nil
	}
	b := c.b[:n]
	c.b = c.b[n:]
	return b
}

// Int8 is a number of one byte.
func (c *Codec) Int8(v *int8) {
	if b := c.fixed(1); b == nil {
		return
	} else if c.reading {
		*v = int8(b[0])
	} else {
		b[0] = byte(*v)
	}
}

// Int16 is a number of two bytes.
func (c *Codec) Int16(v *int16) {
	if b := c.fixed(2); b == nil {
		return
	} else if c.reading {
		*v = int16(binary.BigEndian.Uint16(b))
	} else {
		binary.BigEndian.PutUint16(b, uint16(*v))
	}
}

// Uint16 is a number of two bytes without a sign.
func (c *Codec) Uint16(v *uint16) {
	n := int16(*v)
	c.Int16(&n)
	*v = uint16(n)
}

// Int32 is a number of four bytes.
func (c *Codec) Int32(v *int32) {
	if b := c.fixed(4); b == nil {
		return
	} else if c.reading {
		*v = int32(binary.BigEndian.Uint32(b))
	} else {
		binary.BigEndian.PutUint32(b, uint32(*v))
	}
}

// Int64 is a number of eight bytes.
func (c *Codec) Int64(v *int64) {
	if b := c.fixed(8); b == nil {
		return
	} else if c.reading {
		*v = int64(binary.BigEndian.Uint64(b))
	} else {
		binary.BigEndian.PutUint64(b, uint64(*v))
	}
}

// UUID is an ID of 16 bytes.
func (c *Codec) UUID(v *[16]byte) {
	if b := c.fixed(16); b == nil {
		return
	} else if c.reading {
		copy(v[:], b)
	} else {
		copy(b, v[:])
	}
}

// uvarint is a number of one to five bytes.
func (c *Codec) uvarint(v uint64) uint64 {
	switch {
	case c.err != nil:
		return 0
	case !c.reading:
		c.b = binary.AppendUvarint(c.b, v)
		return v
	}
	v, n := binary.Uvarint(c.b)
	if n <= 0 || v > math.MaxUint32 {
		c.err = fmt.Errorf("%w: invalid length", ErrMalformed)
		return 0
	}
	c.b = c.b[n:]
	return v
}

// length is the length of a string, of bytes or of an array; -1 stands for null. Every element has at least one byte,
// so a length beyond what is left is rejected before anything is allocated.
func (c *Codec) length(n int) int {
	switch {
	case c.flexible:
		n = int(c.uvarint(uint64(n+1))) - 1
	case c.reading || n <= math.MaxInt16:
		short := int16(n)
		c.Int16(&short)
		n = int(short)
	default:
		c.err = fmt.Errorf("%w: %d bytes in a key", ErrMalformed, n)
	}
	if c.reading && n > len(c.b) {
		c.err = fmt.Errorf("%w: a length of %d, %d bytes are left", ErrMalformed, n, len(c.b))
	}
	if c.err != nil {
		return -1
	}
	return n
}

// String is a string.
func (c *Codec) String(v *string) {
	n := c.length(len(*v))
	switch {
	case c.err != nil:
	case n < 0:
		c.err = fmt.Errorf("%w: a string is null", ErrMalformed)
	case c.reading:
		*v = string(c.fixed(n))
	default:
		c.b = append(c.b, *v...)
	}
}

// NullableString is a string or nil.
func (c *Codec) NullableString(v **string) {
	n := -1
	if *v != nil {
		n = len(**v)
	}
	n = c.length(n)
	if c.err != nil {
		return
	}
	switch {
	case n < 0:
		*v = nil
	case c.reading:
		*v = new(string(c.fixed(n)))
	default:
		c.b = append(c.b, **v...)
	}
}

// Bytes is an opaque byte array.
func (c *Codec) Bytes(v *[]byte) {
	n := c.length(len(*v))
	switch {
	case c.err != nil:
	case n < 0:
		c.err = fmt.Errorf("%w: a byte array is null", ErrMalformed)
	case c.reading:
		*v = append([]byte{}, c.fixed(n)...)
	default:
		c.b = append(c.b, *v...)
	}
}

// Array is a list. item reads or writes one element.
func Array[T any](c *Codec, v *[]T, item func(c *Codec, v *T)) {
	n := c.length(len(*v))
	if n < 0 {
		if c.err == nil {
			c.err = fmt.Errorf("%w: an array is null", ErrMalformed)
		}
		return
	}
	if c.reading {
		*v = make([]T, n)
	}
	for i := range *v {
		if c.err != nil {
			return
		}
		item(c, &(*v)[i])
	}
}

// NullableArray is a list, or nil.
func NullableArray[T any](c *Codec, v *[]T, item func(c *Codec, v *T)) {
	if *v == nil && !c.reading {
		c.length(-1)
		return
	}
	if c.reading && c.err == nil && len(c.b) > 0 && c.b[0] == 0 {
		*v = nil
		c.b = c.b[1:]
		return
	}
	Array(c, v, item)
}

// Nullable is a struct that may be missing: a byte marks its presence.
func Nullable[T any](c *Codec, v **T, fields func(c *Codec, v *T)) {
	there := int8(-1)
	if *v != nil {
		there = 1
	}
	c.Int8(&there)
	if c.err != nil || there < 0 {
		*v = nil
		return
	}
	if c.reading {
		*v = new(T)
	}
	fields(c, *v)
}

// NullableTag is Nullable for a field that is tagged. Such a field may be written though it is nil.
func NullableTag[T any](c *Codec, v **T, fields func(c *Codec, v *T)) {
	there := uint64(0)
	if *v != nil {
		there = 1
	}
	if there = c.uvarint(there); c.err != nil || there == 0 {
		*v = nil
		return
	}
	if c.reading {
		*v = new(T)
	}
	fields(c, *v)
}

// Tag is a field that only some records have.
type Tag struct {
	Number uint32
	// Present is set if the field differs from its default, so that it is written.
	Present bool
	Field   func(c *Codec)
}

// Tags ends each struct of a value. Fields that this program doesn't know are skipped. Tags are written in the order of
// their numbers, which is the order of the arguments.
func (c *Codec) Tags(tags ...Tag) {
	if c.reading {
		c.readTags(tags)
		return
	}
	n := 0
	for _, t := range tags {
		if t.Present {
			n++
		}
	}
	c.uvarint(uint64(n))
	for _, t := range tags {
		if !t.Present || c.err != nil {
			continue
		}
		field := Codec{flexible: true}
		t.Field(&field)
		if field.err != nil {
			c.err = field.err
			return
		}
		c.uvarint(uint64(t.Number))
		c.uvarint(uint64(len(field.b)))
		c.b = append(c.b, field.b...)
	}
}

func (c *Codec) readTags(tags []Tag) {
	for range c.uvarint(0) {
		number, size := c.uvarint(0), c.uvarint(0)
		if c.err == nil && size > uint64(len(c.b)) {
			c.err = fmt.Errorf("%w: a field of %d bytes, %d are left", ErrMalformed, size, len(c.b))
		}
		if c.err != nil {
			return
		}
		field := Codec{b: c.fixed(int(size)), reading: true, flexible: true}
		for _, t := range tags {
			if uint64(t.Number) == number {
				t.Field(&field)
			}
		}
		if field.err != nil {
			c.err = field.err
		}
	}
}
