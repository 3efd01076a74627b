package metadata

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Limits for admin operations. Kafka doesn't have most of these limits, and large requests can crash a Kafka broker.
const (
	// MaxPartitionsPerRequest is the maximum number of partitions that one request may add, and so also the maximum for a
	// new topic.
	MaxPartitionsPerRequest = 10_000
	// MaxPartitionsPerCluster is how many partitions a cluster may have.
	MaxPartitionsPerCluster = 200_000
	// maxConfigValueLength is the maximum length of a config value, in UTF-16 code units, as in Kafka.
	maxConfigValueLength = 32767
	// maxConfigsPerResource is the maximum number of configs per resource. It is needed because broker resources accept
	// unknown keys.
	maxConfigsPerResource = 1_000
	// maxConfiguredGroups and maxClientMetricsSubscriptions limit the resources that are created implicitly by setting a
	// config.
	maxConfiguredGroups           = 100_000
	maxClientMetricsSubscriptions = 1_000
)

// APIError is the error for a rejected admin operation, or for one of its entries: a Kafka error code and a message for
// the user.
type APIError struct {
	Kafka *kerr.Error
	// Message is sent to the client. If it is empty, the client gets null, which is what Kafka sends for some errors.
	Message string
}

func (r *APIError) Error() string {
	if r.Message == "" {
		return r.Kafka.Error()
	}
	return r.Kafka.Message + ": " + r.Message
}

// Unwrap returns the Kafka error.
func (r *APIError) Unwrap() error { return r.Kafka }

// NewAPIError returns an APIError with a formatted message.
func NewAPIError(kafka *kerr.Error, format string, args ...any) *APIError {
	return &APIError{Kafka: kafka, Message: fmt.Sprintf(format, args...)}
}

// MarshalJSON encodes the error for another node.
func (r *APIError) MarshalJSON() ([]byte, error) {
	return json.Marshal(apiErrorJSON{Kafka: r.Kafka.Code, Message: r.Message})
}

// UnmarshalJSON is the inverse of MarshalJSON.
func (r *APIError) UnmarshalJSON(b []byte) error {
	var j apiErrorJSON
	if err := json.Unmarshal(b, &j); err != nil {
		return err
	}
	r.Kafka, r.Message = KafkaError(j.Kafka), j.Message
	return nil
}

type apiErrorJSON struct {
	Kafka   int16
	Message string `json:",omitempty"`
}

// KafkaError returns the Kafka error for a code, or UnknownServerError if the code is unknown.
func KafkaError(code int16) *kerr.Error {
	var e *kerr.Error
	if errors.As(kerr.ErrorForCode(code), &e) {
		return e
	}
	return kerr.UnknownServerError
}
