package txncoord

import (
	"math"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
)

// State is a transaction's state. The values match Kafka's.
type State int8

const (
	Empty          State = 0
	Ongoing        State = 1
	PrepareCommit  State = 2
	PrepareAbort   State = 3
	CompleteCommit State = 4
	CompleteAbort  State = 5
	Dead           State = 6
	// PrepareEpochFence is one of Kafka's states. This coordinator never uses it.
	PrepareEpochFence State = 7
)

var stateNames = [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort",
	"Dead", "PrepareEpochFence"}

func (s State) String() string {
	if s < 0 || int(s) >= len(stateNames) {
		return "Unknown"
	}
	return stateNames[s]
}

// KnownState reports whether name is the name of a state, as spelled by Kafka. The comparison is case-sensitive.
func KnownState(name string) bool { return slices.Contains(stateNames[:], name) }

const (
	noProducerID    = int64(-1)
	noProducerEpoch = int16(-1)
	// epochLimit is the highest epoch that a client is given. The epoch above it, math.MaxInt16, is reserved for fencing
	// that client.
	epochLimit = math.MaxInt16 - 1
)

// TopicPartition identifies a partition.
type TopicPartition = storage.TopicPartition

// txnMetadata is the persisted state of a transactional ID. It is copied, modified and written as a whole.
type txnMetadata struct {
	producerID         int64
	previousProducerID int64
	// nextProducerID is set when the epoch of producerID is exhausted. It replaces producerID once the markers are
	// written.
	nextProducerID int64
	producerEpoch  int16
	timeoutMillis  int32
	state          State
	partitions     []TopicPartition // sorted; replaced as a whole, never modified
	startWall      int64            // Unix milliseconds; -1 before the first transaction
	updateWall     int64            // Unix milliseconds
	// version is the transaction.version with which the last transaction was ended.
	version int16
}

func (m *txnMetadata) producer() Producer { return Producer{m.producerID, m.producerEpoch} }

// transaction is the in-memory state of a transactional ID.
type transaction struct {
	id string
	txnMetadata
	// lastProducerEpoch is the epoch before the last bump. A client that got no response may retry its request with this
	// epoch. It is -1 if no retry is allowed. As in Kafka, it is not persisted.
	lastProducerEpoch int16

	// pendingMarkers holds the partitions whose markers have yet to be written for the current decision.
	pendingMarkers map[TopicPartition]struct{}
	// decision is the sequence number of the last decision to commit or abort. It distinguishes the results of its marker
	// writes from those of earlier decisions.
	decision uint64
	delayed  []delayedRequest
	// writing is set while a state transition has been requested but not yet appended to the log.
	writing bool
	// timeout aborts an ongoing transaction. retryTimer expires delayed requests, resends the markers at retryAt, and
	// flushes unwritten state.
	timeout, retryTimer *coord.Timer
	retryAt             int64 // when to resend the markers, on the clock of Output.Real; 0 if no retry is due

	// lazy is set if the coordinator didn't wait for the decision's markers to be fsynced, so they may still be above the
	// high watermark (see Markers.Lazy).
	lazy bool
	// nextTxnPartitions holds the partitions where a marker write found that the next transaction has already started.
	nextTxnPartitions []TopicPartition
	// unwritten describes state that is in memory but not in __transaction_state yet. It is nil if there is no such state.
	unwritten *unwritten
}

// delayedRequest is a request that is waiting for a transaction's markers.
type delayedRequest struct {
	deadline int64 // when the request times out, on the clock of Output.Real
	// resume continues the request once the markers are written.
	resume func(out *coord.Output)
	// fail is called instead of resume if the request fails.
	fail func(out *coord.Output, code int16)
}

func (t *transaction) epochExhausted() bool { return t.producerEpoch >= epochLimit }

// isPrepared reports whether the transaction is in PrepareCommit or PrepareAbort, waiting for its markers.
func (t *transaction) isPrepared() bool { return t.state == PrepareCommit || t.state == PrepareAbort }

// successor returns the producer ID and epoch that the transactional ID will have once the markers of a decision are
// written.
func (m *txnMetadata) successor() Producer {
	if m.nextProducerID >= 0 {
		return Producer{m.nextProducerID, 0}
	}
	return m.producer()
}

// isSuccessor reports whether p becomes the transaction's producer once its markers are written. In transaction version
// 2, the client may already use p before then, because the EndTxn response has returned it.
func (t *transaction) isSuccessor(p Producer) bool {
	return t.isPrepared() && t.version == ProtocolV2 && p == t.successor()
}

// idle reports whether the transactional ID has no transaction in progress.
func (t *transaction) idle() bool {
	return t.state == Empty || t.state == CompleteCommit || t.state == CompleteAbort
}

// missing returns the partitions that aren't in the transaction yet, sorted and without duplicates.
func (m *txnMetadata) missing(partitions []TopicPartition) []TopicPartition {
	var newPartitions []TopicPartition
	for _, p := range partitions {
		if !m.has(p) {
			newPartitions = append(newPartitions, p)
		}
	}
	slices.SortFunc(newPartitions, TopicPartition.Compare)
	return slices.Compact(newPartitions)
}

func (m *txnMetadata) has(p TopicPartition) bool {
	_, ok := slices.BinarySearchFunc(m.partitions, p, TopicPartition.Compare)
	return ok
}

// union merges two sorted lists of partitions.
func union(partitions, newPartitions []TopicPartition) []TopicPartition {
	all := slices.Concat(partitions, newPartitions)
	slices.SortFunc(all, TopicPartition.Compare)
	return all
}
