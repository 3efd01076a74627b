package handlers

import (
	"context"
	"errors"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
)

// maxAdminWait is the longest time that an admin request waits for the controller, regardless of the request's timeout.
const maxAdminWait = 2 * time.Minute

// zooKeeperWriteWait is how long an admin request without a timeout waits for the controller, in the releases in which
// it would wait for ZooKeeper.
const zooKeeperWriteWait = 10 * time.Second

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

// adminWait returns how long an admin request with this timeout waits for the controller. If the timeout is zero or
// negative, Kafka with KRaft changes nothing, whereas Kafka with ZooKeeper stores the change (rule META-38 in
// kafka-rules.md).
func (h *Handlers) adminWait(timeoutMillis int32) time.Duration {
	if timeoutMillis > 0 {
		return time.Duration(timeoutMillis) * time.Millisecond
	}
	if hasZooKeeper(h.Static.KafkaVersion()) {
		return zooKeeperWriteWait
	}
	return 0
}

// changedTopicCode returns the error code for a topic that has been created, extended or deleted. A request without a
// timeout doesn't wait for Kafka's brokers to apply the stored change, so it gets REQUEST_TIMED_OUT (META-38).
func changedTopicCode(timeoutMillis int32) int16 {
	if timeoutMillis <= 0 {
		return kerr.RequestTimedOut.Code
	}
	return 0
}

// submit submits an operation to the controller, and waits for up to adminWait. If that is zero, it returns a timeout
// error and changes nothing.
func (h *Handlers) submit(r *wire.Request, timeoutMillis int32, op metadata.Operation) (any, error) {
	wait := h.adminWait(timeoutMillis)
	if wait == 0 {
		return nil, kerr.RequestTimedOut
	}
	return h.submitChange(r, wait, op)
}

func (h *Handlers) submitWithin(timeout time.Duration, op metadata.Operation) (any, error) {
	ctx, cancel := h.adminContext(timeout)
	defer cancel()
	return h.Metadata.Do(ctx, op)
}

func (h *Handlers) adminContext(timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(h.Context, min(timeout, maxAdminWait))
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
	return h.code(err), noSpaceMessage(err)
}

// noSpaceMessage returns the text of an error that is caused by a full disk, because KAFKA_STORAGE_ERROR doesn't tell
// what is missing. It returns nil for other errors.
func noSpaceMessage(err error) *string {
	if !errors.Is(err, storage.ErrNoSpace) {
		return nil
	}
	return text(err.Error())
}

func text(s string) *string { return &s }
