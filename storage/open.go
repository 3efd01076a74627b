package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"path"

	"github.com/kbroker/kbroker/internal/base/held"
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
		startJournal: o.StartJournal, padding: paddingRuleOf(o.PaddingStep)}
	l.publishedDir.Store(&dir)
	l.segments.writers = &l.mu
	l.segments.checked = o.CheckViews || held.Checked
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
	l.epochs.dir = dir
	l.nowMillis = o.NowMillis
	l.producers = producerState{tp: tp, maxProducers: defaultMaxProducers, expiryMillis: defaultProducerExpiryMillis}
	if o.MaxProducers > 0 {
		l.producers.maxProducers = o.MaxProducers
	}
	if o.ProducerExpiryMillis > 0 {
		l.producers.expiryMillis = o.ProducerExpiryMillis
	}
	l.integrity.log = l
	l.producers.firstUnstable.Store(-1)
	l.firstDirty.Store(max(o.FirstDirty, 0))
	l.savedStart.namesUnknown()
	l.savedStart.settled()
	l.manifest = manifest.New(fsys, dir, manifest.Options{Owner: manifest.Owner{TopicID: id, Partition: tp.Partition},
		BootID: o.BootID, Disabled: !hasManifest(tp, &o), KnowsBounds: o.ExpectManifest})
	l.replica = o.Replica && !l.manifest.Disabled()
	l.canceled = o.Canceled
	op := opener{log: l, options: &o, view: &view{}, recoveredFrom: -1, lastEpoch: -1}
	err := op.open()
	l.canceled = nil
	if err != nil {
		o.DataDir.files.drop(l)
		if errors.Is(err, vfs.ErrBudget) {
			err = fmt.Errorf("%w: %w", ErrMemoryBudget, err)
		}
		if vfs.NoSpace(err) {
			err = fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
		if vfs.Unavailable(err) {
			err = fmt.Errorf("%w: %w", ErrFileUnavailable, err)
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
	if l.LogStartOffset() < l.LogEndOffset() {
		l.copiedReach.Store(unknownReach)
	}
	return l, nil
}

// checkCanceled returns ErrClosed if the caller has canceled OpenLog.
func (l *Log) checkCanceled() error {
	if l.canceled != nil && l.canceled() {
		return ErrClosed
	}
	return nil
}

// opener holds the state of one attempt to open a log. It lists the directory (open_files.go), plans what to do with
// the files (open_plan.go), and applies the plan. Then it reads the segments (open_segments.go), and the state that is
// derived from them (open_state.go).
type opener struct {
	log     *Log
	options *OpenOptions
	listing dirListing
	plan    openPlan
	view    *view

	// clean is true if the log needed no recovery. Otherwise recoveredFrom, else -1, is where recovery started to read.
	clean         bool
	recoveredFrom int64
	// durableEnd is the offset up to which the log is known to be durable. It may lie outside the log.
	durableEnd int64
	// lastEpoch is the leader epoch of the last batch if findEnd has read it, and otherwise -1.
	lastEpoch int32
	// lostEnd is true if the log was extended to openPlan.requiredEnd.
	lostEnd bool
}

func (op *opener) open() error {
	op.log.mu.Lock() // the log isn't shared yet, but some functions below require mu
	defer op.log.mu.Unlock()
	if op.options.LazyDir {
		op.startWithoutDir()
		return nil
	}
	if err := op.list(); err != nil {
		return err
	}
	op.plan = planOpen(&op.listing, op.options)
	if err := op.applyToFiles(); err != nil {
		return err
	}
	if err := op.applyToState(); err != nil {
		return err
	}
	if err := op.loadRewinds(); err != nil {
		return err
	}
	if len(op.plan.segments) == 0 {
		return op.createFirstSegment()
	}
	return op.load()
}

// load reads a log that has segments.
func (op *opener) load() error {
	l, v := op.log, op.view
	if err := op.loadSegments(); err != nil {
		return err
	}
	if err := op.loadEnd(); err != nil {
		return err
	}
	if op.plan.hasLostEnd(OffsetRange{Start: v.active().base, End: v.leo}) {
		op.markLostEnd()
	}
	op.publishView()
	if v.start > v.leo {
		return op.restartAtLogStart()
	}
	l.durable.Store(min(max(op.durableEnd, v.segments[0].base), v.leo))
	l.snapshotted.checksummedEnd = l.durable.Load()
	op.loadBounds()
	if l.manifest.KnowsBounds() {
		if err := op.findGapsBehindUnlisted(); err != nil {
			return err
		}
	}
	if err := op.loadEpochs(op.recoveredFrom); err != nil {
		return err
	}
	if err := op.loadProducers(); err != nil {
		return err
	}
	return op.settleDamage()
}

// restartAtLogStart empties a log whose start offset was durable, while some records before it weren't and were lost in
// a crash. Their offsets must not be reused.
func (op *opener) restartAtLogStart() error {
	l, v := op.log, op.view
	l.logger.Warn("log end offset is below the log start offset; resetting the log", "partition", l.name, "end", v.leo,
		"start", v.start)
	l.durable.Store(v.start)
	return l.restartAt(op.plan.start, op.options.NowMillis)
}

// startWithoutDir starts an empty log whose directory doesn't exist. The first write creates the directory (see
// createDir), so thousands of new partitions cause no disk I/O until they are used.
func (op *opener) startWithoutDir() {
	l := op.log
	s := newSegment(l, 0)
	s.setCreated(op.options.NowMillis)
	s.setEmpty()
	l.producers.reset(0)
	l.dirMissing.Store(true)
	l.segments.restart(s)
}

// createFirstSegment creates the first segment in an empty directory.
func (op *opener) createFirstSegment() error {
	l := op.log
	base := op.plan.start.Offset
	s, err := l.createSegment(base, op.options.NowMillis)
	if err != nil {
		return err
	}
	if err := l.producers.dropSnapshotsAbove(l.fs, l.dir, -1); err != nil {
		return err
	}
	l.producers.reset(base)
	l.segments.restart(s)
	l.durable.Store(base)
	l.dirCreatedChange = l.dataDir.Load().changed()
	if op.listing.has(roleEpochs) {
		if err := l.epochs.read(l.fs); err != nil && !errors.Is(err, ErrBadCheckpoint) {
			return err
		}
		l.epochs.truncateEnd(base)
		l.trimEpochs(base)
		return ignoreOutOfSpace(l.epochs.save(l.fs))
	}
	return nil
}
