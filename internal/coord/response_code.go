package coord

import (
	"errors"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ResponseCode maps the error of a coordinator write to the error code for the client. Most of these codes make the
// client retry, on this coordinator or the next one (see Kafka's CoordinatorRuntime and TransactionStateManager).
func ResponseCode(err error) int16 {
	if err == nil {
		return 0
	}
	var kafka *kerr.Error
	switch {
	case errors.As(err, &kafka):
		return kafka.Code
	case errors.Is(err, ErrLoading):
		return kerr.CoordinatorLoadInProgress.Code
	case errors.Is(err, ErrTimeout), errors.Is(err, replica.ErrNotEnoughReplicas),
		errors.Is(err, replica.ErrNotEnoughReplicasAfterAppend),
		errors.Is(err, replica.ErrUnknownTopicOrPartition):
		return kerr.CoordinatorNotAvailable.Code
	case errors.Is(err, ErrNotCoordinator), errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrShuttingDown),
		errors.Is(err, replica.ErrFencedLeaderEpoch), errors.Is(err, storage.ErrStorage),
		errors.Is(err, storage.ErrMemoryBudget), errors.Is(err, storage.ErrNoSpace), errors.Is(err, storage.ErrClosed),
		errors.Is(err, storage.ErrFileUnavailable):
		return kerr.NotCoordinator.Code
	case errors.Is(err, storage.ErrTooManyProducers):
		return kerr.PolicyViolation.Code
	default: // includes ErrTooLarge, as in Kafka
		return kerr.UnknownServerError.Code
	}
}
