package adopt

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// stagingDir is the subdirectory of the target data directory in which partitions are built.
	stagingDir = "adopting"
	// sourceSuffix is the suffix of the file with the fingerprint of a partition's source.
	sourceSuffix = ".source"
	// partialSuffix is the suffix of a partition directory that isn't complete yet.
	partialSuffix = ".partial"
	// stagingWorkers is how many partitions are copied concurrently.
	stagingWorkers = 4
	// copyBuffer is the size of the buffer for copying, in bytes.
	copyBuffer = 1 << 20
	// maxSourceFile limits the size of a fingerprint file.
	maxSourceFile = 4096
	// minFreeBytes is how many bytes must stay free on a disk after copying.
	minFreeBytes = 64 << 20
)

func (p *partition) staged() string { return p.dir + "/" + stagingDir + "/" + partitionName(p.tp) }

// stagedFingerprint returns the source fingerprint of a staged partition, or "" if no run has staged it.
func (r *run) stagedFingerprint(dir string, tp storage.TopicPartition) string {
	b, err := vfs.ReadFile(r.o.FS, dir+"/"+stagingDir+"/"+partitionName(tp)+sourceSuffix, maxSourceFile)
	if err != nil {
		return ""
	}
	return string(b)
}

// assignDirs assigns each partition to the target data directory with the fewest partitions. If a target directory
// already contains the partition's source files, or an earlier run has started to build the partition there, that
// directory is used instead.
func (r *run) assignDirs() error {
	need := make([]int64, len(r.o.DataDirs))
	for _, p := range r.partitions() {
		if p.from == nil {
			continue
		}
		if !p.inPlace {
			p.dir = ""
			// Prefer the directory that contains the source files or an earlier run's work.
			for _, dir := range r.o.DataDirs {
				if strings.HasPrefix(p.from.dir, dir+"/") || dir == plannedDir(p.from.dir) || r.stagedFingerprint(dir, p.tp) != "" {
					p.dir = dir
				}
			}
		}

		best := -1
		for i, dir := range r.o.DataDirs {
			hasFewestLogs := best < 0 || r.logs[i] < r.logs[best]
			if p.dir == dir || (p.dir == "" && hasFewestLogs) {
				best = i
			}
		}
		p.dir = r.o.DataDirs[best]
		if p.inPlace {
			continue
		}
		r.logs[best]++
		for _, f := range p.sourceFiles.files {
			if !r.isLinked(p, f) {
				need[best] += f.size - r.copiedBytes(p, f)
			}
		}
	}

	for i, dir := range r.o.DataDirs {
		if need[i] == 0 {
			continue
		}
		if _, free := r.o.FS.Usage(existingParent(r.o.FS, dir)); free >= 0 && free < need[i]+minFreeBytes {
			return fmt.Errorf("data-dir: not enough disk space for the import: %s has %s free, but %s would be copied "+
				"there, and %s must stay free", dir, progress.Bytes(free), progress.Bytes(need[i]), progress.Bytes(minFreeBytes))
		}
	}
	return nil
}

// existingParent returns dir or, if it doesn't exist, the nearest directory above it that does.
func existingParent(fsys vfs.FS, dir string) string {
	for {
		if found, err := exists(fsys, dir); err != nil || found {
			return dir
		}
		i := strings.LastIndexByte(dir, '/')
		switch {
		case i < 0:
			return "."
		case i == 0:
			return "/"
		}
		dir = dir[:i]
	}
}

// copiedBytes returns how many bytes of a file an interrupted run has already copied. These bytes need no additional
// space, because they are either reused or removed before the file is copied again.
func (r *run) copiedBytes(p *partition, f sourceFile) int64 {
	for _, dir := range []string{p.staged(), p.staged() + partialSuffix} {
		if info, err := r.o.FS.Stat(dir + "/" + f.targetName); err == nil {
			return min(info.Size(), f.size)
		}
	}
	return 0
}

// isLinked reports whether a file is to be hard linked rather than copied. Only segments that can't change any more are
// linked, and none behind a symbolic link, which usually leads to another file system.
func (r *run) isLinked(p *partition, f sourceFile) bool {
	if !r.o.Link || p.from.Symlinks[p.tp] || !strings.HasSuffix(f.targetName, suffixLog) {
		return false
	}
	return p.sourceFiles.closedBelow(f.base, p.from.recoveryPoint(p.tp))
}

// linkedBytes returns the size of a staged partition's files that are hard links. A file that was to be linked is a
// copy if linking failed, or if recovery truncated it.
func (r *run) linkedBytes(p *partition) (bytes int64) {
	for _, f := range p.sourceFiles.files {
		if !r.isLinked(p, f) {
			continue
		}
		if linked, err := vfs.HasOtherNames(r.o.FS, p.targetDir()+"/"+f.targetName); err == nil && linked {
			bytes += f.size
		}
	}
	return bytes
}

