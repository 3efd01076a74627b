package inspect

import (
	"fmt"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// entries calls fn for each entry of an index file, and prints a problem if the last entry is incomplete.
func (d *fileDump) entries(size int, fn func(i int64, b []byte) error) error {
	r := newEntryReader(d.f, d.size, size)
	i := int64(0)
	for b := r.next(); b != nil; b = r.next() {
		if err := d.ctx.Err(); err != nil {
			return err
		}
		if err := fn(i, b); err != nil {
			return err
		}
		i++
	}
	if r.err != nil {
		return d.bad(r.pos, r.err.Error())
	}
	if rest := d.size % int64(size); rest != 0 {
		return d.bad(d.size-rest, fmt.Sprintf("the index ends with an incomplete entry of %d bytes", rest))
	}
	return nil
}

// inRange reports whether an offset is in the range to show.
func (d *fileDump) inRange(offset int64) bool {
	return offset >= d.o.FromOffset && offset <= d.o.ToOffset
}

// show prints an entry if it is in the offset range and Limit hasn't been reached. If problem isn't empty, show prints
// it too.
func (d *fileDump) show(it *item, offset, pos int64, problem string) error {
	if d.inRange(offset) {
		if err := d.countEntry(); err != nil {
			return err
		}
		if err := d.out.print(it); err != nil {
			return err
		}
	}
	if problem != "" {
		return d.bad(pos, problem)
	}
	return nil
}

func (d *fileDump) offsetIndex() error {
	last := storage.OffsetIndexEntry{RelativeOffset: -1, Position: -1}
	return d.entries(storage.OffsetIndexEntrySize, func(i int64, b []byte) error {
		e := storage.DecodeOffsetIndexEntry(b)
		offset := d.name.Base + int64(e.RelativeOffset)
		problem := ""
		if e.RelativeOffset <= last.RelativeOffset || e.Position <= last.Position {
			problem = fmt.Sprintf("index entry %d is out of order", i)
		}
		last = e
		it := newItem("entry").add("file", jsonOnly{d.path}, 0).add("offset", offset, 20).add("position", e.Position, 0)
		return d.show(it, offset, i*storage.OffsetIndexEntrySize, problem)
	})
}

func (d *fileDump) timeIndex() error {
	last := storage.TimeIndexEntry{TimestampMillis: -1, RelativeOffset: -1}
	return d.entries(storage.TimeIndexEntrySize, func(i int64, b []byte) error {
		e := storage.DecodeTimeIndexEntry(b)
		offset := d.name.Base + int64(e.RelativeOffset)
		problem := ""
		if e.TimestampMillis <= last.TimestampMillis || e.RelativeOffset <= last.RelativeOffset {
			problem = fmt.Sprintf("index entry %d is out of order", i)
		}
		last = e
		it := newItem("entry").add("file", jsonOnly{d.path}, 0).add("timestamp", jsonOnly{e.TimestampMillis}, 0).
			add("time", textOnly{millis(e.TimestampMillis)}, 0).add("offset", offset, 0)
		return d.show(it, offset, i*storage.TimeIndexEntrySize, problem)
	})
}

func (d *fileDump) txnIndex() error {
	last := int64(-1)
	return d.entries(storage.TxnIndexEntrySize, func(i int64, b []byte) error {
		t, version := storage.DecodeTxnIndexEntry(b)
		problem := ""
		switch {
		case version != 0:
			problem = fmt.Sprintf("transaction index entry %d has unsupported version %d", i, version)
		case t.LastOffset <= last || t.FirstOffset > t.LastOffset:
			problem = fmt.Sprintf("index entry %d is out of order", i)
		}
		last = t.LastOffset
		it := newItem("aborted").add("file", jsonOnly{d.path}, 0).add("producer_id", t.ProducerID, 18).add("first_offset",
			t.FirstOffset, 24).
			add("last_offset", t.LastOffset, 24).add("last_stable_offset", t.LastStableOffset, 0)
		return d.show(it, t.LastOffset, i*storage.TxnIndexEntrySize, problem)
	})
}

func (d *fileDump) snapshot() error {
	var failed error
	err := storage.ReadProducerSnapshot(d.f, func(e storage.ProducerSnapshotEntry) error {
		it := newItem("producer").add("file", jsonOnly{d.path}, 0).add("producer_id", e.ProducerID, 18).add("producer_epoch",
			e.ProducerEpoch, 0).
			add("last_sequence", e.LastSequence, 0).add("last_offset", e.LastOffset, 0).add("offset_delta", e.OffsetDelta, 0).
			add("timestamp", jsonOnly{e.TimestampMillis}, 0).add("time", textOnly{millis(e.TimestampMillis)}, 0).
			add("coordinator_epoch", e.CoordinatorEpoch, 0)
		if e.TxnFirstOffset >= 0 {
			it.add("transaction_since", e.TxnFirstOffset, 0)
		}
		if failed = d.countEntry(); failed == nil {
			failed = d.out.print(it)
		}
		if failed == nil {
			failed = d.ctx.Err()
		}
		return failed
	})
	if failed != nil {
		return failed
	}
	if err != nil {
		return d.bad(-1, err.Error())
	}
	return nil
}

// dumpSmallFile dumps files that are small enough to be read into memory.
func (d *fileDump) dumpSmallFile() error {
	b, err := readSmall(d.fs, d.path, maxSmallFile)
	if err != nil {
		return d.bad(-1, err.Error())
	}
	print := func(it *item) error {
		if err := d.countEntry(); err != nil {
			return err
		}
		return d.out.print(it)
	}
	switch d.name.Kind {
	case storage.FileLeaderEpochs:
		epochs, err := storage.ParseLeaderEpochs(b)
		if err != nil {
			return d.bad(-1, err.Error())
		}
		for _, e := range epochs {
			if err := print(newItem("epoch").add("file", jsonOnly{d.path}, 0).add("epoch", e.Epoch, 12).add("start_offset",
				e.StartOffset, 0)); err != nil {
				return err
			}
		}
	case dirs.FileOffsetCheckpoint:
		offsets, err := dirs.ParseOffsetCheckpoint(b)
		if err != nil {
			return d.bad(-1, err.Error())
		}
		sorted := slices.SortedFunc(maps.Keys(offsets), storage.TopicPartition.Compare)
		for _, tp := range sorted {
			if err := print(newItem("offset").add("file", jsonOnly{d.path}, 0).add("partition", tp.String(), 40).add("offset",
				offsets[tp], 0)); err != nil {
				return err
			}
		}
	case storage.FilePartitionMetadata:
		id, err := storage.ParsePartitionMetadata(b)
		if err != nil {
			return d.bad(-1, err.Error())
		}
		return print(newItem("topic").add("file", jsonOnly{d.path}, 0).add("topic_id", storage.FormatID(id), 0))
	case dirs.FileMeta:
		m, err := dirs.ParseIdentity(b)
		if err != nil {
			return d.bad(-1, err.Error())
		}
		it := newItem("meta").add("file", jsonOnly{d.path}, 0).with("cluster_id", m.ClusterID)
		if m.NodeID >= 0 {
			it.add("node_id", m.NodeID, 0)
		}
		if m.DirectoryID != (storage.DirectoryID{}) {
			it.add("directory_id", storage.FormatID(m.DirectoryID), 0)
		}
		return print(it)
	}
	return nil
}

// metadataCheckpoint dumps a snapshot of the metadata.
func (d *fileDump) metadataCheckpoint(index uint64) error {
	b, err := readSmall(d.fs, d.path, maxSmallFile)
	if err != nil {
		return d.bad(-1, err.Error())
	}
	voters, img, err := decodeMetadataCheckpoint(b)
	if err != nil {
		return d.bad(-1, err.Error())
	}
	if img.Index != index {
		if err := d.bad(-1, fmt.Sprintf("the metadata snapshot ends at entry %d, but its file name has a different number",
			img.Index)); err != nil {
			return err
		}
	}
	if err := d.out.print(newItem("voters").add("file", jsonOnly{d.path}, 0).add("voters", voters, 0)); err != nil {
		return err
	}
	for _, r := range img.Records() {
		if err := d.countEntry(); err != nil {
			return err
		}
		if err := d.out.print(newItem("metadata").add("file", jsonOnly{d.path}, 0).add("", textOnly{metadataRecord(r)},
			0).add("decoded", jsonOnly{metadataRecord(r)}, 0)); err != nil {
			return err
		}
	}
	return nil
}
