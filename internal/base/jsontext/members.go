package jsontext

import (
	"bytes"
	"encoding/json"
	"iter"
)

// Member is a field of an object, or an element of an array.
type Member struct {
	// Name is empty in an array.
	Name string
	// Value shares the memory of the enclosing text, in which it starts at Offset.
	Value  []byte
	Offset int
}

// Members iterates over an object or array, which must be valid JSON. Unlike decoding into a map, it keeps the order
// and repeated names, and its memory use doesn't grow with the number of members.
func Members(text []byte) iter.Seq[Member] {
	return func(yield func(Member) bool) {
		d := json.NewDecoder(bytes.NewReader(text))
		opening, _ := d.Token() // the errors of d can be ignored, because the text is valid
		for d.More() {
			var m Member
			if opening == json.Delim('{') {
				name, _ := d.Token()
				m.Name, _ = name.(string)
			}
			var err error
			if m.Value, m.Offset, err = NextValue(d, text); err != nil || !yield(m) {
				return
			}
		}
	}
}

// NextValue returns the next value of d, which reads text, and the value's offset in text. It doesn't copy the value.
func NextValue(d *json.Decoder, text []byte) (value []byte, offset int, err error) {
	var length valueLength
	if err := d.Decode(&length); err != nil {
		return nil, 0, err
	}
	end := int(d.InputOffset())
	offset = end - int(length)
	return text[offset:end:end], offset, nil
}

// valueLength is a target for decoding that only measures the value.
type valueLength int

func (l *valueLength) UnmarshalJSON(value []byte) error {
	*l = valueLength(len(value))
	return nil
}
