package tier

import (
	"context"
	"log/slog"
	"slices"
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
	// Random is the source of the objects' names. The default is rand.Uint64.
	Random func() uint64
	// ParallelRequests is how many small requests one task sends at the same time. The default is parallelRequests.
	ParallelRequests int
}

// Manager connects the parts that run a broker's tiered storage tasks, except reads. Its methods are safe for
// concurrent use.
type Manager struct {
	*env
	// Through these, a part notifies the parts that depend on it.
	queue   *deletionQueue
	changes *catalogChanges
	missing *missingObjects

	// Each part calls only the parts above it.
	identity  *storeIdentity
	ownership *ownership
	checker   *checker
	releaser  *releaser
	resetter  *logResetter
	catalog   *catalog
	schemas   *schemaSaver
	uploader  *uploader
	sweeper   *sweeper
	resolver  *resolver

	// resolved is the last value of metadata.TieringResolved that Changed has seen.
	resolved string
}

// New returns a Manager that does nothing until Run.
func New(cfg Config) *Manager {
	e := newEnv(cfg)
	segments := segmentDeleter{store: cfg.Store, counts: &e.counts}
	small := smallDeleter{store: cfg.Store}
	startsChanged := newSignal()

	m := &Manager{
		env:     e,
		queue:   &deletionQueue{wanted: newSignal()},
		changes: &catalogChanges{wanted: newSignal()},
		missing: &missingObjects{env: e, changed: startsChanged},
	}

	// These parts decide whether the store is the cluster's, and whether the cluster may delete from it.
	m.identity = &storeIdentity{
		env: e, deleter: small, queue: m.queue, changes: m.changes, missing: m.missing,
		marker: marker{busy: newLock(), wanted: newSignal()},
	}
	m.ownership = &ownership{
		env: e, deleter: small, queue: m.queue, changes: m.changes, identity: m.identity,
		claim: claim{busy: newLock(), process: e.newToken()},
	}

	// These check objects before local records are given up for them. They delete no objects.
	m.checker = &checker{
		env: e, identity: m.identity,
		checks:    make(chan struct{}, maxChecks),
		resolved:  newSignal(),
		shared:    &sharedChecks{env: e, intact: map[string]time.Time{}},
		bad:       badObjects{checkedAt: map[metadata.RemoteKey]time.Time{}},
		differing: badObjects{checkedAt: map[metadata.RemoteKey]time.Time{}},
	}
	m.releaser = &releaser{
		env: e, identity: m.identity, checker: m.checker,
		reassigned: newSignal(),
		releasing:  map[*replica.Partition]lock{},
	}
	m.resetter = &logResetter{
		env: e, identity: m.identity, checker: m.checker,
		elected:    newSignal(),
		stateLoads: make(chan struct{}, maxStateLoads),
	}

	// These store what a restore needs besides the records.
	m.catalog = &catalog{
		env: e, deleter: small, queue: m.queue, changes: m.changes, identity: m.identity, ownership: m.ownership,
		busy: newLock(),
	}
	m.schemas = &schemaSaver{
		env: e, deleter: small, queue: m.queue, identity: m.identity, ownership: m.ownership,
		busy: newLock(),
	}

	// Only these two delete objects that hold records.
	uploads := min(max(cfg.Static.Int("remote.log.manager.copier.thread.pool.size"), 1), maxUploads)
	m.uploader = &uploader{
		env: e, deleter: segments, missing: m.missing, identity: m.identity, ownership: m.ownership,
		checker: m.checker, releaser: m.releaser, catalog: m.catalog, schemas: m.schemas,
		uploads:       make(chan struct{}, uploads),
		startsChanged: startsChanged,
		lossesChanged: newSignal(),
		copiers:       map[*replica.Partition]*copier{},
		leaderships:   map[*replica.Partition]leadership{},
	}
	m.ownership.auditFailed = m.uploader.leaderFoundUnexplained
	m.sweeper = &sweeper{
		env: e, deleter: segments, queue: m.queue, changes: m.changes, missing: m.missing, identity: m.identity,
		ownership: m.ownership, catalog: m.catalog,
		busy: newLock(),
	}

	m.resolver = &resolver{
		env: e, deleter: small, queue: m.queue, missing: m.missing, identity: m.identity, ownership: m.ownership,
		checker: m.checker, resetter: m.resetter, catalog: m.catalog, schemas: m.schemas, uploader: m.uploader,
		sweeper:  m.sweeper,
		busy:     newLock(),
		resolved: newSignal(),
	}
	return m
}

// SetSchemaSource sets the registry of which the store gets a copy. It must be called before Run.
func (m *Manager) SetSchemaSource(source SchemaSource) { m.schemas.source = source }

// SetCopyRate sets remote.log.manager.copy.max.bytes.per.second.
func (m *Manager) SetCopyRate(bytesPerSecond int64) { m.uploader.quota.SetRate(bytesPerSecond) }

