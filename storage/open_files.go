package storage

import (
	"cmp"
	"errors"
	"io/fs"
	"math"

	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// list reads what the plan depends on. It creates a missing directory, and finishes interrupted swaps.
func (op *opener) list() error {
	l, d, o := op.log, &op.listing, op.options
	err := op.listNames()
	for err == nil && d.has(roleSwap) {
		if err = op.finishSwap(d.offsets(roleSwap)[0]); err == nil {
			err = op.listNames()
		}
	}
	if err != nil {
		return err
	}
	for _, base := range d.offsets(roleSegment) {
		if d.logFiles[base], err = l.fs.Stat(op.logPath(base)); err != nil {
			return err
		}
	}
	if d.manifest, err = l.manifest.Read(d.names[roleManifest]); err != nil {
		return err
	}
	inCluster, startInManifest := o.Replica || o.ExpectManifest, d.manifest.Found && !o.future
	mayStartLater := o.LogStart > 0 || d.logFiles[0] == nil
	if inCluster && !startInManifest && mayStartLater {
		d.epochsStart = op.readEpochsStart()
	}
	if vfs.Unreadable(d.manifest.Problem) {
		return checkDisk(l.fs, l.dir)
	}
	return nil
}

func (op *opener) listNames() error {
	l := op.log
	op.listing = dirListing{keepsManifest: !l.manifest.Disabled(), compacted: l.compactedBelow() > 0,
		logFiles: map[int64]fs.FileInfo{}}
	entries, err := l.fs.ReadDir(l.dir)
	if err != nil {
		err = cmp.Or(vfs.CheckDirLink(l.fs, l.dir), err)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return l.fs.MkdirAll(l.dir)
	}
	for _, e := range entries {
		op.listing.add(e.Name())
	}
	return err
}

func (op *opener) logPath(base int64) string { return op.log.dir + "/" + offsetFile(base, suffixLog) }

// readEpochsStart returns dirListing.epochsStart. A tiered log keeps its epochs, so they contradict no start.
func (op *opener) readEpochsStart() int64 {
	l := op.log
	if l.cfg.Load().Tiering.Enabled {
		return math.MaxInt64
	}
	stored := leaderEpochs{dir: l.dir}
	if !op.listing.has(roleEpochs) || stored.read(l.fs) != nil {
		return 0
	}
	for _, e := range stored.load() {
		if e.epoch >= 0 {
			return e.start
		}
	}
	return math.MaxInt64
}

// finishSwap completes a swap that a crash interrupted after step 2 (see segment_swap.go).
func (op *opener) finishSwap(base int64) error {
	l, name := op.log, op.logPath(base)
	end, err := endOfFile(l.fs, name+suffixSwap, base)
	corrupt := isBadData(err) && op.listing.keepsManifest
	if err != nil && !corrupt {
		return err
	}
	replaced, discard := planSwap(&op.listing, OffsetRange{Start: base, End: end}, corrupt)
	if discard {
		l.logger.Warn("discarding a corrupt replacement of a segment", "partition", l.name, "segment", base, "cause", err)
		return l.fs.Remove(name + suffixSwap)
	}
	for _, old := range replaced {
		if err := l.fs.Remove(op.logPath(old)); err != nil {
			return err
		}
	}
	return newSegment(l, base).takeFinalNames()
}

// applyToFiles removes, creates and sets aside the files that the plan names.
func (op *opener) applyToFiles() error {
	l, d, p := op.log, &op.listing, &op.plan
	for _, name := range p.removeIfUnused {
		if err := ignoreUnavailable(l.fs.Remove(l.dir + "/" + name)); err != nil {
			return err
		}
	}
	for _, name := range p.remove {
		if err := l.fs.Remove(l.dir + "/" + name); err != nil {
			return err
		}
	}
	for _, name := range d.names[roleSetAside] {
		millis, _ := parseCutFile(name)
		if err := l.deletions.addCutFile(l.fs, l.dir+"/"+name, min(millis, l.nowMillis)); err != nil {
			return err
		}
	}
	if err := op.checkIdentity(); err != nil { // after the removals, because it may need their space
		return err
	}
	for _, base := range p.missing {
		err := l.createEmptyFile(op.logPath(base))
		if err == nil {
			d.logFiles[base], err = l.fs.Stat(op.logPath(base))
		}
		if err != nil {
			return err
		}
		l.dirUnsynced = true // the file may become the active segment, whose records a sync must make durable
	}
	for _, base := range p.nested {
		l.logger.Warn("setting aside a segment that starts within another", "partition", l.name, "segment", base)
		if err := newSegment(l, base).renameToCut(); err != nil {
			return err
		}
	}
	return nil
}

// checkIdentity fails if the directory is another log's.
func (op *opener) checkIdentity() (err error) {
	l, d, o := op.log, &op.listing, op.options
	missingMark := ""
	if l.replica {
		if missingMark, err = op.checkPartitionMarks(d.names[rolePartitionMark], o.StoredID); err != nil {
			return err
		}
	}
	if err := l.checkTopicID(l.id, o.StoredID, d.has(roleTopicID)); err != nil {
		return err
	}

	// The mark comes last. If a crash left only the mark, the next topic of this name would report another's log.
	if missingMark != "" {
		_ = l.createEmptyFile(l.dir + "/" + missingMark) // a full disk must not keep the log closed; the next start retries
	}
	return nil
}

// applyToState gives the log what the listing and the plan say about it.
func (op *opener) applyToState() error {
	l, d, p := op.log, &op.listing, &op.plan
	if d.manifest.Problem != nil {
		l.logger.Warn("rebuilding the segment manifest from the segments that exist", "partition", l.name,
			"cause", d.manifest.Problem)
	}
	if p.ignoredStart > 0 {
		l.logger.Warn("ignoring a checkpointed log start offset that no deletion explains", "partition", l.name,
			"start", p.ignoredStart)
	}
	if err := l.manifest.Restore(&d.manifest); err != nil {
		return err
	}
	l.manifest.Raise(manifest.GapsBelow, p.gapsBelow)
	if p.start != l.manifest.Start() {
		l.manifest.SetStart(p.start)
	}
	l.producers.snapshots = d.offsets(roleSnapshot)
	l.hasAborted.Store(d.has(roleTxnIndex))
	if d.has(roleMoveMark) && op.options.OnMoveMark != nil {
		op.options.OnMoveMark()
	}
	return nil
}
