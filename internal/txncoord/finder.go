package txncoord

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/coord"
)

// Finder finds transactions by their producer IDs. A log doesn't know the transactional ID that would name their
// coordinator, so a Finder asks all coordinators.
type Finder struct {
	NodeID int32
	Local  *Service
	// CatchUp returns nil once this broker has applied all metadata that was committed before the call.
	CatchUp func(context.Context) error
	// Leaders returns the leader of each partition of the state topic, or -1 if it has none.
	Leaders func() []int32
	Peers   interbroker.Requester
}

// Find returns the latest transaction of each producer that a coordinator knows. complete is true if every partition
// of the state topic was searched, so that the other producers have no transactional ID.
func (f *Finder) Find(ctx context.Context, producerIDs []int64) (found map[int64]Description, complete bool) {
	// A replaced coordinator would take a transaction that began at its successor for one that has ended.
	if f.CatchUp(ctx) != nil {
		return nil, false
	}

	partitionsOf := map[int32][]int32{}
	leaders := f.Leaders()
	for partition, node := range leaders {
		partitionsOf[node] = append(partitionsOf[node], int32(partition))
	}
	producerIDs = slices.Compact(slices.Sorted(slices.Values(producerIDs)))
	found, complete = map[int64]Description{}, true
	for _, node := range slices.Sorted(maps.Keys(partitionsOf)) { // a simulation needs a fixed order
		partitions := partitionsOf[node]
		var list []Description
		var err error
		switch {
		case node < 0:
			err = kerr.CoordinatorNotAvailable
		case node == f.NodeID:
			list, err = f.searchLocal(partitions, producerIDs)
		default:
			list, err = f.searchRemote(ctx, node, anyIDsOf(partitions, int32(len(leaders))), producerIDs)
		}
		complete = complete && err == nil
		for _, d := range list {
			// A broker that doesn't know yet that it has lost a partition lists its outdated transactions.
			if leaders[coord.PartitionFor(d.ID, int32(len(leaders)))] == node {
				found[d.Producer.ID] = d
			}
		}
	}
	return found, complete
}

// searchLocal searches the partitions that this broker leads. producerIDs must be sorted.
func (f *Finder) searchLocal(partitions []int32, producerIDs []int64) (list []Description, err error) {
	for _, partition := range partitions {
		if err := f.Local.runtime.Do(partition, func(m *Shard, _ *coord.Output) {
			list = append(list, m.List()...)
		}); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(list, func(d Description) bool {
		_, wanted := slices.BinarySearch(producerIDs, d.Producer.ID)
		return !wanted
	}), nil
}

// searchRemote searches the partitions that another broker leads. ListTransactions silently omits a partition if the
// broker doesn't know yet that it leads it. DescribeTransactions fails in that case, so the ids, one of each
// partition, are described before and after the listing.
func (f *Finder) searchRemote(ctx context.Context, node int32, ids []string,
	producerIDs []int64) ([]Description, error) {
	if _, err := f.describe(ctx, node, ids); err != nil {
		return nil, err
	}

	request := kmsg.NewPtrListTransactionsRequest()
	request.ProducerIDFilters = producerIDs
	response, err := awaitResponse(ctx, f.Peers, node, request)
	if err != nil {
		return nil, err
	}
	listed := response.(*kmsg.ListTransactionsResponse)
	if err := kerr.ErrorForCode(listed.ErrorCode); err != nil {
		return nil, err
	}
	for _, t := range listed.TransactionStates {
		ids = append(ids, t.TransactionalID)
	}

	return f.describe(ctx, node, ids)
}

// anyIDsOf returns a transactional ID for each of some partitions of the state topic, which has total partitions.
func anyIDsOf(partitions []int32, total int32) (ids []string) {
	left := slices.Clone(partitions)
	for n := 0; len(left) > 0; n++ {
		id := strconv.Itoa(n)
		if i := slices.Index(left, coord.PartitionFor(id, total)); i >= 0 {
			ids, left = append(ids, id), slices.Delete(left, i, i+1)
		}
	}
	return ids
}

// describe returns the transactions of those IDs that exist. It fails unless the broker coordinates all of the IDs.
func (f *Finder) describe(ctx context.Context, node int32, ids []string) (list []Description, err error) {
	request := kmsg.NewPtrDescribeTransactionsRequest()
	request.TransactionalIDs = ids
	response, err := awaitResponse(ctx, f.Peers, node, request)
	if err != nil {
		return nil, err
	}
	for _, t := range response.(*kmsg.DescribeTransactionsResponse).TransactionStates {
		if t.ErrorCode == kerr.TransactionalIDNotFound.Code {
			continue
		}
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return nil, err
		}
		d := Description{ID: t.TransactionalID, Producer: Producer{t.ProducerID, t.ProducerEpoch},
			State: State(slices.Index(stateNames[:], t.State)), TimeoutMillis: t.TimeoutMillis, StartMillis: t.StartTimestamp,
			Version: interbroker.TxnVersion(&t)}
		for _, topic := range t.Topics {
			for _, partition := range topic.Partitions {
				d.Partitions = append(d.Partitions, TopicPartition{Topic: topic.Topic, Partition: partition})
			}
		}
		list = append(list, d)
	}
	return list, nil
}

// awaitResponse sends a request to another broker, and waits for the response.
func awaitResponse(ctx context.Context, peers interbroker.Requester, node int32,
	r kmsg.Request) (kmsg.Response, error) {
	type result struct {
		response kmsg.Response
		err      error
	}
	done := make(chan result, 1)
	peers.Request(node, r, func(response kmsg.Response, err error) { done <- result{response, err} })
	select {
	case r := <-done:
		return r.response, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
