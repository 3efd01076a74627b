package groupcoord

import (
	"bytes"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// protocol is an assignment protocol that a member supports.
type protocol struct {
	name     string
	metadata []byte
}

// member is a member of a classic group.
type member struct {
	id                     string
	instanceID             *string // nil unless the member is static (KIP-345)
	clientID, clientHost   string
	rebalanceTimeoutMillis int32
	sessionTimeoutMillis   int32
	protocols              []protocol
	assignment             []byte

	// isNew is true until the member's first join completes.
	isNew bool
	// join is the member's delayed JoinGroup request; nil if there is none.
	join *delayedJoin
	// sync is the member's delayed SyncGroup request; nil if there is none.
	sync *delayedSync
	// syncPending is set if the member is in the current generation but hasn't sent SyncGroup yet.
	syncPending bool
	// session calls Shard.onSessionTimeout.
	session *coord.Timer
}

func (m *member) static() bool { return m.instanceID != nil }

// hasDelayedRequest reports whether the member is waiting for a JoinGroup or SyncGroup response.
func (m *member) hasDelayedRequest() bool { return m.join != nil || m.sync != nil }

// takeDelayedSync removes and returns the member's delayed SyncGroup request, or nil if there is none. The caller must
// respond to it.
func (m *member) takeDelayedSync() *delayedSync {
	waiting := m.sync
	m.sync = nil
	return waiting
}

// metadata returns the member's metadata for a protocol; nil if it doesn't support the protocol.
func (m *member) metadata(name string) []byte {
	for i := range m.protocols {
		if m.protocols[i].name == name {
			return m.protocols[i].metadata
		}
	}
	return nil
}

// metadataOrEmpty is like metadata, for a field that must not be null. name is nil if no protocol is selected.
func (m *member) metadataOrEmpty(name *string) []byte {
	if name != nil {
		if metadata := m.metadata(*name); metadata != nil {
			return metadata
		}
	}
	return []byte{}
}

// matches reports whether the member has exactly these protocols and this metadata, in the same order.
func (m *member) matches(protocols []protocol) bool {
	return slices.EqualFunc(m.protocols, protocols, func(a, b protocol) bool {
		return a.name == b.name && bytes.Equal(a.metadata, b.metadata)
	})
}

// size estimates the memory, in bytes, used by the data that the member's client has sent and by its assignment.
func (m *member) size() int {
	return protocolsSize(m.protocols) + len(m.assignment) + len(m.id) + len(m.clientID)
}

func protocolsSize(protocols []protocol) int {
	n := 0
	for i := range protocols {
		n += len(protocols[i].name) + len(protocols[i].metadata)
	}
	return n
}

// protocolsOf copies a request's protocols, so that a member doesn't keep the whole request in memory.
func protocolsOf(r *kmsg.JoinGroupRequest) []protocol {
	protocols := make([]protocol, len(r.Protocols))
	for i, p := range r.Protocols {
		protocols[i] = protocol{p.Name, bytes.Clone(p.Metadata)}
	}
	return protocols
}

// delayedJoin is a JoinGroup request that is waiting for its response.
type delayedJoin struct {
	version   int16
	done      func(*kmsg.JoinGroupResponse)
	responded bool
}

func (p *delayedJoin) reply(out *coord.Output, resp *kmsg.JoinGroupResponse) {
	p.responded = true
	out.Reply(func() { p.done(forVersion(resp, p.version)) })
}

// forVersion adapts a response to the request's version. A missing protocol name must be an empty string up to version
// 6, and null from version 7 on.
func forVersion(resp *kmsg.JoinGroupResponse, version int16) *kmsg.JoinGroupResponse {
	resp.Version = version
	if version < 7 && resp.Protocol == nil {
		resp.Protocol = new("")
	} else if version >= 7 && orEmpty(resp.Protocol) == "" {
		resp.Protocol = nil
	}
	return resp
}

// fail responds with an error and this member ID.
func (p *delayedJoin) fail(out *coord.Output, memberID string, code *kerr.Error) {
	resp := joinResponse(memberID)
	resp.ErrorCode = code.Code
	p.reply(out, resp)
}

// joinResponse returns a response with Kafka's default values.
func joinResponse(memberID string) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Generation = -1
	resp.MemberID = memberID
	resp.Members = []kmsg.JoinGroupResponseMember{}
	return resp
}

// delayedSync is a SyncGroup request that is waiting for its response.
type delayedSync struct {
	version int16
	done    func(*kmsg.SyncGroupResponse)
}

func (p *delayedSync) reply(out *coord.Output, resp *kmsg.SyncGroupResponse) {
	resp.Version = p.version
	if resp.MemberAssignment == nil {
		resp.MemberAssignment = []byte{}
	}
	out.Reply(func() { p.done(resp) })
}

func (p *delayedSync) fail(out *coord.Output, code int16) {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.ErrorCode = code
	p.reply(out, resp)
}
