package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestParse_PROD_03_accepts_exactly_one_batch_of_magic_2(t *testing.T) {
	good := kmsgBatch(t, plainHeader(now, now+2), None, timed())
	magic := func(m byte) []byte {
		b := bytes.Clone(good)
		b[offMagic] = m
		return b
	}
	length := func(n uint32) []byte {
		b := bytes.Clone(good)
		binary.BigEndian.PutUint32(b[offLength:], n)
		return b
	}
	for _, c := range []struct {
		name string
		b    []byte
		want error
		// first means that a good batch comes first; told means that Kafka sends the error message to the client.
		first, told bool
	}{
		{"one", good, nil, true, false},
		{"part of another one", append(bytes.Clone(good), good[:len(good)-1]...), nil, true, false},
		{"null", nil, ErrInvalidRecord, false, false},
		{"a few bytes", good[:11], ErrInvalidRecord, false, false},
		{"no magic", good[:16], ErrInvalidRecord, false, false},
		{"part of a batch", good[:len(good)-1], ErrInvalidRecord, false, false},
		{"magic 0", magic(0), ErrInvalidRecord, false, false},
		{"magic 1", magic(1), ErrInvalidRecord, false, false},
		{"magic 3", magic(3), ErrCorrupt, false, true},
		{"magic -1", magic(0xff), ErrCorrupt, false, true},
		{"length below any", length(13), ErrCorrupt, false, true},
		{"length below 0", length(math.MaxUint32), ErrCorrupt, false, true},
		{"length of an old magic", length(20)[:32], ErrShort, false, false},
		{"two", append(bytes.Clone(good), good...), ErrInvalidRecord, true, false},
		{"a corrupt second one", append(bytes.Clone(good), magic(9)...), ErrCorrupt, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			b, err := Parse(c.b)
			var e *Error
			expect.ErrorIs(t, "Parse", err, c.want)
			expect.Equal(t, fmt.Sprintf("the error (%T) has a message for the client", err), errors.As(err, &e), c.told)
			if c.first {
				expect.Equal(t, "bytes of the first batch", b.Bytes(), good)
				expect.Equal(t, "records in the first batch", b.NumRecords, 3)
			} else {
				expect.Equal(t, "bytes of the result", b.Bytes(), nil)
			}
		})
	}
}
