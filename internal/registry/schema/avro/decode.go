package avro

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

// Style selects the JSON representation of a record. In both styles, bytes are written as a string with one character
// per byte.
type Style uint8

const (
	// Readable writes times as text and decimals as numbers. A union's value is unwrapped unless that is ambiguous.
	Readable Style = iota
	// Standard is the JSON encoding in Avro's specification: logical types are ignored, and a union's value is wrapped
	// in an object that names its branch.
	Standard
)

var (
	errTruncated = errors.New("the data is truncated")
	errNotUTF8   = errors.New("a string in the Avro data is not valid UTF-8")
)

// undecodable is the placeholder for the first value that cannot be decoded. The rest of the record is then unreadable.
const undecodable = `"<undecodable>"`

// errOutputLimit is wrapped by the error for a record whose JSON would be too long.
var errOutputLimit = errors.New("the limit for an input of this size")

// ToJSON converts a record in Avro's binary encoding. As with Confluent's serializers, a record of the schema "bytes"
// has no length prefix. If only part of the record can be decoded, it returns that part and an error.
func (s *Schema) ToJSON(data []byte, style Style) ([]byte, error) {
	d := decoder{data: data, style: style, limit: jsontree.OutputLimit(len(data))}
	if s.root.kind == kindBytes {
		d.binary(s.root, data)
		return d.out, d.softErr
	}
	d.out = make([]byte, 0, 64+2*len(data))
	err := d.value(s.root, 0)
	switch {
	case errors.Is(err, errOutputLimit), errors.Is(err, jsontree.ErrTooDeep), err != nil && string(d.out) == undecodable:
		return nil, err
	case err == nil:
		err = d.checkEnd()
	}
	return d.out, cmp.Or(err, d.softErr)
}

// checkEnd returns an error if data follows the record.
func (d *decoder) checkEnd() error {
	if len(d.data) > 0 {
		return fmt.Errorf("%d trailing bytes after the end of the record", len(d.data))
	}
	return nil
}

// pathError is an error together with the path of the field in which it occurred.
type pathError struct {
	// path lists the names from innermost to outermost.
	path []string
	err  error
}

func (e *pathError) Unwrap() error { return e.err }

func (e *pathError) Error() string {
	var path []byte
	for _, name := range slices.Backward(e.path) {
		path = append(append(path, '/'), jsontree.Excerpt(name)...)
	}
	return fmt.Sprintf("at %s: %v", jsontree.Excerpt(string(path)), e.err)
}

// prependPath prepends a field name, key or index to an error's path.
func prependPath(name string, err error) error {
	var placed *pathError
	if !errors.As(err, &placed) {
		placed = &pathError{err: err}
	}
	placed.path = append(placed.path, name)
	return placed
}

// decoder converts a record to JSON. It writes at least one byte per value, so the output limit also bounds its running
// time.
type decoder struct {
	data, out []byte
	style     Style
	limit     int
	// softErr is the first error that did not stop decoding.
	softErr error
}

// value decodes one value. It appends valid JSON even if it fails: arrays and objects are closed, and other values are
// replaced by the placeholder "<undecodable>".
func (d *decoder) value(n *node, depth int) error {
	start := len(d.out)
	err := d.decode(n, depth)
	if err != nil && len(d.out) == start {
		d.out = append(d.out, undecodable...)
	}
	return err
}

