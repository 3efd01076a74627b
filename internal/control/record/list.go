package record

import (
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// List holds records in about the memory that their bytes take. A slice of Input would add more than 200 bytes to each.
// It doesn't keep ExportedFrom, or fractions of a millisecond. The zero List is empty.
type List struct {
	packed []byte
	// starts holds the offset of each record in packed.
	starts []int
}

// Len returns the number of records.
func (l *List) Len() int { return len(l.starts) }

// Append adds a copy of a record.
func (l *List) Append(in Input) {
	l.starts = append(l.starts, len(l.packed))
	b := appendPart(l.packed, in.Key)
	b = appendPart(b, in.Value)

	b = kbin.AppendUvarint(b, uint32(len(in.Headers)))
	for _, h := range in.Headers {
		b = appendText(b, h.Key)
		b = kbin.AppendCompactNullableBytes(b, h.Value)
	}

	b = kbin.AppendBool(b, !in.Timestamp.IsZero())
	if !in.Timestamp.IsZero() {
		b = kbin.AppendVarlong(b, in.Timestamp.UnixMilli())
	}
	b = kbin.AppendBool(b, in.Partition != nil)
	if in.Partition != nil {
		b = kbin.AppendVarint(b, *in.Partition)
	}
	l.packed = kbin.AppendBool(b, in.IsExported)
}

func appendPart(b []byte, p Part) []byte {
	b = kbin.AppendCompactNullableBytes(b, p.Data)
	isPlain := !p.IsString && !p.IsDecoded() && p.Subject == "" && p.Message == ""
	b = kbin.AppendBool(b, isPlain)
	if isPlain {
		return b
	}
	b = kbin.AppendBool(b, p.IsString)
	b = kbin.AppendBool(b, p.lacksBytes)
	b = kbin.AppendInt8(b, int8(p.layout))
	b = kbin.AppendCompactNullableBytes(b, p.Decoded)
	b = kbin.AppendCompactNullableBytes(b, p.Partial)
	b = appendText(b, string(p.Origin.Type))
	b = appendText(b, p.Origin.Name)
	b = appendText(b, p.Subject)
	return appendText(b, p.Message)
}

// appendText appends a string of any length. kbin's functions for strings have the limit of Kafka's protocol.
func appendText(b []byte, s string) []byte { return kbin.AppendCompactBytes(b, []byte(s)) }

func readText(r *kbin.Reader) string { return string(r.CompactBytes()) }

// At returns a record. Its bytes belong to the List, and must not be changed.
func (l *List) At(index int) Input { return readInput(&kbin.Reader{Src: l.packed[l.starts[index]:]}) }

// All iterates over the records, as At returns them, with their indexes.
func (l *List) All() iter.Seq2[int, Input] {
	return func(yield func(int, Input) bool) {
		for i := range l.starts {
			if !yield(i, l.At(i)) {
				return
			}
		}
	}
}

func readInput(r *kbin.Reader) Input {
	in := Input{Key: readPart(r), Value: readPart(r)}
	for range r.Uvarint() {
		in.Headers = append(in.Headers, Header{Key: readText(r), Value: r.CompactNullableBytes()})
	}
	if hasTimestamp := r.Bool(); hasTimestamp {
		in.Timestamp = time.UnixMilli(r.Varlong()).UTC()
	}
	if hasPartition := r.Bool(); hasPartition {
		in.Partition = new(r.Varint())
	}
	in.IsExported = r.Bool()
	return in
}

func readPart(r *kbin.Reader) Part {
	data := r.CompactNullableBytes()
	if isPlain := r.Bool(); isPlain {
		return Part{Data: data}
	}
	return Part{
		Data:       data,
		IsString:   r.Bool(),
		lacksBytes: r.Bool(),
		layout:     layout(r.Int8()),
		Decoded:    r.CompactNullableBytes(),
		Partial:    r.CompactNullableBytes(),
		Origin:     Origin{Type: schema.Type(readText(r)), Name: readText(r)},
		Subject:    readText(r),
		Message:    readText(r),
	}
}
