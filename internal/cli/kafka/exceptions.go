package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	errorsPackage      = "org.apache.kafka.common.errors."
	adminCommandFailed = "org.apache.kafka.tools.AdminCommandFailedException"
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
	return errorsPackage + cmp.Or(irregularExceptions[e.Message], name.String()) + "Exception"
}

// errorMessage returns the error message of a response, or else Kafka's default message for its code.
func errorMessage(code int16, message *string) string {
	if message != nil && *message != "" {
		return *message
	}
	return kerr.TypedErrorForCode(code).Description
}

// javaException is an error with the class of the exception that Kafka's tool reports for it.
type javaException struct {
	class, message string
	cause          error
}

func (e javaException) Error() string { return e.class + ": " + e.message }
func (e javaException) Unwrap() error { return e.cause }

// exception returns the error of a response as Java prints it. It returns nil for error code 0.
func exception(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	e := kerr.TypedErrorForCode(code)
	return javaException{exceptionClass(e), errorMessage(code, message), e}
}

// exceptionOf is like exception, for the error and the message in a result of kadm.
func exceptionOf(err error, message string) error {
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return exception(e.Code, &message)
	}
	return err
}

// illegalArgumentf returns the error for a request that Kafka's tool rejects by itself.
func illegalArgumentf(format string, args ...any) error {
	return javaException{class: "java.lang.IllegalArgumentException", message: fmt.Sprintf(format, args...)}
}

// classOf returns the class of the exception that Java reports for an error, or "" if scripts know none.
func classOf(err error) string {
	if e, ok := errors.AsType[javaException](err); ok {
		return e.class
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return exceptionClass(e)
	}
	if _, isHTTP := errors.AsType[*url.Error](err); isHTTP {
		return ""
	}
	network, isNetwork := errors.AsType[*net.OpError](err)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	isAlert := isNetwork && network.Op == "remote error"
	switch {
	case isUntrusted || isAlert:
		return errorsPackage + "SslAuthenticationException"
	case isNetwork, errors.Is(err, context.DeadlineExceeded), errors.Is(err, kgo.ErrRecordTimeout):
		return errorsPackage + "TimeoutException" // Java retries until its timeout
	case errors.Is(err, fs.ErrNotExist):
		return "java.nio.file.NoSuchFileException"
	}
	return ""
}

// firstCause drops what the client library adds to the errors of a request that it has sent to several brokers.
func firstCause(err error) error {
	if several, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(several.Errs) > 0 {
		err = several.Errs[0].Err
	}
	if denied, ok := errors.AsType[*kadm.AuthError](err); ok {
		return denied.Err
	}
	return err
}

// formatException formats any error for the output, with the class of Java's exception, which scripts search for.
func formatException(err error) string {
	err = firstCause(err)
	if e, ok := errors.AsType[*kerr.Error](err); ok && err.Error() == e.Error() {
		err = exception(e.Code, nil)
	}
	message, class := err.Error(), classOf(err)
	if !strings.Contains(message, class) {
		message = class + ": " + message
	}
	return message
}

// formatMessage is like formatException, without the class.
func formatMessage(err error) string {
	return strings.TrimPrefix(formatException(err), classOf(firstCause(err))+": ")
}
