// Package guard checks an encoded request body before it is decoded. The decoder, franz-go's package kmsg, trusts the
// counts in a body. A seven-byte body that declares 2^32-1 tagged fields would cost it a minute of CPU time, and an
// array of small structs can take sixty times its encoded size in memory. The guard walks through the body using kmsg's
// own schema (schema_gen.go, which is generated from kmsg's decoders) and rejects
//
//   - a truncated body, and null where the protocol doesn't allow it (Kafka rejects both);
//   - an array with more than maxElements elements, or a struct with more than maxTags tagged fields;
//   - a string longer than maxTextBytes (Kafka rejects it, and the internal topics' record formats can't store it);
//   - a body that would take more memory, once decoded, than Factor times its size plus FreeBytes.
//
// The check takes time linear in the size of the body, and keeps no state. It allocates only if the body has unknown
// tagged fields. kmsg would allocate a map for them, so where possible the guard returns a copy of the body that omits
// them, except for the APIs of KeepsTags.
//
// The guard doesn't inspect byte fields (records, group metadata). Code that decodes them must apply its own limits.
package guard

import (
	"encoding/binary"
	"errors"
	"fmt"
)

//go:generate go run ./gen -o schema_gen.go

const (
	// maxElements is the maximum length of an array, as in Kafka 4.4.
	maxElements = 1_000_000
	// maxTags is the maximum number of tagged fields in a section, as in Kafka 4.4.
	maxTags = 10_000
	// maxTextBytes is the maximum length of a string. Only flexible versions can encode longer ones.
	maxTextBytes = 1<<15 - 1
	// Factor limits the memory of a decoded body, as a multiple of its encoded size.
	Factor = 8
	// FreeBytes is the memory that a decoded body may use in addition to Factor times its encoded size. Short names exceed
	// that factor, so without this allowance a request could not name many groups or topics. It is enough for about ten
	// thousand.
	FreeBytes = 512 << 10

	// firstTagCost and nextTagCost are the bytes that kmsg allocates for unknown tagged fields. The first such field in a
	// struct costs more, because kmsg creates a map for it. The cost of each further field includes the map's amortized
	// growth.
	firstTagCost, nextTagCost = 400, 80
)

// These errors are the reasons for rejecting a body. Each error from Check wraps one of them.
var (
	errShort     = errors.New("the request body is truncated")
	errNull      = errors.New("a non-nullable field of the request is null")
	errTooMany   = errors.New("the request has too many array elements or tagged fields")
	errTooLong   = errors.New("a string in the request is longer than 32767 bytes")
	errTooCostly = errors.New("the decoded request would need too much memory")
	errTagSize   = errors.New("a tagged field's declared size does not match its contents")
	errNoSchema  = errors.New("cannot validate the request: its API key or one of its field types is unknown")
)

type kind uint8

const (
	fixed    kind = iota // a fixed-size value of field.size bytes
	text                 // a string
	data                 // bytes
	array                // an array of objects
	inline               // a nested object
	optional             // a byte, then an object unless the byte is -1
)

const never = 1<<15 - 1

// field is one field of an object.
type field struct {
	kind     kind
	size     uint8
	pointer  bool  // decoded as a pointer
	min, max int16 // the range of versions that have the field
	nullFrom int16 // the first version in which it may be null
	object   *object
}

// object describes a struct. If the field bare is true, it instead describes an array element that isn't a struct.
type object struct {
	size   uint32 // size of the Go value in bytes
	bare   bool
	tags   bool // has a tag section in flexible versions
	fields []field
	tagged []field // indexed by tag
}

type request struct {
	flexibleFrom int16
	body         object
}

// walker is the state of one Check.
type walker struct {
	src      []byte
	at       int
	version  int16
	flexible bool
	nested   int // number of enclosing tagged fields; nothing may be dropped inside one
	cost     int // bytes of memory that the decoded body takes, so far
	elements int
	limit    int // maximum cost

	// Unknown tagged fields are kept everywhere, or in one object.
	keepsAllTags bool
	keepsTagsOf  *object

	out    []byte // src[:copied] without unknown tagged fields
	copied int
}

