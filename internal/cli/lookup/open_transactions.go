package lookup

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/unread"
)

// searchTimeout limits BlockingTransactions.
const searchTimeout = 2 * time.Second

// Position is where a consumer is in a partition. Next is the offset that it reads next, and End the high watermark.
type Position struct {
	Topic     string
	Partition int32
	Next, End int64
}

// BlockingTransaction is an open transaction that keeps a read_committed consumer at its position.
type BlockingTransaction struct {
	Position
	// Offset is the transaction's first offset, which is the partition's last stable offset.
	Offset int64
	// ID is the transactional ID, and Age how long the transaction has been open. ID is "" if both are unknown, because
	// the client may not describe the transaction, or no coordinator knows it.
	ID  string
	Age time.Duration
}

// BlockingTransactions returns the long transactions that block read_committed consumers at these positions. It serves
// hints, so it omits whatever it can't find out within searchTimeout, and never fails. Without an open transaction, it
// only lists the last stable offsets.
func BlockingTransactions(ctx context.Context, client *kgo.Client, positions []Position) []BlockingTransaction {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	s := transactionSearch{ctx: ctx, client: client, admin: kadm.NewClient(client)}
	for _, p := range positions {
		if p.Next < p.End {
			s.found = append(s.found, BlockingTransaction{Position: p})
		}
	}

	// The cheapest steps come first. The first three need only the permission to describe the topics.
	for _, step := range []func(){s.keepOpen, s.keepOldRecords, s.lookUpTopics, s.keepReached, s.describe} {
		if len(s.found) == 0 {
			return nil
		}
		step()
	}
	return s.found
}

// transactionSearch narrows down the candidates in found. Its steps ignore the errors of whole requests, because the
// responses still have the partitions of the other brokers.
type transactionSearch struct {
	ctx    context.Context
	client *kgo.Client
	admin  *kadm.Client
	found  []BlockingTransaction
	topics kadm.TopicDetails // set by lookUpTopics
}

func (s *transactionSearch) partitions() kadm.TopicsSet {
	set := kadm.TopicsSet{}
	for _, b := range s.found {
		set.Add(b.Topic, b.Partition)
	}
	return set
}

// keep drops the candidates for which wanted returns false. wanted may change them.
func (s *transactionSearch) keep(wanted func(*BlockingTransaction) bool) {
	var kept []BlockingTransaction
	for _, b := range s.found {
		if wanted(&b) {
			kept = append(kept, b)
		}
	}
	s.found = kept
}

// keepOpen keeps the partitions that have an open transaction, and sets its offset.
func (s *transactionSearch) keepOpen() {
	stable, _ := s.admin.ListCommittedOffsets(s.ctx, s.partitions().Topics()...)
	s.keep(func(b *BlockingTransaction) bool {
		offset, err := ListedOffset(stable, b.Topic, b.Partition)
		b.Offset = offset
		return err == nil && offset < b.End
	})
}

// keepOldRecords keeps the transactions whose first record, and everything before it, has an old timestamp. Stream
// processors copy old timestamps from their input, but the marker of their previous transaction has the broker's time.
func (s *transactionSearch) keepOldRecords() {
	since := time.Now().Add(-unread.LongTransaction).UnixMilli()
	recent, _ := s.admin.ListOffsetsAfterMilli(s.ctx, since, s.partitions().Topics()...)
	s.keep(func(b *BlockingTransaction) bool {
		firstRecent, err := ListedOffset(recent, b.Topic, b.Partition)
		return err == nil && b.Offset < firstRecent
	})
}

// lookUpTopics fetches the leaders of the partitions, and what the client may do with their topics.
func (s *transactionSearch) lookUpTopics() {
	s.topics, _ = s.admin.ListTopicsWithInternal(kadm.WithAuthorizedOps(s.ctx), s.partitions().Topics()...)
}

func (s *transactionSearch) mayRead(topic string) bool {
	t, found := s.topics[topic]
	return found && !isDenied(t, kadm.OpRead)
}

// keepReached keeps the transactions before which the consumer has no record left to read.
func (s *transactionSearch) keepReached() {
	s.keep(func(b *BlockingTransaction) bool {
		search, log := unread.From(b.Next), unread.Log{LastStable: b.Offset, End: b.End}
		err := search.Continue(log, func(f unread.Fetch) (unread.Fetched, error) {
			if !s.mayRead(b.Topic) {
				return unread.Fetched{}, kerr.TopicAuthorizationFailed
			}
			return probe(s.ctx, s.client, s.topics[b.Topic], b.Partition, f)
		})
		if err != nil && b.Next+1 == b.Offset {
			return true // one offset is usually the marker of the previous transaction
		}
		return search.Cause(log) == unread.OpenTransaction
	})
}

// describe adds the IDs and ages that the client may see, and drops the transactions that turn out to be short.
func (s *transactionSearch) describe() {
	readable := s.partitions()
	maps.DeleteFunc(readable, func(topic string, _ map[int32]struct{}) bool { return !s.mayRead(topic) })
	if len(readable) == 0 {
		return // an empty set would stand for all topics
	}

	producers, _ := s.admin.DescribeProducers(s.ctx, readable)
	producerOf := map[Position]int64{}
	for _, b := range s.found {
		oldest := b.Offset // a transaction starts before the last stable offset if its first records are deleted
		for _, p := range producers[b.Topic].Partitions[b.Partition].ActiveProducers {
			if p.CurrentTxnStartOffset >= 0 && p.CurrentTxnStartOffset <= oldest {
				oldest = p.CurrentTxnStartOffset
				producerOf[b.Position] = p.ProducerID
			}
		}
	}
	described := s.transactionsOf(slices.Collect(maps.Values(producerOf)))

	s.keep(func(b *BlockingTransaction) bool {
		producer, hasProducer := producerOf[b.Position]
		t, isDescribed := described[producer]
		if !hasProducer || !isDescribed || !t.Topics.Lookup(b.Topic, b.Partition) {
			return true
		}
		b.ID, b.Age = t.TxnID, time.Since(time.UnixMilli(t.StartTimestamp))
		return b.Age >= unread.LongTransaction
	})
}

// transactionsOf returns the current transactions of producers, by producer ID.
func (s *transactionSearch) transactionsOf(producers []int64) map[int64]kadm.DescribedTransaction {
	// Without a filter, each of the two requests would cover all transactions.
	if len(producers) == 0 {
		return nil
	}
	listed, _ := s.admin.ListTransactions(s.ctx, producers, nil)
	if len(listed) == 0 {
		return nil
	}

	described, _ := s.admin.DescribeTransactions(s.ctx, listed.TransactionalIDs()...)
	byProducer := map[int64]kadm.DescribedTransaction{}
	for _, t := range described {
		if t.Err == nil {
			byProducer[t.ProducerID] = t
		}
	}
	return byProducer
}
