package txncoord

import (
	"math"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
)

// State is a transaction's state. The numbers are Kafka's.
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

// KnownState reports whether name is the name of a state, as Kafka writes it. Case matters.
func KnownState(name string) bool { return slices.Contains(stateNames[:], name) }

const (
	noProducerID    = int64(-1)
	noProducerEpoch = int16(-1)
	// epochLimit is the largest epoch that a client gets. The one above is reserved for fencing that client.
	epochLimit = math.MaxInt16 - 1
)

// TopicPartition names a partition.
type TopicPartition = storage.TopicPartition

// image is what a record holds about a transactional ID. It is copied, changed and written as a whole.
type image struct {
	producerID         int64
	previousProducerID int64
	// nextProducerID replaces producerID, whose epochs are used up, once the markers are written.
	nextProducerID int64
	producerEpoch  int16
	timeoutMillis  int32
	state          State
	partitions     []TopicPartition // sorted; replaced as a whole, never changed
	startWall      int64            // ms since 1970; -1: no transaction yet
	updateWall     int64            // ms since 1970
	// version is the protocol (transaction.version) with which the last transaction was ended.
	version int16
}

func (m *image) producer() Producer { return Producer{m.producerID, m.producerEpoch} }

// transaction is what a shard holds about a transactional ID.
type transaction struct {
	id string
	image
	// lastProducerEpoch is the epoch before the last raise. A client that got no response may repeat its request with it.
	// -1 if no client may. As in Kafka, it isn't in the log.
	lastProducerEpoch int16

	// pendingMarkers are the partitions whose markers are still to be written, while a decision is executed.
	pendingMarkers map[TopicPartition]struct{}
	// decision is the number of the last decision. It distinguishes reports about its markers from those of earlier
	// decisions.
	decision uint64
	delayed  []delayedRequest
	// writing reports that an operation has requested a write of the next image, and that it isn't in the log yet.
	writing bool
	// timeout aborts an open transaction. wake fails parked requests that waited too long, and retries a decision at
	// retryAt.
	timeout, retryTimer *coord.Timer
	retryAt             int64 // Output.Real at which to carry on the decision; 0: nothing to retry

	// lazy reports that markers of the decision may be in their logs without being committed.
	lazy bool
	// nextTxnPartitions are partitions where the next transaction has begun, as the decision's markers found out.
	nextTxnPartitions []TopicPartition
	// unwritten is nil if image is in the log.
	unwritten *unwritten
}

// parked is a request that waits for a transaction's markers.
type delayedRequest struct {
	deadline int64 // Output.Real at which the request times out
	// resume continues the request once the markers are written.
	resume func(out *coord.Output)
	// fail fails the request with an error code instead.
	fail func(out *coord.Output, code int16)
}

func (t *transaction) epochExhausted() bool { return t.producerEpoch >= epochLimit }

// isPrepared reports that the transaction is decided, but not all of its markers are written yet.
func (t *transaction) isPrepared() bool { return t.state == PrepareCommit || t.state == PrepareAbort }

// successor returns the producer that replaces this one once the markers of a decision are written.
func (m *image) successor() Producer {
	if m.nextProducerID >= 0 {
		return Producer{m.nextProducerID, 0}
	}
	return m.producer()
}

// isSuccessor reports whether p becomes the transaction's producer once its markers are written. In the second
// protocol, the response to EndTxn already names p.
func (t *transaction) isSuccessor(p Producer) bool {
	return t.isPrepared() && t.version == ProtocolV2 && p == t.successor()
}

// idle reports that the transactional ID has no open transaction.
func (t *transaction) idle() bool {
	return t.state == Empty || t.state == CompleteCommit || t.state == CompleteAbort
}

// missing returns the partitions that aren't in the transaction yet, sorted and without duplicates.
func (m *image) missing(partitions []TopicPartition) []TopicPartition {
	var newPartitions []TopicPartition
	for _, p := range partitions {
		if !m.has(p) {
			newPartitions = append(newPartitions, p)
		}
	}
	slices.SortFunc(newPartitions, TopicPartition.Compare)
	return slices.Compact(newPartitions)
}

func (m *image) has(p TopicPartition) bool {
	_, ok := slices.BinarySearchFunc(m.partitions, p, TopicPartition.Compare)
	return ok
}

// union returns both as one sorted list.
func union(partitions, newPartitions []TopicPartition) []TopicPartition {
	all := slices.Concat(partitions, newPartitions)
	slices.SortFunc(all, TopicPartition.Compare)
	return all
}
