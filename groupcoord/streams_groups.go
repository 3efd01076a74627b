package groupcoord

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/groupcoord/streams"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StreamsGroupHeartbeat handles a heartbeat of a streams group member. The caller is responsible for creating the
// missing internal topics that are passed to done.
func (s *Service) StreamsGroupHeartbeat(c Caller, r *kmsg.StreamsGroupHeartbeatRequest,
	done streams.HeartbeatCallback) {
	if kafkaErr := streams.Check(r); kafkaErr != nil {
		done(streams.ErrorResponse(r, kafkaErr), nil)
		return
	}
	fail := func(err error) { done(streams.FailureResponse(r.Version, err), nil) }
	s.runtime.Serve(s.PartitionFor(r.Group), fail, func(m *Shard, out *coord.Output, guard coord.Guard) {
		m.streamsHeartbeat(out, c, r, func(resp *kmsg.StreamsGroupHeartbeatResponse, missing []metadata.NewTopic) {
			guard.Send(func() { done(resp, missing) }, resp.ErrorCode)
		})
	})
}

// streamsHeartbeat looks up the request's group and passes the request to streams.Group.Heartbeat.
func (s *Shard) streamsHeartbeat(out *coord.Output, c Caller, r *kmsg.StreamsGroupHeartbeatRequest,
	done streams.HeartbeatCallback) {
	g, kafkaErr := s.getOrCreateModern(out, modern.Streams, r.Group, r.MemberEpoch == 0)
	if kafkaErr != nil {
		resp := streams.ErrorResponse(r, metadata.NewAPIError(kafkaErr, "%s",
			groupErrorMessage(kafkaErr, modern.Streams, r.Group)))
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
	resp.Groups = make([]kmsg.StreamsGroupDescribeResponseGroup, len(r.Groups))
	describeEach(s, r.Groups, resp.Groups, describer[kmsg.StreamsGroupDescribeResponseGroup]{
		describe: (*Shard).DescribeStreamsGroup,
		code:     func(d *kmsg.StreamsGroupDescribeResponseGroup) int16 { return d.ErrorCode },
		failed:   streamsDescribeError,
	}, func() { done(resp) })
}

func streamsDescribeError(group string, code int16) kmsg.StreamsGroupDescribeResponseGroup {
	d := kmsg.NewStreamsGroupDescribeResponseGroup()
	d.Group, d.ErrorCode = group, code
	return d
}

// DescribeStreamsGroup describes a streams group. Groups of other types are reported as not found.
func (s *Shard) DescribeStreamsGroup(id string) kmsg.StreamsGroupDescribeResponseGroup {
	if id == "" {
		return streamsDescribeError(id, kerr.InvalidGroupID.Code)
	}
	if g, ok := s.modernGroup(id).(*streams.Group); ok {
		return g.Describe()
	}
	d := streamsDescribeError(id, kerr.GroupIDNotFound.Code)
	d.ErrorMessage = s.notFoundMessage(id, "streams")
	return d
}
