package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// partition is the verification state of one partition directory.
type partition struct {
	*verifier
	dir  string
	tp   storage.TopicPartition
	name string
	// recoveryPoint is the offset from which the log is recovered after a crash; -1 if unknown. logStart is the
	// checkpointed log start offset; 0 if there is none.
	recoveryPoint, logStart int64
	hasLogStart             bool
	compacted               bool

	segments  []int64
	snapshots []int64
	files     map[string]bool

	epochs     []storage.EpochStart
	epochsRead bool
	txns       openTxns
	next       int64 // the offset after the last good batch
	epoch      int32 // leader epoch of the last batch
	corrupt    bool  // an invalid batch was found
}

// partition verifies one partition.
func (v *verifier) partition(f directory) error {
	p := &partition{verifier: v, dir: f.path, tp: f.partition, name: f.partition.String(), recoveryPoint: -1, epoch: -1,
		files: map[string]bool{},
		txns:  openTxns{first: map[int64]int64{}}}
	if point, ok := v.dir.recoveryPoints[p.tp]; ok {
		p.recoveryPoint = point
	}
	p.logStart, p.hasLogStart = v.dir.logStarts[p.tp]
	if p.tp.Topic == quorum.MetadataTopic {
		p.recoveryPoint = 0 // the whole metadata log is read at every startup
	}
	p.compacted = v.compacted(p.tp)
	v.report.Partitions++
	entries, err := v.fs.ReadDir(p.dir)
	if errors.Is(err, fs.ErrNotExist) && v.report.Running {
		return nil
	}
	if err != nil {
		return p.reportFile("", Corruption, "folder", -1, -1, "the partition directory can't be read: %v", err)
	}
	for _, step := range []func() error{
		func() error { return p.list(entries) }, p.checkTopicID, p.readEpochs, p.readSegments, p.checkEnds, p.checkSnapshots,
		p.simulateStartup, p.checkRemote,
	} {
		if err := v.ctx.Err(); err != nil {
			return err
		}
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// reportFile reports a finding about a file in the directory, or about the directory if name is empty.
func (p *partition) reportFile(name string, s Severity, code string, pos, offset int64, format string,
	args ...any) error {
	return p.found(Finding{Severity: s, Code: code, Partition: p.name, File: path.Join(p.dir, name), Position: pos,
		Offset:  offset,
		Message: fmt.Sprintf(format, args...)})
}

// crashed reports whether startup would recover the log from the recovery point.
func (p *partition) crashed() bool { return !p.report.Clean || p.tp.Topic == quorum.MetadataTopic }

// auxiliarySeverity returns the severity of a problem in an index or another derived file at the given offset. After an
// unclean shutdown, a problem at or above the recovery point is only a Note, because startup rebuilds that part anyway.
// A problem in the active segment of a running broker is also a Note, because the broker may not have written the data
// yet.
func (p *partition) auxiliarySeverity(offset int64, active bool) Severity {
	beingWritten := p.report.Running && active
	rebuiltAtStartup := p.crashed() && offset >= p.recoveryPoint
	if beingWritten || rebuiltAtStartup {
		return Note
	}
	return Repairable
}

// list records which files the directory has, and reports those that don't belong there.
func (p *partition) list(entries []fs.DirEntry) error {
	for _, e := range entries {
		name, ok := dirs.ParseFileName(e.Name())
		switch {
		case e.IsDir():
			if err := p.reportFile(e.Name(), Note, "foreign-folder", -1, -1,
				"unexpected subdirectory in a partition directory"); err != nil {
				return err
			}
			continue
		case ok && name.Leftover != "":
			if p.report.Running {
				continue
			}
			if err := p.reportFile(e.Name(), Note, "leftover", -1, -1, "%s", leftoverText(name.Leftover)); err != nil {
				return err
			}
			continue
		case !ok:
			_, checkpoint := parseMetadataCheckpoint(e.Name())
			if p.tp.Topic == quorum.MetadataTopic &&
				(checkpoint || e.Name() == "quorum-state" || e.Name() == quorum.MetadataReserveFile ||
					strings.HasPrefix(e.Name(), quorum.SpareFilePrefix) || e.Name() == quorum.SyncedEndFile) {
				if checkpoint {
					if err := p.checkMetadataCheckpoint(e.Name()); err != nil {
						return err
					}
				}
				continue
			}
			if err := p.reportFile(e.Name(), Note, "foreign-file", -1, -1,
				"unexpected file in a partition directory; startup ignores it"); err != nil {
				return err
			}
			continue
		}
		p.files[e.Name()] = true
		switch name.Kind {
		case storage.FileLog:
			p.segments = append(p.segments, name.Base)
		case storage.FileCut:
			if err := p.reportFile(e.Name(), Note, "set-aside", -1, -1,
				"records that were cut off the log; the broker removes the file after seven days"); err != nil {
				return err
			}
		case storage.FileSnapshot:
			p.snapshots = append(p.snapshots, name.Base)
		}
	}
	slices.Sort(p.segments)
	slices.Sort(p.snapshots)
	if len(p.segments) == 0 && !p.report.Running {
		if p.recoveryPoint > 0 && p.recoveryPoint > p.logStart {
			return p.reportFile("", Corruption, "log-missing", -1, p.recoveryPoint,
				"there is no .log file, but the partition was flushed up to offset %d; startup re-creates it empty",
				p.recoveryPoint)
		}
		return p.reportFile("", Note, "empty-folder", -1, -1, "there is no .log file; startup creates one")
	}
	return nil
}

func leftoverText(suffix string) string {
	switch suffix {
	case ".deleted":
		return "a file of a deleted segment; startup removes it"
	case ".cleaned":
		return "output of an unfinished compaction; startup removes it"
	case ".swap":
		return "a compacted segment that was about to be swapped in; startup completes or undoes the swap"
	}
	return "a partial file left by a crash; startup removes it"
}

func (p *partition) checkMetadataCheckpoint(name string) error {
	b, err := readSmall(p.fs, path.Join(p.dir, name), maxSmallFile)
	if err == nil {
		_, _, err = decodeMetadataCheckpoint(b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return p.reportFile(name, Corruption, "metadata-checkpoint", -1, -1,
			"%v; startup uses an older snapshot if the log has all entries after it", err)
	}
	return nil
}

// checkTopicID compares partition.metadata with the cluster's metadata.
func (p *partition) checkTopicID() error {
	const name = string(storage.FilePartitionMetadata)
	var id storage.TopicID
	if p.files[name] {
		b, err := readSmall(p.fs, path.Join(p.dir, name), maxSmallFile)
		if err == nil {
			id, err = storage.ParsePartitionMetadata(b)
		}
		if err != nil {
			if err := p.reportFile(name, Repairable, "topic-id", -1, -1, "%v; startup rewrites the file", err); err != nil {
				return err
			}
		}
	}
	if p.dataDirState().image == nil || p.tp.Topic == quorum.MetadataTopic {
		return nil
	}
	img := p.dataDirState().image
	t := img.Topic(p.tp.Topic)
	info := img.Partition(p.tp.Topic, p.tp.Partition)
	s := Note
	if !p.report.Running {
		s = Corruption
	}
	switch {
	case info == nil:
		return p.reportFile("", s, "unknown-partition", -1, -1,
			"the partition isn't in the metadata; startup renames the directory with the suffix -stray")
	case id != (storage.TopicID{}) && t.ID != metadata.TopicID(id):
		return p.reportFile("", s, "other-topic", -1, -1,
			"the directory belongs to topic ID %s, but the metadata has %s; startup renames the directory with the "+
				"suffix -stray",
			storage.FormatID(id), storage.FormatID(storage.TopicID(t.ID)))
	}
	return nil
}

func (p *partition) dataDirState() *dirState { return &p.verifier.dir }

// epochsStart returns the first offset whose epoch the leader epoch checkpoint must have. A running broker may drop the
// epochs of deleted records before it has checkpointed its log start offset.
func (p *partition) epochsStart() int64 {
	if p.report.Running && len(p.epochs) > 0 {
		return max(p.logStart, p.epochs[0].StartOffset)
	}
	return p.logStart
}

// readEpochs reads the leader epoch checkpoint.
func (p *partition) readEpochs() error {
	const name = string(storage.FileLeaderEpochs)
	if !p.files[name] {
		return nil
	}
	b, err := readSmall(p.fs, path.Join(p.dir, name), maxSmallFile)
	if err == nil {
		p.epochs, err = storage.ParseLeaderEpochs(b)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return p.reportFile(name, Repairable, "leader-epochs", -1, -1, "%v; startup rebuilds the file from the log", err)
	}
	p.epochsRead = true
	return nil
}

// readSegments reads all segments in order.
func (p *partition) readSegments() error {
	for i, base := range p.segments {
		if i > 0 && base != p.next {
			clear(p.txns.first) // their markers may have been in the gap
			if err := p.reportGap(base); err != nil {
				return err
			}
		}
		p.next = max(p.next, base)
		if err := p.readSegment(i); err != nil {
			return err
		}
	}
	return nil
}

// reportGap reports a gap between two segments. simulateStartup reports what startup does about it.
func (p *partition) reportGap(base int64) error {
	name := storage.SegmentFileName(base, storage.FileLog)
	switch {
	case base < p.next:
		return p.reportFile(name, Corruption, "overlap", -1, base,
			"the segment starts at offset %d, but the previous segment extends to offset %d", base, p.next-1)
	case p.corrupt:
		return nil // the gap follows an invalid batch, which was already reported
	case p.compacted:
		return p.reportFile(name, Note, "gap", -1, base, "offsets %d to %d are missing, as expected after compaction",
			p.next, base-1)
	}
	return p.reportFile(name, Note, "gap", -1, base,
		"offsets %d to %d are missing between the previous segment and this one", p.next, base-1)
}

// readSegment reads the batches of a segment, and compares its indexes with them.
func (p *partition) readSegment(i int) error {
	base := p.segments[i]
	active := i == len(p.segments)-1
	name := storage.SegmentFileName(base, storage.FileLog)
	f, size, err := openFile(p.fs, path.Join(p.dir, name))
	if errors.Is(err, fs.ErrNotExist) && p.report.Running {
		return nil
	}
	if err != nil {
		return p.reportFile(name, Corruption, "unreadable", -1, base, "the segment can't be read: %v", err)
	}
	defer f.Close()
	p.report.Segments++
	p.report.Bytes += size
	x, err := p.openIndexes(base, size, active)
	if err != nil {
		return err
	}
	defer x.close()
	scan := newLogScan(f, base, size)
	scan.allowsPadding = func(next int64) (bool, error) {
		if !active && !p.mayHaveUnsyncedRoll(next) {
			return false, nil
		}
		return segmentFile{fs: p.fs, dir: p.dir, base: base}.allowsPadding(next)
	}
	err = scan.run(p.ctx, func(b *scanned) error {
		if b.bad != nil {
			x.stop()
			return p.badBatch(f, name, b, active, size)
		}
		p.report.Batches++
		if p.o.Checked != nil {
			p.o.Checked(int64(b.header.Size()))
		}
		if err := p.goodBatch(f, name, b, active); err != nil {
			return err
		}
		return x.batch(b)
	})
	if err != nil {
		if p.ctx.Err() != nil || errors.As(err, new(*foundError)) {
			return err
		}
		return p.reportFile(name, Corruption, "unreadable", -1, p.next, "the rest of the file can't be read: %v", err)
	}
	p.next = scan.next
	return x.end()
}

// foundError wraps an error of VerifyOptions.Found, which ends the verification.
type foundError struct{ error }

func (e *foundError) Unwrap() error { return e.error }

// badBatch reports a position that has no valid batch.
func (p *partition) badBatch(f vfs.File, name string, b *scanned, active bool, size int64) error {
	torn := errors.Is(b.bad, storage.ErrTornBatch)
	if p.report.Running && active && b.resume == size && (torn || b.badCRC || errors.Is(b.bad, storage.ErrZeroedBatch)) {
		return p.reportFile(name, Note, "active-tail", b.pos, p.next,
			"the last %d bytes are an incomplete batch that the broker is writing", size-b.pos)
	}
	p.corrupt = true
	code := "invalid-batch"
	switch {
	case torn:
		code = "torn-batch"
	case errors.Is(b.bad, storage.ErrZeroedBatch):
		code = "zeroed"
	case b.badCRC:
		code = "wrong-checksum"
	}
	how := ""
	if b.resume < size {
		how = fmt.Sprintf("; the next valid batch is at position %d (%s)", b.resume, b.foundBy)
	} else if b.resume > b.pos {
		how = fmt.Sprintf("; the search found %s", b.foundBy)
	}
	return p.reportFile(name, Corruption, code, b.pos, p.next, "%v%s", b.bad, how)
}

// goodBatch checks a valid batch against the preceding batches and against the partition's other files.
func (p *partition) goodBatch(f vfs.File, name string, b *scanned, active bool) error {
	h := &b.header
	if h.LeaderEpoch >= 0 && h.LeaderEpoch < p.epoch {
		if err := p.reportFile(name, Corruption, "epoch-falls", b.pos, h.BaseOffset,
			"the leader epoch decreases: a batch with epoch %d follows one with epoch %d", h.LeaderEpoch, p.epoch); err != nil {
			return err
		}
	}
	p.epoch = max(p.epoch, h.LeaderEpoch)
	if start := p.epochsStart(); p.epochsRead && h.LeaderEpoch >= 0 && h.LastOffset() >= start {
		if at := epochOf(p.epochs, max(h.BaseOffset, start)); at != h.LeaderEpoch {
			file := string(storage.FileLeaderEpochs)
			if err := p.reportFile(file, p.auxiliarySeverity(h.LastOffset(), active), "leader-epochs", -1, h.BaseOffset,
				"the checkpoint file has leader epoch %d for offset %d, but the batch has leader epoch %d", at, h.BaseOffset,
				h.LeaderEpoch); err != nil {
				return err
			}
		}
	}
	var m *marker
	if p.o.Records || h.IsControl() {
		var err error
		if m, err = p.records(f, name, b); err != nil {
			return err
		}
	}
	return p.txns.apply(h, m)
}

// epochOf returns the leader epoch of an offset according to a leader epoch checkpoint, or -1 if the checkpoint doesn't
// cover the offset.
func epochOf(epochs []storage.EpochStart, offset int64) int32 {
	i, found := slices.BinarySearchFunc(epochs, offset, func(e storage.EpochStart, offset int64) int {
		switch {
		case e.StartOffset < offset:
			return -1
		case e.StartOffset > offset:
			return 1
		}
		return 0
	})
	if found {
		for i+1 < len(epochs) && epochs[i+1].StartOffset == offset {
			i++
		}
		return epochs[i].Epoch
	}
	if i == 0 {
		return -1
	}
	return epochs[i-1].Epoch
}

// marker is a control record that commits or aborts a transaction.
type marker struct{ abort bool }

// records reads the records of a batch with a correct checksum.
func (p *partition) records(f vfs.File, name string, b *scanned) (*marker, error) {
	h := &b.header
	whole, err := readBatch(f, b, p.o.MaxBatchBytes)
	if err != nil {
		return nil, p.reportFile(name, Note, "not-read", b.pos, h.BaseOffset,
			"the records in this batch weren't checked: %v", err)
	}
	var m *marker
	last := int64(-1)
	err = batch.ScanRecords(whole, p.o.MaxDecompressedBytes, func(i int, r batch.Record, _ batch.Headers) error {
		p.report.Records++
		if int64(r.OffsetDelta) <= last || r.OffsetDelta > h.LastOffsetDelta {
			return fmt.Errorf("record %d of the batch has offset %d, but its offset must be greater than %d and at most %d",
				i, h.BaseOffset+int64(r.OffsetDelta), h.BaseOffset+last, h.LastOffset())
		}
		last = int64(r.OffsetDelta)
		if h.IsControl() && i == 0 {
			switch kind, err := batch.ParseControl(r.Key); {
			case err != nil:
				return err
			case kind == batch.ControlAbort || kind == batch.ControlCommit:
				m = &marker{abort: kind == batch.ControlAbort}
			}
		}
		return nil
	})
	if errors.Is(err, batch.ErrTooLarge) {
		return m, p.reportFile(name, Note, "not-read", b.pos, h.BaseOffset,
			"the records in this batch weren't checked: %v", err)
	}
	if err != nil {
		return m, p.reportFile(name, Corruption, "records", b.pos, h.BaseOffset,
			"the checksum is valid, but the records can't be read: %v", err)
	}
	return m, nil
}

// checkEnds compares the log end offset with the checkpoints of the data directory.
func (p *partition) checkEnds() error {
	if len(p.segments) == 0 || p.report.Running {
		return nil
	}
	d := p.dataDirState()
	if point, ok := d.recoveryPoints[p.tp]; ok && point > p.next && !p.corrupt {
		if err := p.reportFile("", Corruption, "short", -1, p.next,
			"records are missing: the log ends at offset %d, but was flushed up to offset %d", p.next, point); err != nil {
			return err
		}
	}
	if p.hasLogStart && p.logStart > p.next {
		if err := p.reportFile("", Repairable, "log-start", -1, p.logStart,
			"the log ends at offset %d, below the log start offset %d; startup resets the log to the log start offset, "+
				"unless the manifest has another than the checkpoint",
			p.next, p.logStart); err != nil {
			return err
		}
	}
	if hw, ok := d.highWatermarks[p.tp]; ok && hw > p.next {
		if err := p.reportFile("", Note, "high-watermark", -1, p.next,
			"the log ends at offset %d, but its high watermark was %d", p.next, hw); err != nil {
			return err
		}
	}
	if n := len(p.epochs); n > 0 && p.epochs[n-1].StartOffset > p.next {
		return p.reportFile(string(storage.FileLeaderEpochs), p.auxiliarySeverity(p.next, true), "leader-epochs", -1, p.next,
			"leader epoch %d starts at offset %d, beyond the log end offset %d; startup removes the entry",
			p.epochs[n-1].Epoch, p.epochs[n-1].StartOffset, p.next)
	}
	if !p.epochsRead && p.next > p.segments[0] && p.tp.Topic != quorum.MetadataTopic &&
		!p.files[string(storage.FileLeaderEpochs)] && p.recoveryPoint > p.segments[0] {
		return p.reportFile(string(storage.FileLeaderEpochs), Repairable, "leader-epochs", -1, -1,
			"the leader epoch checkpoint is missing; startup rebuilds it from the log")
	}
	return nil
}

// checkSnapshots reads the producer snapshots.
func (p *partition) checkSnapshots() error {
	for _, offset := range p.snapshots {
		name := storage.SegmentFileName(offset, storage.FileSnapshot)
		f, _, err := openFile(p.fs, path.Join(p.dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		s := p.auxiliarySeverity(offset, false)
		beyond := ""
		if err == nil {
			err = storage.ReadProducerSnapshot(f, func(e storage.ProducerSnapshotEntry) error {
				if e.LastOffset >= offset || e.TxnFirstOffset >= offset {
					beyond = fmt.Sprintf("the entry of producer %d refers to offset %d, beyond the snapshot's offset", e.ProducerID,
						max(e.LastOffset, e.TxnFirstOffset))
				}
				return nil
			})
			_ = f.Close()
		}
		switch {
		case err != nil:
			if err := p.reportFile(name, s, "snapshot", -1, offset, "%v; startup uses an older snapshot or replays the log",
				err); err != nil {
				return err
			}
		case beyond != "":
			if err := p.reportFile(name, s, "snapshot", -1, offset, "%s", beyond); err != nil {
				return err
			}
		case offset > p.next && !p.report.Running:
			if err := p.reportFile(name, s, "snapshot", -1, offset,
				"the producer snapshot is beyond the log end offset %d", p.next); err != nil {
				return err
			}
		}
	}
	return nil
}
