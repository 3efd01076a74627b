package avro

import (
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

// These constants limit the number of values in a record. Nulls and empty records take no bytes, so the size of the
// data alone doesn't.
const (
	baseValues    = 1 << 20
	valuesPerByte = 256
)

// Validate returns an error unless data is a record in Avro's binary encoding. Unlike ToJSON, it accepts a record
// however long its JSON would be.
func (s *Schema) Validate(data []byte) error {
	if s.root.kind == kindBytes {
		return nil
	}
	v := validator{decoder: decoder{data: data}, valuesLeft: baseValues + valuesPerByte*int64(len(data))}
	if err := v.skip(s.root, 0); err != nil {
		return err
	}
	return v.checkEnd()
}

// validator reads a record with the decoder's methods for single values, and keeps none of its output.
type validator struct {
	decoder
	valuesLeft int64
}

func (v *validator) skip(n *node, depth int) error {
	if v.valuesLeft--; v.valuesLeft < 0 {
		return fmt.Errorf("the record has more values than %w", errOutputLimit)
	}
	switch n.kind {
	case kindNull, kindBoolean, kindInt, kindLong:
		v.out = v.out[:0]
		return v.decode(n, depth)
	case kindFloat, kindDouble:
		_, err := v.take(int64(n.bits() / 8))
		return err
	case kindString:
		_, err := v.text()
		return err
	case kindBytes:
		_, err := v.lengthPrefixed()
		return err
	case kindFixed:
		_, err := v.take(int64(n.size))
		return err
	case kindEnum:
		_, err := v.readIndex(n, len(n.symbols))
		return err
	}
	if depth >= jsontree.MaxDepth {
		return jsontree.ErrTooDeep
	}
	switch n.kind {
	case kindUnion:
		i, err := v.readIndex(n, len(n.branches))
		if err != nil {
			return err
		}
		return v.skip(n.branches[i], depth+1)
	case kindRecord:
		for _, f := range n.fields {
			if err := v.skip(f.typ, depth+1); err != nil {
				return prependPath(f.name, err)
			}
		}
		return nil
	}
	return v.eachElement(func(index int) error { return v.skipElement(n, index, depth+1) })
}

func (v *validator) text() ([]byte, error) {
	b, err := v.lengthPrefixed()
	if err == nil && !utf8.Valid(b) {
		return nil, errNotUTF8
	}
	return b, err
}

func (v *validator) skipElement(n *node, index, depth int) error {
	if n.kind == kindArray {
		if err := v.skip(n.element, depth); err != nil {
			return prependPath(strconv.Itoa(index), err)
		}
		return nil
	}
	key, err := v.text()
	if err != nil {
		return err
	}
	if err := v.skip(n.element, depth); err != nil {
		return prependPath(string(key), err)
	}
	return nil
}
