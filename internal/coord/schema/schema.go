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
// A record's key starts with the record type, called kind here, and its value starts with a version. Keys use the
// non-flexible encoding. Values use the flexible encoding, with compact lengths and tagged fields at the end of each
// struct. Numbers are big endian.
//
// The records of committed offsets, classic groups and transactions have several versions, and kmsg has generated types
// for them. The Read functions in classic.go decode those.
//
// This package defines all record types, and each layout that is also read outside its coordinator, such as by the
// commands on data directories. The other layouts are defined in their coordinators.
package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// ErrMalformed is the error for a record that can't be decoded.
var ErrMalformed = errors.New("malformed record")

// Record is a key or value that can be encoded. Fields visits its fields in their encoded order.
type Record interface{ Fields(c *Codec) }

// Codec reads or writes fields. After the first error it does nothing.
type Codec struct {
	b        []byte // the bytes written so far, or the bytes left to read
	reading  bool
	flexible bool
	err      error
}

// Key encodes a record key. It returns nil if a string is too long for a key. The runtime rejects a record with a nil
// key.
func Key(kind int16, key Record) []byte {
	c := Codec{}
	c.Int16(&kind)
	key.Fields(&c)
	if c.err != nil {
		return nil
	}
	return c.b
}

// KindOf returns the record type that a key starts with.
func KindOf(key []byte) (int16, error) {
	if len(key) < 2 {
		return 0, fmt.Errorf("%w: the key has only %d bytes, too few for a record type", ErrMalformed, len(key))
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
		return fmt.Errorf("%w (in a key of record type %d)", c.err, kind)
	}
	return nil
}

// Value encodes a record value in version 0. Flexible records need no other version, because new fields are tagged.
func Value(value Record) []byte {
	c := Codec{flexible: true}
	version := int16(0)
	c.Int16(&version)
	value.Fields(&c)
	return c.b
}

// ReadValue decodes a record value. It does not retain b.
func ReadValue(b []byte, value Record) error {
	if err := checkVersion(b, 0); err != nil {
		return err
	}
	c := Codec{b: b[2:], reading: true, flexible: true}
	value.Fields(&c)
	return c.err
}

// fixed returns the next n bytes, for the caller to decode or to fill in. The slice is valid until the next call. It is
// nil after an error.
func (c *Codec) fixed(n int) []byte {
	switch {
	case c.err != nil:
		return nil
	case !c.reading:
		at := len(c.b)
		c.b = append(c.b, make([]byte, n)...)
		return c.b[at:]
	case n > len(c.b):
		c.err = fmt.Errorf("%w: a field is truncated; %d bytes are missing", ErrMalformed, n-len(c.b))
		return nil
	}
	b := c.b[:n]
	c.b = c.b[n:]
	return b
}

// Int8 reads or writes an INT8.
func (c *Codec) Int8(v *int8) {
	if b := c.fixed(1); b == nil {
		return
	} else if c.reading {
		*v = int8(b[0])
	} else {
		b[0] = byte(*v)
	}
}

// Int16 reads or writes an INT16.
func (c *Codec) Int16(v *int16) {
	if b := c.fixed(2); b == nil {
		return
	} else if c.reading {
		*v = int16(binary.BigEndian.Uint16(b))
	} else {
		binary.BigEndian.PutUint16(b, uint16(*v))
	}
}

// Uint16 reads or writes a UINT16.
func (c *Codec) Uint16(v *uint16) {
	n := int16(*v)
	c.Int16(&n)
	*v = uint16(n)
}

// Int32 reads or writes an INT32.
func (c *Codec) Int32(v *int32) {
	if b := c.fixed(4); b == nil {
		return
	} else if c.reading {
		*v = int32(binary.BigEndian.Uint32(b))
	} else {
		binary.BigEndian.PutUint32(b, uint32(*v))
	}
}

// Int64 reads or writes an INT64.
func (c *Codec) Int64(v *int64) {
	if b := c.fixed(8); b == nil {
		return
	} else if c.reading {
		*v = int64(binary.BigEndian.Uint64(b))
	} else {
		binary.BigEndian.PutUint64(b, uint64(*v))
	}
}

