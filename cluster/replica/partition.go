package replica

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// Partition is a replica that this node hosts, as leader or follower. All methods are safe for concurrent use;
// concurrent appends are serialized by the log.
//
// The log isn't necessarily open: a broker may start with thousands of idle partitions, so a log can stay closed until
// it is first used.
//
// docs/contributing/locks.md has the order of its locks, and of its log's.
type Partition struct {
	tp    storage.TopicPartition
	key   replicaKey
	host  *Host
	stats *TopicStats

	leadership sync.RWMutex
	state      atomic.Pointer[partitionState]

	opener          opener
	activateMu      sync.Mutex
	opened          atomic.Pointer[storage.Log]
	pendingSettings *LogSettings // settings that arrived while the log was being opened
	// offline holds the error with which the data directory failed. The partition can't be read or written until the next
	// restart.
	offline atomic.Pointer[error]
	// IsNew is set if the partition was created after this process started, so no data directory has a log for it.
	IsNew bool

	highWatermark highWatermark
	// replaying is set while a background replay is running (see startReplay).
	replaying atomic.Bool

	mu       sync.Mutex
	leader   leader
	waiters  commitWaiters
	watchers watchers
	// leads is true while the log is open and this node leads. Only then is the leader state machine in use.
	leads bool
	// syncing is set while a background sync is running (see startSync).
	syncing bool
	// isrQueued is set between the call of Host.OnISRChange and the call of ISRChange. Its only purpose is to prevent
	// duplicate calls of OnISRChange.
	isrQueued bool

	found    foundLog
	guard    truncationGuard
	findings findings
	flusher  flusher
	io       diskIO
	markers  markerCheck
	// copyStart is nil unless this process has appended a follower's first records.
	copyStart atomic.Pointer[copyStart]
	tier      tierState
}

func NewPartition(h *Host, tp storage.TopicPartition, id metadata.TopicID, info *metadata.PartitionInfo,
	minInSyncReplicas int, stats *TopicStats) *Partition {
	p := &Partition{tp: tp, key: replicaKey{id, tp.Partition}, host: h, stats: stats}
	p.highWatermark.writers = &p.mu
	p.guard = truncationGuard{host: h, key: p.key, found: &p.found}
	p.state.Store(p.nextState(nil, info, minInSyncReplicas))
	p.leader = leader{self: h.NodeID, fsync: h.Fsync, lagMillis: h.LagMillis, unreachableMillis: h.UnreachableMillis,
		registered: h.registered}
	p.flusher = flusher{fsync: h.Fsync, later: func(afterMillis int64) { h.FlushLater(p, afterMillis) }}
	p.host.notifyRoleChange(p)
	return p
}

// Name returns the topic name and partition number.
func (p *Partition) Name() storage.TopicPartition { return p.tp }

// TopicID returns the ID of the topic that the partition belongs to.
func (p *Partition) TopicID() metadata.TopicID { return p.key.topic }

// String describes the partition: its name and, if this node leads it, the state of the followers and of the pending
// ISR change.
func (p *Partition) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.leads {
		return p.tp.String()
	}
	return fmt.Sprintf("%v, leader epoch %d from offset %d, partition epoch %d, end %d, high watermark %d, time %d, "+
		"queued %v, change %+v, members %+v", p.tp, p.leader.epoch, p.leader.epochStart, p.leader.partitionEpoch,
		p.leader.end, p.leader.highWatermark, p.leader.nowMillis, p.isrQueued, p.leader.change, p.leader.members)
}

// LeaderEpoch returns the current leader epoch.
func (p *Partition) LeaderEpoch() int32 { return p.state.Load().info.LeaderEpoch }

// Size returns the log's size in bytes.
func (p *Partition) Size() int64 {
	l, err := p.logForClient()
	if err != nil {
		return 0
	}
	return l.Size()
}

// Dir returns the log's directory, or "" if the log cannot be opened (yet).
func (p *Partition) Dir() string {
	l, err := p.logForClient()
	if err != nil {
		return ""
	}
	return l.Dir()
}

// CheckEpoch compares the leader epoch that a client knows with the current one (KIP-320): ErrFencedLeaderEpoch if the
// client's is older, ErrUnknownLeaderEpoch if it is newer. A negative epoch isn't checked.
func (p *Partition) CheckEpoch(currentLeaderEpoch int32) error {
	switch epoch := p.LeaderEpoch(); {
	case currentLeaderEpoch < 0 || currentLeaderEpoch == epoch:
		return nil
	case currentLeaderEpoch < epoch:
		return ErrFencedLeaderEpoch
	default:
		return ErrUnknownLeaderEpoch
	}
}

// Serving returns nil if this node can serve the partition as its leader. Otherwise it returns the reason:
// ErrNotLeader, why the partition was stopped, or why its log cannot be opened.
func (p *Partition) Serving() error {
	if _, err := p.logForClient(); err != nil {
		return err
	}
	s, err := p.usable()
	if err == nil && p.host.Metadata.Superseded(p.key.topic, p.key.partition, s.info.LeaderEpoch) {
		return ErrNotLeader
	}
	return err
}

// usable returns the partition's state, or an error if this node doesn't lead the partition or the partition was
// stopped.
func (p *Partition) usable() (*partitionState, error) { return p.leading(p.host.mayLead()) }

// leading is like usable, for a caller that decides itself whether the node may act as a leader at all.
func (p *Partition) leading(nodeMayLead bool) (*partitionState, error) {
	s := p.state.Load()
	switch {
	case s.err != nil:
		return nil, s.err
	case s.info.Leader != p.host.NodeID || !nodeMayLead:
		// If the node lost the leadership because its data directory failed, return the storage error.
		if cause := p.offline.Load(); cause != nil {
			return nil, *cause
		}
		return nil, ErrNotLeader
	case s.behindTier || p.tier.pauses(s):
		return nil, errBehindTier
	}
	return s, nil
}

// Reason returns the error to report after an operation on the log l failed with err. If the log was closed because the
// partition was stopped or went offline, Reason returns that cause. Otherwise it calls HandleLogError and returns err.
func (p *Partition) Reason(l *storage.Log, err error) error {
	if errors.Is(err, storage.ErrClosed) {
		if s := p.state.Load(); s.err != nil {
			return s.err
		}
		if cause := p.offline.Load(); cause != nil {
			return *cause
		}
	}
	p.HandleLogError(l, err)
	return err
}

// HandleLogError reacts to an error of the partition's log. A storage failure fails all waiters, and a full disk is
// reported to the node. Other errors have no effect.
func (p *Partition) HandleLogError(l *storage.Log, err error) {
	switch {
	case errors.Is(err, storage.ErrStorage):
		p.fail(l, err)
	case errors.Is(err, storage.ErrNoSpace):
		p.host.recordNoSpace(l, err)
	}
}

// fail fails all waiters after a failure of the log.
func (p *Partition) fail(l *storage.Log, err error) {
	if s := p.state.Load(); s.err != nil {
		p.failWaiters(s.err)
		return
	}

	if cause := l.Err(); cause != nil {
		err = cause
	}
	if !errors.Is(err, storage.ErrStorage) {
		err = fmt.Errorf("%w: %w", storage.ErrStorage, err)
	}
	p.failWaiters(err)
}
