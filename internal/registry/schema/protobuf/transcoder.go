package protobuf

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

// transcoder writes a record's JSON directly from its bytes. The library builds a dynamic message first, which takes
// most of the time of an export or an import.
//
// It is only a shortcut for valid records as serializers write them, and its JSON is the library's, byte for byte. Its
// methods return false for everything else, such as an error, an unknown field, a group or an Any. The library then
// converts the whole record, so it alone decides what is wrong with one.
type transcoder struct {
	// inspection converts well-known types, and has the limit for the output.
	inspection
	layouts *layouts
	names   Names
	out     []byte
	// found is a stack with the bytes of each field, and then of each oneof, of the messages that are being written.
	found []byteRange
}

// byteRange is a range of a message's bytes. It is empty if the message lacks the field.
type byteRange struct{ start, end int }

// maxTranscodedDepth stays clear of maxDepth, toward which the library counts map entries too.
const maxTranscodedDepth = maxDepth / 4

func (t Message) transcode(data []byte, names Names) (_ []byte, ok bool) {
	var failure error
	defer recoverAsError(&failure) // ok is then false
	c := transcoder{inspection: inspection{types: t.types, limit: jsontree.OutputLimit(len(data))}, layouts: t.layouts,
		names: names, out: make([]byte, 0, 64+3*len(data)), found: make([]byteRange, 0, 16)}
	ok = c.appendMessage(t.descriptor, data, 0)
	return c.out, ok
}

func (c *transcoder) appendMessage(of protoreflect.MessageDescriptor, data []byte, depth int) bool {
	l := c.layouts.of(of)
	if l == nil || depth > maxTranscodedDepth || c.add(l.bytes) != nil {
		return false
	}
	if l.isWellKnown {
		text, err := c.toJSON(of, data, c.names)
		c.out = append(c.out, text...)
		return err == nil && len(c.unknownFields) == 0
	}

	height := len(c.found)
	c.found = append(c.found, make([]byteRange, len(l.fields)+l.oneofs)...)
	found := c.found[height:]
	if !l.locate(data, found) {
		return false
	}

	c.out = append(c.out, '{')
	for i := range l.fields {
		if !c.appendField(&l.fields[i], data[found[i].start:found[i].end], depth) {
			return false
		}
	}
	c.out = append(c.out, '}')
	c.found = c.found[:height]
	return true
}

// locate finds the bytes of each field. It fails if parts of a field would have to be merged or overwritten.
func (l *layout) locate(data []byte, found []byteRange) bool {
	for at := 0; at < len(data); {
		number, _, size := protowire.ConsumeField(data[at:])
		i, isDeclared := l.byNumber[number]
		if size < 0 || !isDeclared {
			return false
		}

		f, place := &l.fields[i], byteRange{start: at, end: at + size}
		switch continues := (f.isList || f.isMap) && found[i].end == at; {
		case found[i] == byteRange{}:
			found[i] = place
		case continues:
			found[i].end = place.end
		default:
			return false
		}
		if f.oneof >= 0 {
			chosen := &found[len(l.fields)+f.oneof]
			if *chosen != (byteRange{}) {
				return false
			}
			*chosen = place
		}
		at = place.end
	}
	return true
}

// appendField writes a field. data has its values, each with a tag, and locate has checked their sizes.
func (c *transcoder) appendField(f *fieldLayout, data []byte, depth int) bool {
	if len(data) == 0 && (f.absent == "" || f.isRequired) {
		return !f.isRequired
	}
	c.out = append(jsontree.Comma(c.out), f.keys[c.names]...)
	switch {
	case len(data) == 0:
		c.out = append(c.out, f.absent...)
		return true
	case f.isMap:
		return c.appendMap(f, data, depth)
	case f.isList:
		return c.appendList(f, data, depth)
	}
	_, wireType, size := protowire.ConsumeTag(data)
	_, ok := c.appendValue(f, wireType, data[size:], depth)
	return ok
}

func (c *transcoder) appendList(f *fieldLayout, data []byte, depth int) (ok bool) {
	c.out = append(c.out, '[')
	for ok = true; ok && len(data) > 0; {
		_, wireType, size := protowire.ConsumeTag(data)
		data = data[size:]
		if isPacked := wireType == protowire.BytesType && f.wireType() != wireType; !isPacked {
			c.out = jsontree.Comma(c.out)
			data, ok = c.appendValue(f, wireType, data, depth)
			continue
		}

		packed, size := protowire.ConsumeBytes(data)
		for data = data[size:]; ok && len(packed) > 0; {
			c.out = jsontree.Comma(c.out)
			packed, ok = c.appendValue(f, f.wireType(), packed, depth)
		}
	}
	c.out = append(c.out, ']')
	return ok
}

// mapEntry has the content of an entry's key, and the bytes of its value after the tag.
type mapEntry struct {
	key, value []byte
	wireType   protowire.Type
}

