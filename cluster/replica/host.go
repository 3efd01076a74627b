package replica

import (
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/storage"
)

// Metadata is what a replica needs from the cluster's metadata, besides its own metadata.PartitionInfo. Its methods may
// be called from any goroutine.
//
// A node applies committed changes to its partitions with a delay. Broker and Superseded describe all that is
// committed, because other nodes may already act on it. The other methods describe the image that is being applied.
type Metadata interface {
	// Broker returns a broker's registration, or nil if it has none.
	Broker(id int32) *metadata.BrokerInfo
	// Superseded reports whether a leader epoch has ended, or the partition was deleted.
	Superseded(topic metadata.TopicID, partition, leaderEpoch int32) bool
	// MirrorState is metadata.Image.MirrorState.
	MirrorState(topic string) (state metadata.MirrorState, link string)
	// UncleanEpoch is metadata.Image.UncleanEpoch.
	UncleanEpoch(topic metadata.TopicID, partition int32) int32
	// UncomparedEpochs is metadata.Image.UncomparedEpochs.
	UncomparedEpochs(topic metadata.TopicID, partition int32) metadata.UncomparedEpochs
}

// Host holds the dependencies that all partitions of a node share.
type Host struct {
	NodeID int32
	Fsync  bool
	// Metadata is required.
	Metadata Metadata
	// NowMillis is the clock for replication. It must be monotonic.
	NowMillis func() int64
	// WallMillis is the wall-clock time for records, which tests can advance. If it is nil, NowMillis is used.
	WallMillis func() int64
	// Clock, if set, is the clock behind WallMillis. Its advances wait for the followers' deletions, and count them.
	Clock *clock.Clock
	// Open opens the partition's log, or creates it.
	Open func(p *Partition) (*storage.Log, error)
	// Background runs f asynchronously. It is used to sync and open logs, and to delete segments.
	Background func(f func())
	// Syncs, if set, measures the syncs of logs.
	Syncs *SyncStats
	// FlushLater schedules a call of Partition.Flush after a delay.
	FlushLater func(p *Partition, afterMillis int64)
	// Remote reads tiered storage; nil if the node has none.
	Remote *object.Reader
	// Tier gives tiered partitions access to the controller and the object store. It is nil if the node has no object
	// store.
	Tier Tier
	// Disk reports whether there is space for appends. If it is nil, space is unlimited.
	Disk DiskSpace
	// OnOpen, if set, is called for each log that was opened after a crash. No lock is held.
	OnOpen func(p *Partition)
	// OnOpenFailure, if set, is called when a log can't be opened for a reason other than lack of memory or disk space. It
	// is not called for failures of a log that is already open, which the log reports itself.
	OnOpenFailure func(p *Partition, err error)
	// LagMillis is replica.lag.time.max.ms.
	LagMillis int64
	// UnreachableMillis is how long a broker may go without fetching or responding to a probe before it counts as
	// unreachable. 0 disables the check.
	UnreachableMillis int64
	// Contacts tracks which brokers are reachable. If it is nil, all brokers count as reachable.
	Contacts Contacts
	// CheckpointedHighWatermark returns the high watermark that was last stored on disk; may be nil.
	CheckpointedHighWatermark func(tp storage.TopicPartition) (int64, bool)
	// CheckpointedRecoveryPoint returns the recovery point that was last stored on disk, or -1; may be nil.
	CheckpointedRecoveryPoint func(tp storage.TopicPartition) int64
	// OnISRChange, if set, is called when Partition.ISRChange has a change to send. No lock is held.
	OnISRChange func(p *Partition)
	// OnRoleChange, if set, is called when this node may have gained or lost the leadership of the partition, or the set
	// of followers may have changed. No lock is held.
	OnRoleChange func(p *Partition)
	// OnLocalDeletion, if set, is called when this replica has deleted its oldest segments, or its log's damage has
	// changed. No lock is held.
	OnLocalDeletion func(p *Partition)
	// HasLease reports whether this node holds a lease: the controller's promise not to fence it for missed heartbeats
	// yet. Without a lease, the node doesn't serve clients as a leader. HasLease is nil for a standalone node.
	HasLease func() bool
	// Registered reports whether the partitions reflect this process's registration. Until then, the node serves nobody.
	// It is nil for a standalone node.
	Registered func() bool
	// OnConflict, if set, is called when a follower has refused to truncate committed records. No lock is held.
	OnConflict func()
	// OnResignation, if set, is called when a follower has a resignation to report. No lock is held.
	OnResignation func()
	// OnAbandonedEpochs, if set, is called when a leader has metadata.AbandonedEpochs to report. No lock is held.
	OnAbandonedEpochs func()
	// KeepTruncated, if set, is called before a follower truncates committed records from the given offset on. No lock is
	// held.
	KeepTruncated func(l *storage.Log, from int64)
	// KeepOutdated, if set, is called before a follower discards what may be the only other copy of its leader's records.
	// KeepMirrored, if set, is called before an unverified mirror is emptied. No lock is held.
	KeepOutdated, KeepMirrored func(l *storage.Log)

	absences  absences
	recovery  *recovery // nil unless the previous process crashed
	deletions deletionQueue
	// replicated is set once any partition has more than one replica.
	replicated atomic.Bool
}

