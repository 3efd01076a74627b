package coord

import (
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// Partition has the methods of *replica.Partition that a shard's log needs.
type Partition interface {
	Append(r replica.AppendRequest) (storage.AppendInfo, error)
	AwaitCommitted(offset int64, leaderEpoch int32, done func(error)) (already bool, withdraw func())
	Read(r replica.ReadRequest) (replica.ReadResult, error)
	OffsetsNoSync() (logStart, highWatermark, lastStable int64)
	LogRange() (start, end int64, err error)
	StartKnown() error
	Size() int64
	Serving() error
	CheckEpoch(currentLeaderEpoch int32) error
}

// PartitionLog returns the Log of a partition that this broker leads under leaderEpoch. maxBatchBytes returns the
// topic's current max.message.bytes. awaitLatestMetadata is as in Topic.
func PartitionLog(p Partition, leaderEpoch int32, maxBatchBytes func() int, awaitLatestMetadata func(func(error))) Log {
	return &partitionLog{p, leaderEpoch, maxBatchBytes, awaitLatestMetadata}
}

type partitionLog struct {
	p                   Partition
	leaderEpoch         int32
	maxBatchBytes       func() int
	awaitLatestMetadata func(done func(error))
}

// LogStartOffset fails while the log may have lost its first records, because a shard would load without their state.
func (l *partitionLog) LogStartOffset() (int64, error) {
	if _, _, err := l.p.LogRange(); err != nil { // wait until the log is open
		return 0, err
	}
	if err := l.p.StartKnown(); err != nil {
		return 0, fmt.Errorf("%w: %w", storage.ErrDamaged, err)
	}
	start, _, err := l.p.LogRange()
	return start, err
}

func (l *partitionLog) LogEndOffset() (int64, error) {
	_, end, err := l.p.LogRange()
	return end, err
}

// Size opens the log and returns its size in bytes, or 0 if it can't be opened.
func (l *partitionLog) Size() int64 {
	// Call LogRange first, because it waits for log recovery and the partition's Size method doesn't.
	if _, _, err := l.p.LogRange(); err != nil {
		return 0
	}
	return l.p.Size()
}

// HighWatermark returns the partition's high watermark. It returns 0 if this broker is no longer the leader in this
// epoch, because the high watermark of a later epoch does not show which of this epoch's records are committed. It
// never triggers an fsync; callers that wait for a commit use AwaitCommitted.
func (l *partitionLog) HighWatermark() int64 {
	_, highWatermark, _ := l.p.OffsetsNoSync()
	// Check the leadership after the read, to be sure that the high watermark is from this leader epoch.
	if l.CheckLeader() != nil {
		return 0
	}
	return highWatermark
}

func (l *partitionLog) CheckLeader() error {
	if err := l.p.Serving(); err != nil {
		return err
	}
	return l.p.CheckEpoch(l.leaderEpoch)
}

func (l *partitionLog) AwaitLatestMetadata(done func(error)) {
	if l.awaitLatestMetadata == nil {
		done(nil)
		return
	}
	l.awaitLatestMetadata(done)
}

func (l *partitionLog) MaxBatchBytes() int { return l.maxBatchBytes() }

func (l *partitionLog) Append(b Batch) (int64, error) {
	parsed, err := batch.Parse(b.Bytes)
	if err != nil {
		return 0, err
	}
	info, err := l.p.Append(replica.AppendRequest{
		Batch: parsed, Acks: -1, Origin: storage.OriginCoordinator, LeaderEpoch: &l.leaderEpoch, Verified: b.Verified,
		BumpedEpoch: b.RaisedEpoch, Lazy: b.Lazy,
	})
	return info.LastOffset, err
}

func (l *partitionLog) AwaitCommitted(offset int64, done func(error)) (bool, func()) {
	return l.p.AwaitCommitted(offset, l.leaderEpoch, done)
}

func (l *partitionLog) Read(offset int64, maxBytes int) ([]byte, error) {
	r, err := l.p.Read(replica.ReadRequest{
		Offset: offset, MaxBytes: int64(maxBytes), AtLeastOne: true,
		CurrentLeaderEpoch: l.leaderEpoch, LastFetchedEpoch: -1, Reader: replica.ReaderCoordinator,
	})
	if err != nil {
		return nil, err
	}
	b, err := metadata.AppendRecords(nil, r.Records)
	if err != nil {
		return nil, fmt.Errorf("reading the log: %w", err)
	}
	return b, nil
}
