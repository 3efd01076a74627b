package native

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"

	"golang.org/x/text/encoding/unicode"
)

// byteOrderMark is written by some editors at the start of a file.
const byteOrderMark = "\ufeff"

// inputBuffer is the size of the buffer for standard input.
const inputBuffer = 64 << 10

// lines calls do for each line of the input, which do may keep. CR ends lines only in input that has no LF, so that
// values can contain it.
func lines(in io.Reader, do func([]byte) error) error {
	r, err := asUTF8(bufio.NewReaderSize(in, inputBuffer))
	for first := true; err == nil; first = false {
		var read []byte
		read, err = r.ReadBytes('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			break // the line is incomplete, for example after Ctrl-C
		}
		if first && errors.Is(err, io.EOF) {
			read = bytes.ReplaceAll(read, []byte("\r"), []byte("\n"))
		}
		for line := range bytes.Lines(read) {
			if err := do(bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))); err != nil {
				return err
			}
		}
	}
	return unlessEnd(err)
}

// unlessEnd returns nil for the errors with which the input ends normally.
func unlessEnd(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// asUTF8 removes a byte-order mark, and decodes UTF-16 as Windows PowerShell writes it. Other input is unchanged.
func asUTF8(r *bufio.Reader) (*bufio.Reader, error) {
	// Check the first byte on its own, and wait for a second byte only if the first could start a byte-order mark.
	if first, err := r.Peek(1); err != nil || first[0] < byteOrderMark[0] {
		return r, err
	}
	// The error can be ignored, because reading the first line returns it again.
	if mark, _ := r.Peek(2); bytes.Equal(mark, []byte{0xff, 0xfe}) || bytes.Equal(mark, []byte{0xfe, 0xff}) {
		return bufio.NewReader(unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().Reader(r)), nil
	}
	if mark, _ := r.Peek(len(byteOrderMark)); string(mark) == byteOrderMark {
		_, _ = r.Discard(len(mark)) // the bytes are buffered
	}
	return r, nil
}
