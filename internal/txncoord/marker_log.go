package txncoord

import (
	"errors"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// MarkerPartition has the methods of *replica.Partition that are needed to write a marker.
type MarkerPartition interface {
	Append(r replica.AppendRequest) (storage.AppendInfo, error)
	AwaitCommitted(offset int64, leaderEpoch int32, done func(error)) (already bool, withdraw func())
	Committed(offset int64, leaderEpoch int32) bool
	TxnPoint(producerID int64, epoch int16, sequence int32) (point storage.TxnPoint, ongoing bool)
	LogRange() (start, end int64, err error)
	LeaderEpoch() int32
}

// LocalMarkers writes markers into the partitions that this broker leads. The coordinator uses it as its MarkerWriter;
// the WriteTxnMarkers handler uses it, too.
type LocalMarkers struct {
	Partition func(tp TopicPartition) (MarkerPartition, error)
	// OffsetsTopic is the name of __consumer_offsets.
	OffsetsTopic string
	// EndTransaction writes the markers of OffsetsTopic, so that the group coordinator can commit or discard the
	// transaction's offsets.
	EndTransaction func(partition int32, m coord.Marker, done func(error))
	// WallMillis returns the Unix time in milliseconds.
	WallMillis func() int64
}

// WriteMarker implements MarkerWriter. It never returns ErrMarkerNotNeeded, because a partition that this broker
// doesn't host may have been reassigned rather than deleted.
func (l *LocalMarkers) WriteMarker(tp TopicPartition, m coord.Marker, done func(error)) {
	p, err := l.Partition(tp)
	if err != nil {
		done(err)
		return
	}
	if m.RaisedEpoch {
		done = detectNextTxn(done, p, m)
	}
	if tp.Topic == l.OffsetsTopic {
		if m.LeaderEpoch != nil && *m.LeaderEpoch != p.LeaderEpoch() { // the group coordinator appends in its own epoch
			done(replica.ErrFencedLeaderEpoch)
			return
		}
		l.EndTransaction(tp.Partition, m, done)
		return
	}
	kind := batch.ControlAbort
	if m.Commit {
		kind = batch.ControlCommit
	}
	marker, err := batch.Parse(batch.EndTxnMarker(l.WallMillis(), m.ProducerID, m.Epoch, kind, m.CoordinatorEpoch))
	if err != nil {
		done(err)
		return
	}
	info, err := p.Append(replica.AppendRequest{Batch: marker, Acks: -1, Origin: storage.OriginCoordinator,
		Verified: m.Verified, BumpedEpoch: m.RaisedEpoch, Lazy: m.Lazy, LeaderEpoch: m.LeaderEpoch})
	if err != nil {
		done(err)
		return
	}
	if m.Lazy {
		done(nil)
		return
	}
	if already, _ := p.AwaitCommitted(info.LastOffset, info.LeaderEpoch, done); already {
		done(nil)
	}
}

// detectNextTxn wraps the callback of a marker write. If the log rejects the marker's epoch because the producer has an
// ongoing transaction in that epoch, the wrapper passes ErrNextTxnStarted instead. Such a transaction can only have
// started after the one that the marker ends.
func detectNextTxn(done func(error), p MarkerPartition, m coord.Marker) func(error) {
	return func(err error) {
		if errors.Is(err, storage.ErrInvalidProducerEpoch) {
			if _, ongoing := p.TxnPoint(m.ProducerID, m.Epoch, batch.NoSequence); ongoing {
				err = ErrNextTxnStarted
			}
		}
		done(err)
	}
}

// lastMarker returns the offset of a producer's last marker in a partition. If the producer's state has expired, it
// returns the log's last offset.
func lastMarker(p MarkerPartition, producerID int64) (int64, error) {
	point, _ := p.TxnPoint(producerID, batch.NoProducerEpoch, batch.NoSequence)
	if after := point.AfterMarker(); after > 0 {
		return after - 1, nil
	}
	_, end, err := p.LogRange()
	return end - 1, err
}

// Committed implements OwnMarkers.
func (l *LocalMarkers) Committed(tp TopicPartition, producerID int64) bool {
	p, err := l.Partition(tp)
	if err != nil {
		return errors.Is(err, replica.ErrUnknownTopicOrPartition)
	}
	offset, err := lastMarker(p, producerID)
	return err == nil && p.Committed(offset, p.LeaderEpoch())
}

// LastMarker implements OwnMarkers.
func (l *LocalMarkers) LastMarker(tp TopicPartition, producerID int64) int64 {
	if p, err := l.Partition(tp); err == nil {
		if offset, err := lastMarker(p, producerID); err == nil {
			return offset
		}
	}
	return -1
}

// AwaitCommitted implements OwnMarkers.
func (l *LocalMarkers) AwaitCommitted(tp TopicPartition, producerID int64, done func(error)) {
	p, err := l.Partition(tp)
	if err != nil {
		done(err)
		return
	}
	offset, err := lastMarker(p, producerID)
	if err != nil {
		done(err)
		return
	}
	if already, _ := p.AwaitCommitted(offset, p.LeaderEpoch(), done); already {
		done(nil)
	}
}

// HasReaders implements OwnMarkers.
func (l *LocalMarkers) HasReaders(tp TopicPartition) bool { return tp.Topic != l.OffsetsTopic }

var _ OwnMarkers = (*LocalMarkers)(nil)
var _ MarkerWriter = (*LocalMarkers)(nil)
