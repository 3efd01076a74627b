package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/objectstore"
)

const (
	// defaultChunkBytes is the size at which a chunk is full. If a partition's last chunk is below 1/smallChunkRatio of
	// that size, the next backup merges it with the new records.
	defaultChunkBytes = 16 << 20
	smallChunkRatio   = 64
	// maxRounds is the maximum number of rounds per backup. A round is one attempt to copy the cluster, with its own
	// consistent point. Each round reuses the chunks that the previous round copied.
	maxRounds = 12
)

// Source is the cluster that is backed up. Client implements it.
type Source interface {
	// Point and Read return an *UnavailableError if the broker responds, but can't serve the request.
	Point(ctx context.Context, r service.PointRequest) (service.Response, error)
	// Read returns whole batches.
	Read(ctx context.Context, r service.ReadRequest) (service.Response, error)
	// PauseCompaction pauses the brokers' log cleaners, on a best-effort basis, until resume is called.
	PauseCompaction(ctx context.Context, holder string) (resume func())
	// RecordBackup stores the time of a complete backup in the cluster.
	RecordBackup(ctx context.Context, point time.Time) error
}

// TakeOptions are the arguments of Take.
type TakeOptions struct {
	From Source
	// To is a store or a *Stream.
	To objectstore.Store
	// Keep is the number of backups to keep after pruning; 0 keeps all.
	Keep int
	// Full makes the backup copy all records, including those that earlier backups already contain.
	Full bool
	// SkipVerify reuses the chunks of earlier backups without reading them to verify their checksums.
	SkipVerify bool
	// AcceptLoss stores the backup even if some partitions can't be copied completely. If all can, it gives up the
	// lost records that the previous backup has reported.
	AcceptLoss bool
	// BytesPerSecond limits how fast records are read from the brokers; 0 means no limit.
	BytesPerSecond int64
	Meter          *progress.Meter

	env        environment
	chunkBytes int
}

// Taken is the result of Take. It is valid even if Take returns an error.
type Taken struct {
	// Backup is nil if no backup was stored.
	Backup *Manifest
	// WrittenBytes is the size of the chunks that were written.
	WrittenBytes int64
	// Pruned are the backups that were deleted. This can include Backup itself, if concurrent commands have taken later
	// backups.
	Pruned []string
	// Warnings are messages for the user, as complete sentences.
	Warnings []string
	// TierProblem is the result of tier.CheckProblem. If it is set, no backups were deleted.
	TierProblem string
}

// LossError means that a backup or restore was rejected, because records would be missing or would expire. Differences
// describes those records.
type LossError struct {
	Differences []string
	// Summary is the error message. It names the flags that make the command proceed anyway.
	Summary string
}

func (e *LossError) Error() string { return e.Summary }

// taker is a backup in progress.
type taker struct {
	TakeOptions
	inventory     *inventory
	started       time.Time
	read, written atomic.Int64
	// latest is the result of latestReadable at the start. It is nil for a stream.
	latest      *Manifest
	tierProblem string
	// pointRequested is when the current round requested its consistent point.
	pointRequested time.Time

	mu       sync.Mutex
	warnings []string
	// retry is the reason why the current round can't be committed, or nil if it can be.
	retry error
}

// Take takes a backup, and then prunes the store.
func Take(ctx context.Context, o TakeOptions) (result Taken, err error) {
	o.chunkBytes = cmp.Or(o.chunkBytes, defaultChunkBytes)
	t := &taker{TakeOptions: o, started: time.Now(),
		inventory: &inventory{store: o.To, files: chunkFiles{}, verified: map[string]bool{}}}
	err = t.run(ctx, &result)
	result.WrittenBytes, result.Warnings = t.written.Load(), t.warnings
	result.TierProblem = t.tierProblem
	return result, err
}

func (t *taker) run(ctx context.Context, result *Taken) error {
	var m *Manifest
	var err error
	stream, streaming := t.To.(*Stream)
	if streaming {
		m, err = t.copyAndCommit(ctx, &Manifest{}, stream.commit)
	} else {
		m, err = t.takeToStore(ctx, result)
	}
	if err != nil {
		return err
	}
	result.Backup = m
	if len(m.Missing()) == 0 {
		if err := t.From.RecordBackup(ctx, m.Time); err != nil {
			t.warn("The cluster did not record this backup, so the backup won't appear in the cluster's status or metrics: %v",
				err)
		}
	}
	if streaming {
		return nil
	}
	t.reportLosses(m)
	err = t.prune(ctx, pruner{}, result)
	if err != nil && t.Keep == 0 {
		t.warn("Unused files could not be deleted: %v", err)
		return nil
	}
	return err
}

