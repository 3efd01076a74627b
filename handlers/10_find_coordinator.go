package handlers

import (
	"encoding/base64"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Coordinator types.
const (
	coordinatorGroup       int8 = 0
	coordinatorTransaction int8 = 1
	coordinatorShare       int8 = 2

	offsetsTopic          = "__consumer_offsets"
	transactionStateTopic = "__transaction_state"
	shareStateTopic       = "__share_group_state"
)

// malformedRequest is Kafka's message for a request that it can't parse.
const malformedRequest = "This most likely occurs because of a request being malformed by the client library or the message was sent to an incompatible broker. See the broker logs for more details."

// FindCoordinator (key 10), versions 0 to 6. A key is hashed to a partition of an internal topic, and the leader of
// that partition is the key's coordinator. If the topic doesn't exist yet, the request waits until it is created, so
// that the client doesn't have to retry.
//
//	v1  key type, error message   v3  flexible   v4  more than one key (KIP-699)   v6  share groups (KIP-932)
func (h *Handlers) findCoordinator(r *wire.Request) {
	req := r.Body.(*kmsg.FindCoordinatorRequest)
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	find := coordinatorFinder{h: h, r: r, kind: req.CoordinatorType}
	if r.Version == 0 {
		find.kind = coordinatorGroup
	}
	if r.Version >= 4 {
		resp.Coordinators = make([]kmsg.FindCoordinatorResponseCoordinator, 0, len(req.CoordinatorKeys))
		for _, key := range req.CoordinatorKeys {
			c := find.coordinator(key)
			if c.ErrorMessage == nil {
				c.ErrorMessage = text("")
			}
			resp.Coordinators = append(resp.Coordinators, c)
		}
		r.Reply(resp)
		return
	}
	c := find.coordinator(req.CoordinatorKey)
	resp.ErrorCode, resp.ErrorMessage, resp.NodeID, resp.Host, resp.Port = c.ErrorCode, c.ErrorMessage, c.NodeID, c.Host,
		c.Port
	if resp.ErrorMessage == nil {
		resp.ErrorMessage = text(kafkaMessage(c.ErrorCode))
	}
	r.Reply(resp)
}

// kafkaMessage returns Kafka's default error message for an error code.
func kafkaMessage(code int16) string {
	switch code {
	case 0:
		return "NONE"
	case kerr.CoordinatorNotAvailable.Code:
		return "The coordinator is not available."
	case kerr.InvalidRequest.Code:
		return malformedRequest
	case kerr.TopicAuthorizationFailed.Code:
		return "Topic authorization failed."
	case kerr.GroupAuthorizationFailed.Code:
		return "Group authorization failed."
	case kerr.TransactionalIDAuthorizationFailed.Code:
		return "Transactional Id authorization failed."
	default:
		return kerr.TypedErrorForCode(code).Description
	}
}

// coordinatorFinder looks up the coordinators for the keys in one request.
type coordinatorFinder struct {
	h    *Handlers
	r    *wire.Request
	kind int8
	// info is the internal topic for this coordinator type, set when the first key needs it. It is nil if the topic is
	// unavailable.
	info     *metadata.TopicInfo
	resolved bool
}

// topic returns the internal topic for this coordinator type, and creates it if necessary.
func (f *coordinatorFinder) topic() *metadata.TopicInfo {
	if f.resolved {
		return f.info
	}
	f.resolved = true
	name := offsetsTopic
	switch f.kind {
	case coordinatorTransaction:
		name = transactionStateTopic
	case coordinatorShare:
		name = shareStateTopic
	}
	f.info = f.h.coordinatorTopic(f.r, name)
	return f.info
}

// checkKey returns an error if the key is invalid or the client isn't authorized to look up its coordinator. message is
// nil if Kafka sends the error without a message in version 4 and later.
func (f *coordinatorFinder) checkKey(key string) (rejected *kerr.Error, message *string) {
	switch f.kind {
	case coordinatorGroup:
		if !f.h.mayGroup(f.r, kmsg.ACLOperationDescribe, key) {
			return kerr.GroupAuthorizationFailed, nil
		}
	case coordinatorTransaction:
		if !f.h.mayTransaction(f.r, kmsg.ACLOperationDescribe, key) {
			return kerr.TransactionalIDAuthorizationFailed, nil
		}
	case coordinatorShare:
		if f.r.Version >= 6 && !f.h.mayCluster(f.r, kmsg.ACLOperationClusterAction) {
			return kerr.ClusterAuthorizationFailed, &kerr.ClusterAuthorizationFailed.Description
		}
		if f.r.Version < 6 || !isShareKey(key) {
			return kerr.InvalidRequest, nil
		}
	default:
		return kerr.InvalidRequest, text(malformedRequest)
	}
	return nil, nil
}

// coordinator returns the coordinator of a key.
func (f *coordinatorFinder) coordinator(key string) kmsg.FindCoordinatorResponseCoordinator {
	c := kmsg.NewFindCoordinatorResponseCoordinator()
	c.Key, c.NodeID, c.Port = key, -1, -1
	if rejected, message := f.checkKey(key); rejected != nil {
		c.ErrorCode, c.ErrorMessage = rejected.Code, message
		return c
	}
	info := f.topic()
	if info == nil || len(info.Partitions) == 0 {
		c.ErrorCode = kerr.CoordinatorNotAvailable.Code
		return c
	}
	leader := info.Partitions[coord.PartitionFor(key, int32(len(info.Partitions)))].Leader
	host, port, ok := f.h.endpoint(f.r, leader)
	if !ok {
		c.ErrorCode = kerr.CoordinatorNotAvailable.Code
		return c
	}
	c.NodeID, c.Host, c.Port = leader, host, port
	return c
}

// isShareKey reports whether key identifies a share partition. The format is GROUP:TOPIC_ID:PARTITION.
func isShareKey(key string) bool {
	last := strings.LastIndexByte(key, ':')
	if last < 0 {
		return false
	}
	middle := strings.LastIndexByte(key[:last], ':')
	if middle <= 0 {
		return false
	}
	id, err := base64.RawURLEncoding.DecodeString(key[middle+1 : last])
	if err != nil || len(id) != 16 {
		return false
	}
	_, err = strconv.ParseInt(key[last+1:], 10, 32)
	return err == nil
}