// Size describes the size of a decoded body.
type Size struct {
	Bytes    int // upper bound of the memory used
	Elements int // total number of array elements
}

// The keys of the APIs to whose requests kbroker adds tagged fields (packages interbroker and owntags).
const (
	describeGroups          = 15
	deleteTopics            = 20
	deleteRecords           = 21
	writeTxnMarkers         = 27
	deleteGroups            = 42
	incrementalAlterConfigs = 44
	describeCluster         = 60
	readShareStateSummary   = 87
)

// KeepsTags reports whether a handler reads the unknown tagged fields at the top level of an API's requests. Only
// WriteTxnMarkers also keeps those of its entries.
func KeepsTags(key int16) bool {
	switch key {
	case deleteTopics, deleteRecords, writeTxnMarkers, deleteGroups, incrementalAlterConfigs, readShareStateSummary,
		describeGroups, describeCluster:
		return true
	}
	return false
}

// Check validates the body of a request, and returns the body to decode: either body itself, or a copy without unknown
// tagged fields. Trailing bytes are allowed, as in Kafka.
func Check(key, version int16, body []byte) ([]byte, Size, error) {
	if key < 0 || int(key) >= len(requests) || requests[key] == nil {
		return nil, Size{}, errNoSchema
	}
	r := requests[key]
	w := walker{
		src: body, version: version, flexible: version >= r.flexibleFrom, keepsAllTags: key == writeTxnMarkers,
		cost: int(r.body.size), limit: FreeBytes + Factor*len(body),
	}
	if KeepsTags(key) {
		w.keepsTagsOf = &r.body
	}
	if err := w.object(&r.body); err != nil {
		return nil, Size{}, fmt.Errorf("%w (at byte %d of %d)", err, w.at, len(body))
	}
	if w.copied > 0 {
		body = append(w.out, body[w.copied:]...)
	}
	return body, Size{w.cost, w.elements}, nil
}

func (w *walker) object(o *object) error {
	for i := range o.fields {
		f := &o.fields[i]
		if w.version < f.min || w.version > f.max {
			continue
		}
		if f.kind == fixed {
			if len(w.src)-w.at < int(f.size) {
				return errShort
			}
			w.at += int(f.size)
			continue
		}
		if err := w.field(f); err != nil {
			return err
		}
	}
	if !w.flexible || !o.tags {
		return nil
	}
	if w.at < len(w.src) && w.src[w.at] == 0 {
		w.at++
		return nil
	}
	return w.tags(o)
}

func (w *walker) field(f *field) error {
	switch f.kind {
	case fixed:
		return w.skip(int(f.size))
	case text:
		n, err := w.length(2)
		if err != nil {
			return err
		}
		if n < 0 {
			if w.version < f.nullFrom {
				return errNull
			}
			return nil
		}
		if n > maxTextBytes {
			return errTooLong
		}
		if err := w.skip(n); err != nil {
			return err
		}
		cost := (n + 7) &^ 7
		if f.pointer {
			cost += 16
		}
		return w.charge(cost)
	case data:
		n, err := w.length(4)
		if err != nil {
			return err
		}
		if n < 0 {
			if w.version < f.nullFrom {
				return errNull
			}
			return nil
		}
		return w.skip(n)
	case array:
		return w.array(f)
	case inline:
		return w.object(f.object)
	case optional:
		if w.at >= len(w.src) {
			return errShort
		}
		present := int8(w.src[w.at])
		w.at++
		if present == -1 {
			return nil
		}
		if present < 0 {
			return errNull
		}
		if err := w.charge(int(f.object.size)); err != nil {
			return err
		}
		return w.object(f.object)
	default:
		return errNoSchema
	}
}

