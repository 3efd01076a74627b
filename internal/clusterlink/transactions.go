package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// activeProducer is a producer with state in a partition of this cluster.
type activeProducer struct {
	producerState
	epoch            int16
	coordinatorEpoch int32
}

// describeProducers returns the producers of local partitions, sorted by partition.
func (l *link) describeProducers(ctx context.Context, partitions map[partition]int32) (all []activeProducer, _ error) {
	for leader, led := range l.byLeader(partitions) {
		r := kmsg.NewPtrDescribeProducersRequest()
		for topic, numbers := range byTopic(led) {
			r.Topics = append(r.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: numbers})
		}
		resp, err := r.RequestWith(ctx, leader)
		if err != nil {
			return nil, err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return nil, err
				}
				for _, a := range p.ActiveProducers {
					all = append(all, activeProducer{producerState{partition{Topic: t.Topic, Partition: p.Partition},
						a.ProducerID, a.CoordinatorEpoch >= 0, a.CurrentTxnStartOffset}, int16(a.ProducerEpoch), a.CoordinatorEpoch})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b activeProducer) int {
		return cmp.Or(comparePartitions(a.tp, b.tp), cmp.Compare(a.id, b.id))
	})
	return all, nil
}

func (l *link) localProducers(ctx context.Context, partitions map[partition]int32) (states []producerState, _ error) {
	producers, err := l.describeProducers(ctx, partitions)
	for _, p := range producers {
		states = append(states, p.producerState)
	}
	return states, err
}

// abortTransactions aborts the transactions that are open in sealed partitions. Nothing else would end them, because
// their coordinators are at the source.
func (l *link) abortTransactions(ctx context.Context, partitions map[partition]int32) error {
	producers, err := l.describeProducers(ctx, partitions)
	for _, p := range producers {
		// Once the topic is promoted, open transactions belong to this cluster.
		if state, _ := l.Node.Image().MirrorState(p.tp.Topic); p.openFrom < 0 || state != metadata.Sealed {
			continue
		}
		l.log.Warn("aborting a transaction that was open at the source", "partition", p.tp.String(), "producer", p.id,
			"from", p.openFrom)
		r := &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: p.id, ProducerEpoch: p.epoch, CoordinatorEpoch: max(p.coordinatorEpoch, 0),
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: p.tp.Topic, Partitions: []int32{p.tp.Partition}}},
		}}}
		resp, err := r.RequestWith(ctx, l.leaderOf(p.tp))
		if err == nil {
			err = kerr.ErrorForCode(resp.Markers[0].Topics[0].Partitions[0].ErrorCode)
		}
		if err != nil {
			return err
		}
	}
	return err
}

// recordTransactions writes a note for each transactional ID whose producer has written to the partitions, so that this
// producer can continue in this cluster without a restart. No notes are written if the source is too old for
// ListTransactions, or doesn't let the link's user see the IDs.
func (l *link) recordTransactions(ctx context.Context, partitions map[partition]int32) error {
	list := kmsg.NewPtrListTransactionsRequest()
	producers, err := l.localProducers(ctx, partitions)
	for _, p := range producers {
		if p.hasMarker {
			list.ProducerIDFilters = append(list.ProducerIDFilters, p.id)
		}
	}
	if err != nil || len(list.ProducerIDFilters) == 0 {
		return err
	}
	if supported, err := l.source.supports(ctx, kmsg.ListTransactions); !supported {
		return err
	}
	slices.Sort(list.ProducerIDFilters)
	list.ProducerIDFilters = slices.Compact(list.ProducerIDFilters)
	listed, err := list.RequestWith(ctx, l.source)
	if err != nil || len(listed.TransactionStates) == 0 {
		return err
	}
	describe := kmsg.NewPtrDescribeTransactionsRequest()
	for _, t := range listed.TransactionStates {
		describe.TransactionalIDs = append(describe.TransactionalIDs, t.TransactionalID)
	}
	described, err := describe.RequestWith(ctx, l.source)
	if err != nil {
		return err
	}
	var offers []metadata.LinkChange
	for _, t := range described.TransactionStates {
		if t.ErrorCode == 0 {
			p := metadata.MovedProducer{ID: t.ProducerID, Epoch: t.ProducerEpoch, TimeoutMillis: t.TimeoutMillis}
			offers = append(offers, l.state().OfferProducer(t.TransactionalID, p))
		}
	}
	return l.change(ctx, offers...)
}

// importTransactionalIDs imports the recorded transactional IDs for which this broker is the coordinator.
func (l *link) importTransactionalIDs(ctx context.Context) {
	for {
		changed, state, wait := l.changed.Wait(), l.state(), l.interval()
		if pending := state.PendingProducers(); len(pending) > 0 && state.CanImportProducers() {
			var done []string
			for id, p := range pending {
				if err := l.importTransactionalID(ctx, id, p); err == nil {
					done = append(done, id)
				}
			}
			_ = l.change(ctx, state.ImportProducers(done)) // importing an ID again is harmless
			wait = minBackoff
		}
		if !wake.SleepOr(ctx, wait, changed) {
			return
		}
	}
}

var errNotTxnCoordinator = errors.New("another broker is the coordinator of the transactional ID")

// importTransactionalID imports one transactional ID. It skips an ID that this cluster already knows, because that
// producer has already moved to this cluster.
func (l *link) importTransactionalID(ctx context.Context, id string, p *metadata.MovedProducer) error {
	if p == nil {
		return nil // an unreadable note is removed
	}
	coordinator, err := l.Coordinator(ctx, metadata.TransactionStateTopic, id)
	if err != nil || coordinator != l.Node.NodeID() {
		return cmp.Or(err, errNotTxnCoordinator)
	}
	resp, err := (&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}}).RequestWith(ctx,
		localBroker{l.Service, coordinator})
	if err != nil {
		return err
	}
	code := resp.TransactionStates[0].ErrorCode
	if code == kerr.TransactionalIDNotFound.Code {
		code = l.Adopt(ctx, id, p.ID, p.Epoch, p.TimeoutMillis)
	}
	return kerr.ErrorForCode(code)
}