// adoptsFile reports whether a file is imported. The indexes of segments that need recovery are skipped: they are
// rebuilt anyway, and after a crash Kafka leaves them padded with zeros to 10 MB.
func (p *partition) adoptsFile(f sourceFile) bool {
	isIndex := strings.HasSuffix(f.targetName, ".index") || strings.HasSuffix(f.targetName, ".timeindex")
	if p.from.Clean || !isIndex {
		return true
	}
	return p.sourceFiles.closedBelow(f.base, p.from.recoveryPoint(p.tp))
}

// stageAll builds all partitions and reads the state of their logs.
func (r *run) stageAll(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(stagingWorkers)
	var mu sync.Mutex // guards the summary and the output
	all := r.partitions()
	done, bytes := 0, int64(0)
	for _, p := range all {
		if p.from != nil {
			bytes += p.sourceFiles.bytes
		}
	}
	r.o.Meter.Expect(bytes)
	for _, p := range all {
		if p.from == nil {
			continue
		}
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := r.stage(ctx, p); err != nil {
				return fmt.Errorf("%v: %w", p.tp, err)
			}
			linked := r.linkedBytes(p)
			mu.Lock()
			defer mu.Unlock()
			done++
			r.summary.Partitions++
			for _, f := range p.sourceFiles.files {
				r.summary.Bytes += f.size
			}
			r.summary.Linked += linked
			r.printf("%d/%d %v: offsets %d to %d, %s\n", done, len(all), p.tp, p.log.start, p.log.end,
				progress.Bytes(p.sourceFiles.bytes))
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	state := groupState{groups: map[string]bool{}, topics: map[string]storage.TopicID{}}
	shared := map[storage.TopicID]bool{}
	for _, t := range r.topics {
		if t.registered {
			continue
		}
		r.summary.Topics++
		var read func(fsys vfs.FS, dir string) error
		switch t.name {
		case metadata.ConsumerOffsetsTopic:
			read = state.read
		case metadata.ShareGroupStateTopic:
			read = func(fsys vfs.FS, dir string) error { return readSharedTopics(fsys, dir, shared) }
		default:
			continue
		}
		for _, p := range t.partitions {
			if p.from == nil {
				continue
			}
			if err := read(r.o.FS, p.targetDir()); err != nil {
				return fmt.Errorf("%v: %w", p.tp, err)
			}
		}
	}
	r.summary.Groups = slices.Sorted(maps.Keys(state.groups))
	r.expected = r.expectedTopics(state.topics, shared)
	return nil
}

// targetDir returns the partition's directory in kbroker's data directory.
func (p *partition) targetDir() string {
	if p.inPlace {
		return p.dir + "/" + partitionName(p.tp)
	}
	return p.staged()
}

// stage builds a partition's directory, unless an earlier run has done so, and reads the state of its log.
func (r *run) stage(ctx context.Context, p *partition) error {
	fsys := r.o.FS
	staged := r.stagedFingerprint(p.dir, p.tp) == p.sourceFiles.fingerprint
	if p.inPlace && !staged {
		// The source has changed since an earlier run moved the partition to its final location.
		if err := r.manager.Delete(p.tp); err != nil {
			return err
		}
		p.inPlace = false
	}
	if staged {
		found, err := exists(fsys, p.targetDir())
		if err != nil {
			return err
		}
		if found {
			r.o.Meter.Add(p.sourceFiles.bytes)
			return r.openLog(p, p.targetDir(),
				storage.OpenOptions{CleanShutdown: true, RecoveryPoint: -1, LogStart: p.sourceLogStart(), Gaps: true})
		}
	}
	partial := p.staged() + partialSuffix
	for _, old := range []string{p.staged() + sourceSuffix, p.staged(), partial} {
		if err := fsys.RemoveAll(old); err != nil {
			return err
		}
	}
	if err := fsys.MkdirAll(partial); err != nil {
		return err
	}
	for _, f := range p.sourceFiles.files {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := r.copyOrLink(p, f, partial); err != nil {
			return err
		}
		r.o.Meter.Add(f.size)
	}
	if err := fsys.SyncDir(partial); err != nil {
		return err
	}
	if err := r.recoverCopy(p, partial); err != nil {
		return err
	}
	if now, err := readPartitionFiles(fsys, p.sourceDir()); err != nil || now.fingerprint != p.sourceFiles.fingerprint {
		return errors.Join(errors.New("the source changed while it was being copied. Make sure that Kafka is "+
			"stopped, and run the import again"), err)
	}
	if err := vfs.ReplaceFile(fsys, p.dir+"/"+stagingDir, partitionName(p.tp)+sourceSuffix,
		[]byte(p.sourceFiles.fingerprint)); err != nil {
		return err
	}
	if err := vfs.RenameWhenFree(fsys, partial, p.staged()); err != nil {
		return err
	}
	return fsys.SyncDir(p.dir + "/" + stagingDir)
}

// recoverCopy recovers the copy of a partition in dir, and checks that it reaches as far as its source.
func (r *run) recoverCopy(p *partition, dir string) error {
	o := storage.OpenOptions{CleanShutdown: p.from.Clean, RecoveryPoint: p.from.recoveryPoint(p.tp),
		LogStart: p.sourceLogStart(), Gaps: true}
	if p.survivor.needsSalvage {
		if err := r.salvage(p, dir); err != nil {
			return err
		}
		o.CleanShutdown = true
		o.RecoveryPoint = -1
		o.LogStart = p.sourceLogStart()
	}
	if err := r.openLog(p, dir, o); err != nil {
		return err
	}
	if p.log.copiedEnd < p.survivor.end {
		return fmt.Errorf("%w: the copy ends at offset %d, but the log in %s reaches %d", storage.ErrCorruptMessage,
			p.log.copiedEnd, p.from.dir, p.survivor.end)
	}
	if point := p.from.recoveryPoint(p.tp); p.log.copiedEnd < point && !r.o.AcceptLoss {
		return fmt.Errorf(
			"%w: the source had flushed the log up to offset %d, but its valid records end at %d. Run 'kbroker log verify' for "+
				"details. Pass --accept-loss to import the valid part, or select only other topics with --topic",
			storage.ErrCorruptMessage, point, p.log.copiedEnd)
	}
	return nil
}

// openLog opens a partition's log, which recovers it if necessary. It records the log's state and closes it.
func (r *run) openLog(p *partition, dir string, o storage.OpenOptions) error {
	o.NowMillis, o.Logger = r.o.Now().UnixMilli(), r.o.Logger
	cfg := storage.DefaultLogConfig()
	cfg.Compact = true // Kafka's compaction can leave gaps between segments (see storage.OpenOptions.Gaps)
	// A tiered log keeps the leader epochs of its remote records.
	cfg.Tiering.Enabled = r.recovery && r.remoteLog(p) != nil
	l, err := storage.OpenLog(r.o.FS, dir, p.tp, p.id, cfg, o)
	if err != nil {
		return err
	}
	copiedEnd := l.LogEndOffset()
	if r.recovery {
		err = l.RebuildAbortedTxns(o.NowMillis)
	}
	if err == nil && r.recoversCluster() && p.tp.Topic == metadata.TransactionStateTopic {
		err = r.fenceProducers(l, o.NowMillis)
	}
	var aborted []openTxn
	if err == nil {
		aborted, err = r.txns.endOrphans(l, p.tp, o.NowMillis)
	}
	if err != nil {
		l.Discard()
		return err
	}
	p.log = logState{start: l.LogStartOffset(), end: l.LogEndOffset(), copiedEnd: copiedEnd, epoch: l.LatestEpoch(),
		abortedTxns: aborted}
	for _, producer := range l.Producers() {
		if producer.CurrentTxnStartOffset >= 0 {
			p.log.openTxns = append(p.log.openTxns, openTxn{producer.ProducerID, producer.CurrentTxnStartOffset})
		}
		if _, known := r.txns.ours[producer.ProducerID]; known {
			p.log.knownProducers = append(p.log.knownProducers, producer)
		}
	}
	return l.Close(o.NowMillis)
}

// copyOrLink copies or hard links a file.
func (r *run) copyOrLink(p *partition, f sourceFile, to string) error {
	from := p.sourceDir() + "/" + f.name
	if r.isLinked(p, f) {
		err := vfs.Link(r.o.FS, from, to+"/"+f.targetName)
		if err == nil {
			return nil
		}
		if !r.o.CopyWithoutLinks {
			return fmt.Errorf("creating a hard link failed: %w. If the source and target are on different file systems, "+
				"use --copy instead of --link", err)
		}
	}
	return copyFile(r.o.FS, from, to+"/"+f.targetName)
}

// copyFile copies a file and syncs it. The caller must sync the directory.
func copyFile(fsys vfs.FS, from, to string) (err error) {
	in, err := fsys.Open(from, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer in.Close()
	n, err := in.Size()
	if err != nil {
		return err
	}
	out, err := fsys.Open(to, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	b := make([]byte, min(copyBuffer, max(n, 1)))
	for at := int64(0); at < n; {
		part := b[:min(int64(len(b)), n-at)]
		if err := readAt(in, part, at); err != nil {
			return err
		}
		if _, err := out.WriteAt(part, at); err != nil {
			return err
		}
		at += int64(len(part))
	}
	return out.Sync()
}

// removeStaging removes the files that are no longer needed after a successful run.
func (r *run) removeStaging() error {
	for _, dir := range r.o.DataDirs {
		if err := r.o.FS.RemoveAll(dir + "/" + stagingDir); err != nil {
			return err
		}
		if err := r.o.FS.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}
