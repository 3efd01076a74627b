package txncoord

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// admissionTimeoutMillis is how long an Admission looks for a coordinator that can respond. It is shorter than the
	// time that a producer waits for its broker.
	admissionTimeoutMillis = 5_000
	// concurrentTimeoutMillis is how long an Admission waits for the previous transaction's markers. A coordinator on
	// this broker waits equally long (Limits.MaxDelayMillis).
	concurrentTimeoutMillis = 1_000
	// admissionRetryMin is the first wait before a coordinator is queried again; each further wait is twice as long.
	// Kafka's add.partitions.to.txn.retry.backoff.ms has the same value.
	admissionRetryMin = 20 * time.Millisecond
	// admissionRetryMax is the longest such wait.
	admissionRetryMax = 320 * time.Millisecond
	// maxAdmissions is how many requests may wait for coordinators.
	maxAdmissions = 10_000
	// maxTransactionsPerRequest is how many transactions one request to a coordinator may name.
	maxTransactionsPerRequest = 500
	// admissionVersion is the version of AddPartitionsToTxn that brokers send each other. Clients of the latest protocol
	// use it, too.
	admissionVersion = 5
)

// Coordinator has the methods of this broker's own coordinator (*Service) that an Admission calls.
type Coordinator interface {
	PartitionFor(id string) int32
	AddPartitions(r *AddPartitions)
	VerifyPartitions(r *VerifyPartitions)
}

// Admission queries a transaction's coordinator before this broker appends a record of the transaction to a partition
// (KIP-890). It either adds the partition to the transaction, or verifies that the transaction has it already. The
// coordinator may be on any broker.
//
// Queries for the same other broker share a request (AddPartitionsToTxn). While the coordinator moves, or writes the
// previous transaction's markers, Admission queries again. After some time it gives up and returns the coordinator's
// last response.
type Admission struct {
	nodeID int32
	local  Coordinator
	leader func(partition int32) (node int32, ok bool)
	host   coord.Host

	waiting atomic.Int32
	remote  interbroker.Queue[*coordinatorQuery]
	retries coord.Alarms
}

// coordinatorQuery is a pending query to a coordinator.
type coordinatorQuery struct {
	id         string
	producer   Producer
	partitions []TopicPartition
	// add reports that the partitions are to be added to the transaction, not only looked up.
	add       bool
	reply     func(codes []int16)
	startedAt int64         // when the query was first sent, in ms on the host's clock
	backoff   time.Duration // how long to wait before the next attempt
}

func (x *coordinatorQuery) sameCodes(code int16) []int16 {
	return slices.Repeat([]int16{code}, len(x.partitions))
}

// NewAdmission returns an Admission. leader returns the broker that leads a partition of the state topic, or -1 if it
// has no leader; ok is false if the topic doesn't exist. The zero Host uses the process's own.
func NewAdmission(nodeID int32, local Coordinator, leader func(partition int32) (node int32, ok bool),
	peers interbroker.Requester, host coord.Host) *Admission {
	a := &Admission{nodeID: nodeID, local: local, leader: leader, host: host.OrProcess()}
	a.remote.Peers, a.remote.MaxWaiting = peers, maxAdmissions
	a.remote.Request, a.remote.Answered = admissionRequest, a.handleRemoteResponse
	return a
}

// AddPartitions adds partitions to a transaction. If any of them fail, the last one's error code is the response.
func (a *Admission) AddPartitions(r *AddPartitions) {
	a.begin(&coordinatorQuery{id: r.ID, producer: r.Producer, partitions: r.Partitions, add: true,
		reply: func(codes []int16) {
			code := int16(0)
			for _, c := range codes {
				if c != 0 {
					code = c
				}
			}
			r.Reply(code)
		}})
}

// VerifyPartitions checks which of the partitions are part of a transaction.
func (a *Admission) VerifyPartitions(r *VerifyPartitions) {
	a.begin(&coordinatorQuery{id: r.ID, producer: r.Producer, partitions: r.Partitions, reply: r.Reply})
}

func (a *Admission) begin(x *coordinatorQuery) {
	x.startedAt, x.backoff = a.host.RealMillis(), admissionRetryMin
	if a.waiting.Add(1) > maxAdmissions {
		a.finish(x, x.sameCodes(kerr.CoordinatorNotAvailable.Code))
		return
	}
	a.sendQuery(x)
}

func (a *Admission) finish(x *coordinatorQuery, codes []int16) {
	a.waiting.Add(-1)
	x.reply(codes)
}

