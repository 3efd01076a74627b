package inspect

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/base/text"
)

// item is one line of output: a kind and named values, in order. In text output, it is the kind followed by name=value
// pairs. In JSON, it is an object.
type item struct {
	kind   string
	fields []field
}

// field is a named value: a string, bool, number, or something that marshals to JSON. width is its minimum column width
// in text output.
type field struct {
	name  string
	value any
	width int
}

func newItem(kind string) *item { return &item{kind: kind} }

// add appends a value. width is its minimum column width in text output.
func (it *item) add(name string, value any, width int) *item {
	it.fields = append(it.fields, field{name, value, width})
	return it
}

// with appends a value, unless it is nil, false or empty.
func (it *item) with(name string, value any) *item {
	switch v := value.(type) {
	case nil:
		return it
	case bool:
		if !v {
			return it
		}
	case string:
		if v == "" {
			return it
		}
	}
	return it.add(name, value, 0)
}

// jsonOnly is a value that text output omits.
type jsonOnly struct{ value any }

// textOnly is a value that JSON output omits.
type textOnly struct{ value any }

// printer writes items.
type printer struct {
	w    io.Writer
	json bool
	buf  bytes.Buffer
}

func (p *printer) print(it *item) error {
	p.buf.Reset()
	if p.json {
		p.jsonLine(it)
		_, err := p.w.Write(text.PrintableJSON(p.buf.Bytes()))
		return err
	}
	p.textLine(it)
	_, err := p.w.Write(p.buf.Bytes())
	return err
}

func (p *printer) jsonLine(it *item) {
	p.buf.WriteString(`{"kind":`)
	p.marshal(it.kind)
	for _, f := range it.fields {
		v := f.value
		if _, ok := v.(textOnly); ok {
			continue
		}
		if o, ok := v.(jsonOnly); ok {
			v = o.value
		}
		p.buf.WriteByte(',')
		p.marshal(f.name)
		p.buf.WriteByte(':')
		p.marshal(v)
	}
	p.buf.WriteString("}\n")
}

// marshal appends v to the buffer as JSON.
func (p *printer) marshal(v any) {
	switch v := v.(type) {
	case int64:
		p.buf.Write(strconv.AppendInt(p.buf.AvailableBuffer(), v, 10))
		return
	case int:
		p.buf.Write(strconv.AppendInt(p.buf.AvailableBuffer(), int64(v), 10))
		return
	case millis:
		p.buf.Write(strconv.AppendInt(p.buf.AvailableBuffer(), int64(v), 10))
		return
	}
	e := json.NewEncoder(&p.buf)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		fmt.Fprintf(&p.buf, "%q\n", "the value can't be encoded as JSON: "+err.Error())
	}
	p.buf.Truncate(p.buf.Len() - 1) // remove the encoder's trailing newline
}

// kindWidth is the width of the kind in text output.
const kindWidth = 8

func (p *printer) textLine(it *item) {
	fmt.Fprintf(&p.buf, "%-*s", kindWidth, it.kind)
	for _, f := range it.fields {
		v := f.value
		if _, ok := v.(jsonOnly); ok {
			continue
		}
		if o, ok := v.(textOnly); ok {
			v = o.value
		}
		p.buf.WriteByte(' ')
		start := p.buf.Len()
		if f.name != "" {
			p.buf.WriteString(f.name)
			p.buf.WriteByte('=')
		}
		switch v := v.(type) {
		case string:
			if f.name == "" || plain(v) {
				p.buf.WriteString(text.Printable(v))
			} else {
				p.buf.WriteString(strconv.Quote(v))
			}
		case quoted:
			p.buf.WriteString(strconv.Quote(string(v)))
		case millis:
			p.buf.WriteString(v.String())
		case bool, int, int16, int32, int64, uint32:
			fmt.Fprint(&p.buf, v)
		default:
			value := p.buf.Len()
			p.marshal(v)
			shown := text.Printable(string(p.buf.Bytes()[value:]))
			p.buf.Truncate(value)
			p.buf.WriteString(shown)
		}
		for p.buf.Len()-start < f.width {
			p.buf.WriteByte(' ')
		}
	}
	for p.buf.Len() > 0 && p.buf.Bytes()[p.buf.Len()-1] == ' ' {
		p.buf.Truncate(p.buf.Len() - 1)
	}
	p.buf.WriteByte('\n')
}

// plain reports whether text output can show a string without quotes.
func plain(s string) bool {
	if s == "" {
		return false
	}
	return !strings.ContainsAny(s, " \"") && text.Printable(s) == s
}

// quoted is a string that always has quotes in text output.
type quoted string

// millis is a timestamp in Unix milliseconds: a number in JSON, a readable time in text output.
type millis int64

func (m millis) String() string {
	if m == -1 {
		return "none"
	}
	const year10k = 253402300800000
	if m < 0 || m >= year10k {
		return strconv.FormatInt(int64(m), 10) + "ms"
	}
	return time.UnixMilli(int64(m)).UTC().Format("2006-01-02T15:04:05.000Z")
}

// addBytes appends a record's key, value or header value. UTF-8 is shown as text. Other data is shown in base64, and
// the field's name gets the suffix _base64. nil is shown as null. If b is longer than limit, only its first bytes and
// its length are shown.
func (it *item) addBytes(name string, b []byte, limit int) *item {
	if b == nil {
		return it.add(name, nil, 0)
	}
	v, suffix := showBytes(b, limit)
	it.add(name+suffix, v, 0)
	if len(b) > limit {
		it.add(name+"_bytes", len(b), 0)
	}
	return it
}

func showBytes(b []byte, limit int) (v any, suffix string) {
	shown := b[:min(len(b), max(limit, 0))]
	if len(shown) < len(b) { // don't truncate within a character
		for n := 1; n < utf8.UTFMax && n < len(shown); n++ {
			if utf8.RuneStart(shown[len(shown)-n]) {
				if !utf8.FullRune(shown[len(shown)-n:]) {
					shown = shown[:len(shown)-n]
				}
				break
			}
		}
	}
	if utf8.Valid(shown) {
		return quoted(shown), ""
	}
	return base64.StdEncoding.EncodeToString(shown), "_base64"
}
