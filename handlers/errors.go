package handlers

import (
	"context"
	"errors"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
)

// errorCodes maps errors from lower layers to Kafka errors. The first match applies.
var errorCodes = []struct {
	sentinel error
	kafka    *kerr.Error
}{
	{batch.ErrCorrupt, kerr.CorruptMessage},
	{batch.ErrShort, kerr.CorruptMessage},
	{batch.ErrInvalidRecord, kerr.InvalidRecord},
	{batch.ErrInvalidTimestamp, kerr.InvalidTimestamp},
	{batch.ErrTooLarge, kerr.MessageTooLarge},
	{batch.ErrUnsupportedCodec, kerr.UnsupportedCompressionType},
	{storage.ErrOffsetOutOfRange, kerr.OffsetOutOfRange},
	{replica.ErrOffsetMovedToTieredStorage, kerr.OffsetMovedToTieredStorage},
	// Clients retry this error, and the log is usually repaired by then.
	{storage.ErrDamaged, kerr.KafkaStorageError},
	// A coordinator writes its marker again. For Produce, see produceCall.failLost.
	{storage.ErrBatchLost, kerr.KafkaStorageError},
	{storage.ErrCorruptMessage, kerr.CorruptMessage},
	{storage.ErrInvalidRecord, kerr.InvalidRecord},
	{storage.ErrInvalidTimestamp, kerr.InvalidTimestamp},
	{storage.ErrMessageTooLarge, kerr.MessageTooLarge},
	{storage.ErrRecordListTooLarge, kerr.RecordListTooLarge},
	{storage.ErrUnsupportedCodec, kerr.UnsupportedCompressionType},
	{storage.ErrOutOfOrderSequence, kerr.OutOfOrderSequenceNumber},
	{storage.ErrInvalidProducerEpoch, kerr.InvalidProducerEpoch},
	{storage.ErrInvalidTxnState, kerr.InvalidTxnState},
	// Use the same error as when the transaction coordinator isn't ready (rule TXN-17 in kafka-rules.md), so that the
	// client retries and the transaction is verified again.
	{storage.ErrStaleVerification, kerr.NotEnoughReplicas},
	{storage.ErrCoordinatorFenced, kerr.TransactionCoordinatorFenced},
	{storage.ErrTooManyProducers, kerr.PolicyViolation},
	{storage.ErrStorage, kerr.KafkaStorageError},
	{storage.ErrMemoryBudget, kerr.KafkaStorageError},
	{storage.ErrNoSpace, kerr.KafkaStorageError},
	{storage.ErrFileUnavailable, kerr.KafkaStorageError},
	{replica.ErrRemoteUnavailable, kerr.KafkaStorageError},
	{storage.ErrClosed, kerr.NotLeaderForPartition},
	{replica.ErrUnknownTopicOrPartition, kerr.UnknownTopicOrPartition},
	{replica.ErrNotLeader, kerr.NotLeaderForPartition},
	{replica.ErrFencedLeaderEpoch, kerr.FencedLeaderEpoch},
	{replica.ErrUnknownLeaderEpoch, kerr.UnknownLeaderEpoch},
	{replica.ErrOffsetNotAvailable, kerr.OffsetNotAvailable},
	{replica.ErrStaleBrokerEpoch, kerr.StaleBrokerEpoch},
	{replica.ErrNotEnoughReplicas, kerr.NotEnoughReplicas},
	{replica.ErrNotEnoughReplicasAfterAppend, kerr.NotEnoughReplicasAfterAppend},
	{replica.ErrShuttingDown, kerr.NotLeaderForPartition},
	{quorum.ErrControllerMoved, kerr.RequestTimedOut},
	{quorum.ErrNoController, kerr.RequestTimedOut},
	{context.DeadlineExceeded, kerr.RequestTimedOut},
	// This broker or the controller is stopping. It is unknown whether the operation was applied.
	{context.Canceled, kerr.RequestTimedOut},
}

// ErrorCode returns the Kafka error code for an error from a lower layer, or 0 for nil. If there is no matching code,
// it returns UNKNOWN_SERVER_ERROR and known is false.
func ErrorCode(err error) (code int16, known bool) {
	if err == nil {
		return 0, true
	}
	for _, e := range errorCodes {
		if err == e.sentinel { //nolint:errorlint // errors.Is comes later: it is slow, and most errors wrap nothing
			return e.kafka.Code, true
		}
	}
	var kafka *kerr.Error
	if errors.As(err, &kafka) {
		return kafka.Code, true
	}
	for _, e := range errorCodes {
		if errors.Is(err, e.sentinel) {
			return e.kafka.Code, true
		}
	}
	return kerr.UnknownServerError.Code, false
}

// code returns ErrorCode(err), and logs the error if it has no matching Kafka error code.
func (h *Handlers) code(err error) int16 {
	code, known := ErrorCode(err)
	if !known {
		h.Log.Error("request failed with an unexpected error", "error", err)
	}
	return code
}

// errorWithMessage is an error with a message that is sent to the client along with the error code.
type errorWithMessage struct {
	err     error
	message string
}

func (e *errorWithMessage) Error() string { return e.err.Error() + ": " + e.message }
func (e *errorWithMessage) Unwrap() error { return e.err }
