package txncoord

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// A partition rejects a marker whose coordinator epoch is below that of the producer's previous marker. Usually the
// coordinator has then been replaced. But a partition that was mirrored or imported holds the markers of another
// cluster, whose epochs are unrelated to ours. Only the controller can tell the two cases apart. The coordinator
// therefore asks it for the partition's epoch. If the controller agrees, the shard is loaded again under that epoch,
// and writes its markers again.

// raiseEpochTimeout limits one attempt to raise a coordinator epoch. The next rejected marker starts another attempt.
const raiseEpochTimeout = 5 * time.Second

// CoordinatorEpochs reads and raises coordinator epochs.
type CoordinatorEpochs interface {
	// InPartition returns the coordinator epoch of a producer's last marker in a partition, or -1 if there is none.
	InPartition(ctx context.Context, tp TopicPartition, producerID int64) (int32, error)
	// Raise executes the operation at the controller.
	Raise(ctx context.Context, op metadata.RaiseCoordinatorEpoch) error
}

// raiseEpoch raises a shard's epoch in the background, after tp has rejected the shard's marker for its coordinator
// epoch. It does nothing if an attempt is already running for that shard. It calls failed if the attempt fails.
func (s *Service) raiseEpoch(tp TopicPartition, m Markers, failed func(error)) {
	if s.deps.Epochs == nil {
		return
	}
	if _, running := s.raising.LoadOrStore(m.Shard, true); running {
		return
	}
	s.inBackground(func() {
		defer s.raising.Delete(m.Shard)
		ctx, cancel := context.WithTimeout(s.ctx, raiseEpochTimeout)
		defer cancel()

		epoch, err := s.deps.Epochs.InPartition(ctx, tp, m.ProducerID)
		if err != nil {
			failed(fmt.Errorf("reading the partition's coordinator epoch: %w", err))
			return
		}
		if epoch <= m.CoordinatorEpoch {
			return // the partition has changed since it rejected the marker
		}

		op := metadata.RaiseCoordinatorEpoch{Partition: m.Shard, From: m.CoordinatorEpoch, To: epoch}
		if err := s.deps.Epochs.Raise(ctx, op); err != nil {
			failed(fmt.Errorf("raising the coordinator epoch to %d: %w", epoch, err))
			return
		}
		s.log.Info("raised the coordinator epoch to that of a partition from another cluster", "transactional_id", m.ID,
			"partition", tp.String(), "from", op.From, "to", op.To)
	})
}

// ClusterEpochs is the CoordinatorEpochs of a broker.
type ClusterEpochs struct {
	NodeID int32
	Leader LeaderLookup
	// Producers returns the producers of a partition that this broker leads.
	Producers func(tp TopicPartition) ([]storage.ProducerInfo, error)
	Peers     interbroker.Requester
	// Do executes an operation at the controller.
	Do func(ctx context.Context, op metadata.Operation) (any, error)
}

// InPartition implements CoordinatorEpochs.
func (c *ClusterEpochs) InPartition(ctx context.Context, tp TopicPartition, producerID int64) (int32, error) {
	producers, err := c.producersAtLeader(ctx, tp)
	for _, p := range producers {
		if p.ProducerID == producerID {
			return p.CoordinatorEpoch, nil
		}
	}
	return -1, err
}

// producersAtLeader returns a partition's producers, with at least their IDs and coordinator epochs.
func (c *ClusterEpochs) producersAtLeader(ctx context.Context, tp TopicPartition) ([]storage.ProducerInfo, error) {
	leader, _, exists := c.Leader(tp)
	if !exists || leader < 0 {
		return nil, replica.ErrNotLeader
	}
	if leader == c.NodeID {
		return c.Producers(tp)
	}

	request := kmsg.NewPtrDescribeProducersRequest()
	request.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}}
	response, err := awaitResponse(ctx, c.Peers, leader, request)
	if err != nil {
		return nil, err
	}
	var producers []storage.ProducerInfo
	for _, t := range response.(*kmsg.DescribeProducersResponse).Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, err
			}
			for _, a := range p.ActiveProducers {
				producers = append(producers, storage.ProducerInfo{ProducerID: a.ProducerID, CoordinatorEpoch: a.CoordinatorEpoch})
			}
		}
	}
	return producers, nil
}

// Raise implements CoordinatorEpochs.
func (c *ClusterEpochs) Raise(ctx context.Context, op metadata.RaiseCoordinatorEpoch) error {
	_, err := c.Do(ctx, op)
	return err
}
