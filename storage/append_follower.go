package storage

import (
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/batch"
)

// AppendAsFollower appends whole batches and keeps their offsets and leader epochs. It is for batches that already have
// offsets, such as those that a follower has fetched from the leader. The first offset must not be below the log end
// offset; gaps are allowed. An incomplete batch at the end of records is ignored, as in Kafka. The slice isn't
// retained.
func (l *Log) AppendAsFollower(now int64, records []byte) (AppendInfo, error) {
	cfg := l.cfg.Load()
	info := AppendInfo{FirstOffset: -1, LastOffset: -1, LogAppendTimeMillis: -1}
	// Check all batches first, so that either all of them are written or none.
	var headers []batch.Header
	latest := noTimestamp
	rest := records
	for len(rest) > 0 {
		b, more, ok, err := batch.Split(rest)
		if err != nil {
			return AppendInfo{}, l.appendError(err)
		}
		if !ok {
			break
		}
		h, err := batch.ParseHeader(b)
		if err == nil {
			err = CheckStoredHeader(&h, int64(len(b)), b[:batch.HeaderSize])
		}
		if err == nil && !batch.ValidCRC(b) {
			err = errors.New("wrong checksum")
		}
		if err != nil {
			return AppendInfo{}, &AppendError{Err: ErrCorruptMessage, Message: fmt.Sprintf("invalid batch in append to %s: %v",
				l.name, err),
				LogStartOffset: -1}
		}
		if n := len(headers); n > 0 && h.BaseOffset <= headers[n-1].LastOffset() {
			return AppendInfo{}, &AppendError{Err: errUnexpectedOffset, LogStartOffset: -1,
				Message: fmt.Sprintf("Out of order offsets found in append to %s: %d after %d", l.name, h.BaseOffset,
					headers[n-1].LastOffset())}
		}
		headers = append(headers, h)
		latest = max(latest, h.MaxTimestamp)
		rest = more
	}
	if len(headers) == 0 {
		return info, nil
	}
	if span := headers[len(headers)-1].LastOffset() - headers[0].BaseOffset; span > MaxRelativeOffset {
		return AppendInfo{}, &AppendError{Err: ErrCorruptMessage, LogStartOffset: -1,
			Message: fmt.Sprintf("the batches in append to %s span %d offsets, more than a segment can hold", l.name, span)}
	}
	records = records[:len(records)-len(rest)]
	l.mu.Lock()
	info, err := l.appendReplicated(now, cfg, headers, latest, records)
	flush := err == nil && l.flushDue(cfg)
	l.mu.Unlock()
	if flush {
		err = l.Sync()
	}
	return info, err
}

// appendReplicated appends batches that AppendAsFollower has checked. The caller holds mu.
func (l *Log) appendReplicated(now int64, cfg *LogConfig, headers []batch.Header, latest int64,
	records []byte) (AppendInfo, error) {
	held.Check(&l.mu)
	first, last := headers[0].BaseOffset, headers[len(headers)-1].LastOffset()
	if err := l.writable(); err != nil {
		return AppendInfo{}, err
	}
	v := l.view.Load()
	if first < v.leo {
		return AppendInfo{}, &AppendError{Err: errUnexpectedOffset, LogStartOffset: -1,
			Message: fmt.Sprintf("Unexpected offset in append to %s: first offset %d is less than the next offset %d", l.name,
				first, v.leo)}
	}
	if err := l.prepareAppend(cfg, now, latest, first, last, len(records)); err != nil {
		return AppendInfo{}, err
	}
	if err := l.recordGaps(headers); err != nil {
		return AppendInfo{}, err
	}
	if err := l.write([][]byte{records}); err != nil {
		return AppendInfo{}, err
	}
	v = l.view.Load()
	pos := int64(0)
	for i := range headers {
		h := &headers[i]
		var m *marker
		if h.IsControl() && h.HasProducerID() {
			if parsed, ok := parseMarker(records[pos : pos+int64(h.Size())]); ok {
				m = &parsed
			}
		}
		l.applyBatch(now, h, m, v.size+pos, cfg.IndexIntervalBytes)
		pos += int64(h.Size())
	}
	l.publish(v, last+1, len(records))
	return AppendInfo{FirstOffset: first, LastOffset: last, LogAppendTimeMillis: -1, LogStartOffset: v.start,
		Bytes: len(records)}, nil
}
