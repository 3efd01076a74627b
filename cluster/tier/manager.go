package tier

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

const (
	// maxUploads limits remote.log.manager.copier.thread.pool.size, because each upload holds its object in memory.
	maxUploads = 4
	// requestTimeout is the timeout of a small request to the store. controllerTimeout is the timeout of a controller
	// operation.
	requestTimeout    = 30 * time.Second
	controllerTimeout = 15 * time.Second
	// retryInterval is the retry backoff for work that can't wait for the next run of the periodic tasks.
	retryInterval = time.Second
)

// Node is the part of the broker that a Manager uses. cluster.Node documents the methods.
type Node interface {
	NodeID() int32
	Image() *metadata.Image
	Do(ctx context.Context, op metadata.Operation) (any, error)
	CatchUp(ctx context.Context) error
	Partitions(fn func(*replica.Partition) bool)
}

// Config holds the dependencies of a Manager.
type Config struct {
	// Dispute, if set, compares offsets of a leader's log with the other replicas. It marks outvoted batches as damaged,
	// and returns an error for a difference that no majority settles.
	Dispute func(context.Context, *replica.Partition, storage.OffsetRange) error
	Node    Node
	Store   objectstore.Store
	Static  *config.Static
	Clock   *clock.Clock
	Log     *slog.Logger
	// Reader serves the broker's remote reads. It is nil in a simulation.
	Reader *object.Reader
	// Standalone is set if the broker isn't part of a cluster. Such a broker doesn't sync every metadata change to disk.
	Standalone bool
	// Simulation is nil except in a simulation.
	Simulation *Simulation
}

// Manager runs all of a broker's tiered storage tasks except reads. Its methods are safe for concurrent use.
type Manager struct {
	cfg      Config
	node     Node
	log      *slog.Logger
	interval time.Duration // remote.log.manager.task.interval.ms
	started  time.Time
	// stopped is canceled when Run's context is canceled. It is the context for work that runs outside Run's goroutines.
	stopped context.Context //nolint:containedctx // the Manager's lifetime
	stop    context.CancelFunc

	random func() uint64

	marker   marker
	location location
	claim    claim
	sweeper  sweeper
	catalog  catalog

	confirmation confirmation
	bad          badObjects
	failedCheck  atomic.Pointer[failedCheck]
	// resolving is held while an operator's request runs. resolved is the last value of metadata.TieringResolved that
	// Changed has seen.
	resolving lock
	resolved  string
	quota     replica.ReplicationQuota
	counts    counters
	// These semaphores limit concurrent uploads, downloads of producer state, and checks of objects.
	uploads, stateLoads, checks chan struct{}
	// urgentUntil is the time until which remote.copy.lag.* is ignored, in nanoseconds since Manager.started.
	urgentUntil atomic.Int64
	// elected signals that this broker may have been elected leader of a partition whose log must first be reset (see
	// takeoverLoop).
	elected chan struct{}
	// startsChanged signals that the replicas of a partition may have different uncopied records (see replicasLoop).
	startsChanged chan struct{}
	// reassigned signals that a reassignment waits for this broker.
	reassigned chan struct{}
	running    sync.WaitGroup

	mu sync.Mutex
	// copiers has an entry for each partition that is being copied, or whose last copy failed.
	copiers map[*replica.Partition]*copier
	// leaderships has an entry for each partition that this broker has audited.
	leaderships map[*replica.Partition]leadership
	// releasing has an entry for each partition that Release has worked on.
	releasing           map[*replica.Partition]lock
	retaining, evicting backgroundTask
	closed              bool
}

// New returns a Manager that does nothing until Run.
func New(cfg Config) *Manager {
	uploads := min(max(cfg.Static.Int("remote.log.manager.copier.thread.pool.size"), 1), maxUploads)
	m := &Manager{
		cfg: cfg, node: cfg.Node, log: cfg.Log, started: time.Now(),
		interval:   replica.SaturatedMillis(cfg.Static.Long("remote.log.manager.task.interval.ms")),
		uploads:    make(chan struct{}, uploads),
		stateLoads: make(chan struct{}, maxStateLoads),
		checks:     make(chan struct{}, maxChecks),
		bad:        badObjects{checkedAt: map[metadata.RemoteKey]time.Time{}},
		releasing:  map[*replica.Partition]lock{},
		reassigned: make(chan struct{}, 1),
		elected:    make(chan struct{}, 1), startsChanged: make(chan struct{}, 1),
		copiers: map[*replica.Partition]*copier{}, leaderships: map[*replica.Partition]leadership{},
		random: rand.Uint64, resolving: newLock(),
		marker:  marker{busy: newLock(), wanted: make(chan struct{}, 1)},
		claim:   claim{busy: newLock()},
		sweeper: sweeper{busy: newLock(), wanted: make(chan struct{}, 1)},
		catalog: catalog{busy: newLock(), wanted: make(chan struct{}, 1)},
	}
	if cfg.Simulation != nil {
		m.random = cfg.Simulation.Random
	}
	m.stopped, m.stop = context.WithCancel(context.Background())
	return m
}

