package message

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// isRecords lists the names of the bytes fields that hold record batches.
var isRecords = map[string]bool{"Records": true, "RecordBatches": true}

// maxShownRecordBytes limits the decompressed size of records that are shown.
const maxShownRecordBytes = 1 << 20

// maxShownHeaders is the number of headers shown per record.
const maxShownHeaders = 100

// summary describes the record batches in a field.
type summary struct {
	Bytes, Batches, Records int64
	// FirstOffset and LastOffset are the first and last offset in the complete batches. In a request, they start at 0.
	FirstOffset, LastOffset int64
}

// summaryMark is the prefix of a field that holds a summary instead of batches. A real batch can't start with these
// bytes, because they would be a negative base offset.
var summaryMark int64 = -0x73756d6d61727900

// summarize reads the headers of record batches. The last batch of a response may be truncated.
func summarize(records []byte) summary {
	var s summary
	if len(records) == 8+binary.Size(s) && int64(binary.BigEndian.Uint64(records)) == summaryMark {
		_, _ = binary.Decode(records[8:], binary.BigEndian, &s)
		return s
	}
	s.Bytes = int64(len(records))
	for {
		one, rest, ok, err := batch.Split(records)
		if !ok || err != nil {
			return s
		}
		h, err := batch.ParseHeader(one)
		if err != nil || h.Magic != batch.Magic {
			return s
		}
		if s.Batches == 0 {
			s.FirstOffset = h.BaseOffset
		}
		s.Batches++
		s.Records += int64(h.NumRecords)
		s.LastOffset = h.LastOffset()
		records = rest
	}
}

// OffsetRange returns the first and last offset of the complete batches in a records field, or in its summary. known is
// false if there are none, or only their size is known.
func OffsetRange(records []byte) (first, last int64, known bool) {
	s := summarize(records)
	return s.FirstOffset, s.LastOffset, s.Batches > 0
}

// Condense returns a copy of m in which record batches that are larger than keep bytes are replaced by a summary. If
// there are none, it returns m itself. If a response holds only a placeholder for its records (see wire.RecordBytes),
// the summary contains only their byte count. The copy shares memory with m, which is not modified.
func Condense(m Message, keep int) Message {
	switch m := m.(type) {
	case *kmsg.ProduceRequest:
		c := *m
		if condense(&c.Topics, keep, func(t *kmsg.ProduceRequestTopic) *[]kmsg.ProduceRequestTopicPartition {
			return &t.Partitions
		}, func(p *kmsg.ProduceRequestTopicPartition) *[]byte { return &p.Records }) {
			return &c
		}
	case *kmsg.FetchResponse:
		c := *m
		if condense(&c.Topics, keep, func(t *kmsg.FetchResponseTopic) *[]kmsg.FetchResponseTopicPartition {
			return &t.Partitions
		}, func(p *kmsg.FetchResponseTopicPartition) *[]byte { return &p.RecordBatches }) {
			return &c
		}
	case *kmsg.ShareFetchResponse:
		c := *m
		if condense(&c.Topics, keep, func(t *kmsg.ShareFetchResponseTopic) *[]kmsg.ShareFetchResponseTopicPartition {
			return &t.Partitions
		}, func(p *kmsg.ShareFetchResponseTopicPartition) *[]byte { return &p.Records }) {
			return &c
		}
	}
	return m
}

// condense replaces topics by a copy with summaries, if there is anything to summarize.
func condense[T, P any](topics *[]T, keep int, partitions func(*T) *[]P, records func(*P) *[]byte) (changed bool) {
	if !slices.ContainsFunc(*topics, func(t T) bool {
		return slices.ContainsFunc(*partitions(&t), func(p P) bool { return isLarge(*records(&p), keep) })
	}) {
		return false
	}
	*topics = slices.Clone(*topics)
	for i := range *topics {
		all := partitions(&(*topics)[i])
		*all = slices.Clone(*all)
		for j := range *all {
			if field := records(&(*all)[j]); isLarge(*field, keep) {
				*field = encodeSummary(*field)
			}
		}
	}
	return true
}

// isLarge reports whether records must be replaced by a summary, because they are too large or only their size is
// known.
func isLarge(records []byte, keep int) bool {
	return len(records) > keep || wire.RecordBytes(records) != int64(len(records))
}

func encodeSummary(records []byte) []byte {
	of := summary{Bytes: wire.RecordBytes(records)}
	if of.Bytes == int64(len(records)) {
		of = summarize(records)
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(summaryMark))
	b, _ = binary.Append(b, binary.BigEndian, of)
	return b
}

// records appends the contents of a record batch field.
func (w *writer) records(b []byte) {
	if b == nil {
		w.b = append(w.b, "null"...)
		return
	}
	s := summarize(b)
	w.b = fmt.Appendf(w.b, `{"bytes":%d`, s.Bytes)
	if s.Batches > 0 {
		w.b = fmt.Appendf(w.b, `,"batches":%d,"records":%d,"firstOffset":%d,"lastOffset":%d`, s.Batches, s.Records,
			s.FirstOffset, s.LastOffset)
		if w.Records > 0 && len(b) == int(s.Bytes) {
			w.b = append(w.b, `,"values":[`...)
			w.eachRecord(b)
			w.b = append(w.b, ']')
		}
	}
	w.b = append(w.b, '}')
}

var errRecordLimit = errors.New("record limit reached")

// eachRecord appends up to View.Records records. It stops at the first record that can't be read.
func (w *writer) eachRecord(batches []byte) {
	first := true
	for w.Records > 0 {
		one, rest, ok, err := batch.Split(batches)
		if !ok || err != nil {
			return
		}
		h, err := batch.ParseHeader(one)
		if err != nil || h.Magic != batch.Magic {
			return
		}
		err = batch.ScanRecords(one, maxShownRecordBytes, func(_ int, r batch.Record, headers batch.Headers) error {
			if w.Records == 0 {
				return errRecordLimit
			}
			w.Records--
			if !first {
				w.b = append(w.b, ',')
			}
			first = false
			w.record(h, r, headers)
			return nil
		})
		if err != nil {
			return
		}
		batches = rest
	}
}

func (w *writer) record(h batch.Header, r batch.Record, headers batch.Headers) {
	w.b = fmt.Appendf(w.b, `{"offset":%d,"timestamp":%d,"key":`, h.BaseOffset+int64(r.OffsetDelta), h.Timestamp(r))
	w.payload(r.Key)
	w.b = append(w.b, `,"value":`...)
	w.payload(r.Value)
	if headers.Len() > 0 {
		w.b = append(w.b, `,"headers":[`...)
		n := 0
		for key, value := range headers.All() {
			n++
			if n > 1 {
				w.b = append(w.b, ',')
			}
			if n > maxShownHeaders {
				w.text("...")
				break
			}
			w.b = append(w.b, `{"key":`...)
			w.payload(key)
			w.b = append(w.b, `,"value":`...)
			w.payload(value)
			w.b = append(w.b, '}')
		}
		w.b = append(w.b, ']')
	}
	w.b = append(w.b, '}')
}

func (w *writer) payload(b []byte) {
	if b == nil {
		w.b = append(w.b, "null"...)
		return
	}
	w.opaque(b)
}
