package native

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"strings"

	"golang.org/x/text/encoding/unicode"
)

// byteOrderMark is written by some editors at the start of a file.
const byteOrderMark = "\ufeff"

// lines calls do for each line of the input.
func lines(in io.Reader, do func(string) error) error {
	r, err := asUTF8(bufio.NewReader(in))
	for first := true; err == nil; first = false {
		var line string
		line, err = r.ReadString('\n')
		if first {
			line = strings.TrimPrefix(line, byteOrderMark)
		}
		// Drop an incomplete line if reading was interrupted by Ctrl-C.
		if line != "" && !errors.Is(err, context.Canceled) {
			if err := do(strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r")); err != nil {
				return err
			}
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// asUTF8 decodes input with a UTF-16 byte-order mark, as Windows PowerShell writes it. Other input is unchanged.
func asUTF8(r *bufio.Reader) (*bufio.Reader, error) {
	// Check the first byte on its own, and wait for a second byte only if the first could start a byte-order mark.
	if first, err := r.Peek(1); err != nil || first[0] < 0xfe {
		return r, err
	}
	// The error can be ignored, because reading the first line returns it again.
	if mark, _ := r.Peek(2); bytes.Equal(mark, []byte{0xff, 0xfe}) || bytes.Equal(mark, []byte{0xfe, 0xff}) {
		return bufio.NewReader(unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().Reader(r)), nil
	}
	return r, nil
}
