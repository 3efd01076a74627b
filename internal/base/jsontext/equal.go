package jsontext

import (
	"bytes"
	"encoding/json"
	"slices"
	"sync"
)

// Equal reports whether two texts are valid JSON with the same content. White space, escapes and the order of fields
// don't matter, and only the last of repeated fields counts. sameNumber judges two numbers whose spelling differs.
func Equal(a, b []byte, sameNumber func(a, b json.Number) bool) bool {
	if !Valid(a) || !Valid(b) {
		return false
	}
	c := comparisons.Get().(*comparison)
	c.a.read(a)
	c.b.read(b)
	isEqual := c.sameValue(0, 0, sameNumber)

	if len(a)+len(b) <= maxPooledBytes {
		c.a.forget()
		c.b.forget()
		comparisons.Put(c)
	}
	return isEqual
}

// maxPooledBytes is the size of the largest texts whose outlines are reused.
const maxPooledBytes = 64 << 10

type comparison struct{ a, b outline }

var comparisons = sync.Pool{New: func() any { return new(comparison) }}

// outline locates the parts of valid JSON.
type outline struct {
	text []byte
	// nodes has the values and the names of fields, in the order of the text.
	nodes []node
	// fields is a stack of the fields of the objects that are being compared.
	fields []field
}

type node struct {
	// start and end are offsets in the text. For an object or an array, they cover only the opening bracket.
	start, end int
	// next is the index of the first node that isn't a part of this one.
	next int
}

type field struct {
	name  []byte
	value int // the index of its node
}

func (o *outline) read(text []byte) {
	o.text, o.nodes = text, o.nodes[:0]
	o.add(skipSeparators(text, 0))
}

// add adds the value that starts at an offset, and returns its end. Valid limits the depth of the recursion.
func (o *outline) add(at int) int {
	index := len(o.nodes)
	if !isOpening(o.text[at]) {
		end := scalarEnd(o.text, at)
		o.nodes = append(o.nodes, node{start: at, end: end, next: index + 1})
		return end
	}

	o.nodes = append(o.nodes, node{start: at, end: at + 1})
	at = skipSeparators(o.text, at+1)
	for !isClosing(o.text[at]) {
		at = skipSeparators(o.text, o.add(at))
	}
	o.nodes[index].next = len(o.nodes)
	return at + 1
}

// forget keeps the pool from holding on to the text.
func (o *outline) forget() {
	o.text = nil
	clear(o.fields[:cap(o.fields)])
}

func (o *outline) token(index int) []byte { return o.text[o.nodes[index].start:o.nodes[index].end] }

// pushFields adds the fields of an object to the stack, and returns them in the order of their names.
func (o *outline) pushFields(object int) []field {
	first := len(o.fields)
	for name := object + 1; name < o.nodes[object].next; name = o.nodes[name+1].next {
		o.fields = append(o.fields, field{name: contentOf(o.token(name)), value: name + 1})
	}

	fields := o.fields[first:]
	slices.SortFunc(fields, func(a, b field) int {
		if order := bytes.Compare(a.name, b.name); order != 0 {
			return order
		}
		return b.value - a.value // CompactFunc keeps the first
	})
	return slices.CompactFunc(fields, func(a, b field) bool { return bytes.Equal(a.name, b.name) })
}

// sameValue compares node i of a with node j of b.
func (c *comparison) sameValue(i, j int, sameNumber func(a, b json.Number) bool) bool {
	x, y := c.a.token(i), c.b.token(j)
	switch {
	case x[0] == '{' && y[0] == '{':
		return c.sameFields(i, j, sameNumber)
	case x[0] == '[' && y[0] == '[':
		return c.sameElements(i, j, sameNumber)
	case bytes.Equal(x, y):
		return true
	case x[0] == '"' && y[0] == '"':
		return bytes.Equal(contentOf(x), contentOf(y))
	}
	return IsNumber(x) && IsNumber(y) && sameNumber(json.Number(x), json.Number(y))
}

func (c *comparison) sameFields(i, j int, sameNumber func(a, b json.Number) bool) bool {
	heightA, heightB := len(c.a.fields), len(c.b.fields)
	isSame := slices.EqualFunc(c.a.pushFields(i), c.b.pushFields(j), func(x, y field) bool {
		return bytes.Equal(x.name, y.name) && c.sameValue(x.value, y.value, sameNumber)
	})
	c.a.fields, c.b.fields = c.a.fields[:heightA], c.b.fields[:heightB]
	return isSame
}

func (c *comparison) sameElements(i, j int, sameNumber func(a, b json.Number) bool) bool {
	endA, endB := c.a.nodes[i].next, c.b.nodes[j].next
	for i, j = i+1, j+1; i < endA && j < endB; i, j = c.a.nodes[i].next, c.b.nodes[j].next {
		if !c.sameValue(i, j, sameNumber) {
			return false
		}
	}
	return i == endA && j == endB
}

// IsNumber reports whether a valid JSON value, without white space before it, is a number.
func IsNumber(value []byte) bool { return value[0] == '-' || (value[0] >= '0' && value[0] <= '9') }