// appendMap writes a map whose keys are strings, in their order.
func (c *transcoder) appendMap(f *fieldLayout, data []byte, depth int) bool {
	l := c.layouts.of(f.message)
	if l == nil || len(l.fields) != 2 || l.byNumber[2] != 1 || l.fields[0].kind != protoreflect.StringKind {
		return false
	}
	var entries []mapEntry
	for len(data) > 0 {
		_, content, rest := cutBytesField(data)
		entry, ok := readMapEntry(content)
		if !ok {
			return false
		}
		entries, data = append(entries, entry), rest
	}
	slices.SortFunc(entries, func(a, b mapEntry) int { return bytes.Compare(a.key, b.key) })

	c.out = append(c.out, '{')
	for i, entry := range entries {
		if i > 0 && bytes.Equal(entry.key, entries[i-1].key) {
			return false
		}
		c.out = append(jsontext.AppendQuote(jsontree.Comma(c.out), entry.key), ':')
		if rest, ok := c.appendValue(&l.fields[1], entry.wireType, entry.value, depth); !ok || len(rest) > 0 {
			return false
		}
	}
	c.out = append(c.out, '}')
	return true
}

// readMapEntry fails unless the entry starts with its key, and continues with its value.
func readMapEntry(data []byte) (entry mapEntry, ok bool) {
	keyNumber, key, rest := cutBytesField(data)
	valueNumber, wireType, size := protowire.ConsumeTag(rest)
	if keyNumber != 1 || valueNumber != 2 || !utf8.Valid(key) {
		return entry, false
	}
	return mapEntry{key: key, value: rest[size:], wireType: wireType}, true
}

// cutBytesField returns zeros unless data starts with a length-delimited field.
func cutBytesField(data []byte) (number protowire.Number, content, rest []byte) {
	number, wireType, tagSize := protowire.ConsumeTag(data)
	if tagSize < 0 || wireType != protowire.BytesType {
		return 0, nil, nil
	}
	content, size := protowire.ConsumeBytes(data[tagSize:])
	if size < 0 {
		return 0, nil, nil
	}
	return number, content, data[tagSize+size:]
}

// appendValue writes the value at the start of data, and returns what follows it.
func (c *transcoder) appendValue(f *fieldLayout, wireType protowire.Type, data []byte, depth int) ([]byte, bool) {
	if wireType != f.wireType() {
		return nil, false
	}
	if wireType == protowire.BytesType {
		content, size := protowire.ConsumeBytes(data)
		if size < 0 {
			return nil, false
		}
		return data[size:], c.appendContent(f, content, depth)
	}

	bits, size := consumeNumber(wireType, data)
	if size < 0 {
		return nil, false
	}
	start, ok := len(c.out), false
	c.out, ok = f.appendNumber(c.out, bits)
	if f.enum != nil && c.add(len(c.out)-start) != nil {
		return nil, false
	}
	return data[size:], ok
}

// appendContent writes a length-delimited value.
func (c *transcoder) appendContent(f *fieldLayout, content []byte, depth int) bool {
	switch f.kind {
	case protoreflect.StringKind:
		c.out = jsontext.AppendQuote(c.out, content)
		return utf8.Valid(content)
	case protoreflect.BytesKind:
		c.out = append(base64.StdEncoding.AppendEncode(append(c.out, '"'), content), '"')
		return true
	}
	return c.appendMessage(f.message, content, depth+1)
}

// consumeNumber is like protowire.ConsumeVarint, for any wire type of a number.
func consumeNumber(wireType protowire.Type, data []byte) (bits uint64, size int) {
	switch wireType {
	case protowire.VarintType:
		return protowire.ConsumeVarint(data)
	case protowire.Fixed64Type:
		return protowire.ConsumeFixed64(data)
	case protowire.Fixed32Type:
		low, size := protowire.ConsumeFixed32(data)
		return uint64(low), size
	}
	return 0, -1
}

// wireType returns the wire type of one of the field's values.
func (f *fieldLayout) wireType() protowire.Type {
	switch f.kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}

// appendNumber writes a number, a boolean or an enum's value.
func (f *fieldLayout) appendNumber(out []byte, bits uint64) (_ []byte, ok bool) {
	switch f.kind {
	case protoreflect.BoolKind:
		return strconv.AppendBool(out, bits != 0), true
	case protoreflect.EnumKind:
		if named := f.enum.Values().ByNumber(protoreflect.EnumNumber(bits)); named != nil {
			return jsontext.AppendQuote(out, []byte(named.Name())), true
		}
		return strconv.AppendInt(out, int64(int32(bits)), 10), true
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		return strconv.AppendInt(out, int64(int32(bits)), 10), true
	case protoreflect.Sint32Kind:
		return strconv.AppendInt(out, protowire.DecodeZigZag(uint64(uint32(bits))), 10), true
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return strconv.AppendUint(out, uint64(uint32(bits)), 10), true
	case protoreflect.Int64Kind, protoreflect.Sfixed64Kind:
		return append(strconv.AppendInt(append(out, '"'), int64(bits), 10), '"'), true
	case protoreflect.Sint64Kind:
		return append(strconv.AppendInt(append(out, '"'), protowire.DecodeZigZag(bits), 10), '"'), true
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return append(strconv.AppendUint(append(out, '"'), bits, 10), '"'), true
	case protoreflect.FloatKind:
		return appendFloat(out, math.Float32frombits(uint32(bits)))
	case protoreflect.DoubleKind:
		return appendFloat(out, math.Float64frombits(bits))
	}
	return out, false
}

// appendFloat fails for NaN and the infinities. The library writes all other numbers as encoding/json does.
func appendFloat[F float32 | float64](out []byte, f F) (_ []byte, ok bool) {
	text, err := json.Marshal(f)
	return append(out, text...), err == nil
}
