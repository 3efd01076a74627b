package metadata

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Limits for admin operations. Kafka has none for most of these, and large requests can kill it.
const (
	// MaxPartitionsPerRequest is how many partitions one request may add. So it is also the most that a new topic can
	// have.
	MaxPartitionsPerRequest = 10_000
	// MaxPartitionsPerCluster is how many partitions a cluster may have.
	MaxPartitionsPerCluster = 200_000
	// maxConfigValueLength is the longest value of a setting, in UTF-16 units, as Kafka counts.
	maxConfigValueLength = 32767
	// maxConfigsPerResource is how many settings one resource may have: brokers accept unknown keys.
	maxConfigsPerResource = 1_000
	// maxConfiguredGroups and maxClientMetricsSubscriptions limit the resources that come into being when they get a
	// setting.
	maxConfiguredGroups           = 100_000
	maxClientMetricsSubscriptions = 1_000
)

// Refusal is why an admin operation, or one row of it, was rejected: Kafka's error and the message for the user.
type Refusal struct {
	Kafka *kerr.Error
	// Message is shown to the client. If empty, the client gets null: Kafka has no text for some refusals.
	Message string
}

func (r *Refusal) Error() string {
	if r.Message == "" {
		return r.Kafka.Error()
	}
	return r.Kafka.Message + ": " + r.Message
}

// Unwrap returns Kafka's error.
func (r *Refusal) Unwrap() error { return r.Kafka }

// Refuse returns a Refusal with a formatted message.
func Refuse(kafka *kerr.Error, format string, args ...any) *Refusal {
	return &Refusal{Kafka: kafka, Message: fmt.Sprintf(format, args...)}
}

// MarshalJSON encodes a refusal for another node.
func (r *Refusal) MarshalJSON() ([]byte, error) {
	return json.Marshal(refusalJSON{Kafka: r.Kafka.Code, Message: r.Message})
}

// UnmarshalJSON is MarshalJSON's inverse.
func (r *Refusal) UnmarshalJSON(b []byte) error {
	var j refusalJSON
	if err := json.Unmarshal(b, &j); err != nil {
		return err
	}
	r.Kafka, r.Message = KafkaError(j.Kafka), j.Message
	return nil
}

type refusalJSON struct {
	Kafka   int16
	Message string `json:",omitempty"`
}

// KafkaError returns Kafka's error with that code, UnknownServerError for an unknown one.
func KafkaError(code int16) *kerr.Error {
	var e *kerr.Error
	if errors.As(kerr.ErrorForCode(code), &e) {
		return e
	}
	return kerr.UnknownServerError
}
