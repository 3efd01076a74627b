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
	// admissionTimeoutMillis is how long an Admission retries while the coordinator is unavailable. It is shorter than the
	// producer's request timeout.
	admissionTimeoutMillis = 5_000
	// concurrentTimeoutMillis is how long an Admission waits for the previous transaction's markers. It equals the default
	// of Limits.MaxDelayMillis, which limits the same wait if the coordinator is on this broker.
	concurrentTimeoutMillis = 1_000
	// admissionRetryMin is the initial retry backoff, which doubles with each retry. It matches the default of Kafka's
	// add.partitions.to.txn.retry.backoff.ms.
	admissionRetryMin = 20 * time.Millisecond
	// admissionRetryMax is the maximum retry backoff.
	admissionRetryMax = 320 * time.Millisecond
	// maxAdmissions is the maximum number of requests waiting for a coordinator.
	maxAdmissions = 10_000
	// maxTransactionsPerRequest is the maximum number of transactions in one AddPartitionsToTxn request.
	maxTransactionsPerRequest = 500
	// admissionVersion is the version of AddPartitionsToTxn that brokers send each other. It is the latest version.
	admissionVersion = 5
)

// Coordinator is the part of the local transaction coordinator (*Service) that an Admission uses.
type Coordinator interface {
	PartitionFor(id string) int32
	AddPartitions(r *AddPartitions)
	VerifyPartitions(r *VerifyPartitions)
}

// Admission contacts the transaction coordinator before this broker appends a transactional record to a partition
// (KIP-890), like Kafka's AddPartitionsToTxnManager. It asks the coordinator either to add the partition to the
// transaction, or to verify that the client has added it. The coordinator may be on any broker.
//
// Queries for the same remote broker are batched into one AddPartitionsToTxn request. Admission retries during a
// coordinator failover, and while the coordinator is still writing the previous transaction's markers. After a timeout,
// it returns the coordinator's last response.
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
	// add is set if the partitions are to be added to the transaction rather than only verified.
	add       bool
	reply     func(codes []int16)
	startedAt int64         // when the query was first sent, on the clock of Host.RealMillis
	backoff   time.Duration // how long to wait before the next attempt
}

func (x *coordinatorQuery) sameCodes(code int16) []int16 {
	return slices.Repeat([]int16{code}, len(x.partitions))
}

// NewAdmission returns an Admission. leader returns the broker that leads a partition of the state topic, or -1 if it
// has no leader; ok is false if the topic doesn't exist. A zero Host uses the system clock and real goroutines.
func NewAdmission(nodeID int32, local Coordinator, leader func(partition int32) (node int32, ok bool),
	peers interbroker.Requester, host coord.Host) *Admission {
	a := &Admission{nodeID: nodeID, local: local, leader: leader, host: host.OrDefault()}
	a.remote.Peers, a.remote.MaxWaiting = peers, maxAdmissions
	a.remote.Request, a.remote.OnResponse = admissionRequest, a.handleRemoteResponse
	return a
}

// AddPartitions adds partitions to a transaction. If any of them fail, the reply has the error code of the last
// failure.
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
		// The state topic doesn't exist, so no transaction has ever been started. The local coordinator returns the
		// appropriate error.
		onResult = a.finish
	case node < 0:
		onResult(x, x.sameCodes(kerr.CoordinatorNotAvailable.Code))
		return
	case node != a.nodeID:
		a.remote.Enqueue(interbroker.Lane{Node: node}, x)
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

// handleResult completes a query, or retries it later if the error is transient.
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

// retryTimeoutFor returns how long to keep retrying after an error code, or 0 if the error is not retriable.
func retryTimeoutFor(code int16) (millis int64) {
	switch code {
	case kerr.NotCoordinator.Code, kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code,
		kerr.UnknownTopicOrPartition.Code: // this broker leads the partition, so the coordinator's metadata is stale
		return admissionTimeoutMillis
	case kerr.ConcurrentTransactions.Code:
		return concurrentTimeoutMillis
	}
	return 0
}

// handleRemoteResponse completes the queries of a request to a remote coordinator.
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

// Close completes the queries that are waiting for a retry. In-flight queries are completed by the coordinator, or when
// the inter-broker client is closed.
func (a *Admission) Close() { a.retries.Close() }
