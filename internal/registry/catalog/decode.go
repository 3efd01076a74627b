package catalog

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Most of a large schemas topic is escaped schema text, which encoding/json reads at less than half the speed of this
// code. SCHEMA values are therefore split into fields here, and only nested or unusual values are left to
// encoding/json.

var errNotObject = errors.New("the data is not a JSON object")

// decodeKey parses a record key. The second result is true if the key is known to be encoded exactly as kbroker would
// encode it.
func decodeKey(b []byte) (k key, ours bool, err error) {
	rest, begins := bytes.CutPrefix(b, []byte(`{"keytype":"SCHEMA","subject":"`))
	rest, ends := bytes.CutSuffix(rest, []byte(`,"magic":1}`))
	subject, digits, _ := bytes.Cut(rest, []byte(`","version":`))
	special := func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' || r == ':' }
	if n, err := strconv.ParseInt(string(digits), 10, 32); err == nil && begins && ends && digits[0] >= '1' &&
		!bytes.ContainsFunc(subject, special) {
		return versionKey(string(subject), int32(n)), true, nil
	}
	err = json.Unmarshal(b, &k)
	k.Subject, k.Magic = Qualify(DefaultContext, k.Subject), 0
	return k, false, err
}

// decodeSchema reads the value of a SCHEMA record. If the value has fields that schemaValue doesn't declare, at any
// depth, decodeSchema also returns a copy of the value without the schema's text.
func decodeSchema(b []byte) (v schemaValue, unknownFields []byte, err error) {
	known, textAt, textEnd := true, 0, 0
	err = eachField(b, func(name string, at, end int) (err error) {
		raw := b[at:end]
		nested := func(into any) error {
			strict := json.NewDecoder(bytes.NewReader(raw))
			strict.DisallowUnknownFields()
			known = strict.Decode(into) == nil && known
			return json.Unmarshal(raw, into)
		}
		switch name {
		case "subject": // ignored: the subject in the record key takes precedence
			_, err = unquote(raw)
		case "version":
			_, err = integer(raw)
		case "id":
			v.ID, err = integer(raw)
		case "schemaType":
			*(*string)(&v.Type), err = unquote(raw)
		case "schema":
			v.Text, err = unquote(raw)
			textAt, textEnd = at, end
		case "deleted":
			v.Deleted = string(raw) == "true"
			if string(raw) != "false" {
				err = json.Unmarshal(raw, new(bool))
			}
		case "references":
			err = nested(&v.References)
		case "metadata":
			err = nested(&v.Metadata)
		case "ruleSet":
			err = nested(&v.RuleSet)
		case "guid":
			if json.Unmarshal(raw, &v.guid) != nil {
				v.guid = GUID{} // ignore an invalid GUID; the right one is computed from the content
			}
			fallthrough
		default:
			known = false
			if !json.Valid(raw) {
				err = errNotObject
			}
		}
		return err
	})
	if !known && textEnd > 0 {
		unknownFields = bytes.Join([][]byte{b[:textAt], b[textEnd:]}, []byte("null"))
	}
	return v, unknownFields, err
}

// eachField calls fn with the name and the position of each field of a JSON object. fn must validate the value.
func eachField(b []byte, fn func(name string, at, end int) error) error {
	at := 0
	// next skips white space and then one of the bytes in wanted. It returns that byte, or 0 if a different one follows.
	next := func(wanted string) byte {
		for at < len(b) && isSpace(b[at]) {
			at++
		}
		if at == len(b) || strings.IndexByte(wanted, b[at]) < 0 {
			return 0
		}
		at++
		return b[at-1]
	}
	value := func() (start int) {
		next("")
		start, at = at, at+valueLength(b[at:])
		return start
	}
	if next("{") == 0 {
		return errNotObject
	}
	for last := next("}"); last != '}'; {
		start := value()
		name, err := unquote(b[start:at])
		if err != nil || b[start] != '"' || next(":") == 0 {
			return errNotObject
		}
		start = value()
		if err := fn(name, start, at); err != nil {
			return err
		}
		if last = next(",}"); last == 0 {
			return errNotObject
		}
	}
	next("")
	if at < len(b) {
		return errNotObject
	}
	return nil
}

func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\r' || c == '\t' }

// valueLength returns the length of the JSON value at the start of b, assuming that it is valid.
func valueLength(b []byte) int {
	depth := 0
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case c == '"':
			for i++; i < len(b) && b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
			if depth == 0 {
				return min(i+1, len(b))
			}
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c == ',' || c == '}' || c == ']' || isSpace(c)):
			return i
		case c == '}' || c == ']':
			depth--
		}
	}
	return len(b)
}

// unquote reads a JSON string, or null.
func unquote(raw []byte) (string, error) {
	slowPath := func() (string, error) {
		var s string
		err := json.Unmarshal(raw, &s)
		return s, err
	}
	if len(raw) < 2 || raw[0] != '"' || raw[len(raw)-1] != '"' || !utf8.Valid(raw) {
		return slowPath()
	}
	inner := raw[1 : len(raw)-1]
	var s strings.Builder
	s.Grow(len(inner) - bytes.Count(inner, []byte{'\\'}))
	plain := 0 // the index of the first byte that has not been copied yet
	for i := 0; i < len(inner); i++ {
		switch c := inner[i]; {
		case c < ' ' || c == '"' || (c == '\\' && i+1 == len(inner)):
			return slowPath()
		case c == '\\':
			s.Write(inner[plain:i])
			i++
			plain = i
			if inner[i] == 'n' {
				s.WriteByte('\n')
				plain++
			} else if inner[i] != '"' && inner[i] != '\\' {
				return slowPath()
			}
		}
	}
	s.Write(inner[plain:])
	return s.String(), nil
}

// integer reads a JSON number, or null.
func integer(raw []byte) (int32, error) {
	if n, err := strconv.ParseInt(string(raw), 10, 32); err == nil && raw[0] >= '1' {
		return int32(n), nil
	}
	var n int32
	err := json.Unmarshal(raw, &n)
	return n, err
}
