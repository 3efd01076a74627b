package groupcoord

import (
	"errors"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

// responseCode is like coord.ResponseCode, and also maps the errors of transactional writes.
func responseCode(err error) int16 {
	switch {
	case errors.Is(err, storage.ErrInvalidProducerEpoch):
		// A fenced producer gets INVALID_PRODUCER_EPOCH rather than PRODUCER_FENCED (rule TXN-07 in kafka-rules.md).
		return kerr.InvalidProducerEpoch.Code
	case errors.Is(err, storage.ErrInvalidTxnState):
		return kerr.InvalidTxnState.Code
	case errors.Is(err, storage.ErrStaleVerification):
		// Return the same error as when the transaction coordinator isn't ready, so that the client retries.
		return kerr.CoordinatorLoadInProgress.Code
	}
	return coord.ResponseCode(err)
}

// offsetFetchErrorCode is like responseCode, but for OffsetFetch. It never returns COORDINATOR_NOT_AVAILABLE, because
// older consumers don't retry on that error.
func offsetFetchErrorCode(err error) int16 {
	if code := responseCode(err); code != kerr.CoordinatorNotAvailable.Code {
		return code
	}
	return kerr.NotCoordinator.Code
}
