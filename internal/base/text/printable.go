package text

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Printable makes untrusted text safe to show on one line of a web page or terminal. It replaces invalid UTF-8 and
// control characters with Go escape sequences, because a terminal could interpret them as commands. Other text is
// unchanged.
func Printable(s string) string {
	if isPrintableASCII(s) {
		return s
	}
	if utf8.ValidString(s) && strings.IndexFunc(s, isHidden) < 0 {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case isHidden(r):
			quoted := strconv.QuoteRuneToASCII(r)
			b.WriteString(quoted[1 : len(quoted)-1])
		default:
			b.WriteRune(r)
		}
		i += n
	}
	return b.String()
}

func isPrintableASCII(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// isHidden reports whether a character is invisible, or changes how others are displayed. Zero-width joiners are
// allowed, because words and emoji contain them.
func isHidden(r rune) bool {
	const nonJoiner, joiner = '\u200c', '\u200d'
	return !unicode.IsGraphic(r) && r != nonJoiner && r != joiner
}

// PrintableJSON replaces hidden characters (those that Printable would escape) with JSON escapes. This is needed
// because JSON encoders escape only some control characters.
func PrintableJSON(document []byte) []byte {
	needsEscape := func(r rune) bool { return r != '\n' && isHidden(r) } // keep the newlines between values
	if bytes.IndexFunc(document, needsEscape) < 0 {
		return document
	}
	var b []byte
	for _, r := range string(document) {
		if !needsEscape(r) {
			b = utf8.AppendRune(b, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			b = fmt.Appendf(b, `\u%04x`, unit)
		}
	}
	return b
}
