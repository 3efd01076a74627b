package inspect

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// log dumps a .log file.
func (d *fileDump) log() error {
	scan := newLogScan(d.f, d.name.Base, d.size)
	if d.name.Kind == storage.FileLog && d.name.Leftover == "" {
		scan.allowsPadding = segmentFile{fs: d.fs, dir: path.Dir(d.path), base: d.name.Base}.allowsPadding
	}
	var batches, bad int64
	err := scan.run(d.ctx, func(b *scanned) error {
		if b.bad != nil {
			bad++
			return d.badBatch(b)
		}
		batches++
		if b.header.LastOffset() < d.o.FromOffset {
			return nil
		}
		if b.header.BaseOffset > d.o.ToOffset {
			return errPastEnd
		}
		return d.batch(b)
	})
	if err != nil || d.onlyRecords() {
		return err
	}
	it := newItem("end").add("file", jsonOnly{d.path}, 0).add("batches", batches, 0).add("bad", bad, 0).add("next_offset",
		scan.next, 0)
	return d.out.print(it)
}

// errPastEnd ends the dump of a file after the last offset to show.
var errPastEnd = errors.New("the dump has reached the last offset to show")

// badBatch reports a position that has no valid batch, and prints whatever can be read there.
func (d *fileDump) badBatch(b *scanned) error {
	if err := d.begin(); err != nil {
		return err
	}
	it := newItem("BAD").add("file", jsonOnly{d.path}, 0).add("pos", b.pos, 0).add("reason", b.bad.Error(), 0)
	it.add("skipped", b.resume-b.pos, 0).add("resumed", b.resume, 0).add("found_by", b.foundBy, 0)
	if err := d.out.print(it); err != nil || !b.hasHeader {
		return err
	}
	return d.batch(b)
}

// batch shows a batch and, if requested, its records.
func (d *fileDump) batch(b *scanned) error {
	if !d.onlyRecords() {
		if !d.o.Records {
			if err := d.count(); err != nil {
				return err
			}
		}
		if err := d.out.print(d.batchItem(b)); err != nil {
			return err
		}
	}
	if !d.o.Records && !d.onlyRecords() {
		return nil
	}
	whole, err := readBatch(d.f, b, d.o.MaxBatchBytes)
	if err != nil {
		return d.bad(b.pos, err.Error())
	}
	h := &b.header
	var failed error // the error that stopped the output: a write error or errLimit
	err = batch.ScanRecords(whole, d.o.MaxDecompressedBytes, func(_ int, r batch.Record, headers batch.Headers) error {
		failed = d.record(b, h, r, headers)
		return failed
	})
	if failed != nil {
		return failed
	}
	if err != nil && d.ctx.Err() == nil {
		return d.bad(b.pos, "records: "+err.Error())
	}
	return d.ctx.Err()
}

// producerText returns a producer as ID/epoch; empty if the batch has none.
func producerText(id int64, epoch int16) string {
	if id < 0 {
		return ""
	}
	return fmt.Sprintf("%d/%d", id, epoch)
}

