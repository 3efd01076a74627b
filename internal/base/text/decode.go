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
	"golang.org/x/text/transform"
)

// Decode decodes a text file saved on any operating system: UTF-8, or UTF-16 with a byte-order mark. Bytes without a
// mark are left unchanged; use CheckUTF8 to detect invalid ones.
func Decode(content []byte) (string, error) {
	decoded, err := DecodeBytes(content)
	return string(decoded), err
}

// DecodeBytes is like Decode. It doesn't copy content that has no byte-order mark.
func DecodeBytes(content []byte) ([]byte, error) {
	isUTF16 := bytes.HasPrefix(content, []byte{0xff, 0xfe}) || bytes.HasPrefix(content, []byte{0xfe, 0xff})
	if !isUTF16 && !bytes.Contains(content, []byte(bom)) && bytes.IndexByte(content, 0) < 0 {
		return content, nil
	}

	decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	// The decoder reports malformed UTF-16 only by inserting replacement characters.
	malformed := bytes.Contains(decoded, []byte(replacement)) && !bytes.Contains(content, []byte(replacement))
	if err != nil || malformed || bytes.IndexByte(decoded, 0) >= 0 {
		return nil, errNotText
	}
	// Concatenated files each have their own BOM.
	return bytes.ReplaceAll(decoded, []byte("\n"+bom), []byte("\n")), nil
}

const (
	bom         = "\ufeff" // the UTF-8 byte-order mark
	replacement = "\ufffd"
)

var errNotText = errors.New("not a text file. Save it as UTF-8")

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
