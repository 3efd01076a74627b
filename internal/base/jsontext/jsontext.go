// Package jsontext works on JSON as text, without decoding it: it lists the members of a value, compares values,
// removes comments, and normalizes escapes so that JSON can be searched. Many encoders escape characters unnecessarily:
// Python escapes all non-ASCII characters, Go escapes "<" and "&", and PHP escapes "/".
package jsontext

import (
	"bytes"
	"iter"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

const escapeLength = len(`\u0000`)

// Unescape replaces unnecessary JSON escapes with the characters that they represent. Necessary escapes are kept, so
// valid JSON keeps its meaning. If text has no backslash, it is returned without being copied.
func Unescape(text []byte) []byte { return replaceEscapes(text, UnnecessaryEscape) }

// UnescapeAll is like Unescape, but also replaces the necessary escapes. The result has the content of each string, and
// is no longer JSON.
func UnescapeAll(text []byte) []byte { return replaceEscapes(text, Escape) }

func replaceEscapes(text []byte, escape func([]byte) (r rune, length int, ok bool)) []byte {
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}
	out := make([]byte, 0, len(text))
	for {
		at := bytes.IndexByte(text, '\\')
		if at < 0 || at == len(text)-1 {
			return append(out, text...)
		}
		out, text = append(out, text[:at]...), text[at:]
		if r, length, ok := escape(text); ok {
			out, text = utf8.AppendRune(out, r), text[length:]
		} else {
			out, text = append(out, text[:2]...), text[2:]
		}
	}
}

// UnnecessaryEscape reports whether text starts with an escape that Unescape replaces, and returns the escape's
// character and length.
func UnnecessaryEscape(text []byte) (r rune, length int, ok bool) {
	r, length, ok = Escape(text)
	return r, length, ok && !NeedsEscape(r)
}

// NeedsEscape reports whether a JSON string can have a character only as an escape.
func NeedsEscape(r rune) bool { return r < ' ' || r == '"' || r == '\\' }

// EscapedRunes iterates over the characters that UnescapeAll would put in place of escapes.
func EscapedRunes(text []byte) iter.Seq[rune] {
	return func(yield func(rune) bool) {
		for rest := text; ; {
			at := bytes.IndexByte(rest, '\\')
			if at < 0 || at == len(rest)-1 {
				return
			}
			r, length, ok := Escape(rest[at:])
			if !ok {
				length = len(`\u`)
			} else if !yield(r) {
				return
			}
			rest = rest[at+length:]
		}
	}
}

// Escape is like UnnecessaryEscape, for the escapes that UnescapeAll replaces.
func Escape(text []byte) (r rune, length int, ok bool) {
	if len(text) >= 2 && text[0] == '\\' {
		if i := strings.IndexByte(`"\/bfnrt`, text[1]); i >= 0 {
			return rune("\"\\/\b\f\n\r\t"[i]), 2, true
		}
	}
	r, length = codeUnit(text), escapeLength
	if utf16.IsSurrogate(r) {
		r, length = utf16.DecodeRune(r, codeUnit(text[escapeLength:])), 2*escapeLength
	}
	return r, length, r >= 0 && r != unicode.ReplacementChar
}

// codeUnit returns the value of the \u escape that text starts with, or -1.
func codeUnit(text []byte) rune {
	if len(text) < escapeLength || text[0] != '\\' || text[1] != 'u' {
		return -1
	}
	unit, err := strconv.ParseUint(string(text[2:escapeLength]), 16, 16)
	if err != nil {
		return -1
	}
	return rune(unit)
}

// Contains reports whether text contains part, regardless of how either is escaped.
func Contains(text, part []byte) bool {
	return bytes.Contains(text, part) || bytes.Contains(Unescape(text), Unescape(part))
}
