package groupcoord

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/groupcoord/streams"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StreamsGroupHeartbeat handles a heartbeat of a streams group member. The caller should create the topics that done
// gets.
func (s *Service) StreamsGroupHeartbeat(c Caller, r *kmsg.StreamsGroupHeartbeatRequest, done streams.Answer) {
	if refused := streams.Check(r); refused != nil {
		done(streams.Refusal(r, refused), nil)
		return
	}
	err := s.runtime.Do(s.PartitionFor(r.Group), func(m *Shard, out *coord.Output) { m.streamsHeartbeat(out, c, r, done) })
	if err != nil {
		done(streams.Failure(r.Version, err), nil)
	}
}

// streamsHeartbeat is streams.Group.Heartbeat of the group that the request is for.
func (s *Shard) streamsHeartbeat(out *coord.Output, c Caller, r *kmsg.StreamsGroupHeartbeatRequest,
	done streams.Answer) {
	g, refused := s.modernFor(out, modern.Streams, r.Group, r.MemberEpoch == 0)
	if refused != nil {
		resp := streams.Refusal(r, metadata.Refuse(refused, "%s", noGroup(refused, modern.Streams, r.Group)))
		out.Reply(func() { done(resp, nil) })
		return
	}
	g.(*streams.Group).Heartbeat(out, c, r, done)
}

// StreamsGroupDescribe describes streams groups, in the order of the request.
func (s *Service) StreamsGroupDescribe(_ Caller, r *kmsg.StreamsGroupDescribeRequest,
	done func(*kmsg.StreamsGroupDescribeResponse)) {
	resp := kmsg.NewPtrStreamsGroupDescribeResponse()
	resp.Version = r.Version
	resp.Groups = describeEach(s, r.Groups, (*Shard).DescribeStreamsGroup, streamsDescribeError)
	done(resp)
}

func streamsDescribeError(group string, code int16) kmsg.StreamsGroupDescribeResponseGroup {
	d := kmsg.NewStreamsGroupDescribeResponseGroup()
	d.Group, d.ErrorCode = group, code
	return d
}

// DescribeStreamsGroup describes a group. Groups of other types aren't found.
func (s *Shard) DescribeStreamsGroup(id string) kmsg.StreamsGroupDescribeResponseGroup {
	if id == "" {
		return streamsDescribeError(id, kerr.InvalidGroupID.Code)
	}
	if g, ok := s.modernGroup(id).(*streams.Group); ok {
		return g.Describe()
	}
	d := streamsDescribeError(id, kerr.GroupIDNotFound.Code)
	d.ErrorMessage = s.notFound(id, "streams")
	return d
}
