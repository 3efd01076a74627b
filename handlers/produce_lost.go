package handlers

import "github.com/twmb/franz-go/pkg/kerr"

// belowAnyOffset is the log start offset in the response to a lost batch of a transaction. After UNKNOWN_PRODUCER_ID,
// the Java client retries if the log start offset is -1, or above its last acknowledged offset, which may be -1.
const belowAnyOffset = -2

// failLost fails an entry whose batch was appended, but is lost (storage.ErrBatchLost). Kafka has no error for that, so
// the codes are those after which Java, librdkafka and franz-go give up the batch, and can continue.
func (p *produceCall) failLost(row *produceRow, err error) {
	row.message = new(err.Error())

	// After an error about producer IDs or sequence numbers, a client would send the records again in a new epoch.
	if !p.transactional {
		row.setError(kerr.UnknownServerError.Code)
		return
	}

	// After any other error that it can recover from, franz-go would still commit the transaction.
	row.setError(kerr.UnknownProducerID.Code)
	row.info.LogStartOffset = belowAnyOffset
}