// SetCopyRate sets remote.log.manager.copy.max.bytes.per.second.
func (m *Manager) SetCopyRate(bytesPerSecond int64) { m.quota.SetRate(bytesPerSecond) }

// Run runs the background tasks until ctx is done, and waits for them to exit. It calls the started callback once the
// periodic tasks are registered with the clock.
func (m *Manager) Run(ctx context.Context, started func()) {
	defer m.close()
	defer context.AfterFunc(ctx, m.stop)()
	rounds := m.cfg.Clock.Rounds(m.interval, m.interval, m.due)
	defer rounds.Stop()
	deletions := m.cfg.Clock.Rounds(m.interval, m.interval, m.sweeper.due)
	defer deletions.Stop()
	started()
	m.running.Go(func() { m.verifyLoop(ctx) })
	m.running.Go(func() { m.takeoverLoop(ctx) })
	m.running.Go(func() { m.badRecordLoop(ctx) })
	m.running.Go(func() { m.claimLoop(ctx) })
	m.running.Go(func() { m.sweepLoop(ctx) })
	m.running.Go(func() { m.catalogLoop(ctx) })
	m.running.Go(func() { m.replicasLoop(ctx) })
	m.running.Go(func() { m.reassignmentLoop(ctx) })
	m.running.Go(func() { eachRound(ctx, deletions, m.deleteDue) })
	eachRound(ctx, rounds, m.round)
}

func eachRound(ctx context.Context, rounds *clock.Rounds, work func(context.Context) (worked bool)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-rounds.C:
			rounds.EndRound(work(ctx))
		}
	}
}

func (m *Manager) close() {
	m.stop()
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.running.Wait()
}

// Changed must be called for each metadata change, after the node has applied it.
func (m *Manager) Changed(d metadata.Delta, img *metadata.Image) {
	if usesStore(img) && !m.verifiedIn(img) {
		wake.Signal(m.marker.wanted)
	}
	if resolved := img.TieringState(metadata.TieringResolved); resolved != m.resolved {
		m.resolved = resolved
		m.sweeper.reset()
		m.bad.checkAgain()
		m.catalog.dirty.Store(true)
	}
	if slices.ContainsFunc(d.Partitions, enablesTiering) {
		wake.Signal(m.startsChanged)
	}
	if slices.ContainsFunc(d.Partitions, func(c metadata.PartitionChange) bool { return m.awaitsThisLeader(c.New) }) {
		wake.Signal(m.reassigned)
	}
	m.confirmation.noteAppends(d)
	m.confirmation.forgetAppends(d.DeletedTopics)
	m.catalog.noteChange(d, img)
	m.queueRemovals(d, img)
}

// enablesTiering reports whether a change enables tiering for a partition that already has records on several replicas.
func enablesTiering(c metadata.PartitionChange) bool {
	return c.Old != nil && !c.Old.Remote.Active() && c.New.Remote.Active() && len(c.New.Replicas) > 1
}

// eachTiered calls fn for each hosted tiered partition whose log is open, until fn returns false.
func (m *Manager) eachTiered(fn func(*replica.Partition) bool) {
	if m.node.Image().NumTieredPartitions() == 0 {
		return
	}
	m.node.Partitions(func(p *replica.Partition) bool {
		return !isOpenTiered(p) || fn(p)
	})
}

func isOpenTiered(p *replica.Partition) bool {
	return p.RemoteLog() != nil && p.OpenedLog() != nil && !p.Stopped()
}

// leaderSnapshot returns a partition's current state. It returns false unless this broker is the leader and can read
// the log.
func leaderSnapshot(p *replica.Partition) (replica.LeaderView, *snapshot, bool) {
	v, ok := p.TieredLeader()
	if !ok {
		return v, nil, false
	}
	local, err := v.Log.SegmentsFrom(v.Remote.Next())
	s := &snapshot{config: v.Log.Config(), remote: v.Remote, local: local, highWatermark: v.HighWatermark,
		lastStable: v.LastStable}
	return v, s, err == nil && s.config.Tiering.Enabled
}

