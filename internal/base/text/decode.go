// Package text decodes text files, parses durations and times, and formats text for display, including text from
// untrusted sources.
package text

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

// Decode returns the text of a file that was saved by an editor or shell of any system: UTF-8 or UTF-16, with or
// without a byte-order mark. It leaves bytes that are neither unchanged; CheckUTF8 finds them.
func Decode(content []byte) (string, error) {
	if order, ok := utf16Order(content); ok {
		decoded, err := unicode.UTF16(order, unicode.UseBOM).NewDecoder().Bytes(content)
		if err != nil || bytes.ContainsRune(decoded, utf8.RuneError) {
			return "", errNoText
		}
		content = decoded
	}
	if bytes.IndexByte(content, 0) >= 0 {
		return "", errNoText
	}
	s := strings.TrimPrefix(string(content), mark)
	return strings.ReplaceAll(s, "\n"+mark, "\n"), nil // each of several joined files has a mark
}

// mark is the byte-order mark in UTF-8.
const mark = "\ufeff"

var errNoText = errors.New("not a text file. Save it as UTF-8")

// utf16Order detects UTF-16 by its byte-order mark, or by the zero bytes that make up half of an ASCII text.
func utf16Order(content []byte) (order unicode.Endianness, ok bool) {
	switch {
	case bytes.HasPrefix(content, []byte{0xff, 0xfe}):
		return unicode.LittleEndian, true
	case bytes.HasPrefix(content, []byte{0xfe, 0xff}):
		return unicode.BigEndian, true
	case len(content) < 2 || bytes.Count(content, []byte{0}) < len(content)/4:
		return order, false
	case content[0] != 0 && content[1] == 0:
		return unicode.LittleEndian, true
	case content[0] == 0 && content[1] != 0:
		return unicode.BigEndian, true
	}
	return order, false
}

// CheckUTF8 returns an error that names the first line that isn't valid UTF-8. There is no way to know which characters
// its bytes mean.
func CheckUTF8(s string) error {
	number := 0
	for line := range strings.Lines(s) {
		number++
		if !utf8.ValidString(line) {
			return fmt.Errorf("line %d: %.100q isn't valid UTF-8. Save the file as UTF-8", number, strings.TrimSpace(line))
		}
	}
	return nil
}
