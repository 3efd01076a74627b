package storage

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	snapshotVersion    = 1
	snapshotHeaderSize = 2 + 4 + 4
	snapshotEntrySize  = 8 + 2 + 4 + 8 + 4 + 8 + 4 + 8
	// maxSnapshotFile is the maximum size of a snapshot file in bytes.
	maxSnapshotFile = 1 << 30
	// keptSnapshots is the number of recent snapshots that are always kept. See save for the older ones.
	keptSnapshots = 2
)

var errBadSnapshot = errors.New("malformed producer snapshot")

// encode returns a snapshot in Kafka's format: version int16, CRC-32C uint32 of the rest, and an array of entries.
// Kafka writes only a producer's last batch. kbroker also writes the older cached batches (see dedupWindow), as
// separate entries before the entry for the last batch. Kafka reads only a producer's last entry. kbroker reads all of
// them, so it still detects duplicates of those batches after a restart. If there is doubt about a producer, its first
// entry has no batch, and has the doubt in place of the offset delta. Kafka and older versions ignore that entry.
func (s *producerState) encode() []byte {
	n := 0
	for _, p := range s.producers {
		n += max(len(p.batches), 1)
		if s.doubtAbout(p) != noDoubt {
			n++
		}
	}
	b := make([]byte, 0, snapshotHeaderSize+n*snapshotEntrySize)
	b = binary.BigEndian.AppendUint16(b, snapshotVersion)
	b = binary.BigEndian.AppendUint32(b, 0)
	b = binary.BigEndian.AppendUint32(b, uint32(n))
	for p := s.idle.oldest; p != nil; p = p.newer {
		b = p.encode(b, s.doubtAbout(p))
	}
	for _, t := range s.open {
		p := s.producers[t.producerID]
		b = p.encode(b, s.doubtAbout(p))
	}
	binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], castagnoli))
	return b
}

func (p *producer) encode(b []byte, d doubt) []byte {
	be := binary.BigEndian
	batches := p.batches
	if len(batches) == 0 {
		last, _ := p.last()
		batches = []batchMetadata{last}
	}
	if d != noDoubt {
		note := batchMetadata{lastOffset: -1, timestamp: p.lastTimestamp, lastSequence: batch.NoSequence, delta: int32(d)}
		batches = append([]batchMetadata{note}, batches...)
	}
	for i, sent := range batches {
		timestamp, txn := sent.timestamp, int64(-1)
		if i == len(batches)-1 {
			timestamp, txn = p.lastTimestamp, p.txnFirstOffset
		}
		b = be.AppendUint64(b, uint64(p.id))
		b = be.AppendUint16(b, uint16(p.epoch))
		b = be.AppendUint32(b, uint32(sent.lastSequence))
		b = be.AppendUint64(b, uint64(sent.lastOffset))
		b = be.AppendUint32(b, uint32(sent.delta))
		b = be.AppendUint64(b, uint64(timestamp))
		b = be.AppendUint32(b, uint32(p.coordinatorEpoch))
		b = be.AppendUint64(b, uint64(txn))
	}
	return b
}

// decode replaces the state with the contents of a snapshot. After an error the state is unchanged. The expiration
// timer of each producer restarts at now, because a snapshot contains only producers that hadn't expired.
func (s *producerState) decode(b []byte, end, now int64) error {
	if len(b) < snapshotHeaderSize {
		return fmt.Errorf("%w: %d bytes is not a valid size for a snapshot", errBadSnapshot, len(b))
	}
	be := binary.BigEndian
	if v := be.Uint16(b); v != snapshotVersion {
		return fmt.Errorf("%w: unsupported version %d", errBadSnapshot, v)
	}
	if crc := crc32.Checksum(b[6:], castagnoli); crc != be.Uint32(b[2:]) {
		return fmt.Errorf("%w: wrong checksum", errBadSnapshot)
	}
	n := int64(int32(be.Uint32(b[6:])))
	b = b[snapshotHeaderSize:]
	if n < 0 || n*snapshotEntrySize != int64(len(b)) {
		return fmt.Errorf("%w: the header declares %d entries, but %d bytes follow", errBadSnapshot, n, len(b))
	}
	producers := map[int64]*producer{}
	var inOrder []*producer
	for ; len(b) > 0; b = b[snapshotEntrySize:] {
		e := decodeSnapshotEntry(b)
		id, epoch := e.ProducerID, e.ProducerEpoch
		sent := batchMetadata{lastSequence: e.LastSequence, lastOffset: e.LastOffset, delta: e.OffsetDelta,
			timestamp: e.TimestampMillis}
		p := producers[id]
		if p == nil {
			p = &producer{id: id, epoch: epoch, doubt: e.doubt()}
			producers[id] = p
			inOrder = append(inOrder, p)
		}
		if p.epoch != epoch {
			p.epoch, p.batches = epoch, p.batches[:0]
		}
		p.lastTimestamp, p.seenMillis = sent.timestamp, now
		p.coordinatorEpoch, p.txnFirstOffset = e.CoordinatorEpoch, e.TxnFirstOffset
		hasBatch := sent.lastOffset >= 0 && (sent.lastSequence != batch.NoSequence || sent.delta >= 0)
		if hasBatch {
			p.add(sent)
		}
	}
	s.reset(end)
	s.producers = producers
	// Sort the producers by their last offset, because Kafka writes snapshot entries in no particular order.
	slices.SortStableFunc(inOrder, func(a, b *producer) int {
		lastOfA, _ := a.last()
		lastOfB, _ := b.last()
		return cmp.Compare(lastOfA.lastOffset, lastOfB.lastOffset)
	})
	for _, p := range inOrder {
		if p.txnFirstOffset >= 0 {
			s.open = append(s.open, openTxn{producerID: p.id, first: p.txnFirstOffset, last: -1})
		} else {
			s.idle.add(p)
		}
	}
	slices.SortFunc(s.open, func(a, b openTxn) int {
		if a.first < b.first {
			return -1
		}
		return 1
	})
	s.publish()
	return nil
}

