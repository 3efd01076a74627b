package kafka

import (
	"cmp"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// irregularExceptions are the Java exceptions whose names cannot be derived from the name of their error code.
var irregularExceptions = map[string]string{"UNKNOWN_SERVER_ERROR": "UnknownServer", "CORRUPT_MESSAGE": "CorruptRecord",
	"REQUEST_TIMED_OUT": "Timeout", "MESSAGE_TOO_LARGE": "RecordTooLarge", "RECORD_LIST_TOO_LARGE": "RecordBatchTooLarge",
	"TOPIC_ALREADY_EXISTS": "TopicExists", "INVALID_CONFIG": "InvalidConfiguration", "NON_EMPTY_GROUP": "GroupNotEmpty",
	"OUT_OF_ORDER_SEQUENCE_NUMBER": "OutOfOrderSequence", "INVALID_PRODUCER_ID_MAPPING": "InvalidPidMapping",
	"KAFKA_STORAGE_ERROR": "KafkaStorage", "DELEGATION_TOKEN_AUTH_DISABLED": "DelegationTokenDisabled",
	"DELEGATION_TOKEN_REQUEST_NOT_ALLOWED": "UnsupportedByAuthentication"}

// exceptionClass returns the class of Java's exception for a broker's error.
func exceptionClass(e *kerr.Error) string {
	var name strings.Builder
	for word := range strings.SplitSeq(strings.TrimSuffix(strings.TrimSuffix(e.Message, "_EXCEPTION"), "_FAILED"), "_") {
		name.WriteString(word[:1] + strings.ToLower(word[1:]))
	}
	return "org.apache.kafka.common.errors." + cmp.Or(irregularExceptions[e.Message], name.String()) + "Exception"
}

// errorMessage returns the error message of a response, or else Kafka's default message for its code.
func errorMessage(code int16, message *string) string {
	if message != nil && *message != "" {
		return *message
	}
	return kerr.TypedErrorForCode(code).Description
}

// exception returns the error of a response as Java prints it, because scripts match that text. It returns nil for
// error code 0.
func exception(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return errors.New(exceptionClass(kerr.TypedErrorForCode(code)) + ": " + errorMessage(code, message))
}

// formatException formats a broker's error with the name of its Java exception.
func formatException(err error) string {
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return exception(e.Code, nil).Error()
	}
	return err.Error()
}
