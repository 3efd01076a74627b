package jsontext

import (
	"bytes"
	"unicode/utf8"
)

// This file finds the ends of the parts of JSON that is known to be valid, which takes a fraction of the time of
// validating it again. For other text, the results are meaningless, but stay within the text.

// skipSeparators returns the offset of the next token that isn't a comma or a colon.
func skipSeparators(text []byte, at int) int {
	for at < len(text) && isSeparator(text[at]) {
		at++
	}
	return at
}

func isSeparator(c byte) bool { return c <= ' ' || c == ',' || c == ':' }
func isOpening(c byte) bool   { return c == '{' || c == '[' }
func isClosing(c byte) bool   { return c == '}' || c == ']' }

// valueEnd returns the offset after the value that starts at an offset.
func valueEnd(text []byte, at int) int {
	if !isOpening(text[at]) {
		return scalarEnd(text, at)
	}
	for depth := 0; at < len(text); at++ {
		switch text[at] {
		case '"':
			at = stringEnd(text, at) - 1
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth == 0 {
				return at + 1
			}
		}
	}
	return at
}

// scalarEnd is like valueEnd, for a value that isn't an object or an array.
func scalarEnd(text []byte, at int) int {
	if text[at] == '"' {
		return stringEnd(text, at)
	}
	at++
	for at < len(text) && !isSeparator(text[at]) && !isClosing(text[at]) {
		at++
	}
	return at
}

// stringEnd is like valueEnd, for a string.
func stringEnd(text []byte, at int) int {
	for at++; at < len(text); at++ {
		switch text[at] {
		case '"':
			return at + 1
		case '\\':
			at++
		}
	}
	return len(text)
}

// contentOf is like Unquote, but its result may share the memory of the string.
func contentOf(quoted []byte) []byte {
	if len(quoted) >= len(`""`) && bytes.IndexByte(quoted, '\\') < 0 && utf8.Valid(quoted) {
		return quoted[1 : len(quoted)-1]
	}
	content, _ := Unquote(quoted)
	return content
}
