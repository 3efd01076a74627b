package cluster

import (
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/hosting"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/replication"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/base/diskjobs"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Durability determines when a record counts as written.
type Durability int8

const (
	// With DurabilityOS, a record counts as written once it is in the page cache. It survives a process exit, but not a
	// power loss.
	DurabilityOS Durability = iota
	// With DurabilityFsync, a record counts as written once it is fsynced, so it survives a power loss. Many appends share
	// one fsync.
	DurabilityFsync
)

// Config configures a Node.
type Config struct {
	NodeID int32
	// ClusterID is the ID of a new cluster, or the expected ID of an existing one. If it is empty, a new cluster gets a
	// random ID, and any existing ID is accepted.
	ClusterID string
	// Manager manages the partitions' logs. The caller must close it after Run has returned. Closing it marks the
	// directories as cleanly shut down.
	Manager *dirs.Manager
	// InMemory is set if the Manager's file system is in memory.
	InMemory bool
	// FS is the file system of the metadata log. It may differ from the Manager's, so that metadata writes on an in-memory
	// broker still succeed when records have used up the memory budget.
	FS vfs.FS
	// MetadataDir is the parent directory of the metadata log, __cluster_metadata-0.
	MetadataDir string
	Static      *config.Static
	Logger      *slog.Logger
	// Endpoints and Rack are part of this broker's registration.
	Endpoints  []metadata.Endpoint
	Rack       *string
	Durability Durability
	// DiskBudget limits the total size of all logs in bytes; 0 means unlimited. Above DiskSoftBytes, the node frees
	// space. It deletes unexpired records for that only if DeletesEarly is set.
	DiskBudget, DiskSoftBytes int64
	DeletesEarly              bool
	// MemoryUsed is set if a MemoryBudget limits the logs instead, and returns how many bytes their files take.
	MemoryUsed   func() int64
	MemoryBudget int64
	// MemoryLimit is how much memory the process may use, in bytes, or 0 if that is unknown.
	MemoryLimit int64
	// ScrubRate limits the background verification of segments, in bytes per second; 0 disables it.
	ScrubRate int64
	// TieredStore is the object store of tiered topics; nil if there is none.
	TieredStore objectstore.Store
	// KeepStrays prevents the node from renaming partition directories that aren't in the metadata. It is set when those
	// directories are about to be imported.
	KeepStrays bool
	// Transport connects the node to the other nodes of its cluster. It is nil for a standalone node.
	Transport Transport
	// Instance is the number by which other nodes identify this process when they report its exit (quorum.ProcessExit). It
	// is 0 if unknown.
	Instance uint64
	// DialReplica connects to the brokers from which this node replicates partitions.
	DialReplica replication.Dial
	// DisconnectClients, if set, closes client connections after the broker was fenced because of a stalled disk.
	DisconnectClients func()
	// Voters are the initial voters of a new metadata log. If it is nil, this node is the only voter.
	Voters []int32
	// JoinedExisting is set if the node has joined an existing cluster, in which case Voters comes from the JoinResponse.
	// The node does not vote until it has caught up.
	JoinedExisting bool
	// VotePolicy says whether votes move so that the quorum survives a controlled shutdown.
	VotePolicy quorum.VotePolicy
	// LeadershipDelay is the length of quorum.LeadershipDelay; 0 disables it.
	LeadershipDelay time.Duration
	// Discovered, if set, returns the other nodes of the cluster that gossip knows.
	Discovered func() []int32
	// Internal is the address at which other nodes reach this one, HOST:PORT.
	Internal string
	// Directory is the ID of the node's metadata directory.
	Directory metadata.DirectoryID
	// Clock provides the user-visible time, for timestamps, retention and expiration. If it is nil, the system clock is
	// used. Inter-broker protocols always use the system clock.
	Clock *clock.Clock
	// BootID identifies the operating system's current boot. It is empty if unknown.
	BootID string
	// Random is the source of randomness for UUIDs. If it is nil, the operating system's is used.
	Random io.Reader
	// Succession is the state that the node inherits from a previous node in the same process.
	Succession Succession
}

// Node is one node of the cluster. It runs a member of the metadata quorum and hosts partitions. It is inactive until
// Run is called.
//
// One goroutine, the loop in Run, owns the quorum member. Another one applies committed changes and calls the
// subscribers. Image, Partition, Do and NextProducerID may be called from any goroutine. Partition and Do are useful
// only once Ready is closed.
//
// A committed change is applied in this order: stop the partitions of deleted topics and delete their logs, open new
// partitions, apply settings, publish the new image, call the subscribers, let Do return. So every partition in a
// published image is usable.
type Node struct {
	cfg Config
	log *slog.Logger

	ops          chan *quorum.Proposal
	ready        chan struct{}
	stopped      chan struct{} // closed when the node accepts no more operations
	tasksStarted chan struct{} // closed once the background tasks have started
	started      time.Time

	// inbox queues Raft messages for the loop. The fields from inbox to registered are used only in a cluster.
	inbox chan raftMessage
	// processExits receives an event when another node's process exits.
	processExits chan quorum.ProcessExit
	// diskJobDone is signaled when an I/O job on the metadata log completes. metadataIO tracks the pending job.
	diskJobDone chan struct{}
	metadataIO  replica.PendingIO
	// onLoop queues functions to run on the loop.
	onLoop        chan func(*quorum.Member)
	leaderChanged *wake.Broadcaster
	// caughtUp is closed when the node has created the partitions that the metadata assigns to it.
	caughtUp chan struct{}
	// registered is closed when this broker is registered. Logs that are missing from the disk are re-created only after
	// that.
	registered chan struct{}
	// storedIndex is the last index that the metadata log had when it was opened.
	storedIndex atomic.Int64
	// controllerOnly is set for a dedicated controller.
	controllerOnly bool

	applyQueue *applyQueue
	// imageChanged is broadcast whenever a new image is published.
	imageChanged *wake.Broadcaster
	latestReads  *quorum.ReadIndexQueue

	image atomic.Pointer[metadata.Image]
	// latest is the image that includes all committed changes. It is ahead of the image field until those changes are
	// applied. Logs take their configs from latest.
	latest   atomic.Pointer[metadata.Image]
	quorum   atomic.Pointer[quorum.Quorum]
	replicas *hosting.Replicas
	host     *replica.Host
	disk     *diskBudget

	subscribeMu sync.Mutex
	subscribers []func(metadata.Delta, *metadata.Image)
	imageLoaded bool

	producerIDs *producerIDs
	flushes     flushQueue
	refusals    refusalTracker
	txnWaits    atomic.Pointer[[]replica.TxnWait]
	cleaner     *cleaner
	scrubber    *scrub.Scrubber
	isr         *replica.ISRChanges
	contacts    replica.BrokerContacts
	lifecycle   *brokerLifecycle // nil on a standalone node or dedicated controller
	reports     logReports       // unused without a lifecycle
	leaseEnded  atomic.Pointer[func()]
	onServing   servingWatchers
	// unclean is set if acknowledged records may have been lost before this startup. It is only set in a cluster.
	unclean     bool
	replication *replication.Replicator // nil on a standalone node or dedicated controller
	tier        *tier.Manager           // nil without an object store
	counts      controllerCounts
	background  sync.WaitGroup
	diskJobs    diskjobs.Queue
	dirFailures chan dirFailure
}

// New creates a node without starting it.
func New(cfg Config) *Node {
	if cfg.Random == nil {
		cfg.Random = rand.Reader
	}
	if cfg.Clock == nil {
		cfg.Clock = clock.New()
	}

	n := &Node{
		cfg:            cfg,
		log:            cfg.Logger,
		ops:            make(chan *quorum.Proposal),
		ready:          make(chan struct{}),
		stopped:        make(chan struct{}),
		tasksStarted:   make(chan struct{}),
		started:        time.Now(),
		inbox:          make(chan raftMessage, inboxMessages),
		processExits:   make(chan quorum.ProcessExit),
		diskJobDone:    make(chan struct{}, 1),
		onLoop:         make(chan func(*quorum.Member)),
		leaderChanged:  wake.NewBroadcaster(),
		caughtUp:       make(chan struct{}),
		registered:     make(chan struct{}),
		controllerOnly: cfg.Static.ControllerOnly(),
		applyQueue:     newApplyQueue(),
		imageChanged:   wake.NewBroadcaster(),
		latestReads:    quorum.NewReadIndexQueue(),
		producerIDs:    newProducerIDs(),
		flushes:        flushQueue{changed: make(chan struct{}, 1)},
	}
	n.image.Store(&metadata.Image{})
	n.latest.Store(&metadata.Image{})
	n.quorum.Store(&quorum.Quorum{LeaderID: -1})

	n.disk = newDiskBudget(n)
	n.cleaner = newCleaner(n)
	n.scrubber = n.newScrubber()
	n.setUpPartitions()
	n.setUpTiering()

	n.counts.nodeID = cfg.NodeID
	n.Subscribe(n.counts.recordDelta)
	n.Subscribe(n.logUndecodable())

	// Only a broker in a cluster has a lease, and follows other brokers.
	n.lifecycle = n.newLifecycle()
	if n.lifecycle != nil {
		n.host.HasLease = n.lifecycle.mayLead
	}
	n.replication = n.newReplication()
	if n.replication != nil {
		n.Subscribe(n.followLeaders)
		n.host.OnLocalDeletion = n.replication.Follow
	}
	return n
}

// setUpPartitions creates what the hosted partitions share, and connects it to the node.
func (n *Node) setUpPartitions() {
	cfg := n.cfg
	n.host = &replica.Host{
		NodeID:     cfg.NodeID,
		Disk:       n.disk,
		Fsync:      cfg.Durability == DurabilityFsync,
		NowMillis:  n.nowMillis,
		WallMillis: cfg.Clock.NowMillis,
		Clock:      cfg.Clock,
		Background: func(job func()) { n.diskJobs.Go(&n.background, job) },
		Syncs:      replica.NewSyncStats(),
		FlushLater: n.flushes.add,
		LagMillis:  cfg.Static.Long("replica.lag.time.max.ms"),
		OnOpen:     n.onLogOpened,
	}
	n.replicas = n.newReplicas()
	if cfg.DialReplica != nil {
		n.host.Contacts = &n.contacts
		n.host.UnreachableMillis = quorum.SessionMillis(cfg.Static) + int64(cfg.Static.Int("replica.fetch.wait.max.ms"))
	}
	n.host.Remote = n.newRemoteReader()

	n.isr = replica.NewISRChanges(n.host.LagMillis, n.nowMillis, n.alterPartitions)
	n.isr.Log = n.log
	n.host.OnISRChange = n.isr.Add
	n.host.OnRoleChange = n.isr.Track
}

// SyncStats returns the statistics of the syncs of this node's partitions.
func (n *Node) SyncStats() *replica.SyncStats { return n.host.Syncs }

// nowMillis returns a Unix time in milliseconds that advances with the monotonic clock, so that a jump of the system
// clock does not look like replication lag.
func (n *Node) nowMillis() int64 { return n.started.UnixMilli() + n.monotonicMillis() }

// nowMillis returns the system time in Unix milliseconds.
func nowMillis() int64 { return time.Now().UnixMilli() }

// Ready returns a channel that is closed once the node has created the partitions that the metadata assigns to it. At
// that point:
//
//   - A standalone node is registered and leads its partitions.
//   - A broker in a cluster has all metadata that was committed when it started. It may lead once AwaitUnfenced
//     returns.
//   - A dedicated controller is registered.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Image returns the latest metadata that this node has applied.
func (n *Node) Image() *metadata.Image { return n.image.Load() }

// ApplyingImage returns the metadata that this node is applying to its partitions, or has applied last.
func (n *Node) ApplyingImage() *metadata.Image { return n.replicas.Image() }

// Quorum returns the state of the metadata quorum. It reflects every operation for which Do has returned.
func (n *Node) Quorum() quorum.Quorum { return *n.quorum.Load() }

// Clock returns the clock for user-visible time.
func (n *Node) Clock() *clock.Clock { return n.cfg.Clock }

// NodeID returns this node's ID.
func (n *Node) NodeID() int32 { return n.cfg.NodeID }

// Partition returns a partition that this node hosts. It returns ErrUnknownTopicOrPartition if the partition doesn't
// exist, and ErrNotLeader if it exists but this node doesn't currently host it.
func (n *Node) Partition(topic string, partition int32) (*replica.Partition, error) {
	return n.replicas.Partition(topic, partition)
}

// Partitions calls fn for every partition that this node hosts, in no particular order, until fn returns false.
func (n *Node) Partitions(fn func(*replica.Partition) bool) { n.replicas.All(fn) }

// TopicStats returns the counters of a topic, or nil if this node hosts none of its partitions.
func (n *Node) TopicStats(topic string) *replica.TopicStats { return n.replicas.TopicStats(topic) }

// Subscribe registers fn to be called with every change, in order, after this node has applied the change and before Do
// returns. The delta of the first call contains the whole image. fn must not wait for the controller.
func (n *Node) Subscribe(fn func(metadata.Delta, *metadata.Image)) {
	n.subscribeMu.Lock()
	defer n.subscribeMu.Unlock()
	n.subscribers = append(n.subscribers, fn)
	if n.imageLoaded {
		img := n.image.Load()
		fn(img.FullDelta(), img)
	}
}

// Settings returns a view of this node's configs that tracks dynamic changes.
func (n *Node) Settings() metadata.NodeSettings {
	return metadata.NodeSettings{NodeID: n.cfg.NodeID, Static: n.cfg.Static, Subscribe: n.Subscribe}
}

// monotonicMillis returns the monotonic time in milliseconds since the node was created.
func (n *Node) monotonicMillis() int64 { return time.Since(n.started).Milliseconds() }

// Raft handles a Raft message of the metadata quorum (implements peers.Handler). It may block until the loop accepts
// the message.
func (n *Node) Raft(from int32, message []byte) {
	select {
	case n.inbox <- raftMessage{from, message}:
	case <-n.stopped:
	}
}

// Lost handles the exit of another node's process.
func (n *Node) Lost(exit quorum.ProcessExit) {
	if n.lifecycle != nil && exit.MatchesRegistration(n.latest.Load()) {
		n.lifecycle.update(func(_ int64, core *quorum.Lifecycle) { core.OnBrokerExited(exit.Node) })
	}
	select {
	case n.processExits <- exit:
	case <-n.stopped:
	}
}

// awaitIndex waits until the node has applied the metadata log up to index.
func (n *Node) awaitIndex(ctx context.Context, index uint64) error {
	return n.AwaitImage(ctx, func(img *metadata.Image) bool { return img.Index >= index })
}
