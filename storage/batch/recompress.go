package batch

import (
	"fmt"
	"io"
)

// recompress validates the batch b, renumbers its offset deltas consecutively, and returns it compressed with the
// target codec. It streams the records from the old codec to the new one, and buffers at most max.message.bytes of
// output.
func recompress(b []byte, target Codec, c *checker) (Validated, error) {
	r := &c.rules
	limit := r.MaxMessageBytes
	if limit <= 0 {
		limit = DefaultMaxDecompressedBytes
	}
	out := sink{b: make([]byte, HeaderSize, min(len(b)+len(b)/8+HeaderSize, limit+HeaderSize)), max: limit}
	w := rewriter{w: &out, base: r.NowMillis}
	if target != None {
		comp, err := newCompressor(target, r.level(target), &out)
		if err != nil {
			return Validated{}, asError(err)
		}
		defer comp.release()
		w.w = comp
		w.close = comp.Close
	}
	err := c.checkStream(b[HeaderSize:], &w)
	if err == nil {
		err = c.result()
	}
	if err == nil && w.close != nil {
		err = w.close()
	}
	if err != nil {
		return Validated{}, asError(err)
	}
	if out.overflowed {
		return Validated{}, rejectBatch(ErrTooLarge,
			"the record batch in the append to %s exceeds the maximum configured size of %d after recompression with the "+
				"topic's codec (%v)",
			r.Partition, r.MaxMessageBytes, target)
	}

	h := c.h
	h.Length = int32(len(out.b) - Overhead)
	h.Attributes = h.Attributes&^(attrCodec|attrLogAppendTime) | int16(target)
	h.BaseTimestamp, h.MaxTimestamp = w.base, c.maxTimestamp
	if r.TimestampType == LogAppendTime {
		h.Attributes |= attrLogAppendTime
		h.MaxTimestamp = r.NowMillis
	}
	h.AppendTo(out.b[:0])
	h.CRC = checksum(out.b)
	h.AppendTo(out.b[:0])
	v := validated(out.b, h, h.MaxTimestamp)
	v.Recompressed = true
	return v, nil
}

func (r *Rules) level(c Codec) int {
	switch c {
	case Gzip:
		return r.GzipLevel
	case LZ4:
		return r.LZ4Level
	case Zstd:
		return r.ZstdLevel
	case None, Snappy, Producer:
	}
	return DefaultLevel
}

// rewriter re-encodes records: offset deltas start at 0, timestamp deltas are relative to the first record's timestamp,
// and the attributes are cleared. Key, value and headers are unchanged. As in Kafka, timestamp deltas are also written
// for a LogAppendTime topic, although consumers then use only the batch's max timestamp.
type rewriter struct {
	w     io.Writer
	close func() error
	base  int64
	next  int32
}

// begin writes the length, attributes and deltas of a record whose key, value and headers take size bytes. It returns
// the writer for those remaining fields.
func (w *rewriter) begin(st *recordStream, size int, timestamp int64) (io.Writer, error) {
	if w.next == 0 {
		w.base = timestamp
	}
	delta := timestamp - w.base
	total := 1 + sizeVarint64(delta) + sizeVarint32(w.next) + size
	if total > DefaultMaxDecompressedBytes {
		return nil, fmt.Errorf("%w: a record of %d bytes exceeds the decompression limit", ErrTooLarge, total)
	}
	p := appendVarint32(st.prefix[:0], int32(total))
	p = append(p, 0)
	p = appendVarint64(p, delta)
	p = appendVarint32(p, w.next)
	w.next++
	if err := write(w.w, p); err != nil {
		return nil, err
	}
	return w.w, nil
}
