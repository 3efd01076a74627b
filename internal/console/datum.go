package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"unicode/utf8"
)

// The formats in which bytes are displayed and entered.
const (
	asNull   = "null"
	asText   = "text"
	asJSON   = "json"
	asHex    = "hex"
	asBase64 = "base64"
	asSchema = "schema"
	// asBefore means that the original bytes are reused when the user produces an existing record again.
	asBefore = "before"
)

// datum is a key, value or header value, prepared for display.
type datum struct {
	// Form is the format of Text: "null", "text", "json", "hex", or "schema" for data that was decoded to JSON with a
	// schema.
	Form string `json:"form"`
	Text string `json:"text"`
	// Cut is set if Text is truncated.
	Cut   bool `json:"cut,omitempty"`
	Bytes int  `json:"bytes"`
	// Hex holds the first bytes in hex, for a record's detail view.
	Hex    string     `json:"hex,omitempty"`
	Schema *schemaRef `json:"schema,omitempty"`
	// Problem explains why data that looks like JSON or has a schema ID cannot be decoded.
	Problem string `json:"problem,omitempty"`
	// Note is set if the bytes appear to start with an unknown schema ID. This is not an error, because a binary number
	// can look like a magic byte followed by a schema ID.
	Note string `json:"note,omitempty"`
}

// schemaRef identifies the schema that decoded the bytes.
type schemaRef struct {
	ID   int    `json:"id"`
	Type string `json:"type"`
	Name string `json:"name,omitempty"`
}

// content holds the raw bytes of a key or value, together with their decoded form.
type content struct {
	raw []byte
	// decoded is the data as JSON, or nil if it was not decoded with a schema. schema, problem and note are as in datum.
	decoded []byte
	// partial is set if decoding failed partway, and holds the JSON that was decoded up to that point. It is displayed,
	// but never replaces the raw bytes in a download.
	partial       []byte
	schema        *schemaRef
	problem, note string
}

// readable returns the fully or partly decoded data, or nil if nothing could be decoded.
func (c content) readable() []byte {
	if c.decoded != nil {
		return c.decoded
	}
	return c.partial
}

// show converts the content to a datum with at most limit bytes of text.
func (c content) show(limit int) datum {
	d := datum{Bytes: len(c.raw), Schema: c.schema, Problem: c.problem, Note: c.note}
	text := c.raw
	switch {
	case c.raw == nil:
		d.Form = asNull
	case c.readable() != nil:
		d.Form, text = asSchema, c.readable()
	case !isText(c.raw):
		d.Form, d.Text, d.Cut = asHex, hex.EncodeToString(c.raw[:min(len(c.raw), limit/2)]), len(c.raw) > limit/2
		return d
	case !looksLikeJSON(c.raw):
		d.Form = asText
	case json.Valid(c.raw):
		d.Form = asJSON
	default:
		d.Form, d.Problem = asText, "Not valid JSON: "+jsonSyntaxError(c.raw)
	}
	d.Cut = len(text) > limit
	if d.Cut {
		for !utf8.RuneStart(text[limit]) && limit > 0 {
			limit--
		}
		text = text[:limit]
	}
	d.Text = string(text)
	return d
}

// isText reports whether b is UTF-8 without control characters other than line breaks and tabs.
func isText(b []byte) bool {
	for _, c := range b {
		isControl := c < ' ' || c == 0x7f
		if isControl && c != '\n' && c != '\r' && c != '\t' {
			return false
		}
	}
	return utf8.Valid(b)
}

// looksLikeJSON reports whether b starts like a JSON object or array. It returns false for text such as "[INFO] ready".
func looksLikeJSON(b []byte) bool {
	b = bytes.TrimSpace(bytes.TrimPrefix(b, []byte("\ufeff")))
	if len(b) < 2 || b[0] != '[' {
		return len(b) > 0 && b[0] == '{'
	}
	return b[len(b)-1] == ']' || b[1] == '{' || b[1] == '"'
}

func jsonSyntaxError(b []byte) string {
	if bytes.HasPrefix(b, []byte("\ufeff")) {
		return "it starts with a byte order mark"
	}
	if err := json.Unmarshal(b, new(json.RawMessage)); err != nil {
		return err.Error()
	}
	return ""
}
