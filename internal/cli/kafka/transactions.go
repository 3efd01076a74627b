package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func transactionsTool() tool {
	return tool{"This tool is used to analyze the transactional state of producers in the cluster. It can be used to " +
		"detect and recover from hanging transactions.", slices.Concat(connection, []option{
		{"list", "", "List the transactional IDs."},
		{"describe", "", "Describe the transaction state of --transactional-id."},
		{"describe-producers", "", "Show the producers of a partition."},
		{"find-hanging", "", "Find hanging transactions in --topic or --broker-id."},
		{"abort", "", "Abort the transaction that begins at --start-offset of a partition."},
		{"forceTerminateTransaction", "", "Abort the transaction of --transactionalId, and fence its producer."},
		{"duration-filter", "<MS>", "List only transactions that have been open for longer than this."},
		{"transactional-id-pattern", "<EXPRESSION>", "List only transactional IDs that match this regular expression."},
		{"transactional-id", "<ID>", "The transactional ID to describe."},
		{"transactionalId", "<ID>", "The transactional ID to terminate."},
		{"topic", "<NAME>", "The topic."}, {"partition", "<N>", "The partition."},
		{"broker-id", "<ID>", "Query this broker instead of the leader."},
		{"max-transaction-timeout", "<MINUTES>", "find-hanging checks only transactions idle for longer than this; 15 by " +
			"default."},
		{"start-offset", "<OFFSET>", "Start offset of the transaction to abort."},
		{"producer-id", "<ID>", "Producer ID of the transaction, instead of --start-offset."},
		{"producer-epoch", "<N>", "Producer epoch of the transaction."},
		{"coordinator-epoch", "<N>", "Epoch of the transaction's coordinator."},
	}), func(c *call) error {
		action, err := c.oneAction("list", "describe", "describe-producers", "find-hanging", "abort",
			"forceTerminateTransaction")
		if err != nil {
			return err
		}
		partition := []string{"topic", "partition"}
		a := map[string]struct {
			needs, takes []string
			do           func() error
		}{
			"list":               {nil, []string{"duration-filter", "transactional-id-pattern"}, c.listTransactions},
			"describe":           {[]string{"transactional-id"}, nil, c.describeTransaction},
			"describe-producers": {partition, []string{"broker-id"}, c.describeProducers},
			"find-hanging":       {nil, []string{"topic", "partition", "broker-id", "max-transaction-timeout"}, c.findHanging},
			"abort": {partition, []string{"start-offset", "producer-id", "producer-epoch", "coordinator-epoch"},
				c.abortTransaction},
			"forceTerminateTransaction": {[]string{"transactionalId"}, nil, c.terminateTransaction},
		}[action]
		if err := cmp.Or(c.checkAction(action, a.needs, a.takes), c.need("bootstrap-server")); err != nil {
			return err
		}
		if err := c.connectAdmin(); err != nil {
			return err
		}
		return a.do()
	}}
}

// listing is an entry of a ListTransactions response.
type listing struct {
	kmsg.ListTransactionsResponseTransactionState
	coordinator int32
}

// transactions sends a ListTransactions request to all brokers.
func (c *call) transactions(request *kmsg.ListTransactionsRequest) (all []listing, err error) {
	for _, shard := range c.client.RequestSharded(c.ctx, request) {
		if shard.Err != nil {
			return nil, fmt.Errorf("Failed to list transactions: %w", shard.Err)
		}
		response := shard.Resp.(*kmsg.ListTransactionsResponse)
		if err := exception(response.ErrorCode, nil); err != nil {
			return nil, fmt.Errorf("Failed to list transactions: %w", err)
		}
		for _, t := range response.TransactionStates {
			all = append(all, listing{t, shard.Meta.NodeID})
		}
	}
	slices.SortFunc(all, func(a, b listing) int {
		return cmp.Or(cmp.Compare(a.coordinator, b.coordinator), cmp.Compare(a.TransactionalID, b.TransactionalID))
	})
	return all, nil
}

func (c *call) listTransactions() (err error) {
	request := kmsg.NewPtrListTransactionsRequest()
	if request.DurationFilterMillis, err = c.number("duration-filter", -1); err != nil {
		return err
	}
	if pattern := c.text("transactional-id-pattern"); pattern != "" {
		request.TransactionalIDPattern = &pattern
	}
	all, err := c.transactions(request)
	if err != nil {
		return err
	}
	rows := [][]string{{"TransactionalId", "Coordinator", "ProducerId", "TransactionState"}}
	for _, t := range all {
		rows = append(rows, cells(t.TransactionalID, t.coordinator, t.ProducerID, t.TransactionState))
	}
	c.printTable(rows)
	return nil
}

