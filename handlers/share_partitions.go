package handlers

import (
	"slices"
	"sync/atomic"
	"unicode/utf16"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SharePartitions delivers records to share groups, for the partitions that this broker leads.
type SharePartitions = *share.Service

// sharePartitionAPIs lists ShareFetch and ShareAcknowledge.
func sharePartitionAPIs() []API {
	return []API{
		api(kmsg.ShareFetch, 1, 2, (*Handlers).shareFetch).withElementBytes(2 << 10),
		api(kmsg.ShareAcknowledge, 1, 2, (*Handlers).shareAcknowledge).withElementBytes(1 << 10),
	}
}

// maxShareMemberID is the maximum length of a share group member ID in UTF-16 code units. The limit equals the length
// of a UUID in text form.
const maxShareMemberID = 36

// validShareMember reports whether id is a valid share group member ID.
func validShareMember(id string) bool {
	if id == "" || len(id) > 3*maxShareMemberID {
		return false
	}
	return len(id) <= maxShareMemberID || len(utf16.Encode([]rune(id))) <= maxShareMemberID
}

// checkShareRequest validates and authorizes a request from a share group member.
func (h *Handlers) checkShareRequest(r *wire.Request, group, member *string) *kerr.Error {
	switch {
	case !h.hasShareGroups():
		return kerr.UnsupportedVersion
	case group == nil:
		return kerr.InvalidRequest
	case !h.mayGroup(r, kmsg.ACLOperationRead, *group):
		return kerr.GroupAuthorizationFailed
	case member == nil || !validShareMember(*member):
		return kerr.InvalidRequest
	}
	return nil
}

// shareAcks are the acknowledgements of a request, and their results.
type shareAcks struct {
	group, member string
	// maxType is the highest acknowledge type that the request's version supports.
	maxType int8
	// renews is set if the request has the IsRenewAck flag. Only such requests may renew acquisition locks.
	renews     bool
	partitions []shareAckPartition
	remaining  atomic.Int32 // partitions that have no result yet, plus one until all partitions have been submitted
}

// newShareAcks starts collecting the acknowledgements of a request.
func newShareAcks(group, member string, version int16, renews bool) *shareAcks {
	a := &shareAcks{group: group, member: member, maxType: share.Reject, renews: renews}
	if version >= 2 {
		a.maxType = share.Renew
	}
	return a
}

type shareAckPartition struct {
	share.Key
	acks []share.Acknowledgement
	code int16
	// hasMessage is set if the response includes an error message. Kafka sends one only for errors that occur while the
	// acknowledgements are applied.
	hasMessage bool
	// omitted is set if the response omits the partition.
	omitted bool
}

// message returns the error message for the response, or nil if there is none.
func (p *shareAckPartition) message() *string {
	if err := kerr.TypedErrorForCode(p.code); err != nil && p.hasMessage {
		return &err.Description
	}
	return nil
}

// valid reports whether the acknowledged offset ranges of a partition are in order and have valid acknowledge types
// (rule SHARE-14 in kafka-rules.md).
func (a *shareAcks) valid(p *shareAckPartition) bool {
	previousLast := int64(-1)
	for _, r := range p.acks {
		if r.First > r.Last || r.First < previousLast {
			return false
		}
		previousLast = r.Last

		// A range has either one type for all its offsets, or one for each.
		typePerOffset := r.Last-r.First == int64(len(r.Types)-1)
		if len(r.Types) == 0 || (len(r.Types) > 1 && !typePerOffset) {
			return false
		}
		for _, t := range r.Types {
			if t < share.Gap || t > a.maxType {
				return false
			}
			if t == share.Renew && !a.renews {
				return false
			}
		}
	}
	return true
}

// acknowledgeShares applies acknowledgements. done is called once they are persisted.
func (h *Handlers) acknowledgeShares(r *wire.Request, a *shareAcks, done func()) {
	img := h.Metadata.Image()
	held := make([]*share.GroupPartition, len(a.partitions))
	requested := 0
	for i := range a.partitions {
		p := &a.partitions[i]
		topic := img.TopicByID(p.Topic)
		switch {
		case topic == nil:
			p.code = kerr.UnknownTopicID.Code
		case !a.valid(p):
			p.code = kerr.InvalidRequest.Code
		case !h.mayTopic(r, kmsg.ACLOperationRead, topic.Name):
			p.code = kerr.TopicAuthorizationFailed.Code
		case p.Partition < 0 || int(p.Partition) >= len(topic.Partitions):
			p.code = kerr.UnknownTopicOrPartition.Code
		case len(p.acks) == 0:
			p.omitted = true
		default:
			requested++
			p.hasMessage = true
			if held[i] = h.SharePartitions.Loaded(a.group, p.Key); held[i] == nil {
				p.code = h.notLoadedCode(topic.Name, p.Partition)
			}
		}
	}
	if requested > 0 { // as in Kafka, also report the partitions without acknowledgements
		for i := range a.partitions {
			a.partitions[i].omitted = false
		}
	}
	a.remaining.Store(int32(len(a.partitions)) + 1)
	end := func() {
		if a.remaining.Add(-1) == 0 {
			done()
		}
	}
	for i, gp := range held {
		if gp == nil {
			end()
			continue
		}
		p := &a.partitions[i]
		gp.Acknowledge(a.member, p.acks, func(err *kerr.Error) {
			if err != nil {
				p.code = err.Code
			}
			end()
		})
	}
	end()
}

// notLoadedCode returns the error code for acknowledgements of a share partition that isn't loaded on this broker.
func (h *Handlers) notLoadedCode(topic string, partition int32) int16 {
	p, err := h.Partitions.Partition(topic, partition)
	if err == nil {
		err = p.Serving()
	}
	if err != nil {
		return h.code(err)
	}
	return kerr.UnknownTopicOrPartition.Code
}

// shareLeaders collects the leaders to include in a response when this broker is no longer the leader.
type shareLeaders struct {
	img *metadata.Image
	ids []int32
}

// of returns the current leader of a partition and its leader epoch, and adds the leader's ID to l.ids. As in Kafka, it
// returns zeros if the error isn't about leadership or there is no leader.
func (l *shareLeaders) of(h *Handlers, code int16, k share.Key) (leader, epoch int32) {
	info := h.leaderHint(l.img, code, "", k.Topic, k.Partition)
	if info == nil {
		return 0, 0
	}
	if !slices.Contains(l.ids, info.Leader) {
		l.ids = append(l.ids, info.Leader)
	}
	return info.Leader, info.LeaderEpoch
}