func (h *Host) wallMillis() int64 { return h.wallClock()() }

func (h *Host) wallClock() func() int64 {
	if h.WallMillis == nil {
		return h.NowMillis
	}
	return h.WallMillis
}

// Replicated reports whether any partition has ever had more than one replica.
func (h *Host) Replicated() bool { return h.replicated.Load() }

// DiskSpace decides whether records may be appended. Its methods may be called from any goroutine.
type DiskSpace interface {
	// Admit returns storage.ErrNoSpace, or storage.ErrMemoryBudget, if there is no space for an append to a log.
	Admit(l *storage.Log, by Writer, bytes int) error
	// RecordNoSpace records that a write failed because the file system is full. l is nil if a log couldn't be opened.
	RecordNoSpace(l *storage.Log, err error)
}

// Writer says who appends. Each may use more of the last free space than the previous one.
type Writer int8

const (
	ByClient Writer = iota
	// ByNewTransaction only asks whether a transaction may begin. It may unless offset commits are rejected.
	ByNewTransaction
	ByCoordinator
	// ByFollower needs space for all that the leader has accepted.
	ByFollower
	// ByTransactionEnd is always admitted, because an open transaction keeps compaction from freeing space.
	ByTransactionEnd
)

func (h *Host) admit(l *storage.Log, by Writer, bytes int) error {
	if h.Disk == nil {
		return nil
	}
	return h.Disk.Admit(l, by, bytes)
}

func (h *Host) recordNoSpace(l *storage.Log, err error) {
	if h.Disk != nil {
		h.Disk.RecordNoSpace(l, err)
	}
}

// mayLead reports whether this node's lease lets it act as a leader. A standalone node needs no lease.
func (h *Host) mayLead() bool { return h.HasLease == nil || h.HasLease() }

func (h *Host) registered() bool { return h.Registered == nil || h.Registered() }

// alive reports whether the broker is registered and not fenced.
func (h *Host) alive(id int32) bool {
	b := h.Metadata.Broker(id)
	return b != nil && !b.Fenced
}

// eligible reports whether the metadata allows a replica to join the ISR, given the broker epoch in the replica's fetch
// (KIP-841, KIP-903; Kafka's Partition.isReplicaIsrEligible).
func (h *Host) eligible(id int32, brokerEpoch int64) bool {
	b := h.Metadata.Broker(id)
	return b != nil && b.Active() && (brokerEpoch < 0 || brokerEpoch == b.Epoch)
}

// full reports whether a broker's disk is full according to the metadata.
func (h *Host) full(id int32) bool {
	b := h.Metadata.Broker(id)
	return b != nil && b.Full
}

func (h *Host) notifyRoleChange(p *Partition) {
	if h.OnRoleChange != nil {
		h.OnRoleChange(p)
	}
}