func (c *call) describeTransaction() error {
	id := c.text("transactional-id")
	found, err := c.admin.DescribeTransactions(c.ctx, id)
	t := found[id]
	if err = cmp.Or(err, t.Err); err != nil {
		return fmt.Errorf("Failed to describe transaction state of transactional-id `%s`: %w", id, err)
	}
	start, duration := any("None"), any("None")
	if t.StartTimestamp >= 0 {
		start, duration = t.StartTimestamp, time.Now().UnixMilli()-t.StartTimestamp
	}
	partitions := map[topicPartition]bool{}
	t.Topics.Each(func(topic string, p int32) { partitions[topicPartition{topic, p}] = true })
	c.printTable([][]string{{"CoordinatorId", "TransactionalId", "ProducerId", "ProducerEpoch", "TransactionState",
		"TransactionTimeoutMs", "CurrentTransactionStartTimeMs", "TransactionDurationMs", "TopicPartitions"},
		cells(t.Coordinator, id, t.ProducerID, t.ProducerEpoch, t.State, t.TimeoutMillis, start, duration,
			joined(sortedPartitions(partitions), ","))})
	return nil
}

// producer is the state of an active producer in a partition.
type producer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer

// producers sends DescribeProducers requests to the partition leaders, or to the broker given by --broker-id.
func (c *call) producers(selected []topicPartition) (map[topicPartition][]producer, error) {
	all := map[topicPartition][]producer{}
	if len(selected) == 0 {
		return all, nil
	}
	target := kmsg.Requestor(c.client)
	if id, err := c.int32("broker-id", -1); err != nil {
		return nil, err
	} else if c.has("broker-id") {
		target = c.client.Broker(int(id))
	}
	request := kmsg.NewPtrDescribeProducersRequest()
	for topic, partitions := range byTopic(selected) {
		request.Topics = append(request.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: partitions})
	}
	response, err := request.RequestWith(c.ctx, target)
	if err != nil {
		return nil, fmt.Errorf("Failed to describe producers: %w", err)
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			at := topicPartition{t.Topic, p.Partition}
			if err := exception(p.ErrorCode, p.ErrorMessage); err != nil {
				return nil, fmt.Errorf("Failed to describe producers for partition %s: %w", at, err)
			}
			all[at] = slices.SortedFunc(slices.Values(p.ActiveProducers), func(a, b producer) int {
				return cmp.Compare(a.ProducerID, b.ProducerID)
			})
		}
	}
	return all, nil
}

func (c *call) describeProducers() error {
	at, err := c.partitionOption()
	if err != nil {
		return err
	}
	found, err := c.producers([]topicPartition{at})
	if err != nil {
		return err
	}
	rows := [][]string{{"ProducerId", "ProducerEpoch", "LatestCoordinatorEpoch", "LastSequence", "LastTimestamp",
		"CurrentTransactionStartOffset"}}
	for _, p := range found[at] {
		start := any("None")
		if p.CurrentTxnStartOffset >= 0 {
			start = p.CurrentTxnStartOffset
		}
		rows = append(rows, cells(p.ProducerID, p.ProducerEpoch, p.CoordinatorEpoch, p.LastSequence, p.LastTimestamp, start))
	}
	c.printTable(rows)
	return nil
}

// partitionsToSearch returns the partitions that find-hanging searches.
func (c *call) partitionsToSearch() ([]topicPartition, error) {
	if !c.has("topic") && !c.has("broker-id") {
		return nil, errors.New("The `find-hanging` command requires either --topic or --broker-id to limit the scope of " +
			"the search")
	}
	if c.has("partition") {
		at, err := c.partitionOption()
		return []topicPartition{at}, err
	}
	broker, err := c.int32("broker-id", -1)
	if err != nil {
		return nil, err
	}
	topics := []string{c.text("topic")}
	if !c.has("topic") {
		if topics, err = c.entityNames("topics"); err != nil {
			return nil, err
		}
	}
	replicas, missing, err := c.replicasOf(topics)
	if err == nil && len(missing) > 0 && c.has("topic") {
		err = unknownPartitionError("Topic %s not found.", missing[0])
	}
	maps.DeleteFunc(replicas, func(_ topicPartition, ids []int32) bool {
		return broker >= 0 && !slices.Contains(ids, broker)
	})
	return sortedPartitions(replicas), err
}

// defaultMaxTransactionMinutes is the default of --max-transaction-timeout. It equals the default of
// transaction.max.timeout.ms.
const defaultMaxTransactionMinutes = 15

func (c *call) findHanging() error {
	minutes, err := c.int32("max-transaction-timeout", defaultMaxTransactionMinutes)
	if err != nil {
		return err
	}
	partitions, err := c.partitionsToSearch()
	if err != nil {
		return err
	}
	open, err := c.producers(partitions)
	if err != nil {
		return err
	}
	quiet := func(p producer) time.Duration { return time.Since(time.UnixMilli(p.LastTimestamp)) }
	var ids []int64
	for at := range open {
		open[at] = slices.DeleteFunc(open[at], func(p producer) bool {
			return p.CurrentTxnStartOffset < 0 || quiet(p) <= time.Duration(minutes)*time.Minute
		})
		for _, p := range open[at] {
			ids = append(ids, p.ProducerID)
		}
	}
	known, err := c.producersByPartition(ids)
	if err != nil {
		return err
	}
	rows := [][]string{{"Topic", "Partition", "ProducerId", "ProducerEpoch", "CoordinatorEpoch", "StartOffset",
		"LastTimestamp", "Duration(min)"}}
	for _, at := range sortedPartitions(open) {
		for _, p := range open[at] {
			if !slices.Contains(known[at], p.ProducerID) {
				rows = append(rows, cells(at.topic, at.partition, p.ProducerID, p.ProducerEpoch, p.CoordinatorEpoch,
					p.CurrentTxnStartOffset, p.LastTimestamp, int64(quiet(p).Minutes())))
			}
		}
	}
	c.printTable(rows)
	return nil
}