// doubt returns the doubt that a producer's first entry records.
func (e ProducerSnapshotEntry) doubt() doubt {
	if e.LastOffset >= 0 || e.OffsetDelta <= 0 {
		return noDoubt
	}
	return doubt(min(e.OffsetDelta, int32(doubtsEpoch)))
}

// save writes a snapshot at the current end offset, unless one exists. It then removes old snapshots. It keeps the most
// recent ones (see keptSnapshots), those that the log needs, and the latest one at or below the durable end, because
// truncation and recovery start from them.
func (s *producerState) save(fsys vfs.FS, dir string, durableEnd int64, isNeeded func(offset int64) bool) error {
	neverWritten := s.end == 0 && len(s.producers) == 0
	if neverWritten || slices.Contains(s.snapshots, s.end) {
		return nil
	}
	encoded := s.encode()
	if err := vfs.WriteFile(fsys, dir+"/"+offsetFile(s.end, suffixSnapshot), encoded, false); err != nil {
		return err
	}
	s.snapshotBytes = int64(len(encoded))
	s.snapshots = append(s.snapshots, s.end)
	slices.Sort(s.snapshots)

	firstUnsynced, _ := slices.BinarySearch(s.snapshots, durableEnd+1)
	for i := len(s.snapshots) - 1 - keptSnapshots; i >= 0; i-- {
		if offset := s.snapshots[i]; !isNeeded(offset) && i != firstUnsynced-1 {
			if err := ignoreMissing(fsys.Remove(dir + "/" + offsetFile(offset, suffixSnapshot))); err != nil {
				return ignoreUnavailable(err)
			}
			s.snapshots = slices.Delete(s.snapshots, i, i+1)
		}
	}
	return nil
}

// dropSnapshotsBelow removes the snapshots of offsets before start.
func (s *producerState) dropSnapshotsBelow(fsys vfs.FS, dir string, start int64) error {
	for len(s.snapshots) > 0 && s.snapshots[0] < start {
		if err := ignoreMissing(fsys.Remove(dir + "/" + offsetFile(s.snapshots[0], suffixSnapshot))); err != nil {
			return err
		}
		s.snapshots = s.snapshots[1:]
	}
	return nil
}

// dropSnapshotsAbove removes the snapshots of offsets after end.
func (s *producerState) dropSnapshotsAbove(fsys vfs.FS, dir string, end int64) error {
	for n := len(s.snapshots); n > 0 && s.snapshots[n-1] > end; n-- {
		if err := ignoreMissing(fsys.Remove(dir + "/" + offsetFile(s.snapshots[n-1], suffixSnapshot))); err != nil {
			return err
		}
		s.snapshots = s.snapshots[:n-1]
	}
	return nil
}

// load restores the latest usable snapshot at or below end. If there is none, it resets the state to empty at offset
// start. It removes unusable snapshots, and calls bad for each one.
func (s *producerState) load(fsys vfs.FS, dir string, start, end, now int64, bad func(offset int64, err error)) {
	for i := len(s.snapshots) - 1; i >= 0; i-- {
		offset := s.snapshots[i]
		if offset > end {
			continue
		}
		path := dir + "/" + offsetFile(offset, suffixSnapshot)
		b, err := readSnapshotFile(fsys, path)
		if err == nil {
			err = s.decode(b, offset, now)
		}
		if err == nil {
			return
		}
		bad(offset, err)
		_ = fsys.Remove(path) // if this fails, the next startup reports the snapshot again
		s.snapshots = slices.Delete(s.snapshots, i, i+1)
	}
	s.reset(start)
}

// WithoutIdleProducers returns a version of the producer snapshot b that contains only the producers with an open
// transaction.
func WithoutIdleProducers(b []byte) []byte {
	if len(b) < snapshotHeaderSize {
		return b
	}
	kept := append([]byte(nil), b[:snapshotHeaderSize]...)
	n := uint32(0)
	for rest := b[snapshotHeaderSize:]; len(rest) >= snapshotEntrySize; rest = rest[snapshotEntrySize:] {
		if decodeSnapshotEntry(rest).TxnFirstOffset >= 0 {
			kept = append(kept, rest[:snapshotEntrySize]...)
			n++
		}
	}
	binary.BigEndian.PutUint32(kept[6:], n)
	binary.BigEndian.PutUint32(kept[2:], crc32.Checksum(kept[6:], castagnoli))
	return kept
}

// ignoreMissing drops the error for a snapshot that another program has removed, which is no failure of the disk.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
