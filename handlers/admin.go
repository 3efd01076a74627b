package handlers

import (
	"context"
	"errors"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/twmb/franz-go/pkg/kerr"
)

// maxAdminWait is the longest time that an admin request waits for the controller, regardless of the request's timeout.
const maxAdminWait = 2 * time.Minute

// topicOperations and clusterOperations are the authorized-operations bit fields of a client that has all permissions.
// Each bit is one of Kafka's AclOperation values (KIP-430). operationsOmitted is sent if the client didn't request the
// field.
const (
	topicOperations int32 = 3576 // Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs
	// The cluster operations are Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs and
	// IdempotentWrite.
	clusterOperations      int32 = 8096
	operationsOmitted      int32 = -2147483648
	noController           int32 = -1
	endpointTypeBroker     int8  = 1
	endpointTypeController int8  = 2
	invalidLowWatermark    int64 = -1
)

// submit submits an operation to the controller, and waits up to the request's timeout. If the timeout is zero or
// negative, it returns a timeout error and changes nothing.
func (h *Handlers) submit(timeoutMillis int32, op metadata.Operation) (any, error) {
	if timeoutMillis <= 0 {
		return nil, kerr.RequestTimedOut
	}
	return h.submitWithin(time.Duration(timeoutMillis)*time.Millisecond, op)
}

func (h *Handlers) submitWithin(timeout time.Duration, op metadata.Operation) (any, error) {
	ctx, cancel := context.WithTimeout(h.Context, min(timeout, maxAdminWait))
	defer cancel()
	return h.Metadata.Do(ctx, op)
}

// codeAndMessage converts an API error, which may be nil, to the error code and message of a response entry.
func codeAndMessage(r *metadata.APIError) (code int16, message *string) {
	if r == nil {
		return 0, nil
	}
	if r.Message != "" {
		message = &r.Message
	}
	return r.Kafka.Code, message
}

// topLevelError returns the error code and message of an operation that failed as a whole.
func (h *Handlers) topLevelError(err error) (code int16, message *string) {
	var r *metadata.APIError
	if errors.As(err, &r) {
		return codeAndMessage(r)
	}
	return h.code(err), nil
}

func text(s string) *string { return &s }
