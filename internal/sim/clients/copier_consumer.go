package clients

import (
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerProtocolCopier is a Copier that uses the consumer group protocol (KIP-848).
func ConsumerProtocolCopier(t *Task, group string, from Topic, to []storage.TopicPartition, v2 bool,
	timeoutMillis int64) {
	x := newCopier(t, group, from, to, v2, timeoutMillis)
	x.consumerProtocol = true
	x.w.hasMemberEpochs = true
	x.live()
}

// reconcile sends a ConsumerGroupHeartbeat between two transactions, and applies the response. It reports whether the
// member's epoch and assignment are unchanged.
func (x *copier) reconcile() (unchanged bool) {
	w := x.w
	if x.id == "" {
		x.id, x.epoch, x.assigned, x.owned = x.Name, 0, nil, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	req := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: x.group, MemberID: x.id, MemberEpoch: x.epoch,
		RebalanceTimeoutMillis: rebalanceMillis, SubscribedTopicNames: []string{x.topic.Name}, Topics: x.owned}
	resp, err := call[*kmsg.ConsumerGroupHeartbeatResponse](x.Client, To{Group: x.group}, req)
	if err != nil || retriableCode(resp.ErrorCode) {
		return x.epoch > 0
	}
	if resp.ErrorCode != 0 {
		w.Note("%s: %v", x.Name, kerr.ErrorForCode(resp.ErrorCode))
		x.id = ""
		return false
	}

	before := x.assigned
	if resp.Assignment != nil {
		x.assigned, x.owned = nil, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range resp.Assignment.Topics {
			x.owned = append(x.owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
			for _, p := range t.Partitions {
				x.assigned = append(x.assigned, storage.TopicPartition{Topic: x.topic.Name, Partition: p})
			}
		}
	}
	if resp.MemberEpoch == x.epoch && slices.Equal(x.assigned, before) {
		return true
	}
	x.epoch = resp.MemberEpoch
	w.Note("%s is in epoch %d with %v", x.Name, x.epoch, x.assigned)
	w.Count.Rebalances++
	return false
}
