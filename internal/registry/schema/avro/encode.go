package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

// These constants limit the work of encoding a record. If a union's value doesn't name its branch, each branch is
// tried, which can take very long for nested unions.
const (
	baseEncodeSteps    = 1 << 20
	encodeStepsPerByte = 32
)

// FromJSON converts JSON to Avro's binary encoding. An omitted field gets its default. If it has no default but is
// nullable, it gets null.
//
// In the Readable style, a value that cannot be stored exactly is rejected. The Standard style behaves like Java's JSON
// decoder: it rounds floats, and interprets a string as the raw bytes of a decimal or UUID. Each style also accepts the
// other style's representation of unions and times.
func (s *Schema) FromJSON(text []byte, style Style) ([]byte, error) {
	v, err := jsontree.ParseExact(string(text))
	if err != nil {
		return nil, err
	}
	e := encoder{style: style, limit: jsontree.OutputLimit(len(text)),
		steps: baseEncodeSteps + encodeStepsPerByte*int64(len(text))}
	if s.root.kind == kindBytes {
		return e.binary(s.root, v)
	}
	e.out = make([]byte, 0, len(text)/2)
	err = e.value(s.root, v, 0)
	if e.fatal != nil {
		return nil, e.fatal
	}
	if err != nil {
		return nil, err
	}
	return e.out, nil
}

type encoder struct {
	out   []byte
	style Style
	// inDefault is set while a field's default value is encoded. In a default, a union's value is never wrapped in an
	// object that names its branch.
	inDefault bool
	limit     int
	// steps is the remaining work budget.
	steps int64
	// fatal is set once a limit is exceeded. No other branch is tried after that.
	fatal error
}

// typeMismatch is the error for a value that does not match its type. Most of these errors are discarded, so the text
// is built lazily.
type typeMismatch struct {
	typ   *node
	value *jsontree.Value
}

func (m typeMismatch) Error() string {
	wanted := m.typ.describe()
	switch n := m.typ; {
	case n.logical == logicalDecimal:
		wanted += fmt.Sprintf(" of %d digits, %d of them after the decimal point, written like 1234.5", n.precision, n.scale)
	case n.logical == logicalUUID:
		wanted += ", written like " + formatUUID(make([]byte, uuidBytes))
	case n.logical >= logicalDate:
		example, _ := n.logical.formatTime(0)
		wanted += fmt.Sprintf(", which takes a number or a string like %q", example)
	case n.kind == kindFixed:
		wanted += fmt.Sprintf(" of %d bytes", n.size)
	case n.kind == kindEnum:
		wanted += " " + jsontree.Excerpt(fmt.Sprint(n.symbols))
	}
	return fmt.Sprintf("%s does not match the type %s", jsontree.Describe(m.value), wanted)
}

// spend subtracts steps from the work budget, and returns an error once a limit is exceeded.
func (e *encoder) spend(steps, depth int) error {
	switch e.steps -= int64(steps); {
	case e.fatal != nil:
	case e.steps < 0:
		e.fatal = errors.New(`the record is too complex to encode; name the branch of each union value, as in ` +
			`{"string": "a"}, and give explicit values to fields that have large defaults`)
	case len(e.out) > e.limit:
		e.fatal = fmt.Errorf("after default values are filled in, the encoded record exceeds %d bytes, the limit for an "+
			"input of this size", e.limit)
	case depth > jsontree.MaxDepth:
		e.fatal = jsontree.ErrTooDeep
	}
	return e.fatal
}

