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
	// chunks holds the packed records. One buffer would leave several times its size as garbage while it grows.
	chunks [][]byte
	places []place
	// scratch is where a record is packed.
	scratch []byte
}

// place is where a record starts.
type place struct{ chunk, offset uint32 }

// maxChunkBytes limits a chunk of several records. The first chunks are smaller, because most lists are short.
const maxChunkBytes = 1 << 20

// Len returns the number of records.
func (l *List) Len() int { return len(l.places) }

// Append adds a copy of a record.
func (l *List) Append(in Input) {
	l.scratch = appendInput(l.scratch[:0], in)
	last := len(l.chunks) - 1
	if last < 0 || len(l.chunks[last])+len(l.scratch) > cap(l.chunks[last]) {
		usualBytes := min(len(l.scratch)*(len(l.places)+1), maxChunkBytes)
		l.chunks = append(l.chunks, make([]byte, 0, max(usualBytes, len(l.scratch))))
		last++
	}
	l.places = append(l.places, place{uint32(last), uint32(len(l.chunks[last]))})
	l.chunks[last] = append(l.chunks[last], l.scratch...)
}

func appendInput(b []byte, in Input) []byte {
	b = appendPart(b, in.Key)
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
	return kbin.AppendBool(b, in.IsExported)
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
func (l *List) At(index int) Input {
	at := l.places[index]
	return readInput(&kbin.Reader{Src: l.chunks[at.chunk][at.offset:]})
}

// All iterates over the records, as At returns them, with their indexes.
func (l *List) All() iter.Seq2[int, Input] {
	return func(yield func(int, Input) bool) {
		for i := range l.places {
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