func (d *fileDump) batchItem(b *scanned) *item {
	h := &b.header
	it := newItem("batch").add("file", jsonOnly{d.path}, 0).
		add("pos", b.pos, 14).add("size", b.size(), 11).
		add("base_offset", jsonOnly{h.BaseOffset}, 0).add("last_offset", jsonOnly{h.LastOffset()}, 0).
		add("offsets", textOnly{fmt.Sprintf("%d..%d", h.BaseOffset, h.LastOffset())}, 24).
		add("records", h.NumRecords, 12).add("epoch", h.LeaderEpoch, 8).add("codec", h.Codec().String(), 12).
		add("max_timestamp", jsonOnly{millis(h.MaxTimestamp)}, 0).add("time", textOnly{millis(h.MaxTimestamp)}, 0)
	if d.o.JSON {
		it.add("base_timestamp", millis(h.BaseTimestamp), 0).add("timestamp_type", h.TimestampType().String(), 0)
	} else if h.TimestampType() == batch.LogAppendTime {
		it.add("time_of", "broker", 0)
	}
	if h.ProducerID >= 0 || h.ProducerEpoch >= 0 || h.BaseSequence >= 0 {
		it.add("producer_id", jsonOnly{h.ProducerID}, 0).add("producer_epoch", jsonOnly{h.ProducerEpoch}, 0).
			add("producer", textOnly{producerText(h.ProducerID, h.ProducerEpoch)}, 0).
			add("base_sequence", jsonOnly{h.BaseSequence}, 0).add("last_sequence", jsonOnly{lastSequence(h)}, 0)
		if h.BaseSequence >= 0 {
			it.add("sequence", textOnly{fmt.Sprintf("%d..%d", h.BaseSequence, lastSequence(h))}, 0)
		}
	}
	var flags []string
	if h.IsTransactional() {
		flags = append(flags, "transactional")
	}
	if h.IsControl() {
		flags = append(flags, "control")
	}
	it.add("transactional", jsonOnly{h.IsTransactional()}, 0).add("control", jsonOnly{h.IsControl()}, 0)
	if len(flags) > 0 {
		it.add("flags", textOnly{strings.Join(flags, ",")}, 0)
	}
	if horizon, ok := h.DeleteHorizonMillis(); ok {
		it.add("delete_horizon", millis(horizon), 0)
	}
	const known = 0x7f
	if unknown := h.Attributes &^ known; unknown != 0 {
		it.add("unknown_attributes", fmt.Sprintf("%#x", uint16(unknown)), 0)
	}
	crc := "ok"
	if b.badCRC {
		crc = "BAD"
	}
	return it.add("crc", crc, 0)
}

// lastSequence returns the sequence number of a batch's last record. If the base sequence or the last offset delta is
// negative, it returns the base sequence.
func lastSequence(h *batch.Header) int32 {
	if h.BaseSequence < 0 || h.LastOffsetDelta < 0 {
		return h.BaseSequence
	}
	return h.LastSequence()
}

// record shows one record if it matches the options.
func (d *fileDump) record(b *scanned, h *batch.Header, r batch.Record, headers batch.Headers) error {
	offset := h.BaseOffset + int64(r.OffsetDelta)
	if offset < d.o.FromOffset || offset > d.o.ToOffset {
		return d.ctx.Err()
	}
	var dec *decoded
	if h.IsControl() {
		dec = decodeControl(r.Key, r.Value)
	} else {
		dec = decodeInternal(d.topic, r.Key, r.Value)
	}
	if d.o.Key != nil {
		switch {
		case h.IsControl():
			return nil
		case dec != nil && dec.names != nil:
			if !dec.matches(*d.o.Key) {
				return nil
			}
		case r.Key == nil || string(r.Key) != *d.o.Key:
			return nil
		}
	}
	if err := d.count(); err != nil {
		return err
	}
	if err := d.begin(); err != nil {
		return err
	}
	it := newItem("record").add("file", jsonOnly{d.path}, 0).add("offset", offset, 14).
		add("timestamp", jsonOnly{millis(h.Timestamp(r))}, 0).add("time", textOnly{millis(h.Timestamp(r))}, 0)
	if b.badCRC {
		it.add("crc", "BAD", 0)
	}
	switch {
	case dec != nil && h.IsControl():
		it.add("control", dec.object(), 0)
	case dec != nil:
		it.add("decoded", dec.object(), 0)
		if dec.err != nil {
			it.addBytes("key", r.Key, d.o.MaxValueBytes).addBytes("value", r.Value, d.o.MaxValueBytes)
		}
	default:
		it.addBytes("key", r.Key, d.o.MaxValueBytes).addBytes("value", r.Value, d.o.MaxValueBytes)
	}
	if headers.Len() > 0 {
		d.headers(it, headers)
	}
	return d.out.print(it)
}

func (d *fileDump) headers(it *item, headers batch.Headers) {
	var list []object
	for key, value := range headers.All() {
		if len(list) == maxHeadersShown {
			it.add("headers_left_out", headers.Len()-maxHeadersShown, 0)
			break
		}
		k, suffix := showBytes(key, d.o.MaxValueBytes)
		o := object{{"key" + suffix, k}}
		if value == nil {
			o = o.and("value", nil)
		} else {
			v, suffix := showBytes(value, d.o.MaxValueBytes)
			o = o.and("value"+suffix, v)
			if len(value) > d.o.MaxValueBytes {
				o = o.and("value_bytes", len(value))
			}
		}
		list = append(list, o)
	}
	it.add("headers", list, 0)
}