func (w *walker) array(f *field) error {
	n, err := w.length(4)
	if err != nil {
		return err
	}
	if n < 0 {
		if w.version < f.nullFrom {
			return errNull
		}
		return nil
	}
	if n > maxElements {
		return errTooMany
	}
	if n > len(w.src)-w.at { // every element takes at least one byte; this check keeps the walk linear
		return errShort
	}
	w.elements += n
	o := f.object
	if err := w.charge(n * int(o.size)); err != nil {
		return err
	}
	if o.bare && o.fields[0].kind == fixed {
		return w.skip(n * int(o.fields[0].size))
	}
	for range n {
		if err := w.object(o); err != nil {
			return err
		}
	}
	return nil
}

// tags walks through a section of tagged fields. Unknown fields are dropped from the body. The exception is an unknown
// field inside another tagged field: the outer field's size must not change, so the unknown field is kept and its
// memory is added to the cost.
func (w *walker) tags(o *object) error {
	start := w.at
	count, err := w.uvarint()
	if err != nil {
		return err
	}
	if count > maxTags {
		return errTooMany
	}
	unknown, drop := 0, w.nested == 0 && !w.keepsAllTags && o != w.keepsTagsOf
	var known [16][2]int
	kept := known[:0]
	for range count {
		from := w.at
		tag, err := w.uvarint()
		if err != nil {
			return err
		}
		size, err := w.uvarint()
		if err != nil {
			return err
		}
		if int64(size) > int64(len(w.src)-w.at) {
			return errShort
		}
		end := w.at + int(size)
		if int64(tag) >= int64(len(o.tagged)) {
			w.at = end
			unknown++
			if !drop {
				cost := nextTagCost
				if unknown == 1 {
					cost = firstTagCost
				}
				if err := w.charge(cost); err != nil {
					return err
				}
			}
			continue
		}
		src := w.src
		w.src = src[:end]
		w.nested++
		err = w.field(&o.tagged[tag])
		w.nested--
		w.src = src
		if err != nil {
			return err
		}
		if w.at != end {
			return errTagSize
		}
		if drop {
			kept = append(kept, [2]int{from, end})
		}
	}
	if !drop || unknown == 0 {
		return nil
	}
	if w.out == nil {
		w.out = make([]byte, 0, len(w.src))
	}
	w.out = append(w.out, w.src[w.copied:start]...)
	w.out = binary.AppendUvarint(w.out, uint64(len(kept)))
	for _, k := range kept {
		w.out = append(w.out, w.src[k[0]:k[1]]...)
	}
	w.copied = w.at
	return nil
}

// length reads the length of a string, byte field or array, and returns -1 for null. Flexible versions encode the
// length as a varint. For other versions, the parameter bytes is the size of the length field: 2 or 4.
func (w *walker) length(bytes int) (int, error) {
	if w.flexible {
		n, err := w.uvarint()
		// kmsg converts some lengths to int32, so reject larger ones.
		if n > 1<<31-1 {
			return 0, errShort
		}
		return int(n) - 1, err
	}
	if len(w.src)-w.at < bytes {
		return 0, errShort
	}
	n := 0
	if bytes == 2 {
		n = int(int16(binary.BigEndian.Uint16(w.src[w.at:])))
	} else {
		n = int(int32(binary.BigEndian.Uint32(w.src[w.at:])))
	}
	w.at += bytes
	return max(n, -1), nil
}

func (w *walker) uvarint() (uint32, error) {
	if w.at < len(w.src) && w.src[w.at] < 0x80 {
		w.at++
		return uint32(w.src[w.at-1]), nil
	}
	var n uint32
	for i := range 5 {
		if w.at >= len(w.src) {
			return 0, errShort
		}
		c := w.src[w.at]
		w.at++
		if i == 4 && c > 0x0f {
			return 0, errShort
		}
		n |= uint32(c&0x7f) << (7 * i)
		if c < 0x80 {
			return n, nil
		}
	}
	return 0, errShort
}

func (w *walker) skip(n int) error {
	if n > len(w.src)-w.at {
		return errShort
	}
	w.at += n
	return nil
}

func (w *walker) charge(cost int) error {
	w.cost += cost
	if w.cost > w.limit {
		return errTooCostly
	}
	return nil
}
