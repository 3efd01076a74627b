package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// OpenLog opens the log in dir, or creates it. After a clean shutdown it reads the directory listing, the leader
// epochs, a producer snapshot and the end of the active segment. After a crash it also reads everything after the
// recovery point. id is the topic ID, or zero if the topic has none. ErrInconsistentTopicID means that the directory
// belongs to a topic with another ID.
func OpenLog(fsys vfs.FS, dir string, tp TopicPartition, id TopicID, cfg LogConfig, o OpenOptions) (*Log, error) {
	l, err := openLog(fsys, dir, tp, id, cfg, o)
	if isBadData(err) && hasManifest(tp, &o) {
		// A batch below the recovery point is bad. Find all damage, so that the log can be opened around it.
		o.verifyAll = true
		return openLog(fsys, dir, tp, id, cfg, o)
	}
	return l, err
}

// MetadataTopic is the topic of the metadata log.
const MetadataTopic = "__cluster_metadata"

// hasManifest reports whether a log keeps a manifest, and can be opened with damage. The metadata log has its own rules
// for corruption, and so has an import from Kafka.
func hasManifest(tp TopicPartition, o *OpenOptions) bool { return tp.Topic != MetadataTopic && !o.Gaps }

func openLog(fsys vfs.FS, dir string, tp TopicPartition, id TopicID, cfg LogConfig, o OpenOptions) (*Log, error) {
	l := &Log{fs: fsys, dir: dir, tp: tp, id: id, name: tp.String(), logger: o.Logger, checkpointer: o.Checkpointer,
		onTruncation: o.OnTruncation}
	l.publishedDir.Store(&dir)
	if l.logger == nil {
		l.logger = slog.New(slog.DiscardHandler)
	}
	if l.checkpointer == nil {
		l.checkpointer = noCheckpoints{}
	}
	if o.DataDir == nil {
		o.DataDir = standaloneDataDir(fsys, path.Dir(dir))
	}
	l.dataDir.Store(o.DataDir)
	l.cfg.Store(o.DataDir.sharedConfig(cfg))
	l.epochs.path = dir + "/" + leaderEpochFile
	l.nowMillis = o.NowMillis
	l.producers = producerState{tp: tp, maxProducers: defaultMaxProducers, expiryMillis: defaultProducerExpiryMillis}
	if o.MaxProducers > 0 {
		l.producers.maxProducers = o.MaxProducers
	}
	if o.ProducerExpiryMillis > 0 {
		l.producers.expiryMillis = o.ProducerExpiryMillis
	}
	l.losses.log = l
	l.producers.firstUnstable.Store(-1)
	l.firstDirty.Store(max(o.FirstDirty, 0))
	l.durableFirstBase.Store(-1)
	l.startCeiling.Store(noCeiling)
	l.manifest = manifest.New(fsys, dir, manifest.Options{Owner: manifest.Owner{TopicID: id, Partition: tp.Partition},
		BootID: o.BootID, Disabled: !hasManifest(tp, &o), KnowsBounds: o.ExpectManifest})
	l.replica = o.Replica && !l.manifest.Disabled()
	l.canceled = o.Canceled
	err := l.load(id, &o)
	l.canceled = nil
	if err != nil {
		o.DataDir.files.drop(l)
		if errors.Is(err, vfs.ErrBudget) {
			err = fmt.Errorf("%w: %w", ErrMemoryBudget, err)
		}
		if vfs.NoSpace(err) {
			err = fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
		if vfs.InUse(err) {
			err = fmt.Errorf("%w: %w", ErrFileInUse, err)
		}
		if isInvalidBatch(err) {
			// Truncating the log at the corrupt batch would also drop the durable records after it, so leave that decision to
			// the operator.
			err = fmt.Errorf("%w: corruption below the recovery point (run kbroker log verify for details): %w",
				ErrCorruptMessage, err)
		}
		return nil, fmt.Errorf("opening the log of %v in %s: %w", tp, dir, err)
	}
	// It is unknown how far the previous process had compacted the log, so assume that it reached the active segment.
	l.compactionReach.Store(l.SegmentBaseOf(l.LogEndOffset()))
	return l, nil
}

// checkCanceled returns ErrClosed if the caller has canceled OpenLog.
func (l *Log) checkCanceled() error {
	if l.canceled != nil && l.canceled() {
		return ErrClosed
	}
	return nil
}

// dirListing lists the contents of a partition's directory. Files are identified by their base offsets.
type dirListing struct {
	segments                        []int64
	snapshots                       []int64
	indexed                         []int64 // segments with an index file; may have duplicates
	hasEpochs, hasMetadata, hasTxns bool
	marked                          bool // the directory contains moveMark
	partitionMarks                  []string

	manifestFiles []string
	hasManifest   bool
	// start is the manifest's log start offset or, without one, the checkpoint's.
	start manifest.Start
	// manifest has the entries of both files. durableEnd is the end of the last durable one, or 0.
	manifest   []manifest.Record
	durableEnd int64
	// lastEpoch is the leader epoch of the last batch if findEnd has read it, and otherwise -1.
	lastEpoch int32
}

// listAndTidyDir reads the directory, finishes interrupted swaps of segments, and removes leftover files.
func (l *Log) listAndTidyDir(checkpointedStart int64) (dirListing, error) {
	f := dirListing{start: manifest.Start{Offset: checkpointedStart}, lastEpoch: -1}
	entries, err := l.fs.ReadDir(l.dir)
	if errors.Is(err, fs.ErrNotExist) {
		if err := l.fs.MkdirAll(l.dir); err != nil {
			return f, err
		}
		return f, nil
	}
	if err != nil {
		return f, err
	}
	finished, err := l.finishSwaps(entries)
	if err != nil {
		return f, err
	}
	if finished {
		if entries, err = l.fs.ReadDir(l.dir); err != nil {
			return f, err
		}
	}
	var orphans []string
	for _, e := range entries {
		name := e.Name()
		switch {
		case name == leaderEpochFile:
			f.hasEpochs = true
			continue
		case name == partitionMetadataFile:
			f.hasMetadata = true
			continue
		case manifest.IsFile(name) && !l.manifest.Disabled():
			f.manifestFiles = append(f.manifestFiles, name)
			continue
		case isPartitionMark(name):
			f.partitionMarks = append(f.partitionMarks, name)
			continue
		case name == moveMark:
			f.marked = true
			continue
		case strings.HasSuffix(name, suffixDeleted), strings.HasSuffix(name, suffixTemp):
			if err := ignoreInUse(l.fs.Remove(l.dir + "/" + name)); err != nil {
				return f, err
			}
			continue
		case strings.HasSuffix(name, suffixCleaned), strings.HasSuffix(name, suffixSwap):
			if err := l.fs.Remove(l.dir + "/" + name); err != nil {
				return f, err
			}
			continue
		}
		if millis, ok := parseCutFile(name); ok {
			if err := l.expireCutFile(name, millis); err != nil {
				return f, err
			}
			continue
		}
		base, suffix, ok := SplitFileName(name)
		if !ok {
			continue
		}
		switch suffix {
		case suffixLog:
			f.segments = append(f.segments, base)
		case suffixSnapshot:
			f.snapshots = append(f.snapshots, base)
		case suffixTxns:
			f.hasTxns = true
			orphans = append(orphans, name)
		case suffixIndex, suffixTimes:
			f.indexed = append(f.indexed, base)
			orphans = append(orphans, name)
		}
	}
	slices.Sort(f.segments)
	slices.Sort(f.snapshots)
	if err := l.loadManifest(&f); err != nil {
		return f, err
	}
	for _, name := range orphans {
		base, _, _ := SplitFileName(name)
		if _, ok := slices.BinarySearch(f.segments, base); !ok {
			if err := l.fs.Remove(l.dir + "/" + name); err != nil {
				return f, err
			}
		}
	}
	return f, nil
}

func (l *Log) load(id TopicID, o *OpenOptions) error {
	l.mu.Lock() // the log isn't shared yet, but some functions below require mu
	defer l.mu.Unlock()
	if o.LazyDir {
		l.startWithoutDir(o.NowMillis)
		return nil
	}
	f, err := l.listAndTidyDir(o.LogStart)
	if err != nil {
		return err
	}
	if o.future {
		f.start = manifest.Start{Offset: o.LogStart}
		f.hasManifest = false
	}
	l.ignoreUnfoundedStart(&f, o)
	if l.replica {
		if err := l.checkPartitionMarks(f.partitionMarks, o.StoredID); err != nil {
			return err
		}
	}
	if err := l.checkTopicID(id, o.StoredID, f.hasMetadata); err != nil {
		return err
	}
	if f.marked && o.OnMoveMark != nil {
		o.OnMoveMark()
	}
	l.producers.snapshots = f.snapshots
	l.hasAborted.Store(f.hasTxns)

	if len(f.segments) == 0 {
		base := max(f.start.Offset, 0)
		if !l.hasLostEnd(OffsetRange{Start: base, End: base}, o) {
			return l.createFirstSegment(f, o)
		}
		if err := l.createEmptyFile(l.dir + "/" + offsetFile(base, suffixLog)); err != nil {
			return err
		}
		f.segments = []int64{base}
	}
	v, err := l.loadSegments(&f, o)
	if err != nil {
		return err
	}
	recoveryPoint := o.RecoveryPoint
	if f.durableEnd > 0 {
		recoveryPoint = max(recoveryPoint, f.durableEnd)
	}
	// The crash can't have lost anything below intactEnd.
	intactEnd := recoveryPoint
	if n := len(f.manifest); n > 0 {
		intactEnd = max(intactEnd, f.manifest[n-1].End)
	}
	clean := o.CleanShutdown && !o.verifyAll
	if clean {
		if err := l.findEnd(v, &f, o.RecoveryPoint); err != nil {
			l.logger.Warn("the end of the log is invalid despite a clean shutdown; recovering the log", "partition", l.name,
				"cause", err)
			clean = false
		} else {
			recoveryPoint = v.leo
			l.durableFirstBase.Store(v.segments[0].base)
			if v.leo == 0 { // the directory of an empty log is never synced (see Log.sync)
				l.dirUnsynced, l.dirCreatedChange = true, l.dataDir.Load().changed()
			}
		}
	}
	// replayFrom is the offset from which leader epochs must be read from the batches, or -1 if that isn't necessary.
	replayFrom := int64(-1)
	if !clean {
		if replayFrom, err = l.recover(v, intactEnd, f.indexed, o); err != nil {
			return err
		}
		// The previous process may have deleted segments or replaced the manifest without syncing the directory. Readers are
		// about to see the resulting log start offset, so another crash must not undo that.
		if base := v.segments[0].base; base > 0 || f.start.Offset > 0 {
			if err := l.dataDir.Load().sync(l.dirCreatedChange); err != nil {
				return err
			}
			if err := l.fs.SyncDir(l.dir); err != nil {
				return err
			}
			l.durableFirstBase.Store(base)
		}
	}
	lostEnd := l.hasLostEnd(OffsetRange{Start: v.active().base, End: max(v.leo, f.start.Offset)}, o)
	if lostEnd {
		markLostEnd(v, o.RecoveryPoint)
		recoveryPoint = v.leo
	}
	for _, s := range v.segments[:len(v.segments)-1] {
		v.closed += s.size.Load()
	}
	if o.VerifyReads && !l.manifest.Disabled() {
		for _, s := range v.segments {
			s.unverifiedBytes.Store(s.size.Load())
		}
	}
	v.size = v.active().size.Load()
	v.start = max(f.start.Offset, v.segments[0].base)
	l.loadStart(v.start, &f, o)
	if v.start > v.leo {
		// The log start offset was durable, but some records before it weren't, and were lost in the crash. Restart the log
		// at the log start offset, so that their offsets aren't reused.
		l.logger.Warn("log end offset is below the log start offset; resetting the log", "partition", l.name, "end", v.leo,
			"start",
			v.start)
		l.view.Store(v)
		if err := l.restartAt(l.manifest.Start(), o.NowMillis); err != nil {
			return err
		}
		l.durable.Store(v.start)
		return nil
	}
	l.view.Store(v)
	l.durable.Store(min(max(recoveryPoint, v.segments[0].base), v.leo))
	l.loadBounds(v)
	if l.manifest.KnowsBounds() {
		if err := l.findGapsBehindUnlisted(v); err != nil {
			return err
		}
	}
	if err := l.loadEpochs(&f, o, replayFrom); err != nil {
		return err
	}
	if err := l.loadProducers(clean, recoveryPoint, o.NowMillis); err != nil {
		return err
	}
	if lostEnd {
		if err := l.listLostEnd(v); err != nil {
			return err
		}
	}
	if v.active().badExtents() != nil {
		return l.roll(o.NowMillis, v.leo) // only a closed segment can be repaired
	}
	if l.NeedsRepair() && len(l.Damaged()) == 0 {
		return l.newStateRebuild(o.NowMillis).install()
	}
	return nil
}

// loadSegments returns a view that has only the segments, which it has compared with the manifest.
func (l *Log) loadSegments(f *dirListing, o *OpenOptions) (*view, error) {
	v := &view{}
	if err := l.setNestedAside(f); err != nil {
		return nil, err
	}
	for _, base := range f.segments {
		v.segments = append(v.segments, newSegment(l, base))
	}
	entries := f.manifest
	for i, s := range v.segments {
		info, err := l.fs.Stat(s.path(suffixLog))
		if err != nil {
			return nil, err
		}
		s.size.Store(info.Size())
		s.createdMillis = min(o.NowMillis, info.ModTime().UnixMilli())
		if len(entries) > 0 && entries[0].Start == s.base {
			if err := l.compareWithManifest(v, i, entries[0], info); err != nil {
				return nil, err
			}
			entries = entries[1:]
		} else if l.replica && info.Size() > 0 {
			s.markUnrecognized()
		}
	}
	l.manifest.SetPending(len(v.segments) > 1)
	return v, l.compareActiveTxns(v)
}

// createFirstSegment creates the first segment in an empty directory.
func (l *Log) createFirstSegment(f dirListing, o *OpenOptions) error {
	base := max(f.start.Offset, 0)
	l.loadStart(base, &f, o)
	s, err := l.createSegment(base, o.NowMillis)
	if err != nil {
		return err
	}
	if err := l.producers.dropSnapshotsAbove(l.fs, l.dir, -1); err != nil {
		return err
	}
	l.producers.reset(base)
	l.view.Store(&view{segments: []*segment{s}, start: base, leo: base})
	l.durable.Store(base)
	l.dirCreatedChange = l.dataDir.Load().changed()
	if f.hasEpochs {
		if err := l.epochs.read(l.fs); err != nil && !errors.Is(err, ErrBadCheckpoint) {
			return err
		}
		l.epochs.truncateEnd(base)
		l.trimEpochs(base)
		return l.epochs.save(l.fs)
	}
	return nil
}

// findEnd determines the log end offset after a clean shutdown, by reading the batch headers after the last index
// entry.
func (l *Log) findEnd(v *view, f *dirListing, recoveryPoint int64) error {
	s := v.active()
	size := s.size.Load()
	v.leo = s.base
	if size == 0 {
		s.setEmpty()
		return nil
	}
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.unref()
	defer s.closeIndexFiles()
	x, err := s.loadIndex(h)
	if err != nil {
		return err
	}
	var e offsetEntry
	if x.offsets > 0 {
		var ok bool
		if e, ok, err = s.floorOffset(h, x, func(offsetEntry) bool { return true }); err != nil || !ok {
			return errors.Join(errIndexCorrupt, err)
		}
	}
	largest := timeEntry{timestamp: noTimestamp, rel: -1}
	if n := s.maxTime.Load(); n != nil {
		largest = *n
	}
	w := s.newWalker(h, int64(e.pos), size)
	defer w.close()
	for first := x.offsets > 0; w.next(); first = false {
		if first && w.header.LastOffset() != s.base+int64(e.rel) {
			return errIndexCorrupt
		}
		if first {
			v.leo = w.header.BaseOffset
		}
		if err := w.checkBaseOffsetAtStartup(v.leo, recoveryPoint); err != nil {
			return err
		}
		if t := indexedTime(&w.header); t > largest.timestamp {
			largest = timeEntry{timestamp: t, rel: int32(w.header.LastOffset() - s.base)}
		}
		v.leo = w.header.NextOffset()
		s.sinceIndex += int(w.size)
	}
	if w.err != nil {
		return w.err
	}
	if v.leo <= s.base {
		return fmt.Errorf("%w: segment %d ends at offset %d", ErrInvalidBatch, s.base, v.leo)
	}
	s.maxTime.Store(&largest)
	f.lastEpoch = w.header.LeaderEpoch
	return nil
}

// loadEpochs reads the leader epoch checkpoint, and then adds the epochs of the batches at or after the offset given by
// from. That step is skipped if from is -1. If the checkpoint is unusable, loadEpochs rebuilds the epochs from all
// batches.
func (l *Log) loadEpochs(f *dirListing, o *OpenOptions, from int64) error {
	v := l.view.Load()
	err := fs.ErrNotExist
	if f.hasEpochs {
		err = l.epochs.read(l.fs)
	}
	missing := errors.Is(err, fs.ErrNotExist)
	if err == nil && len(l.epochs.load()) == 0 && v.leo > v.start {
		missing, err = true, fmt.Errorf("%w: the file lists no leader epochs, but the log has records", ErrBadCheckpoint)
	}
	if err != nil {
		if !errors.Is(err, ErrBadCheckpoint) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, vfs.ErrTooLarge) {
			return err
		}
		if v.leo == v.segments[0].base {
			return nil
		}
		// Don't warn about a missing file if the log was never synced, because the file wasn't durable then either.
		if !missing || l.durable.Load() > v.segments[0].base {
			l.logger.Warn("rebuilding the leader epoch checkpoint from the log", "partition", l.name, "cause", err)
		}
		l.epochs.set(nil)
		from = v.segments[0].base
	}
	l.epochs.truncateLoaded(v.leo)
	l.trimEpochs(v.start)
	from = l.epochsReplayOffset(f, o, from)
	if from >= 0 && l.epochs.stored != nil && !l.epochs.unsaved {
		// The previous process may not have synced the file.
		l.epochs.unsynced, l.epochs.idle = true, len(l.epochs.load()) == 0
	}
	if l.epochs.unsaved && !l.epochs.idle {
		// Save now. Otherwise, after another crash, the file's stale epochs would be attributed to newly appended batches.
		if err := l.epochs.save(l.fs); err != nil {
			return err
		}
		l.dirUnsynced = true
	}
	if from < 0 {
		return nil
	}
	return l.walk(v, from, func(w *walker) error {
		h := &w.header
		// Correct the epochs wherever they disagree with the batch. The checkpoint file may list epochs whose records were
		// truncated, and epochs that never had any records.
		if base := max(h.BaseOffset, v.start); h.LastOffset() >= base && h.LeaderEpoch >= 0 &&
			(l.epochs.epochAt(base) != h.LeaderEpoch || l.epochs.epochAt(h.LastOffset()) != h.LeaderEpoch) {
			l.epochs.assign(h.LeaderEpoch, base)
		}
		return nil
	})
}

// walk calls fn for each batch, beginning with the batch that contains the given offset. fn accesses the batch through
// the walker.
func (l *Log) walk(v *view, from int64, fn func(w *walker) error) error {
	for i := v.floor(from); i < len(v.segments); i++ {
		if err := l.walkSegment(v, i, from, fn); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) walkSegment(v *view, i int, from int64, fn func(w *walker) error) error {
	s, size := v.segments[i], v.sizeOf(i)
	if size == 0 {
		return nil
	}
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.unref()
	pos, err := s.position(h, size, from)
	if err != nil {
		return err
	}
	w := s.newWalker(h, pos, size)
	defer w.close()
	for w.next() {
		if err := l.checkCanceled(); err != nil {
			return err
		}
		if err := fn(&w); err != nil {
			return err
		}
	}
	return w.err
}