// UUID reads or writes a 16-byte UUID.
func (c *Codec) UUID(v *[16]byte) {
	if b := c.fixed(16); b == nil {
		return
	} else if c.reading {
		copy(v[:], b)
	} else {
		copy(b, v[:])
	}
}

// uvarint reads or writes an unsigned varint of one to five bytes.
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
		c.err = fmt.Errorf("%w: invalid varint", ErrMalformed)
		return 0
	}
	c.b = c.b[n:]
	return v
}

// length reads or writes the length of a string, byte array or array; -1 means null. Every element takes at least one
// byte, so a length that exceeds the remaining input is rejected before anything is allocated.
func (c *Codec) length(n int) int {
	switch {
	case c.flexible:
		n = int(c.uvarint(uint64(n+1))) - 1
	case c.reading || n <= math.MaxInt16:
		short := int16(n)
		c.Int16(&short)
		n = int(short)
	default:
		c.err = fmt.Errorf("%w: a field in the record key is too long (%d bytes)", ErrMalformed, n)
	}
	if c.reading && n > len(c.b) {
		c.err = fmt.Errorf("%w: length %d exceeds the remaining %d bytes", ErrMalformed, n, len(c.b))
	}
	if c.err != nil {
		return -1
	}
	return n
}

// String reads or writes a string.
func (c *Codec) String(v *string) {
	n := c.length(len(*v))
	switch {
	case c.err != nil:
	case n < 0:
		c.err = fmt.Errorf("%w: non-nullable string is null", ErrMalformed)
	case c.reading:
		*v = string(c.fixed(n))
	default:
		c.b = append(c.b, *v...)
	}
}

// NullableString reads or writes a nullable string.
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

// Bytes reads or writes a byte array.
func (c *Codec) Bytes(v *[]byte) {
	n := c.length(len(*v))
	switch {
	case c.err != nil:
	case n < 0:
		c.err = fmt.Errorf("%w: non-nullable byte array is null", ErrMalformed)
	case c.reading:
		*v = append([]byte{}, c.fixed(n)...)
	default:
		c.b = append(c.b, *v...)
	}
}

// Array reads or writes an array, calling item for each element.
func Array[T any](c *Codec, v *[]T, item func(c *Codec, v *T)) {
	n := c.length(len(*v))
	if n < 0 {
		if c.err == nil {
			c.err = fmt.Errorf("%w: non-nullable array is null", ErrMalformed)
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

// NullableArray reads or writes a nullable array.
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

// Nullable reads or writes a nullable struct, which is preceded by a presence byte.
func Nullable[T any](c *Codec, v **T, fields func(c *Codec, v *T)) {
	present := int8(-1)
	if *v != nil {
		present = 1
	}
	c.Int8(&present)
	if c.err != nil || present < 0 {
		*v = nil
		return
	}
	if c.reading {
		*v = new(T)
	}
	fields(c, *v)
}

// NullableTag is like Nullable, for a tagged field. A record may contain such a field with a null value, instead of
// omitting it.
func NullableTag[T any](c *Codec, v **T, fields func(c *Codec, v *T)) {
	present := uint64(0)
	if *v != nil {
		present = 1
	}
	if present = c.uvarint(present); c.err != nil || present == 0 {
		*v = nil
		return
	}
	if c.reading {
		*v = new(T)
	}
	fields(c, *v)
}

// Tag is a tagged field (KIP-482).
type Tag struct {
	Number uint32
	// Present is set if the field differs from its default and therefore has to be written.
	Present bool
	Field   func(c *Codec)
}

// Tags reads or writes the tagged fields at the end of a struct. Unknown tags are skipped. The arguments must be in
// ascending tag order, which is the order in which they are written.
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
			c.err = fmt.Errorf("%w: tagged field size %d exceeds the remaining %d bytes", ErrMalformed, size, len(c.b))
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