func (e *encoder) value(n *node, v *jsontree.Value, depth int) error {
	if err := e.spend(1+len(v.Text)/8, depth); err != nil {
		return err
	}
	switch {
	case n.kind == kindUnion:
		return e.union(n, v, depth+1)
	case n.kind == kindFloat || n.kind == kindDouble:
		return e.float(n, v)
	case !n.acceptsJSONKind(v.Kind):
		return typeMismatch{n, v}
	}
	switch n.kind {
	case kindBoolean:
		e.out = append(e.out, 0)
		if v.IsTrue() {
			e.out[len(e.out)-1] = 1
		}
	case kindInt, kindLong:
		i, ok := integerOf(n, v)
		overflows := n.kind == kindInt && int64(int32(i)) != i
		if !ok || overflows {
			return typeMismatch{n, v}
		}
		e.out = binary.AppendVarint(e.out, i)
	case kindString:
		e.string(v.Text)
	case kindBytes, kindFixed:
		data, err := e.binary(n, v)
		if err != nil {
			return err
		}
		if n.kind == kindBytes {
			e.count(len(data))
		}
		e.out = append(e.out, data...)
	case kindEnum:
		i, ok := n.position[v.Text]
		if !ok {
			return typeMismatch{n, v}
		}
		e.count(i)
	case kindRecord:
		return e.record(n, v, depth+1)
	case kindArray, kindMap:
		return e.block(n, v, depth+1)
	}
	return nil
}

func (e *encoder) count(n int) { e.out = binary.AppendVarint(e.out, int64(n)) }

func (e *encoder) string(s string) {
	e.count(len(s))
	e.out = append(e.out, s...)
}

// longDigits is the number of digits of the largest long.
const longDigits = 19

func integerOf(n *node, v *jsontree.Value) (int64, bool) {
	if v.Kind == jsontree.String {
		return n.logical.parseTime(v.Text)
	}
	if i, err := strconv.ParseInt(v.Text, 10, 64); err == nil {
		return i, true
	}
	i, ok := jsontree.DecimalOf(v.Text).Scaled(0, longDigits) // 1.0 and 1e3 are integers too
	if !ok {
		return 0, false
	}
	return i.Int64(), i.IsInt64()
}

func (e *encoder) float(n *node, v *jsontree.Value) error {
	f, ok := specialFloat(v)
	if v.Kind == jsontree.Number {
		var err error
		f, err = strconv.ParseFloat(v.Text, n.bits())
		ok = err == nil
		if e.exact() {
			if err := jsontree.CheckFloat(v.Text, n.bits()); err != nil {
				return err
			}
		}
	}
	switch {
	case !ok:
		return typeMismatch{n, v}
	case n.kind == kindFloat:
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f)))
	case math.IsNaN(f):
		e.out = binary.LittleEndian.AppendUint64(e.out, 0x7FF8<<48) // the NaN that Java writes; Go's has an extra bit set
	default:
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
	}
	return nil
}

// binary returns the content of a value of type bytes or fixed.
func (e *encoder) binary(n *node, v *jsontree.Value) ([]byte, error) {
	if n.logical == logicalDecimal && (v.Kind == jsontree.Number || e.exact()) {
		if jsontree.IsNumber(v.Text) {
			if data, ok := n.parseDecimal(v.Text); ok {
				return data, nil
			}
		}
		return nil, typeMismatch{n, v}
	}
	if v.Kind != jsontree.String {
		return nil, typeMismatch{n, v}
	}
	if n.logical == logicalUUID {
		if data, ok := parseUUID(v.Text); ok {
			return data, nil
		}
		if e.exact() {
			return nil, typeMismatch{n, v}
		}
	}
	data := make([]byte, 0, len(v.Text))
	for _, r := range v.Text {
		if r > math.MaxUint8 {
			return nil, fmt.Errorf(`%q is not a byte: the characters of a bytes or fixed value must be from \u0000 to \u00FF`, r)
		}
		data = append(data, byte(r))
	}
	if n.kind == kindFixed && len(data) != n.size {
		return nil, typeMismatch{n, v}
	}
	return data, nil
}

// exact reports whether values must survive a round trip unchanged.
func (e *encoder) exact() bool { return e.style == Readable && !e.inDefault }

func (e *encoder) record(n *node, v *jsontree.Value, depth int) error {
	if err := e.spend(len(v.Keys), depth); err != nil {
		return err
	}
	for _, key := range v.Keys {
		if _, ok := n.position[key]; !ok && !e.inDefault {
			return fmt.Errorf("the record %s has no field %q", n.fullName, jsontree.Excerpt(key))
		}
	}
	for _, f := range n.fields {
		var err error
		null, nullable := f.typ.position["null"]
		switch given := v.Get(f.name); {
		case given != nil:
			err = e.value(f.typ, given, depth)
		case f.defaultValue != nil:
			outer := e.inDefault
			e.inDefault = true
			err = e.value(f.typ, f.defaultValue, depth)
			e.inDefault = outer
		case f.typ.kind == kindUnion && nullable:
			e.count(null)
			err = e.spend(1, depth)
		default:
			return fmt.Errorf("the field %q of the record %s is missing, and has no default", f.name, n.fullName)
		}
		if err != nil {
			return prependPath(f.name, err)
		}
	}
	return nil
}

