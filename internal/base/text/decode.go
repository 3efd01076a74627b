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

// Decode decodes a text file saved on any operating system: UTF-8 or UTF-16, with or without a byte-order mark. Invalid
// UTF-8 is left unchanged; use CheckUTF8 to detect it.
func Decode(content []byte) (string, error) {
	if order, ok := utf16Order(content); ok {
		decoded, err := unicode.UTF16(order, unicode.UseBOM).NewDecoder().Bytes(content)
		if err != nil || bytes.ContainsRune(decoded, utf8.RuneError) {
			return "", errNotText
		}
		content = decoded
	}
	if bytes.IndexByte(content, 0) >= 0 {
		return "", errNotText
	}
	s := strings.TrimPrefix(string(content), bom)
	return strings.ReplaceAll(s, "\n"+bom, "\n"), nil // concatenated files each have their own BOM
}

// bom is the UTF-8 byte-order mark.
const bom = "\ufeff"

var errNotText = errors.New("not a text file. Save it as UTF-8")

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

// CheckUTF8 returns an error that identifies the first line that isn't valid UTF-8. It doesn't try to guess the actual
// encoding, which can't be done reliably.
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