func (t *taker) prune(ctx context.Context, p pruner, result *Taken) error {
	p.store, p.env, p.keep, p.warn = t.To, t.env, t.Keep, t.warn
	pruned, err := p.run(ctx)
	result.Pruned = append(result.Pruned, pruned...)
	return err
}

func (t *taker) takeToStore(ctx context.Context, result *Taken) (*Manifest, error) {
	names, err := Names(ctx, t.To)
	if err != nil {
		return nil, err
	}
	if t.latest, err = t.latestReadable(ctx, names); err != nil {
		return nil, err
	}
	previous := t.latest
	if t.Full {
		previous = &Manifest{Cluster: previous.Cluster}
	}
	if err := t.probe(ctx); err != nil && !errors.Is(err, objectstore.ErrNoSpace) {
		return nil, err
	}
	lastName := slices.Max(append(names, ""))
	commit := func(ctx context.Context, m *Manifest) error {
		if err := t.findLosses(ctx, m, names); err != nil {
			return err
		}
		return t.commit(ctx, m, lastName)
	}
	for reclaimed := false; ; reclaimed = true {
		if err := t.inventory.refresh(ctx); err != nil {
			return nil, err
		}
		m, err := t.copyAndCommit(ctx, previous, commit)
		if !errors.Is(err, objectstore.ErrNoSpace) {
			return m, err
		}
		if reclaimed { // also delete this run's chunks, so that the store isn't left full
			return nil, errors.Join(fmt.Errorf("%w. The backup location needs space for a new backup in addition to the "+
				"retained ones",
				err), t.prune(ctx, pruner{reclaim: true}, result))
		}
		if pruneErr := t.prune(ctx, pruner{reclaim: true, inUse: m}, result); pruneErr != nil {
			return nil, errors.Join(err, pruneErr)
		}
		previous = m
	}
}

// probe writes an empty file, so that the backup fails early if the store is read-only or drops writes. The write also
// creates lockDir, which pruning needs but could not create once the store is full.
func (t *taker) probe(ctx context.Context) error {
	path := lockDir + "/" + t.env.uniqueID() + probeSuffix
	if err := t.To.Put(ctx, path, nil); err != nil {
		return err
	}
	defer t.removeLock(ctx, path)
	return objectstore.Confirm(ctx, t.To, path, nil)
}

// latestReadable returns the latest backup with an intact manifest, or an empty manifest if there is none.
func (t *taker) latestReadable(ctx context.Context, names []string) (*Manifest, error) {
	for _, name := range slices.Backward(names) {
		m, err := Load(ctx, t.To, name)
		if !isCorruptOrMissing(err) {
			return m, err
		}
		if errors.Is(err, errCorrupt) {
			t.warn("Backup %s can't be restored: %v", name, err)
		}
	}
	return &Manifest{}, nil
}

// copyAndCommit runs rounds until one of them can be committed. If a round fails, it returns the manifest of what that
// round has copied, together with the error.
func (t *taker) copyAndCommit(ctx context.Context, previous *Manifest,
	commit func(context.Context, *Manifest) error) (*Manifest, error) {
	for round := 1; ; round++ {
		t.retry = nil
		m, err := t.copyRound(ctx, previous, round)
		if err != nil {
			return m, err
		}
		if t.retry == nil {
			if missing := m.Missing(); len(missing) > 0 && !t.AcceptLoss {
				return m, &LossError{Differences: missing, Summary: text.Counted(len(missing), "partition") +
					" could not be copied completely. If a local log is damaged, follow the advice of kbroker cluster scrub " +
					"first. Pass --accept-loss to back up everything else"}
			}
			if t.retry = commit(ctx, m); !errors.Is(t.retry, errPruned) {
				return m, t.retry
			}
		}
		if round == maxRounds {
			return m, fmt.Errorf("gave up after %d attempts; last error: %w", maxRounds, t.retry)
		}
		previous = m
	}
}