// producersByPartition returns, for each partition, the producers whose transaction includes that partition, according
// to the transaction coordinator.
func (c *call) producersByPartition(producers []int64) (map[topicPartition][]int64, error) {
	known := map[topicPartition][]int64{}
	if len(producers) == 0 {
		return known, nil
	}
	request := kmsg.NewPtrListTransactionsRequest()
	request.ProducerIDFilters = producers
	listed, err := c.transactions(request)
	if err != nil || len(listed) == 0 {
		return known, err
	}
	var ids []string
	for _, t := range listed {
		ids = append(ids, t.TransactionalID)
	}
	described, err := c.admin.DescribeTransactions(c.ctx, ids...)
	if err != nil {
		return nil, err
	}
	for _, t := range described {
		if t.Err != nil && !errors.Is(t.Err, kerr.TransactionalIDNotFound) {
			return nil, fmt.Errorf("Failed to describe the transaction of %s: %w", t.TxnID, t.Err)
		}
		t.Topics.Each(func(topic string, p int32) {
			known[topicPartition{topic, p}] = append(known[topicPartition{topic, p}], t.ProducerID)
		})
	}
	return known, nil
}

// producerToAbort returns the producer whose transaction is specified on the command line.
func (c *call) producerToAbort(at topicPartition) (p producer, err error) {
	if !c.has("start-offset") {
		if !c.has("producer-id") {
			return p, errors.New("The transaction to abort must be identified either with --start-offset or with " +
				"--producer-id, --producer-epoch, and --coordinator-epoch")
		}
		var errs [3]error
		p.ProducerID, errs[0] = c.number("producer-id", 0)
		p.ProducerEpoch, errs[1] = c.int32("producer-epoch", 0)
		p.CoordinatorEpoch, errs[2] = c.int32("coordinator-epoch", 0)
		if p.ProducerEpoch < 0 || p.ProducerEpoch > math.MaxInt16 {
			errs[1] = usageErrorf("Cannot parse argument '%s' of option producer-epoch", c.text("producer-epoch"))
		}
		return p, cmp.Or(c.need("producer-epoch", "coordinator-epoch"), cmp.Or(errs[:]...))
	}
	start, err := c.number("start-offset", 0)
	if err != nil {
		return p, err
	}
	found, err := c.producers([]topicPartition{at})
	if err != nil {
		return p, err
	}
	i := slices.IndexFunc(found[at], func(p producer) bool { return start >= 0 && p.CurrentTxnStartOffset == start })
	if i < 0 {
		return p, fmt.Errorf("Could not find any open transactions starting at offset %d on partition %s", start, at)
	}
	return found[at][i], nil
}

func (c *call) abortTransaction() error {
	at, err := c.partitionOption()
	if err != nil {
		return err
	}
	p, err := c.producerToAbort(at)
	if err != nil {
		return err
	}
	marker := kmsg.NewWriteTxnMarkersRequestMarker()
	marker.ProducerID, marker.ProducerEpoch = p.ProducerID, int16(p.ProducerEpoch)
	marker.CoordinatorEpoch = max(p.CoordinatorEpoch, 0)
	marker.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: at.topic, Partitions: []int32{at.partition}}}
	request := kmsg.NewPtrWriteTxnMarkersRequest()
	request.Markers = append(request.Markers, marker)
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return fmt.Errorf("Failed to abort transaction: %w", err)
	}
	for _, m := range response.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if err := exception(p.ErrorCode, nil); err != nil {
					return fmt.Errorf("Failed to abort transaction: %w", err)
				}
			}
		}
	}
	return nil
}

// abortRetryBackoff is the retry backoff while the coordinator is aborting a transaction.
const abortRetryBackoff = 20 * time.Millisecond

// terminateTransaction aborts the transaction and fences its producer by sending InitProducerId for the transactional
// ID.
func (c *call) terminateTransaction() error {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.TransactionalID = new(c.text("transactionalId"))
	request.TransactionTimeoutMillis = int32(adminTimeout.Milliseconds())
	for deadline := time.Now().Add(adminTimeout); ; wake.Sleep(c.ctx, abortRetryBackoff) {
		response, err := request.RequestWith(c.ctx, c.client)
		if err == nil && response.ErrorCode == kerr.ConcurrentTransactions.Code && time.Now().Before(deadline) {
			continue
		}
		if err == nil {
			err = exception(response.ErrorCode, nil)
		}
		if err != nil {
			return fmt.Errorf("Failed to force terminate transactionalId `%s`: %w", *request.TransactionalID, err)
		}
		return nil
	}
}
