package clusterlink

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// transactionNote, with a transactional id, has the id's producer until the coordinator here has taken it over.
const transactionNote = "transaction/"

// movedProducer is the producer that a transactional id has at the source.
type movedProducer struct {
	ID            int64 `json:"id"`
	Epoch         int16 `json:"epoch"`
	TimeoutMillis int32 `json:"timeoutMillis"`
}

// eachProducer calls fn for the producers that these partitions remember here.
func (l *link) eachProducer(ctx context.Context, partitions map[partition]int32,
	fn func(ownBroker, partition, kmsg.DescribeProducersResponseTopicPartitionActiveProducer) error) error {
	for leader, led := range l.byLeader(partitions) {
		r := kmsg.NewPtrDescribeProducersRequest()
		for topic, numbers := range byTopic(led) {
			r.Topics = append(r.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: numbers})
		}
		resp, err := r.RequestWith(ctx, leader)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return err
				}
				for _, producer := range p.ActiveProducers {
					if err := fn(leader, partition{Topic: t.Topic, Partition: p.Partition}, producer); err != nil {
						return err
					}
				}
			}
		}
	}
	return nil
}

// abortTransactions ends the transactions that are open in sealed partitions. Their coordinators are the source's.
func (l *link) abortTransactions(ctx context.Context, partitions map[partition]int32) error {
	return l.eachProducer(ctx, partitions, func(leader ownBroker, tp partition,
		p kmsg.DescribeProducersResponseTopicPartitionActiveProducer) error {
		// Once the topic is promoted, the open transactions are this cluster's.
		if state, _ := l.Node.Image().FollowState(tp.Topic); p.CurrentTxnStartOffset < 0 || state != metadata.Sealed {
			return nil
		}
		l.log.Warn("a transaction that was open at the source is aborted", "partition", tp.String(), "producer",
			p.ProducerID, "from", p.CurrentTxnStartOffset)
		r := &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: p.ProducerID, ProducerEpoch: int16(p.ProducerEpoch), CoordinatorEpoch: max(p.CoordinatorEpoch, 0),
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}},
		}}}
		resp, err := r.RequestWith(ctx, leader)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Markers[0].Topics[0].Partitions[0].ErrorCode)
	})
}

// noteTransactions leaves a note for each transactional id whose producer has written to these partitions, so that it
// can go on here without a restart. A source that is too old to tell, or refuses to, has none.
func (l *link) noteTransactions(ctx context.Context, partitions map[partition]int32) error {
	list := kmsg.NewPtrListTransactionsRequest()
	err := l.eachProducer(ctx, partitions, func(_ ownBroker, _ partition,
		p kmsg.DescribeProducersResponseTopicPartitionActiveProducer) error {
		if p.CoordinatorEpoch >= 0 { // a marker has ended one of its transactions
			list.ProducerIDFilters = append(list.ProducerIDFilters, p.ProducerID)
		}
		return nil
	})
	if err != nil || len(list.ProducerIDFilters) == 0 {
		return err
	}
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, l.source)
	if err != nil || !slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return k.ApiKey == list.Key()
	}) {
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
	notes := map[string]string{}
	for _, t := range described.TransactionStates {
		if t.ErrorCode == 0 {
			notes[transactionNote+t.TransactionalID] = asJSON(movedProducer{t.ProducerID, t.ProducerEpoch, t.TimeoutMillis})
		}
	}
	return l.note(ctx, notes)
}

// adoptTransactions takes over the noted ids that this broker coordinates, once a topic is sealed. Before that the
// promotion may still fail, and the producers go on at the source.
func (l *link) adoptTransactions(ctx context.Context) {
	for {
		news, img, wait := l.news.Wait(), l.Node.Image(), l.interval()
		if notes := img.LinkNotes(l.Name, transactionNote); len(notes) > 0 &&
			slices.ContainsFunc(img.FollowedTopics(l.Name), func(topic string) bool {
				state, _ := img.FollowState(topic)
				return !state.Copy()
			}) {
			done := map[string]string{}
			for id, text := range notes {
				if err := l.adopt(ctx, id, text); err == nil {
					done[transactionNote+id] = ""
				}
			}
			_ = l.note(ctx, done) // a note that stays is found to be done next time
			wait = firstPause
		}
		if !sleep(ctx, wait, news) {
			return
		}
	}
}

var errElsewhere = errors.New("another broker coordinates it")

// adopt leaves an id alone that is known here already: its producer has moved before.
func (l *link) adopt(ctx context.Context, id, text string) error {
	var p movedProducer
	if json.Unmarshal([]byte(text), &p) != nil {
		return nil //nolint:nilerr // nobody can use the note, so it goes
	}
	coordinator, err := l.Coordinator(ctx, metadata.TransactionStateTopic, id)
	if err != nil || coordinator != l.Node.NodeID() {
		return cmp.Or(err, errElsewhere)
	}
	resp, err := (&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}}).RequestWith(ctx,
		ownBroker{l.Service, coordinator})
	if err != nil {
		return err
	}
	code := resp.TransactionStates[0].ErrorCode
	if code == kerr.TransactionalIDNotFound.Code {
		code = l.Adopt(ctx, id, p.ID, p.Epoch, p.TimeoutMillis)
	}
	return kerr.ErrorForCode(code)
}