func (d *decoder) decode(n *node, depth int) error {
	if len(d.out) > d.limit {
		return fmt.Errorf("the JSON output is longer than %d bytes, %w", d.limit, errOutputLimit)
	}
	switch n.kind {
	case kindNull:
		d.out = append(d.out, "null"...)
		return nil
	case kindBoolean:
		b, err := d.take(1)
		if err != nil {
			return err
		}
		if b[0] > 1 {
			return fmt.Errorf("the byte %d is not a boolean: it must be 0 or 1", b[0])
		}
		d.out = strconv.AppendBool(d.out, b[0] == 1)
		return nil
	case kindInt, kindLong:
		return d.integer(n)
	case kindFloat, kindDouble:
		return d.float(n.bits())
	case kindString:
		s, err := d.string()
		if err == nil {
			d.out = jsontree.AppendString(d.out, s)
		}
		return err
	case kindBytes, kindFixed:
		b, err := d.take(int64(n.size))
		if n.kind == kindBytes {
			b, err = d.lengthPrefixed()
		}
		if err == nil {
			d.binary(n, b)
		}
		return err
	case kindEnum:
		i, err := d.readIndex(n, len(n.symbols))
		if err == nil {
			d.out = jsontree.AppendString(d.out, n.symbols[i])
		}
		return err
	}
	if depth >= jsontree.MaxDepth {
		return jsontree.ErrTooDeep
	}
	switch n.kind {
	case kindUnion:
		return d.union(n, depth+1)
	case kindRecord:
		d.out = append(d.out, '{')
		for _, f := range n.fields {
			d.out = jsontree.AppendKey(d.out, f.name)
			valid := d.softErr == nil
			err := d.value(f.typ, depth+1)
			if valid && d.softErr != nil {
				d.softErr = prependPath(f.name, d.softErr)
			}
			if err != nil {
				d.out = append(d.out, '}')
				return prependPath(f.name, err)
			}
		}
		d.out = append(d.out, '}')
		return nil
	}
	return d.blocks(n, depth+1)
}

func (d *decoder) take(n int64) ([]byte, error) {
	if n < 0 {
		return nil, fmt.Errorf("%d is not a valid length for an Avro string or bytes value", n)
	}
	if n > int64(len(d.data)) {
		return nil, errTruncated
	}
	b := d.data[:n]
	d.data = d.data[n:]
	return b, nil
}

func (d *decoder) long() (int64, error) {
	n, size := binary.Varint(d.data)
	if size == 0 {
		return 0, errTruncated
	}
	if size < 0 {
		return 0, errors.New("a variable-length integer in the Avro data has more than 64 bits")
	}
	d.data = d.data[size:]
	return n, nil
}

// lengthPrefixed reads length-prefixed bytes.
func (d *decoder) lengthPrefixed() ([]byte, error) {
	n, err := d.long()
	if err != nil {
		return nil, err
	}
	return d.take(n)
}

func (d *decoder) string() (string, error) {
	b, err := d.lengthPrefixed()
	if err == nil && !utf8.Valid(b) {
		d.softErr = cmp.Or(d.softErr, errNotUTF8)
		return strings.ToValidUTF8(string(b), string(utf8.RuneError)), nil
	}
	return string(b), err
}

// readIndex reads the index of an enum symbol or a union branch.
func (d *decoder) readIndex(n *node, count int) (int, error) {
	i, err := d.long()
	if err == nil && (i < 0 || i >= int64(count)) {
		err = fmt.Errorf("the %s %s has no symbol or branch with index %d", n.kind, n.describe(), i)
	}
	return int(i), err
}

func (d *decoder) integer(n *node) error {
	i, err := d.long()
	if err != nil {
		return err
	}
	if n.kind == kindInt && int64(int32(i)) != i {
		return fmt.Errorf("%d is too large for an int, which has 32 bits in Avro", i)
	}
	if n.logical != logicalNone && d.style == Readable {
		if text, ok := n.logical.formatTime(i); ok {
			d.out = jsontree.AppendString(d.out, text)
			return nil
		}
	}
	d.out = strconv.AppendInt(d.out, i, 10)
	return nil
}

func (d *decoder) float(bits int) error {
	b, err := d.take(int64(bits / 8))
	if err != nil {
		return err
	}
	f := float64(math.Float32frombits(binary.LittleEndian.Uint32(b)))
	if bits == 64 {
		f = math.Float64frombits(binary.LittleEndian.Uint64(b))
	}
	abs := math.Abs(f)
	withoutExponent := abs == 0 || (abs >= 1e-6 && abs < 1e21)
	if d.style == Readable && withoutExponent {
		d.out = strconv.AppendFloat(d.out, f, 'f', -1, bits)
	} else {
		d.out = append(d.out, jsontree.JavaFloat(f, bits)...)
	}
	return nil
}

