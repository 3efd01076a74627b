package tier

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// Status is the state of tiered storage on one broker. Reads have their own figures, in object.Stats.
type Status struct {
	// Err is a current failure of the store or of the work on it, or nil. It wraps ErrWrongStore if the broker has another
	// store than the cluster, and ErrSharedStore if a copy of the cluster is using it.
	Err error
	// These count since the start. CopyErrors counts segments whose copy failed, the others count requests. State is what
	// a replica loads to start at the end of the remote log.
	CopyBytes, CopyRequests, CopyErrors int64
	DeleteRequests, DeleteErrors        int64
	StateRequests, StateErrors          int64
	// DeleteLagBytes and DeleteLagSegments wait for their deletion. MissingSegments are those of all partitions that the
	// last listing didn't find. Only the broker that sweeps has these three.
	DeleteLagBytes, DeleteLagSegments int64
	MissingSegments                   int
	// Missing splits MissingSegments by partition, including partitions that this broker doesn't host.
	Missing map[storage.TopicPartition]int
	// Partitions are the tiered partitions of which this broker has a replica, sorted.
	Partitions []PartitionStatus
}

// PartitionStatus is the state of one replica of a tiered partition.
type PartitionStatus struct {
	Partition storage.TopicPartition
	Leader    bool
	// RemoteEndOffset is the offset after the last copied record, or 0.
	LogStartOffset, LocalLogStartOffset, RemoteEndOffset int64
	// LocalBytes and RemoteBytes both include the records that are in both tiers.
	LocalBytes, RemoteBytes int64
	RemoteSegments          int
	// CopyLagBytes and CopyLagSegments are closed segments that are due and not copied yet. Only the leader has them.
	CopyLagBytes    int64
	CopyLagSegments int
	// MissingSegments is this partition's share of Status.MissingSegments.
	MissingSegments int
	// Err is why the last copy failed, or nil.
	Err error
}

// failure is the latest error of one activity, until that succeeds again.
type failure struct{ err atomic.Pointer[error] }

// set reports whether the activity worked until now.
func (f *failure) set(err error) bool { return f.err.Swap(&err) == nil }

// clear reports whether the activity failed until now.
func (f *failure) clear() bool { return f.err.Swap(nil) != nil }

func (f *failure) get() error {
	if err := f.err.Load(); err != nil {
		return *err
	}
	return nil
}

type counters struct {
	copyBytes, copyRequests, copyErrors atomic.Int64
	deleteRequests, deleteErrors        atomic.Int64
	stateRequests, stateErrors          atomic.Int64

	markerFailure, takeoverFailure, copyFailure, claimFailure, deleteFailure, listFailure failure
}

// Status returns the current state.
func (m *Manager) Status() Status {
	c := &m.counts
	status := Status{
		Err: cmp.Or(c.markerFailure.get(), c.takeoverFailure.get(), c.copyFailure.get(), c.claimFailure.get(),
			c.deleteFailure.get(), c.listFailure.get()),
		CopyBytes: c.copyBytes.Load(), CopyRequests: c.copyRequests.Load(), CopyErrors: c.copyErrors.Load(),
		DeleteRequests: c.deleteRequests.Load(), DeleteErrors: c.deleteErrors.Load(),
		StateRequests: c.stateRequests.Load(), StateErrors: c.stateErrors.Load(),
	}
	m.sweeper.mu.Lock()
	for _, g := range m.sweeper.garbage {
		status.DeleteLagSegments++
		status.DeleteLagBytes += g.bytes
	}
	m.sweeper.mu.Unlock()
	missing, total := m.sweeper.missingByPartition(m.node.Image())
	status.Missing, status.MissingSegments = missing, total
	now := m.cfg.Clock.NowMillis()
	m.eachTiered(func(p *replica.Partition) bool {
		l := p.OpenedLog()
		localStart := l.LogStartOffset()
		remote := p.RemoteLog()
		if remote == nil {
			return true
		}
		start := remote.LogStart(localStart)
		ps := PartitionStatus{Partition: p.Name(), LogStartOffset: start, LocalLogStartOffset: max(start, localStart),
			RemoteEndOffset: remote.End, LocalBytes: l.Size(), RemoteBytes: remote.Bytes,
			RemoteSegments: len(remote.Segments), MissingSegments: missing[p.Name()], Err: m.copyError(p)}
		if _, s, ok := leaderSnapshot(p); ok {
			ps.Leader = true
			ps.CopyLagSegments, ps.CopyLagBytes = s.copyLag(now)
		}
		status.Partitions = append(status.Partitions, ps)
		return true
	})
	slices.SortFunc(status.Partitions, func(a, b PartitionStatus) int {
		return cmp.Or(cmp.Compare(a.Partition.Topic, b.Partition.Topic),
			cmp.Compare(a.Partition.Partition, b.Partition.Partition))
	})
	return status
}
