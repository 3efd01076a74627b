package tier

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// Status is the state of tiered storage on one broker. The statistics of reads are in object.Stats.
type Status struct {
	// Err is the current error of a tiered storage task, or nil. It may wrap ErrWrongStore, ErrIncompleteStore,
	// ErrSharedStore, ErrTakenOver, ErrUnexplained, ErrDeletionsHeld or ErrLeaderLacksRecords.
	Err error
	// Warnings are risks that don't stop any task, and tasks that wait for the controller.
	Warnings []string
	// The counters are totals since the broker started. CopyErrors counts segments whose copy failed; the other error
	// counters count requests. StateRequests counts downloads of producer state, which a replica needs in order to start
	// at the end of the remote log.
	CopyBytes, CopyRequests, CopyErrors int64
	DeleteRequests, DeleteErrors        int64
	StateRequests, StateErrors          int64
	// DeleteLagBytes and DeleteLagSegments describe the objects that are queued for deletion. MissingSegments counts the
	// segments, of all partitions, that the last listing of the store didn't find. These fields are set on the one
	// broker that deletes the cluster's objects (the sweeper). Other brokers set MissingSegments with ErrIncompleteStore.
	// On every broker, MissingSegments includes the objects that its own checks have found missing or corrupt.
	DeleteLagBytes, DeleteLagSegments int64
	MissingSegments                   int
	// Missing breaks MissingSegments down by partition, including partitions that this broker doesn't host.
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
	// Records that are in both tiers count toward both LocalBytes and RemoteBytes.
	LocalBytes, RemoteBytes int64
	RemoteSegments          int
	// CopyLagBytes and CopyLagSegments describe the closed segments that are due but not copied yet. Only the leader sets
	// them.
	CopyLagBytes    int64
	CopyLagSegments int
	// UncopiedMillis is the age of the first record that isn't copied, by its timestamp, or 0. Only the leader sets it.
	UncopiedMillis int64
	// MissingSegments is this partition's share of Status.MissingSegments.
	MissingSegments int
	// Err is the error of the last attempt to copy a segment, or nil.
	Err error
}

// failure holds the latest error of one task, until the task succeeds again.
type failure struct{ err atomic.Pointer[error] }

// set stores an error, and reports whether there was none before.
func (f *failure) set(err error) bool { return f.err.Swap(&err) == nil }

// clear removes the error, and reports whether there was one.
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
}

// Status returns the current state.
func (m *Manager) Status() Status {
	c := &m.counts
	waiting, failing := firstErrors(m.identity.verifyFailure.get(), m.identity.marker.unanswered(),
		m.resetter.failure.get(), m.ownership.claimFailure.get(), m.ownership.unexplained.get(),
		m.uploader.failure.get(), m.sweeper.deleteFailure.get(), m.sweeper.listFailure.get(), m.catalog.failure.get(),
		m.identity.confirmFailure.get(), m.checker.checkError(), holdError(m.node.Image()))
	status := Status{
		Err:       failing,
		Warnings:  retentionWarnings(m.node.Image()),
		CopyBytes: c.copyBytes.Load(), CopyRequests: c.copyRequests.Load(), CopyErrors: c.copyErrors.Load(),
		DeleteRequests: c.deleteRequests.Load(), DeleteErrors: c.deleteErrors.Load(),
		StateRequests: c.stateRequests.Load(), StateErrors: c.stateErrors.Load(),
	}
	if waiting != nil {
		status.Warnings = append(status.Warnings, "tiered storage is waiting for the controller: "+waiting.Error())
	}
	if err := m.schemas.failure.get(); err != nil {
		status.Warnings = append(status.Warnings, "a restore from tiered storage may lack the latest schemas: "+err.Error())
	}
	status.DeleteLagSegments, status.DeleteLagBytes = m.queue.size()
	missing, total := m.unreadableByPartition()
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
			RemoteSegments: len(remote.Segments), MissingSegments: missing[p.Name()]}
		if err := m.uploader.copyError(p); !isControllerError(err) {
			ps.Err = err
		}
		if _, s, ok := leaderSnapshot(p); ok {
			ps.Leader = true
			ps.CopyLagSegments, ps.CopyLagBytes = s.copyLag(now)
			ps.UncopiedMillis = uncopiedMillis(l, s, now)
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

// unreadableByPartition counts the listed segments that a listing or a check has found missing or corrupt.
func (m *Manager) unreadableByPartition() (counts map[storage.TopicPartition]int, total int) {
	img := m.node.Image()
	keys := m.checker.bad.listed(img)
	if m.queue.active.Load() || !m.identity.verified() { // so that a sum over all brokers counts a listing once
		maps.Copy(keys, setOf(m.unsettled(m.missing.all())))
	}
	counts = map[storage.TopicPartition]int{}
	for k := range keys {
		if isListed(img, k) {
			counts[storage.TopicPartition{Topic: img.TopicByID(k.Topic).Name, Partition: k.Partition}]++
			total++
		}
	}
	return counts, total
}

func uncopiedMillis(l *storage.Log, s *snapshot, now int64) int64 {
	if len(s.local) == 0 {
		return 0
	}
	oldest := l.BatchMillis(s.local[0].Base)
	if oldest < 0 {
		oldest = s.local[0].NewestMillis
	}
	return max(now-oldest, 0)
}
