package rpk

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// linesFormat is the default input format, and inputBuffer the size of the buffer for delimited input.
const linesFormat, inputBuffer = `%v\n`, 64 << 10

// textBlockBytes is the size of the allocations that short keys and values share. It is small, because each record that
// waits for an offline partition keeps its block in memory.
const textBlockBytes = 1 << 10

// recordReader returns a function that adds the next record of the input to its argument.
func recordReader(in io.Reader, format string) (func(*kgo.Record) error, error) {
	if strings.HasSuffix(format, `\n`) {
		in = &wholeLines{Reader: in}
	}
	records, err := kgo.NewRecordReader(in, format)
	if err != nil {
		return nil, err
	}
	if fields := delimitedFields(format); fields != nil {
		return (&delimitedReader{in: bufio.NewReaderSize(in, inputBuffer), fields: fields}).read, nil
	}
	return records.ReadRecordInto, nil
}

// delimitedField is a part of a format such as `%k\t`.
type delimitedField struct {
	verb      byte
	delimiter []byte
}

// delimitedFields returns nil unless a valid format has only plain topics, keys and values, each followed by text.
func delimitedFields(format string) (fields []delimitedField) {
	if !regexp.MustCompile(`^(%[tkv][^%{][^%]*)+$`).MatchString(format) {
		return nil
	}
	for field := range strings.SplitSeq(format[1:], "%") {
		text, err := kgo.NewRecordFormatter(field[1:]) // input and output formats have the same escapes
		if err != nil {
			return nil
		}
		fields = append(fields, delimitedField{verb: field[0], delimiter: text.AppendRecord(nil, &kgo.Record{})})
	}
	return fields
}

// delimitedReader reads such fields as a kgo.RecordReader does. That looks for a delimiter one byte at a time, which
// costs more than producing the record.
type delimitedReader struct {
	in     *bufio.Reader
	fields []delimitedField
	block  []byte // the unused part of a shared allocation
}

func (d *delimitedReader) read(r *kgo.Record) error {
	for i, f := range d.fields {
		text, err := d.readUntil(f.delimiter)
		if hasBegun := i > 0 || len(text) > 0; hasBegun && errors.Is(err, io.EOF) {
			return io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}

		if len(text) == 0 {
			text = nil
		}
		switch f.verb {
		case 't':
			r.Topic = string(text)
		case 'k':
			r.Key = text
		default:
			r.Value = text
		}
	}
	return nil
}

// readUntil returns a copy of the text before the next delimiter, or before an error.
func (d *delimitedReader) readUntil(delimiter []byte) (text []byte, err error) {
	for {
		part, err := d.in.ReadSlice(delimiter[len(delimiter)-1])
		if isShort := len(part) <= textBlockBytes/4; text == nil && isShort {
			text = d.reserve(len(part))
		}
		text = append(text, part...)
		if isComplete := err == nil && (len(delimiter) == 1 || bytes.HasSuffix(text, delimiter)); isComplete {
			return text[:len(text)-len(delimiter)], nil
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return text, err
		}
	}
}

// reserve returns an empty slice with a capacity of n bytes, which must fit in a block.
func (d *delimitedReader) reserve(n int) []byte {
	if n > len(d.block) {
		d.block = make([]byte, textBlockBytes)
	}
	room := d.block[:0:n]
	d.block = d.block[n:]
	return room
}

// wholeLines is a reader that appends a newline if the input doesn't end with one.
type wholeLines struct {
	io.Reader
	open bool // the last line is incomplete
}

func (w *wholeLines) Read(b []byte) (int, error) {
	n, err := w.Reader.Read(b)
	if n > 0 {
		w.open = b[n-1] != '\n'
	}
	if errors.Is(err, io.EOF) && w.open && n < len(b) {
		b[n], w.open = '\n', false
		return n + 1, nil
	}
	return n, err
}
