package batch

import "fmt"

// Batch is exactly one complete batch of magic 2, as the client sent it. Only Parse creates a Batch, so code that
// receives one can rely on that. Its header and records are unchecked until Validate is called.
type Batch struct {
	Header
	bytes []byte // the encoded batch, starting with the header
}

// Bytes returns the whole batch, as a subslice of the bytes passed to Parse.
func (b Batch) Bytes() []byte { return b.bytes }

// Parse returns the batch in records. It is an error if records doesn't contain exactly one batch (Kafka's
// ProduceRequest.validateRecords). If a second batch follows, Parse returns the first batch together with the error;
// for any other error it returns an empty Batch. A truncated second batch is ignored, as in Kafka. The error has the
// type *Error if Kafka would send its message to the client, and is a plain error otherwise.
func Parse(records []byte) (Batch, error) {
	b, rest, ok, err := Split(records)
	switch {
	case err != nil:
		return Batch{}, err
	case !ok:
		return Batch{}, fmt.Errorf("%w: no record batch", ErrInvalidRecord)
	case b[offMagic] != Magic:
		return Batch{}, fmt.Errorf("%w: unsupported record batch magic %d", ErrInvalidRecord, b[offMagic])
	}
	h, err := ParseHeader(b)
	if err != nil {
		return Batch{}, err
	}
	one := Batch{Header: h, bytes: b}
	if len(rest) == 0 {
		return one, nil
	}
	if _, _, more, err := Split(rest); err != nil {
		return one, fmt.Errorf("%w: invalid bytes after the record batch", ErrCorrupt)
	} else if more {
		return one, fmt.Errorf("%w: more than one record batch", ErrInvalidRecord)
	}
	return one, nil
}
