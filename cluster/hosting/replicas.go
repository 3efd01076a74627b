package hosting

import (
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// MaxConcurrentOpens is the number of logs that are opened concurrently. It may exceed the number of processors, since
// much of the time is spent waiting for the disk: the recovery of a log takes four syncs.
const MaxConcurrentOpens = 20

// Config configures Replicas.
type Config struct {
	// Host has the broker's ID, clocks and background work. New sets the fields that concern the metadata and the data
	// directories.
	Host    *replica.Host
	Manager *dirs.Manager
	// MetadataDir is the parent directory of the metadata log.
	MetadataDir string
	Static      *config.Static
	Logger      *slog.Logger
	// InCluster is false for a standalone broker.
	InCluster bool
	// KeepStrays leaves partition directories that aren't in the metadata as they are, so that they can be imported.
	KeepStrays bool
	// Latest returns the image with all committed changes, which may be ahead of the image that is being applied. A log
	// takes its configs from it when it is opened.
	Latest func() *metadata.Image
	// OpenLogs calls Partition.Log for new partitions, and returns when all calls have returned.
	OpenLogs func(added []*replica.Partition)
}

// Replicas holds the partitions of which a broker has a replica. ReplayDeletion, Load and Apply must be called in this
// order, and not concurrently. The other methods may be called from any goroutine.
type Replicas struct {
	cfg    Config
	nodeID int32
	log    *slog.Logger

	// applying is the image that is being applied to the partitions, or was applied last.
	applying atomic.Pointer[metadata.Image]
	topics   atomic.Pointer[metadata.ShardMap[string, *hostedTopic]]
	// count is the number of partitions in topics.
	count atomic.Int64
	// missedDeletions has an entry for each topic on this broker's disks, which is true if the topic was deleted while
	// the broker was down. It is nil before the first call of ReplayDeletion, and after Load.
	missedDeletions map[storage.TopicID]bool
	// awaitingDir holds the partitions that are waiting for a missing data directory.
	awaitingDir map[storage.TopicPartition]bool
}

// hostedTopic holds the partitions of a topic that this broker hosts. Once it is published, a change replaces it.
type hostedTopic struct {
	id         metadata.TopicID
	partitions []*replica.Partition // indexed by partition; nil if this broker doesn't host it
	stats      *replica.TopicStats
}

// count returns the number of hosted partitions. t may be nil.
func (t *hostedTopic) count() (n int64) {
	if t == nil {
		return 0
	}
	for _, p := range t.partitions {
		if p != nil {
			n++
		}
	}
	return n
}

// partition returns a partition, or nil if this broker doesn't host it. t may be nil.
func (t *hostedTopic) partition(index int32) *replica.Partition {
	if t == nil || index < 0 || int(index) >= len(t.partitions) {
		return nil
	}
	return t.partitions[index]
}

// New returns the replicas of a broker that has no metadata yet.
func New(cfg Config) *Replicas {
	r := &Replicas{cfg: cfg, nodeID: cfg.Host.NodeID, log: cfg.Logger, awaitingDir: map[storage.TopicPartition]bool{}}
	r.applying.Store(&metadata.Image{})
	r.topics.Store(&metadata.ShardMap[string, *hostedTopic]{})

	host := cfg.Host
	host.Metadata = metadataView{latest: cfg.Latest, applying: r.applying.Load}
	host.Open = r.openLog
	host.OnOpenFailure = r.openFailed
	host.KeepTruncated = r.keepTruncated
	host.KeepOutdated = r.keepOutdated
	host.KeepMirrored = r.keepMirrored
	host.CheckpointedHighWatermark = cfg.Manager.CheckpointedHighWatermark
	if cfg.InCluster {
		host.CheckpointedRecoveryPoint = cfg.Manager.CheckpointedRecoveryPoint
	}
	if !cfg.Manager.CleanStart() {
		host.Recover(MaxConcurrentOpens)
	}
	return r
}

// Image returns the metadata that is being applied to the partitions, or was applied last.
func (r *Replicas) Image() *metadata.Image { return r.applying.Load() }

// Partition returns a hosted partition. It returns replica.ErrUnknownTopicOrPartition if the partition doesn't exist,
// and replica.ErrNotLeader if it exists but this broker doesn't currently host it.
func (r *Replicas) Partition(topic string, partition int32) (*replica.Partition, error) {
	if p := r.topic(topic).partition(partition); p != nil {
		return p, nil
	}
	// The partition exists, but another broker hosts it, or this one is still adding or removing its replica.
	if r.cfg.Latest().Partition(topic, partition) != nil {
		return nil, replica.ErrNotLeader
	}
	return nil, replica.ErrUnknownTopicOrPartition
}

// All yields every hosted partition, in no particular order.
func (r *Replicas) All(yield func(*replica.Partition) bool) {
	for _, t := range r.topics.Load().All() {
		for _, p := range t.partitions {
			if p != nil && !yield(p) {
				return
			}
		}
	}
}

// Count returns the number of hosted partitions.
func (r *Replicas) Count() int64 { return r.count.Load() }

// OfTopic returns the hosted partitions of a topic, in order.
func (r *Replicas) OfTopic(name string) []*replica.Partition {
	t := r.topic(name)
	if t == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.partitions), func(p *replica.Partition) bool { return p == nil })
}

// TopicStats returns the counters of a topic, or nil if this broker hosts none of its partitions.
func (r *Replicas) TopicStats(name string) *replica.TopicStats {
	if t := r.topic(name); t != nil {
		return t.stats
	}
	return nil
}

// Stop makes all partitions reject work with replica.ErrShuttingDown. Their logs stay open.
func (r *Replicas) Stop() {
	for p := range r.All {
		p.Stop(replica.ErrShuttingDown)
	}
}

func (r *Replicas) topic(name string) *hostedTopic {
	t, _ := r.topics.Load().Get(metadata.ShardOfString(name), name)
	return t
}

// assigned reports whether this broker should have a replica of a partition. info is nil if that doesn't exist.
func (r *Replicas) assigned(info *metadata.PartitionInfo) bool {
	return info != nil && slices.Contains(info.Replicas, r.nodeID)
}

func (r *Replicas) layers(img *metadata.Image, topic string) config.Layers {
	return img.Layers(r.cfg.Static, r.nodeID, topic)
}
