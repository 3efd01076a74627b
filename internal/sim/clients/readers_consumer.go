package clients

import "github.com/twmb/franz-go/pkg/kmsg"

// consumerProtocol is the consumer group protocol, in which members only send heartbeats and the coordinator computes
// the assignment (KIP-848).
type consumerProtocol struct {
	// topicID is known once the member has been assigned a partition.
	topicID [16]byte
}

func (*consumerProtocol) commitVersion() int16 { return 9 }

// step sends a ConsumerGroupHeartbeat.
func (c *consumerProtocol) step(r *reader) bool {
	w, begin := r.w, r.w.Now
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames = rebalanceMillis, []string{r.topic.Name}
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if len(r.has) > 0 {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: c.topicID,
			Partitions: r.numbers()})
	}
	resp, err := c.heartbeat(r, req, r.epoch)
	switch {
	case err != nil || retriableCode(resp.ErrorCode):
		r.sleep(w.Between(10*millisecond, 200*millisecond))
		return r.epoch > 0
	case resp.ErrorCode != 0:
		r.out(resp.ErrorCode)
		return false
	}
	r.epoch = resp.MemberEpoch
	if resp.Assignment != nil {
		var partitions []int32
		for _, t := range resp.Assignment.Topics {
			c.topicID = t.TopicID
			partitions = append(partitions, t.Partitions...)
		}
		r.takeNumbers(partitions)
		w.Count.Rebalances++
	}
	r.confirmed(begin)
	return true
}

func (c *consumerProtocol) leave(r *reader) {
	_, _ = c.heartbeat(r, kmsg.NewPtrConsumerGroupHeartbeatRequest(), r.leavingEpoch())
}

func (*consumerProtocol) heartbeat(r *reader, req *kmsg.ConsumerGroupHeartbeatRequest,
	epoch int32) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	req.Version, req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = 1, r.group, r.id, epoch, r.instance
	return call[*kmsg.ConsumerGroupHeartbeatResponse](r.Client, To{Group: r.group}, req)
}
