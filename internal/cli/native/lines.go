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

// byteOrderMark is what some editors begin a file with.
const byteOrderMark = "\ufeff"

// lines calls do for each line of the input.
func lines(in io.Reader, do func(string) error) error {
	r, err := asUTF8(bufio.NewReader(in))
	for first := true; err == nil; first = false {
		var line string
		if line, err = r.ReadString('\n'); first {
			line = strings.TrimPrefix(line, byteOrderMark)
		}
		if line != "" && !errors.Is(err, context.Canceled) { // somebody pressed Ctrl-C, maybe within a line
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

// asUTF8 decodes input that begins with the mark of UTF-16, as files of Windows PowerShell do. Other bytes stay.
func asUTF8(r *bufio.Reader) (*bufio.Reader, error) {
	if first, err := r.Peek(1); err != nil || first[0] < 0xfe { // a second byte may be long in coming
		return r, err
	}
	// An error here comes again with the first line.
	if mark, _ := r.Peek(2); bytes.Equal(mark, []byte{0xff, 0xfe}) || bytes.Equal(mark, []byte{0xfe, 0xff}) {
		return bufio.NewReader(unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().Reader(r)), nil
	}
	return r, nil
}
