package native

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	jsonrecord "github.com/kbroker/kbroker/internal/control/record"
)

// jsonValues calls do for each JSON value of the input. An array stands for its elements, and isn't held in memory.
func jsonValues(in io.Reader, do func(string) error) error {
	r, err := asUTF8(bufio.NewReader(in))
	d, count, inArray := json.NewDecoder(r), 0, false
	for err == nil {
		ends := !d.More()
		if startsArray := !inArray && nextCharacter(d) == '['; ends || startsArray {
			if _, err = d.Token(); err == nil {
				inArray = startsArray
			}
			continue
		}
		var value json.RawMessage
		if err = d.Decode(&value); err == nil {
			count++
			if err := do(string(value)); err != nil {
				return err
			}
		}
	}
	if inArray && errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if unlessEnd(err) != nil {
		return fmt.Errorf("record %d: invalid JSON: %w", count+1, err)
	}
	return nil
}

// nextCharacter returns the first character of the value that d.More has found.
func nextCharacter(d *json.Decoder) byte {
	for buffered, b := d.Buffered(), make([]byte, 1); ; {
		if _, err := buffered.Read(b); err != nil || b[0] > ' ' {
			return b[0]
		}
	}
}

// recordOfJSON returns r with the contents of a JSON record. It keeps r's key and partition if that record has none.
func recordOfJSON(document string, r kgo.Record, e *recordEncoder) (*kgo.Record, error) {
	if !utf8.ValidString(document) {
		return nil, errors.New("the input isn't UTF-8. Save it as UTF-8, or use valueBase64 for binary data")
	}
	if document[0] != '{' {
		return nil, fmt.Errorf(`%.40s is not a record, such as {"key":"k","value":"v"}`, document)
	}
	given, err := jsonrecord.Decode([]byte(document))
	if err != nil {
		return nil, fmt.Errorf("invalid JSON record: %w. If each line is only a value, omit --json", err)
	}
	if named := cmp.Or(given.Partition, given.ExportedFrom); named != nil && *named >= 0 {
		r.Partition = *named
	}
	key, keyErr := inputOf(given.Key, e.keySubject, "")
	value, valueErr := inputOf(given.Value, e.valueSubject, e.message)
	if key != nil {
		r.Key = key
	}
	r.Value, r.Timestamp = value, given.Timestamp
	for _, h := range given.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return &r, errors.Join(keyErr, valueErr)
}

// inputOf returns the bytes of a key or value or, if the flags select a subject, the JSON to encode.
func inputOf(p jsonrecord.Part, subject, message string) ([]byte, error) {
	switch {
	case p.Subject != "" && p.Subject != subject, p.Message != "" && p.Message != message:
		return nil, errors.New("the record selects a schema. Pass the same one with --schema, --key-schema and --message")
	case subject != "" && p.Decoded != nil:
		return p.Decoded, nil
	}
	return p.Data, nil
}
