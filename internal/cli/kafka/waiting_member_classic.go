package kafka

import (
	"context"
	"errors"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// classicWaitingMember is a waitingMember of the classic protocol. As the group's leader, it assigns the other members'
// topics.
type classicWaitingMember struct {
	waitingConfig
	id         string
	generation int32
	synced     bool // it has completed the rebalance of that generation

	// Only the leader has these: all members' topics, and the partition counts from which it computed the assignment.
	groupTopics map[string]struct{}
	partitions  map[string]int32
}

func (m *classicWaitingMember) heartbeat(ctx context.Context) (joined bool, err error) {
	if m.synced {
		err = m.checkGeneration(ctx)
	} else {
		err = m.join(ctx)
		joined = err == nil
		m.synced = joined
	}

	switch {
	case errors.Is(err, kerr.UnknownMemberID):
		m.id, m.synced = "", false
		return false, nil
	case errors.Is(err, kerr.RebalanceInProgress), errors.Is(err, kerr.IllegalGeneration):
		m.synced = false
		return false, nil
	}
	return joined, err
}

// checkGeneration sends a Heartbeat. For the leader, it also returns REBALANCE_IN_PROGRESS if partitions have changed.
func (m *classicWaitingMember) checkGeneration(ctx context.Context) error {
	req := kmsg.HeartbeatRequest{Group: m.group, Generation: m.generation, MemberID: m.id, InstanceID: m.instanceID}
	resp, err := req.RequestWith(ctx, m.client)
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 || len(m.groupTopics) == 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}

	partitions, err := m.countPartitions(ctx)
	if err == nil && !maps.Equal(partitions, m.partitions) {
		return kerr.RebalanceInProgress
	}
	return err
}

// join takes part in a rebalance.
func (m *classicWaitingMember) join(ctx context.Context) error {
	req := kmsg.JoinGroupRequest{
		Group: m.group, MemberID: m.id, InstanceID: m.instanceID, ProtocolType: "consumer",
		SessionTimeoutMillis: m.sessionTimeoutMillis, RebalanceTimeoutMillis: m.rebalanceTimeoutMillis,
		Protocols: []kmsg.JoinGroupRequestProtocol{
			{Name: m.balancer.ProtocolName(), Metadata: m.balancer.JoinGroupMetadata([]string{m.topic}, nil, -1)},
		},
	}
	joined, err := req.RequestWith(ctx, m.client)
	if err == nil && joined.ErrorCode == kerr.MemberIDRequired.Code {
		m.id, req.MemberID = joined.MemberID, joined.MemberID
		joined, err = req.RequestWith(ctx, m.client)
	}
	if err != nil {
		return err
	}
	if joined.ErrorCode != 0 {
		return kerr.ErrorForCode(joined.ErrorCode)
	}
	m.id, m.generation, m.groupTopics = joined.MemberID, joined.Generation, nil

	sync := kmsg.SyncGroupRequest{Group: m.group, Generation: m.generation, MemberID: m.id, InstanceID: m.instanceID,
		ProtocolType: &req.ProtocolType, Protocol: joined.Protocol}
	if joined.LeaderID == m.id { // a coordinator that has set SkipAssignment ignores the assignment
		if sync.GroupAssignment, err = m.assign(ctx, joined.Members); err != nil {
			return err
		}
	}
	synced, err := sync.RequestWith(ctx, m.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(synced.ErrorCode)
}

func (m *classicWaitingMember) assign(ctx context.Context, members []kmsg.JoinGroupResponseMember) (
	[]kmsg.SyncGroupRequestGroupAssignment, error) {
	balancer, topics, err := m.balancer.MemberBalancer(members)
	if err != nil {
		return nil, err
	}
	m.groupTopics = topics
	if m.partitions, err = m.countPartitions(ctx); err != nil {
		return nil, err
	}
	plan, err := balancer.(kgo.GroupMemberBalancerOrError).BalanceOrError(m.partitions)
	if err != nil {
		return nil, err
	}
	return plan.IntoSyncAssignment(), nil
}

// countPartitions returns the partition counts of the group's topics that exist.
func (m *classicWaitingMember) countPartitions(ctx context.Context) (map[string]int32, error) {
	req := kmsg.NewPtrMetadataRequest()
	for topic := range m.groupTopics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	resp, err := req.RequestWith(ctx, m.client)
	if err != nil {
		return nil, err
	}
	counts := map[string]int32{}
	for _, t := range resp.Topics {
		if t.Topic != nil && len(t.Partitions) > 0 {
			counts[*t.Topic] = int32(len(t.Partitions))
		}
	}
	return counts, nil
}

func (m *classicWaitingMember) leave(ctx context.Context) {
	if m.id == "" {
		return
	}
	req := kmsg.LeaveGroupRequest{Group: m.group, MemberID: m.id,
		Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instanceID}}}
	_, _ = req.RequestWith(ctx, m.client) // see leaveTimeout
}