// block writes an array or a map.
func (e *encoder) block(n *node, v *jsontree.Value, depth int) error {
	if len(v.Items) > 0 {
		e.count(len(v.Items))
	}
	for i, item := range v.Items {
		if n.kind == kindMap {
			e.string(v.Keys[i])
			e.steps -= int64(len(v.Keys[i]) / 8)
		}
		if err := e.value(n.element, item, depth); err != nil {
			if n.kind == kindMap {
				return prependPath(v.Keys[i], err)
			}
			return prependPath(strconv.Itoa(i), err)
		}
	}
	e.count(0)
	return nil
}

// union encodes a value with the branch that the value names, or else with the first branch that matches it.
func (e *encoder) union(n *node, v *jsontree.Value, depth int) error {
	start := len(e.out)
	try := func(i int, v *jsontree.Value) error {
		e.out = e.out[:start]
		e.count(i)
		return e.value(n.branches[i], v, depth)
	}
	// intendedErr is the error from the branch that the value was evidently meant for, if there is exactly one such
	// branch.
	var intendedErr error
	if len(v.Keys) == 1 && !e.inDefault {
		if i, ok := n.branchNamed(v.Keys[0], &e.steps); ok {
			if intendedErr = try(i, v.Items[0]); intendedErr == nil {
				return nil
			}
		}
	}

	if err := e.spend(len(n.branches)/8, depth); err != nil {
		return err
	}
	for i, branch := range n.branches {
		if !branch.acceptsJSONKind(v.Kind) {
			continue
		}
		if !e.inDefault && n.hasBetterBranch(branch, v) {
			continue
		}
		err := try(i, v)
		if err == nil || e.fatal != nil {
			return err
		}
		if intendedErr == nil && n.jsonKinds[v.Kind] == 1 {
			intendedErr = err
		}
	}

	if _, special := specialFloat(v); special {
		for _, label := range [...]string{"double", "float"} {
			if i, ok := n.position[label]; ok {
				return try(i, v)
			}
		}
	}
	if intendedErr != nil {
		return intendedErr
	}
	return typeMismatch{n, v}
}

// hasBetterBranch reports whether a value that fits this branch of the union n is meant for another one. Text is meant
// for a string branch, although plain bytes could hold its Latin-1 encoding.
func (n *node) hasBetterBranch(branch *node, v *jsontree.Value) bool {
	switch branch.kind {
	case kindFloat:
		return n.prefersDouble(v)
	case kindBytes, kindFixed:
		_, hasString := n.position["string"]
		return hasString && branch.logical == logicalNone
	}
	return false
}

// prefersDouble reports whether the union n has a double branch and v cannot be represented exactly as a float. If v
// were stored as a float, readers that promote it to a double would see different digits.
func (n *node) prefersDouble(v *jsontree.Value) bool {
	_, hasDouble := n.position["double"]
	f, err := strconv.ParseFloat(v.Text, 64)
	return hasDouble && (err != nil || float64(float32(f)) != f)
}

// branchNamed finds a union's branch by its full name (see label), or by its name without the namespace if only one
// branch has that name.
func (n *node) branchNamed(label string, steps *int64) (int, bool) {
	if i, ok := n.position[label]; ok {
		return i, true
	}
	*steps -= int64(len(n.branches) / 8)
	found, count := 0, 0
	for i, branch := range n.branches {
		// If a record branch has a field with this name, the object is more likely a value of that record than a wrapper that
		// names a branch.
		_, isField := branch.position[label]
		if branch.kind == kindMap || (branch.kind == kindRecord && isField) {
			return 0, false
		}
		if branch.kind.named() && branch.name.short == label {
			found, count = i, count+1
		}
	}
	return found, count == 1
}