// sendQuery sends a query to the current coordinator.
func (a *Admission) sendQuery(x *coordinatorQuery) {
	node, ok := a.leader(a.local.PartitionFor(x.id))
	onResult := a.handleResult
	switch {
	case !ok:
		// No transaction has ever been started. This broker's coordinator gives the right error for that.
		onResult = a.finish
	case node < 0:
		onResult(x, x.sameCodes(kerr.CoordinatorNotAvailable.Code))
		return
	case node != a.nodeID:
		a.remote.Ask(interbroker.Lane{Node: node}, x)
		return
	}
	if x.add {
		a.local.AddPartitions(&AddPartitions{ID: x.id, Producer: x.producer, Partitions: x.partitions, Implicit: true,
			Reply: func(code int16) { onResult(x, x.sameCodes(code)) }})
		return
	}
	a.local.VerifyPartitions(&VerifyPartitions{ID: x.id, Producer: x.producer, Partitions: x.partitions,
		Reply: func(codes []int16) { onResult(x, codes) }})
}

// handleResult completes a query, or retries it later if the coordinator may soon respond differently.
func (a *Admission) handleResult(x *coordinatorQuery, codes []int16) {
	timeoutMillis := int64(0)
	for _, code := range codes {
		timeoutMillis = max(timeoutMillis, retryTimeoutFor(code))
	}
	if a.host.RealMillis()+x.backoff.Milliseconds() >= x.startedAt+timeoutMillis {
		a.finish(x, codes)
		return
	}
	wait := x.backoff
	x.backoff = min(2*wait, admissionRetryMax)
	a.retries.After(a.host, wait, func(closed bool) {
		if closed {
			a.finish(x, x.sameCodes(kerr.CoordinatorNotAvailable.Code))
			return
		}
		a.sendQuery(x)
	})
}

// retryTimeoutFor returns how long a query is retried after the error code. It is 0 if a later response would be the
// same.
func retryTimeoutFor(code int16) (millis int64) {
	switch code {
	case kerr.NotCoordinator.Code, kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code,
		kerr.UnknownTopicOrPartition.Code: // this broker leads the partition, so the coordinator's metadata are behind
		return admissionTimeoutMillis
	case kerr.ConcurrentTransactions.Code:
		return concurrentTimeoutMillis
	}
	return 0
}

// handleRemoteResponse passes another broker's response on.
func (a *Admission) handleRemoteResponse(queries []*coordinatorQuery, resp kmsg.Response, err error) {
	for i, x := range queries {
		codes := x.sameCodes(kerr.CoordinatorNotAvailable.Code)
		if err == nil {
			codes = admissionCodes(resp.(*kmsg.AddPartitionsToTxnResponse), i, x)
		}
		a.handleResult(x, codes)
	}
}

// admissionRequest builds a request from the first n queries.
func admissionRequest(queries []*coordinatorQuery) (r kmsg.Request, n int) {
	n = min(len(queries), maxTransactionsPerRequest)
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version = admissionVersion
	for _, x := range queries[:n] {
		t := kmsg.NewAddPartitionsToTxnRequestTransaction()
		t.TransactionalID, t.ProducerID, t.ProducerEpoch, t.VerifyOnly = x.id, x.producer.ID, x.producer.Epoch, !x.add
		indexes := map[string]int{}
		for _, p := range x.partitions {
			i, ok := indexes[p.Topic]
			if !ok {
				topic := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
				topic.Topic = p.Topic
				i = len(t.Topics)
				indexes[p.Topic] = i
				t.Topics = append(t.Topics, topic)
			}
			t.Topics[i].Partitions = append(t.Topics[i].Partitions, p.Partition)
		}
		req.Transactions = append(req.Transactions, t)
	}
	return req, n
}

// admissionCodes returns the error codes of the partitions of x, the i-th transaction in the response.
func admissionCodes(resp *kmsg.AddPartitionsToTxnResponse, i int, x *coordinatorQuery) []int16 {
	codes := x.sameCodes(kerr.UnknownServerError.Code)
	if resp.ErrorCode != 0 {
		return x.sameCodes(resp.ErrorCode)
	}
	if i >= len(resp.Transactions) || resp.Transactions[i].TransactionalID != x.id {
		return codes
	}
	results := map[TopicPartition]int16{}
	for _, t := range resp.Transactions[i].Topics {
		for _, p := range t.Partitions {
			results[TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.ErrorCode
		}
	}
	for j, p := range x.partitions {
		if code, ok := results[p]; ok {
			codes[j] = code
		}
	}
	return codes
}

// Close completes the queries that await a retry. Those in progress are completed by the coordinator, or when the
// client for other brokers is closed.
func (a *Admission) Close() { a.retries.Close() }