// due reports whether the round method would have anything to do at the given time.
func (m *Manager) due(now int64) (due bool) {
	m.eachTiered(func(p *replica.Partition) bool {
		due = p.RetentionDue(now)
		if _, s, ok := leaderSnapshot(p); ok && !due {
			start, _ := s.retainedStart(now)
			_, copies := s.nextCopy(now, false)
			due = copies || start > s.remote.Start && !m.suspended()
		}
		return !due
	})
	return due
}

// round applies retention to all tiered partitions and starts their uploads. Once the store has responded to this
// process, it doesn't wait for the store, so retention continues while the store is unresponsive.
func (m *Manager) round(ctx context.Context) (worked bool) {
	m.removeIdleCopiers()
	controllerDown := false
	var releases []Release
	m.eachTiered(func(p *replica.Partition) bool {
		if !controllerDown {
			moved, err := m.expire(ctx, p)
			if err == nil {
				_, err = m.reconcileReplicas(ctx, p)
			}
			var rejected *metadata.APIError
			controllerDown = err != nil && !errors.As(err, &rejected)
			worked = worked || moved
		}
		worked = m.retainLocal(p, 0) || worked
		if m.awaitsRelease(p) {
			releases = append(releases, m.localRetention(p))
		}
		m.rollForFullFollower(p)
		// Failing uploads don't count as work. Otherwise, advancing the test clock would retry them once for every task
		// interval that is skipped.
		worked = m.startCopier(p) && m.counts.copyFailure.get() == nil || worked
		return ctx.Err() == nil
	})
	noneBad := len(m.bad.listed(m.node.Image())) == 0
	if len(releases) > 0 {
		worked = worked || noneBad && m.counts.confirmFailure.get() == nil && m.checkError() == nil
		m.retainInBackground(releases)
	}
	return worked
}

// expire applies retention.ms and retention.bytes to a partition that this broker leads. It waits while deletions are
// suspended: after a rollback of the metadata, the topic's retention may be one that was raised long ago.
func (m *Manager) expire(ctx context.Context, p *replica.Partition) (moved bool, err error) {
	v, s, ok := leaderSnapshot(p)
	if !ok || m.suspended() {
		return false, nil
	}
	start, segments := s.retainedStart(m.cfg.Clock.NowMillis())
	if start == s.remote.Start {
		return false, nil
	}
	if m.node.Image().RemoteStoreID() != "" { // even an empty remote log may have had objects before a rollback
		if err := m.checkRollback(ctx); err != nil {
			return false, err
		}
	}
	if err := m.advanceLogStart(ctx, p, v.LeaderEpoch, start); err != nil {
		return false, err
	}
	m.cfg.Clock.RecordDue(clock.Due{SegmentsDeleted: segments})
	return true, nil
}

func changeOf(p *replica.Partition, leaderEpoch int32) metadata.RemoteLogChange {
	return metadata.RemoteLogChange{TopicID: p.TopicID(), Partition: p.Name().Partition, LeaderEpoch: leaderEpoch}
}

func (m *Manager) do(ctx context.Context, op metadata.Operation) error {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	_, err := m.node.Do(ctx, op)
	return err
}

func (m *Manager) advanceLogStart(ctx context.Context, p *replica.Partition, leaderEpoch int32, start int64) error {
	return m.do(ctx, metadata.AdvanceRemoteLogStart{RemoteLogChange: changeOf(p, leaderEpoch), Start: start})
}

// AdvanceLogStart implements replica.Tier.
func (m *Manager) AdvanceLogStart(p *replica.Partition, leaderEpoch int32, offset int64) error {
	err := m.advanceLogStart(m.stopped, p, leaderEpoch, offset)
	if superseded(err) {
		return replica.ErrNotLeader
	}
	return err
}

// Settle immediately applies retention to a partition and starts its uploads, as the round method does. It then waits
// for the uploads.
func (m *Manager) Settle(p *replica.Partition) error {
	if _, err := m.expire(m.stopped, p); err != nil && !superseded(err) {
		return err
	}
	if _, err := m.reconcileReplicas(m.stopped, p); err != nil && !superseded(err) {
		return err
	}
	m.checkAndRetain(p)
	m.startCopier(p)
	err := m.awaitCopier(p)
	m.checkAndRetain(p)
	return err
}
