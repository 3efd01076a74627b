package kafka

import (
	"context"
	"crypto/rand"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The member epochs with which a member joins and leaves a consumer group.
const (
	joinEpoch  = 0
	leaveEpoch = -1
)

// consumerWaitingMember is a waitingMember of the consumer protocol (KIP-848).
type consumerWaitingMember struct {
	waitingConfig
	id    string
	epoch int32
}

func newConsumerWaitingMember(cfg waitingConfig) *consumerWaitingMember {
	return &consumerWaitingMember{waitingConfig: cfg, id: rand.Text()}
}

func (m *consumerWaitingMember) heartbeat(ctx context.Context) (joined bool, err error) {
	resp, err := m.request(m.epoch).RequestWith(ctx, m.client)
	if err != nil {
		return false, err
	}

	isJoining := m.epoch == joinEpoch
	switch resp.ErrorCode {
	case 0:
		m.epoch = resp.MemberEpoch
		return isJoining, nil
	case kerr.UnknownMemberID.Code, kerr.FencedMemberEpoch.Code, kerr.GroupIDNotFound.Code:
		if !isJoining {
			m.epoch = joinEpoch
			return false, nil
		}
	}
	return false, kerr.ErrorForCode(resp.ErrorCode)
}

func (m *consumerWaitingMember) leave(ctx context.Context) {
	if m.epoch != joinEpoch {
		_, _ = m.request(leaveEpoch).RequestWith(ctx, m.client) // see leaveTimeout
	}
}

func (m *consumerWaitingMember) request(epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	return &kmsg.ConsumerGroupHeartbeatRequest{
		Group: m.group, MemberID: m.id, MemberEpoch: epoch, InstanceID: m.instanceID,
		RebalanceTimeoutMillis: m.rebalanceTimeoutMillis, SubscribedTopicNames: []string{m.topic},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
}