// Run runs the background tasks until ctx is done, and waits for them to exit. It calls the started callback once the
// periodic tasks are registered with the clock.
func (m *Manager) Run(ctx context.Context, started func()) {
	defer m.close()
	defer context.AfterFunc(ctx, m.stop)()
	rounds := m.cfg.Clock.Rounds(m.interval, m.interval, m.due)
	defer rounds.Stop()
	deletions := m.cfg.Clock.Rounds(m.interval, m.interval, m.queue.due)
	defer deletions.Stop()
	started()
	m.running.Go(func() { m.identity.verifyLoop(ctx) })
	m.running.Go(func() { m.resetter.resetLoop(ctx) })
	m.running.Go(func() { m.checker.badRecordLoop(ctx) })
	m.running.Go(func() { m.ownership.claimLoop(ctx) })
	m.running.Go(func() { m.sweeper.sweepLoop(ctx) })
	m.running.Go(func() { m.catalog.publishLoop(ctx) })
	m.running.Go(func() { m.uploader.replicasLoop(ctx) })
	m.running.Go(func() { m.uploader.lossLoop(ctx) })
	m.running.Go(func() { m.resolver.verdictLoop(ctx) })
	m.running.Go(func() { m.defaultsLoop(ctx) })
	m.running.Go(func() { m.schemas.saveLoop(ctx) })
	m.running.Go(func() { m.releaser.reassignmentLoop(ctx) })
	m.running.Go(func() { eachRound(ctx, deletions, m.sweeper.deleteDue) })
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

// Changed must be called for each metadata change, after the node has applied it.
func (m *Manager) Changed(d metadata.Delta, img *metadata.Image) {
	if usesStore(img) && !m.identity.verifiedIn(img) {
		wake.Signal(m.identity.marker.wanted)
	}
	if resolved := img.TieringState(metadata.TieringResolved); resolved != m.resolved {
		m.resolved = resolved
		m.queue.reset()
		m.checker.bad.checkAgain()
		wake.Signal(m.checker.resolved)
		wake.Signal(m.resolver.resolved)
		wake.Signal(m.uploader.lossesChanged)
		m.changes.dirty.Store(true)
	}
	if slices.ContainsFunc(d.Partitions, enablesTiering) {
		wake.Signal(m.uploader.startsChanged)
	}
	awaitsThisLeader := func(c metadata.PartitionChange) bool { return m.releaser.awaitsThisLeader(c.New) }
	if slices.ContainsFunc(d.Partitions, awaitsThisLeader) {
		wake.Signal(m.releaser.reassigned)
	}
	if len(d.Configs) > 0 {
		m.checker.shared.observe(img)
	}
	m.identity.confirmation.noteAppends(d)
	m.identity.confirmation.forgetAppends(d.DeletedTopics)
	m.changes.noteChange(d, img)
	m.sweeper.queueRemovals(d, img)
}

// enablesTiering reports whether a change enables tiering for a partition that already has records on several replicas.
func enablesTiering(c metadata.PartitionChange) bool {
	return c.Old != nil && !c.Old.Remote.Active() && c.New.Remote.Active() && len(c.New.Replicas) > 1
}

// RoleChanged must be called when this broker may have been elected leader of a partition.
func (m *Manager) RoleChanged(p *replica.Partition) {
	if p.BehindTier() {
		wake.Signal(m.resetter.elected)
	}
	if l, remote := p.OpenedLog(), p.RemoteLog(); l != nil && remote != nil && l.LogStartOffset() > remote.Next() {
		wake.Signal(m.uploader.startsChanged)
	}
}

// Healthy reports whether this broker's object store is the one that the cluster uses, and the last upload succeeded.
func (m *Manager) Healthy() bool { return m.identity.verified() && m.uploader.failure.get() == nil }

// Verified implements replica.Tier.
func (m *Manager) Verified() bool { return m.identity.verified() }

// CopyUrgently starts copying all closed segments, regardless of remote.copy.lag.*. It is called when disk space is
// low.
func (m *Manager) CopyUrgently() { m.uploader.copyUrgently() }

// Release checks the objects of each partition's oldest local records in order, and calls Drop after each intact one.
// It blocks on the store, and works on several partitions concurrently. Errors are reported by Status.
func (m *Manager) Release(ctx context.Context, releases ...Release) {
	m.releaser.releaseAll(ctx, releases...)
}

// Evict runs evict, which calls Release to free disk space, and returns its result. If the store is slow, evict
// continues in the background and Evict returns 0, so that the caller can free space in other ways.
func (m *Manager) Evict(ctx context.Context, evict func(context.Context) (bytes int64)) int64 {
	return m.releaser.evict(ctx, evict)
}

// LoadRemoteEnd implements replica.Tier.
func (m *Manager) LoadRemoteEnd(ctx context.Context, p *replica.Partition, atLeast int64) (*replica.RemoteEnd, error) {
	return m.resetter.loadRemoteEnd(ctx, p, atLeast)
}

// ReadIntact returns the first part of the wanted offsets that the store has intact, for the repair of a local log.
// Like a replica, it skips what it is known to lack. If that is unknown, it returns an error.
func (m *Manager) ReadIntact(
	ctx context.Context, p *replica.Partition, wanted storage.OffsetRange, maxBytes int64,
) (storage.IntactRecords, error) {
	return m.checker.readIntact(ctx, p, wanted, maxBytes)
}

// Resolve compares the store with the metadata, applies an operator's decision, and compares them again.
func (m *Manager) Resolve(ctx context.Context, action Action) (Report, error) {
	return m.resolver.resolve(ctx, action)
}