func (d *decoder) binary(n *node, data []byte) {
	if d.style == Readable && n.logical == logicalUUID {
		d.out = jsontree.AppendString(d.out, formatUUID(data))
		return
	}
	if d.style == Readable && n.logical == logicalDecimal {
		if literal, ok := n.formatDecimal(data); ok {
			d.out = append(d.out, literal...)
			if digits := len(strings.TrimLeft(strings.Replace(literal, ".", "", 1), "-0")); digits > n.precision {
				d.softErr = cmp.Or(d.softErr, fmt.Errorf("a decimal has more than the %d digits that its precision allows",
					n.precision))
			}
			return
		}
		d.softErr = cmp.Or(d.softErr, fmt.Errorf("a decimal of %d bytes cannot be formatted as a number, and is shown as "+
			"bytes", len(data)))
	}
	d.out = append(d.out, '"')
	for _, c := range data {
		switch {
		case c == '"' || c == '\\':
			d.out = append(d.out, '\\', c)
		case c < ' ' || (c > '~' && d.style == Readable):
			d.out = jsontree.AppendEscape(d.out, c)
		default:
			d.out = utf8.AppendRune(d.out, rune(c))
		}
	}
	d.out = append(d.out, '"')
}

func (d *decoder) union(n *node, depth int) error {
	i, err := d.readIndex(n, len(n.branches))
	if err != nil {
		return err
	}
	branch, start := n.branches[i], len(d.out)
	if branch.kind == kindNull {
		return d.value(branch, depth)
	}
	tagged := d.style == Standard || (branch.acceptsJSONKind(jsontree.Object) && n.jsonKinds[jsontree.Object] > 1)
	if tagged {
		d.out = jsontree.AppendKey(append(d.out, '{'), branch.label())
	}
	err = d.value(branch, depth)
	if err == nil && !tagged && n.isAmbiguous(branch, d.out[start:]) {
		d.out, tagged = slices.Insert(d.out, start, jsontree.AppendKey([]byte{'{'}, branch.label())...), true
	}
	if tagged {
		d.out = append(d.out, '}')
	}
	return err
}

// isAmbiguous reports whether the JSON value of one union branch could be mistaken for a value of another branch.
func (n *node) isAmbiguous(branch *node, value []byte) bool {
	switch value[0] {
	case '{':
		key, _, _ := bytes.Cut(bytes.TrimPrefix(value, []byte(`{"`)), []byte(`"`))
		_, namesBranch := n.position[string(key)]
		return namesBranch
	case '"':
		if branch.kind == kindFloat || branch.kind == kindDouble {
			return n.jsonKinds[jsontree.String] > 0 || n.jsonKinds[jsontree.Number] > 1
		}
		return n.jsonKinds[jsontree.String] > 1
	case '[', 't', 'f':
		return false
	}
	return n.jsonKinds[jsontree.Number] > 1
}

// blocks reads an array or a map.
func (d *decoder) blocks(n *node, depth int) error {
	brackets := "[]"
	if n.kind == kindMap {
		brackets = "{}"
	}
	d.out = append(d.out, brackets[0])
	defer func() { d.out = append(d.out, brackets[1]) }()
	return d.eachElement(func(index int) error { return d.element(n, index, depth) })
}

// eachElement reads the block headers of an array or a map, and calls read for each element.
func (d *decoder) eachElement(read func(index int) error) error {
	for index := 0; ; {
		count, err := d.long()
		if err == nil && count < 0 { // the block's size in bytes follows
			count = -max(count, -math.MaxInt64)
			_, err = d.long()
		}
		if err != nil || count == 0 {
			return err
		}
		for ; count > 0; count, index = count-1, index+1 {
			if err := read(index); err != nil {
				return err
			}
		}
	}
}

func (d *decoder) element(n *node, index, depth int) error {
	if n.kind == kindArray {
		d.out = jsontree.Comma(d.out)
		if err := d.value(n.element, depth); err != nil {
			return prependPath(strconv.Itoa(index), err)
		}
		return nil
	}
	key, err := d.string()
	if err != nil {
		return err
	}
	d.out = jsontree.AppendKey(d.out, key)
	if err := d.value(n.element, depth); err != nil {
		return prependPath(key, err)
	}
	return nil
}
