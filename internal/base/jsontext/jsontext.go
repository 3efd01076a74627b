// Package jsontext works on JSON as text, without decoding it: it lists the members of a value, removes comments, and
// normalizes escapes so that JSON can be searched. Many encoders escape characters unnecessarily: Python escapes all
// non-ASCII characters, Go escapes "<" and "&", and PHP escapes "/".
package jsontext

import (
	"bytes"
	"strconv"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

const escapeLength = len(`\u0000`)

// Unescape replaces unnecessary JSON escapes with the characters that they represent. Necessary escapes are kept, so
// valid JSON keeps its meaning. If text has no backslash, it is returned without being copied.
func Unescape(text []byte) []byte {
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
		if r, length, ok := UnnecessaryEscape(text); ok {
			out, text = utf8.AppendRune(out, r), text[length:]
		} else {
			out, text = append(out, text[:2]...), text[2:]
		}
	}
}

// UnnecessaryEscape reports whether text starts with an escape that Unescape replaces, and returns the escape's
// character and length.
func UnnecessaryEscape(text []byte) (r rune, length int, ok bool) {
	r, length = codeUnit(text), escapeLength
	switch {
	case bytes.HasPrefix(text, []byte(`\/`)):
		r, length = '/', 2
	case utf16.IsSurrogate(r):
		r, length = utf16.DecodeRune(r, codeUnit(text[escapeLength:])), 2*escapeLength
	}
	return r, length, r >= ' ' && r != '"' && r != '\\' && r != unicode.ReplacementChar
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
