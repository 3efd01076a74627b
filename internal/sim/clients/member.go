package clients

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	sessionMillis   = 1500
	rebalanceMillis = 1500
)

// member holds the state that all group members have, and implements the classic protocol's requests.
type member struct {
	*Client
	group string
	topic Topic
	id    string
	// instance is set for a static member. Its next incarnation replaces the previous one.
	instance *string
	// epoch is the member's epoch, or the classic group's generation.
	epoch int32
}

// rejoin joins a classic group with the partitions that the member still owns, and returns its new assignment. The code
// is 0, REBALANCE_IN_PROGRESS if the member should join once more, or the reason why it was removed. begin is when the
// request for the assignment was sent.
func (m *member) rejoin(owned []int32) (partitions []int32, begin int64, code int16) {
	joined, err := m.join(owned)
	if err == nil && joined.ErrorCode == kerr.MemberIDRequired.Code {
		m.id = joined.MemberID
		joined, err = m.join(owned)
	}
	switch {
	case err != nil, retriableCode(joined.ErrorCode):
		return nil, 0, kerr.RebalanceInProgress.Code
	case joined.ErrorCode != 0:
		return nil, 0, joined.ErrorCode
	}
	m.id, m.epoch = joined.MemberID, joined.Generation
	begin = m.w.Now
	partitions, code = m.sync(joined)
	return partitions, begin, code
}

func (m *member) join(owned []int32) (resp *kmsg.JoinGroupResponse, err error) {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version, req.Group, req.MemberID, req.InstanceID, req.ProtocolType = 5, m.group, m.id, m.instance, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = sessionMillis, rebalanceMillis
	meta := kmsg.NewConsumerMemberMetadata()
	meta.Version, meta.Topics = 1, []string{m.topic.Name}
	if len(owned) > 0 {
		meta.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: m.topic.Name, Partitions: owned}}
	}
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "cooperative", Metadata: meta.AppendTo(nil)}}
	m.withLongTimeout(func() { resp, err = call[*kmsg.JoinGroupResponse](m.Client, To{Group: m.group}, req) })
	return resp, err
}

// withLongTimeout runs a request that waits for other members, with a longer timeout.
func (c *Client) withLongTimeout(f func()) {
	timeout := c.Timeout
	c.Timeout = 3 * rebalanceMillis * millisecond
	f()
	c.Timeout = timeout
}

// sync gets the member's assignment. The group's leader also sends everyone's.
func (m *member) sync(joined *kmsg.JoinGroupResponse) (partitions []int32, code int16) {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Version, req.Group, req.Generation, req.MemberID, req.InstanceID = 3, m.group, m.epoch, m.id, m.instance
	if joined.LeaderID == m.id && len(joined.Members) > 0 {
		req.GroupAssignment = m.assign(joined.Members)
	}
	var resp *kmsg.SyncGroupResponse
	var err error
	m.withLongTimeout(func() { resp, err = call[*kmsg.SyncGroupResponse](m.Client, To{Group: m.group}, req) })
	switch {
	case err != nil, retriableCode(resp.ErrorCode):
		return nil, kerr.RebalanceInProgress.Code
	case resp.ErrorCode != 0:
		return nil, resp.ErrorCode
	}
	var a kmsg.ConsumerMemberAssignment
	if err := a.ReadFrom(resp.MemberAssignment); err != nil && len(resp.MemberAssignment) > 0 {
		m.w.Broken("Settles", "%s can't read its assignment: %v", m.Name, err)
	}
	for _, t := range a.Topics {
		partitions = append(partitions, t.Partitions...)
	}
	return partitions, 0
}

// assign assigns the partitions. A partition that must move to another member is left unassigned in this generation.
func (m *member) assign(members []kmsg.JoinGroupResponseMember) (all []kmsg.SyncGroupRequestGroupAssignment) {
	owner := map[int32]int{}
	for i, other := range members {
		var meta kmsg.ConsumerMemberMetadata
		if err := meta.ReadFrom(other.ProtocolMetadata); err != nil {
			m.w.Broken("Settles", "%s can't read the metadata of %s: %v", m.Name, other.MemberID, err)
		}
		for _, t := range meta.OwnedPartitions {
			for _, p := range t.Partitions {
				owner[p] = i
			}
		}
	}
	shares := make([][]int32, len(members))
	for p := range m.topic.Partitions {
		to := int(p) % len(members)
		if from, owned := owner[p]; !owned || from == to {
			shares[to] = append(shares[to], p)
		}
	}
	for i, other := range members {
		a := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: m.topic.Name,
			Partitions: shares[i]}}}
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: other.MemberID,
			MemberAssignment: a.AppendTo(nil)})
	}
	return all
}

// heartbeat sends a Heartbeat. The code is 0 if there is no response, or if the coordinator isn't ready.
func (m *member) heartbeat() (code int16, responded bool) {
	resp, err := call[*kmsg.HeartbeatResponse](m.Client, To{Group: m.group}, m.newHeartbeat())
	if err != nil || retriableCode(resp.ErrorCode) {
		return 0, false
	}
	return resp.ErrorCode, true
}

// newHeartbeat creates a heartbeat for the member's current generation.
func (m *member) newHeartbeat() *kmsg.HeartbeatRequest {
	return &kmsg.HeartbeatRequest{Version: 3, Group: m.group, Generation: m.epoch, MemberID: m.id, InstanceID: m.instance}
}

// mayKeepID reports whether a member that gets this code may join again under its ID.
func mayKeepID(code int16) bool {
	return slices.Contains([]int16{kerr.IllegalGeneration.Code, kerr.RebalanceInProgress.Code}, code)
}
