package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// openTransaction is an open transaction in a partition. read_committed consumers stop at its first offset.
type openTransaction struct {
	Offset int64 `json:"offset"`
	// ID is the transactional ID. It is "" if the caller may not describe it, or no coordinator knows the producer.
	ID string `json:"id,omitempty"`
	// AgeMillis is how long it has been open, or else how long ago it last wrote to the partition.
	AgeMillis  int64 `json:"ageMillis"`
	producerID int64
}

// addOpenTransactions fills in the oldest open transaction of the partitions in which a group with members hasn't
// advanced since the previous snapshot.
func (k *kafka) addOpenTransactions(ctx context.Context, groups []*group, previous *groupSnapshot) {
	unmoved := map[partitionID][]*progress{}
	for _, g := range groups {
		for i, p := range g.Progress {
			if _, ok := previous.stallAt(g, p); ok && len(g.Members) > 0 && previous.visibleLag(g, p) > 0 {
				unmoved[p.partitionID] = append(unmoved[p.partitionID], &g.Progress[i])
			}
		}
	}
	for id, open := range k.openTransactions(ctx, slices.Collect(maps.Keys(unmoved))) {
		for _, p := range unmoved[id] {
			p.oldestOpen = firstFrom(open, 0)
		}
	}
}

// addTransactionsBeforeFirstCommit sets BlockedBy in the rows without a committed offset. The consumer's position is
// unknown there, so it may be waiting for the oldest open transaction wherever that starts.
func (c *call) addTransactionsBeforeFirstCommit(rows []progress) {
	var ids []partitionID
	for _, p := range rows {
		if p.Committed == unknown {
			ids = append(ids, p.partitionID)
		}
	}
	found := c.openTransactions(c.ctx, ids)
	for i, p := range rows {
		if open, ok := found[p.partitionID]; ok {
			rows[i].BlockedBy = firstFrom(open, 0)
		}
	}
}

// openTransactions returns each partition's open transactions, oldest first. Partitions whose leader doesn't respond
// are omitted.
func (k *kafka) openTransactions(ctx context.Context, ids []partitionID) map[partitionID][]openTransaction {
	ctx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	var mu sync.Mutex
	found := map[partitionID][]openTransaction{}
	onEach(k.byLeader(ids), func(node int32, topics map[string][]int32) error {
		req := kmsg.NewPtrDescribeProducersRequest()
		for topic, partitions := range topics {
			req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: partitions})
		}
		resp, err := sendRequest[*kmsg.DescribeProducersResponse](ctx, k, node, 0, req)
		if err != nil {
			return err
		}

		mu.Lock()
		defer mu.Unlock()
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					found[partitionID{t.Topic, p.Partition}] = transactionsOf(p.ActiveProducers, k.NowMillis())
				}
			}
		}
		return nil
	})
	return found
}

func transactionsOf(producers []kmsg.DescribeProducersResponseTopicPartitionActiveProducer,
	nowMillis int64) (open []openTransaction) {
	for _, p := range producers {
		if p.CurrentTxnStartOffset >= 0 {
			open = append(open, openTransaction{Offset: p.CurrentTxnStartOffset, producerID: p.ProducerID,
				AgeMillis: nowMillis - p.LastTimestamp})
		}
	}
	slices.SortFunc(open, func(a, b openTransaction) int { return cmp.Compare(a.Offset, b.Offset) })
	return open
}

// firstFrom returns the first of the sorted transactions that starts at or after an offset, or nil.
func firstFrom(open []openTransaction, offset int64) *openTransaction {
	for _, t := range open {
		if t.Offset >= offset {
			return &t
		}
	}
	return nil
}

// nameTransactions describes the transactions that block these rows.
func (c *call) nameTransactions(rows []progress) {
	var blocking []*openTransaction
	for _, p := range rows {
		if p.BlockedBy != nil {
			blocking = append(blocking, p.BlockedBy)
		}
	}
	c.describeTransactions(blocking)
}

// describeTransactions adds the ages that the coordinators know, and the transactional IDs that the caller may
// describe.
func (c *call) describeTransactions(all []*openTransaction) {
	byProducer := map[int64][]*openTransaction{}
	for _, open := range all {
		byProducer[open.producerID] = append(byProducer[open.producerID], open)
	}
	if len(byProducer) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(c.ctx, statsTimeout)
	defer cancel()
	var mu sync.Mutex
	onEach(c.activeBrokers(), func(node int32, _ struct{}) error {
		listed, err := sendRequest[*kmsg.ListTransactionsResponse](ctx, c.kafka, node, 0,
			&kmsg.ListTransactionsRequest{ProducerIDFilters: slices.Collect(maps.Keys(byProducer))})
		if err != nil || len(listed.TransactionStates) == 0 {
			return err
		}
		req := kmsg.NewPtrDescribeTransactionsRequest()
		for _, t := range listed.TransactionStates {
			req.TransactionalIDs = append(req.TransactionalIDs, t.TransactionalID)
		}
		described, err := sendRequest[*kmsg.DescribeTransactionsResponse](ctx, c.kafka, node, 0, req)
		if err != nil {
			return err
		}

		mu.Lock()
		defer mu.Unlock()
		for _, t := range described.TransactionStates {
			if t.ErrorCode != 0 {
				continue
			}
			for _, open := range byProducer[t.ProducerID] {
				if t.State == "Ongoing" {
					open.AgeMillis = c.NowMillis() - t.StartTimestamp
				}
				if c.canDescribe(kmsg.ACLResourceTypeTransactionalId, t.TransactionalID) {
					open.ID = t.TransactionalID
				}
			}
		}
		return nil
	})
}
