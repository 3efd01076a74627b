package handlers

import (
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Transactions is the transaction coordinator. Each request gets exactly one response, from any goroutine, possibly
// before the method returns.
type Transactions interface {
	InitProducerID(r txncoord.InitProducerID)
	AddPartitions(r *txncoord.AddPartitions)
	VerifyPartitions(r *txncoord.VerifyPartitions)
	EndTxn(r txncoord.EndTxn)
	DescribeTransaction(id string, done func(d txncoord.Description, code int16))
	List() (list []txncoord.Description, loading bool)
	// NumIDs counts the transactional IDs on this broker.
	NumIDs() int
}

// Admission adds a partition to a transaction, or verifies that it was added, before this broker appends transactional
// records to the partition (*txncoord.Admission). The coordinator may be on any broker.
type Admission interface {
	AddPartitions(r *txncoord.AddPartitions)
	VerifyPartitions(r *txncoord.VerifyPartitions)
}

// Markers writes transaction markers into the partitions that this broker leads.
type Markers interface {
	WriteMarker(tp storage.TopicPartition, m coord.Marker, done func(error))
}

// coordinatorTimeout is the longest total time that a produce request waits for the transaction coordinator.
const coordinatorTimeout = 10 * time.Second

// downgradeProducerFenced replaces PRODUCER_FENCED (KIP-588) with INVALID_PRODUCER_EPOCH for clients that don't know
// the newer code (rule TXN-07 in kafka-rules.md). since is the first version of the API that supports PRODUCER_FENCED.
func downgradeProducerFenced(code, version, since int16) int16 {
	if code == kerr.ProducerFenced.Code && version < since {
		return kerr.InvalidProducerEpoch.Code
	}
	return code
}

// The first versions of Produce and EndTxn that use transaction protocol V2 (KIP-890), and the first version of Produce
// that supports TRANSACTION_ABORTABLE.
const (
	produceTxnV2Since     = 12
	abortableProduceSince = 11
	endTxnV2Since         = 5
)

// addOrVerify asks the transaction coordinator to add partitions to a transaction if add is set, and otherwise to
// verify that they belong to it. reply receives an error code for each partition.
func (h *Handlers) addOrVerify(id string, p txncoord.Producer, partitions []storage.TopicPartition, add bool,
	reply func(codes []int16)) {
	if add {
		h.Admission.AddPartitions(&txncoord.AddPartitions{ID: id, Producer: p, Partitions: partitions,
			Reply: func(code int16) { reply(slices.Repeat([]int16{code}, len(partitions))) }})
		return
	}
	h.Admission.VerifyPartitions(&txncoord.VerifyPartitions{ID: id, Producer: p, Partitions: partitions, Reply: reply})
}

// addOrVerifySync is like addOrVerify, but blocks until the result arrives or a deadline passes.
func (h *Handlers) addOrVerifySync(id string, p txncoord.Producer, partitions []storage.TopicPartition, add bool,
	deadline time.Time) []int16 {
	var response []int16
	if h.Host.Await(h.Context, deadline.Sub(h.Now()), func(done func()) {
		h.addOrVerify(id, p, partitions, add, func(codes []int16) {
			response = codes
			done()
		})
	}) {
		return response
	}
	return slices.Repeat([]int16{kerr.CoordinatorNotAvailable.Code}, len(partitions))
}

// verificationEnabled returns transaction.partition.verification.enable. The config applies to transaction version 1,
// and controls whether a transaction's first write to each partition is verified with the coordinator.
func (h *Handlers) verificationEnabled() bool {
	return h.settings.verifyTransactions.Load()
}

// authorizeTxnOffsets returns an error if the client isn't authorized to commit the group's offsets in a transaction.
func (h *Handlers) authorizeTxnOffsets(r *wire.Request, id, group string) *kerr.Error {
	switch {
	case !h.mayTransaction(r, kmsg.ACLOperationWrite, id):
		return kerr.TransactionalIDAuthorizationFailed
	case !h.mayGroup(r, kmsg.ACLOperationRead, group):
		return kerr.GroupAuthorizationFailed
	}
	return nil
}

// checkTxnPartition returns the error code for a partition that can't be added to a transaction, or 0. allowed is
// whether the client may write to the topic.
func checkTxnPartition(img *metadata.Image, topic string, partition int32, allowed bool) int16 {
	switch {
	case !allowed:
		return kerr.TopicAuthorizationFailed.Code
	case img.Partition(topic, partition) == nil:
		return kerr.UnknownTopicOrPartition.Code
	}
	return 0
}
