package console

import (
	"bytes"
	"strings"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/base/text"
	jsonrecord "github.com/kbroker/kbroker/internal/control/record"
)

// maxVerbatimDepth limits the recursion of isVerbatim.
const maxVerbatimDepth = 32

// isVerbatim reports whether a download can copy a key or value: it is a JSON object or array without white space, and
// has nothing that appendConverted would escape or an import would change. It reads the usual record once, where
// appendConverted needs several passes. It decides nothing, because it is false in every case of doubt.
func isVerbatim(raw []byte) bool {
	isDocument := len(raw) > 0 && (raw[0] == '{' || raw[0] == '[')
	return isDocument && verbatimValue(raw, 0, 0) == len(raw) && !bytes.Contains(raw, []byte(`"base64"`))
}

// notVerbatim is the result of the following functions, unless they return the end of the value that starts at at.
const notVerbatim = -1

func verbatimValue(b []byte, at, depth int) int {
	switch byteAt(b, at) {
	case '"':
		return verbatimString(b, at)
	case '{':
		return verbatimMembers(b, at, depth+1, '}')
	case '[':
		return verbatimMembers(b, at, depth+1, ']')
	case 't':
		return verbatimWord(b, at, "true")
	case 'f':
		return verbatimWord(b, at, "false")
	case 'n':
		return verbatimWord(b, at, "null")
	}
	return verbatimNumber(b, at)
}

// byteAt returns 0, which JSON never has, for notVerbatim and beyond the end.
func byteAt(b []byte, at int) byte {
	if uint(at) < uint(len(b)) {
		return b[at]
	}
	return 0
}

func verbatimMembers(b []byte, at, depth int, closing byte) int {
	if depth > maxVerbatimDepth {
		return notVerbatim
	}
	if byteAt(b, at+1) == closing {
		return at + 2
	}
	for {
		if closing == '}' {
			if byteAt(b, at+1) != '"' {
				return notVerbatim
			}
			if at = verbatimString(b, at+1); byteAt(b, at) != ':' {
				return notVerbatim
			}
		}
		switch at = verbatimValue(b, at+1, depth); byteAt(b, at) {
		case ',':
		case closing:
			return at + 1
		default:
			return notVerbatim
		}
	}
}

func verbatimWord(b []byte, at int, word string) int {
	if !bytes.HasPrefix(b[at:], []byte(word)) {
		return notVerbatim
	}
	return at + len(word)
}

// verbatimNumber stops before an exponent, which its caller then rejects.
func verbatimNumber(b []byte, start int) int {
	first := start
	if byteAt(b, first) == '-' {
		first++
	}
	end := digitsEnd(b, first)
	if end > first+1 && b[first] == '0' {
		return notVerbatim
	}
	if byteAt(b, end) == '.' {
		end = digitsEnd(b, end+1)
	}
	if end-start > jsonrecord.ExactDigits {
		return notVerbatim
	}
	return end
}

// digitsEnd requires at least one digit.
func digitsEnd(b []byte, start int) int {
	at := start
	for byteAt(b, at)-'0' <= 9 {
		at++
	}
	if at == start {
		return notVerbatim
	}
	return at
}

// isOrdinary is true for the bytes of a string that need no further look.
var isOrdinary = func() (table [256]bool) {
	for c := byte(' '); c <= '~'; c++ {
		table[c] = strings.IndexByte(`"\`+formulaStarts, c) < 0
	}
	return table
}()

func verbatimString(b []byte, start int) int {
	isPrintableASCII := true
	for at := start + 1; at < len(b); at++ {
		c := b[at]
		if isOrdinary[c] {
			continue
		}
		switch {
		case c == '"':
			if !isPrintableASCII && !text.IsPrintable(b[start:at]) {
				return notVerbatim
			}
			return at + 1
		case c == '\\':
			_, length, ok := jsontext.Escape(b[at:])
			if !ok {
				return notVerbatim
			}
			at += length - 1
		case c < ' ' || c > '~':
			isPrintableASCII = false
		case beginsCell(b[:at]): // c is one of formulaStarts
			return notVerbatim
		}
	}
	return notVerbatim
}
