package jsontree

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Form configures how a value is printed. The output never has white space.
type Form struct {
	// Sorted sorts the keys of each object.
	Sorted bool
	// Number rewrites a number's literal; nil leaves it as it is.
	Number func(literal string) string
}

// Print returns the text of v.
func (f Form) Print(v *Value) string { return string(f.Append(nil, v)) }

// Append appends the text of v.
func (f Form) Append(out []byte, v *Value) []byte {
	switch v.Kind {
	case String:
		return AppendString(out, v.Text)
	case Array:
		out = append(out, '[')
		for _, item := range v.Items {
			out = f.Append(Comma(out), item)
		}
		return append(out, ']')
	case Object:
		keys := v.Keys
		if f.Sorted {
			keys = slices.Sorted(slices.Values(keys))
		}
		out = append(out, '{')
		for _, key := range keys {
			out = f.Append(AppendKey(out, key), v.Get(key))
		}
		return append(out, '}')
	case Number:
		if f.Number != nil {
			return append(out, f.Number(v.Text)...)
		}
	}
	return append(out, v.Text...)
}

// Comma appends a comma, unless out ends with the start of an array or an object.
func Comma(out []byte) []byte {
	if last := out[len(out)-1]; last == '[' || last == '{' {
		return out
	}
	return append(out, ',')
}

// AppendKey appends the next key of the open object at the end of out, with its comma and colon.
func AppendKey(out []byte, key string) []byte { return append(AppendString(Comma(out), key), ':') }

// AppendString appends s in quotes, and escapes only what JSON requires, as Java's Jackson does.
func AppendString(out []byte, s string) []byte {
	out = append(out, '"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c >= ' ':
			out = append(out, c)
		default:
			out = AppendEscape(out, c)
		}
	}
	return append(out, '"')
}

// AppendEscape appends the JSON escape sequence for the character c.
func AppendEscape(out []byte, c byte) []byte {
	if i := strings.IndexByte("\b\t\n\f\r", c); i >= 0 {
		return append(out, '\\', "btnfr"[i])
	}
	const hex = "0123456789ABCDEF"
	return append(out, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
}

// JavaFloat returns a float of 32 or 64 bits as Java writes it into JSON: 1000.0, 1.0E7, and "NaN" in quotes.
func JavaFloat(f float64, bits int) string {
	switch abs := math.Abs(f); {
	case math.IsNaN(f):
		return `"NaN"`
	case math.IsInf(f, 1):
		return `"Infinity"`
	case math.IsInf(f, -1):
		return `"-Infinity"`
	case abs == 0 || (abs >= 1e-3 && abs < 1e7):
		return withPoint(strconv.FormatFloat(f, 'f', -1, bits))
	}
	digits, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, bits), "e")
	n, _ := strconv.Atoi(exponent)
	return withPoint(digits) + "E" + strconv.Itoa(n)
}

func withPoint(digits string) string {
	if strings.Contains(digits, ".") {
		return digits
	}
	return digits + ".0"
}

// maxExcerpt is how many bytes of a user's text an error message quotes.
const maxExcerpt = 200

// Excerpt shortens a text for an error message.
func Excerpt(s string) string {
	if len(s) <= maxExcerpt {
		return s
	}
	end := maxExcerpt
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + "..."
}

// Describe describes a value for an error message, in constant time.
func Describe(v *Value) string {
	switch v.Kind {
	case Array, Object:
		return "an " + v.Kind.String()
	case String:
		return strconv.Quote(Excerpt(v.Text))
	}
	return Excerpt(v.Text)
}

// Field names and defaults can make a record grow when it is converted to or from JSON. These limits keep a few bytes
// of input from expanding to gigabytes.
const (
	// baseOutputBytes is the output size allowed for any record.
	baseOutputBytes = 1 << 20
	// maxGrowth is the additional output allowed per input byte.
	maxGrowth = 256
	// maxOutputBytes is the absolute limit.
	maxOutputBytes = 256 << 20
)

// OutputLimit returns the maximum output size for a record of this size.
func OutputLimit(inputBytes int) int {
	return int(min(baseOutputBytes+maxGrowth*int64(inputBytes), maxOutputBytes))
}