// copyRound finds a consistent point and copies the partitions up to it.
func (t *taker) copyRound(ctx context.Context, previous *Manifest, round int) (*Manifest, error) {
	resume := sync.OnceFunc(t.From.PauseCompaction(ctx, t.env.uniqueID()))
	defer resume()
	t.pointRequested = t.env.now()
	m, err := t.point(ctx)
	if err != nil {
		return nil, err
	}
	if previous.Cluster != "" && previous.Cluster != m.Cluster {
		return nil, fmt.Errorf("the backup location contains backups of cluster %s, but this is cluster %s. Use a separate "+
			"location for each cluster", previous.Cluster, m.Cluster)
	}
	var volatile, others []*partition
	remaining, earlier := int64(0), previous.byPartition()
	for _, p := range m.Partitions {
		t.inherit(p, earlier[p.PartitionID], previous.CompactionChecked)
		remaining += t.expectedBytes(p)
		if p.mayBeCompacted() || metadata.IsInternalTopic(p.Topic) {
			volatile = append(volatile, p)
		} else {
			others = append(others, p)
		}
	}
	t.Meter.Expect(remaining)
	copyPartition := func(ctx context.Context, p *partition) error { return t.copyPartition(ctx, p, round) }
	if err := forEach(ctx, t.env, Workers, volatile, copyPartition); err != nil {
		return m, err
	}
	resume()
	return m, forEach(ctx, t.env, Workers, others, copyPartition)
}

// point requests a consistent point, and returns it as a manifest without chunks.
func (t *taker) point(ctx context.Context) (*Manifest, error) {
	resp, err := t.From.Point(ctx, service.PointRequest{})
	if _, unavailable := errors.AsType[*UnavailableError](err); unavailable {
		if !t.AcceptLoss {
			return nil, fmt.Errorf("%w. If a partition stays offline, pass --accept-loss to back up the other partitions", err)
		}
		resp, err = t.From.Point(ctx, service.PointRequest{SkipUnavailable: true})
	}
	if err != nil {
		return nil, err
	}
	img, err := metadata.DecodeSnapshot(resp.Metadata)
	if err != nil {
		return nil, fmt.Errorf("decoding the broker's metadata: %w", err)
	}
	if len(resp.Extents) != img.NumPartitions() {
		return nil, fmt.Errorf("the broker's response has %d partitions, but its metadata has %d",
			len(resp.Extents), img.NumPartitions())
	}
	if t.tierProblem = tier.CheckProblem(img); t.tierProblem != "" {
		t.Keep = 0
	}
	if resp.Unexplained {
		t.Keep = 0
		t.warn("Tiered storage has unexplained objects, whose records this backup may lack. Until that is resolved, " +
			"--keep deletes no backups. Run kbroker tier check.")
	}
	m := &Manifest{Time: time.UnixMilli(resp.Millis).UTC(), Cluster: img.ClusterID, Metadata: resp.Metadata,
		CompactionChecked: true, TopicDefaults: resp.TopicDefaults}
	for _, b := range img.Brokers() {
		m.Brokers = append(m.Brokers, b.ID)
	}
	for _, e := range resp.Extents {
		m.Partitions = append(m.Partitions, &partition{Extent: e})
	}
	slices.SortFunc(m.Partitions, func(a, b *partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return m, nil
}

// inherit initializes a partition's chunks with those chunks of the previous backup that may be reusable. previous may
// be nil.
func (t *taker) inherit(p, previous *partition, compactionChecked bool) {
	if previous == nil {
		return
	}
	if p.Unavailable != "" { // the partition can't be read, so keep the previous backup's data
		reason := p.Unavailable
		p.Extent, p.Chunks = previous.Extent, slices.Clone(previous.Chunks)
		p.Holes = slices.Clone(previous.Holes)
		p.Unavailable = reason
		return
	}

	checked := compactionChecked && previous.Unavailable == ""
	if !checked && (p.mayBeCompacted() || previous.mayBeCompacted()) {
		return // the previous backup may have missed tombstones or abort markers that compaction removed
	}
	p.Chunks = reusableChunks(previous, p.Extent, int64(t.chunkBytes/smallChunkRatio))
	if n := len(previous.Chunks); n > 0 {
		p.previousLast = previous.Chunks[n-1]
	}
	p.Holes = slices.Clone(previous.Holes)
}

// expectedBytes estimates how many bytes will be read for a partition, from the store and the source combined.
func (t *taker) expectedBytes(p *partition) (n int64) {
	if !t.SkipVerify {
		n = totalBytes(p.Chunks)
	}
	if p.End > p.Start {
		n += int64(float64(p.Bytes) * float64(p.End-p.nextOffset()) / float64(p.End-p.Start))
	}
	return n
}

// needNewPoint requests another round, with a new consistent point, after the current one.
func (t *taker) needNewPoint(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.retry = fmt.Errorf(format, args...)
}

// warn adds a warning, unless it is a duplicate.
func (t *taker) warn(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if warning := fmt.Sprintf(format, args...); !slices.Contains(t.warnings, warning) {
		t.warnings = append(t.warnings, warning)
	}
}
