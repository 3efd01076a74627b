package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// Nodes up to format version 13 recognize these errors by their texts, which therefore must not change.
var (
	errBadCall = errors.New("a request of another node can't be understood")
	// errUnknownOperation is followed by the operation's quoted name.
	errUnknownOperation = fmt.Errorf("%w: operation", errBadCall)
)

// olderSentinel returns the sentinel that those nodes send only as text, or nil.
func olderSentinel(message string) error {
	for _, err := range []error{errUnknownOperation, errBadCall} {
		if strings.Contains(message, err.Error()) {
			return err
		}
	}
	return nil
}

// remoteError is the serialized form of an error. It preserves sentinel errors and Kafka error codes; everything else
// becomes text.
type remoteError struct {
	// Sentinel is the name of the sentinel that the error wraps.
	Sentinel string `json:",omitempty"`
	// Kafka is the Kafka error code, if any.
	Kafka int16 `json:",omitempty"`
	// IsAPIError indicates that the error is a *metadata.APIError with this Message.
	IsAPIError bool   `json:"Refused,omitempty"`
	Message    string `json:",omitempty"`
}

// sentinel is an error that callers test for with errors.Is, and its serialized name.
type sentinel struct {
	name string
	err  error
}

// sentinels lists all sentinel errors. An error that matches several of them is sent as the first match.
func sentinels() []sentinel {
	return []sentinel{
		{"not controller", quorum.ErrNotController}, {"controller moved", quorum.ErrControllerMoved},
		{"no controller", quorum.ErrNoController}, {"shutting down", replica.ErrShuttingDown},
		{"too big", quorum.ErrProposalTooBig}, {"node id taken", ErrNodeIDTaken}, {"no space", storage.ErrNoSpace},
		{"memory budget", storage.ErrMemoryBudget},
		{"storage", storage.ErrStorage}, {"unknown partition", replica.ErrUnknownTopicOrPartition},
		{"not leader", replica.ErrNotLeader},
		{"deadline", context.DeadlineExceeded}, {"canceled", context.Canceled},
		{"unknown operation", errUnknownOperation}, {"bad call", errBadCall},
	}
}

func newRemoteError(err error) *remoteError {
	e := &remoteError{Message: err.Error()}
	var apiErr *metadata.APIError
	var kafka *kerr.Error
	switch {
	case errors.As(err, &apiErr):
		return &remoteError{IsAPIError: true, Kafka: apiErr.Kafka.Code, Message: apiErr.Message}
	case errors.As(err, &kafka):
		e.Kafka = kafka.Code
	}
	for _, s := range sentinels() {
		if errors.Is(err, s.err) {
			e.Sentinel = s.name
			break
		}
	}
	return e
}

// restore reconstructs the error from its serialized form. It returns nil if the receiver is nil.
func (e *remoteError) restore() error {
	switch {
	case e == nil:
		return nil
	case e.IsAPIError:
		return &metadata.APIError{Kafka: metadata.KafkaError(e.Kafka), Message: e.Message}
	}
	r := &restoredError{message: e.Message}
	if e.Sentinel == "" {
		r.cause = olderSentinel(e.Message)
	}
	for _, s := range sentinels() {
		if s.name == e.Sentinel {
			r.cause = s.err
		}
	}
	if e.Kafka != 0 {
		r.cause = errors.Join(r.cause, metadata.KafkaError(e.Kafka))
	}
	return r
}

// restoredError has the original error's text, and wraps its sentinel or Kafka error.
type restoredError struct {
	message string
	cause   error
}

func (e *restoredError) Error() string { return e.message }
func (e *restoredError) Unwrap() error { return e.cause }
