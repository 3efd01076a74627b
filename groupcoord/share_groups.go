package groupcoord

import (
	"time"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/groupcoord/share"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareMemberIDMaxChars is the length of a UUID as text.
const shareMemberIDMaxChars = 36

// firstAssignmentTimeout is how long the response to a joining member may be delayed while its first partitions are
// initialized. Without this delay, the member would receive those partitions only with its next heartbeat, seconds
// later.
const firstAssignmentTimeout = time.Second

// ShareStates is the share coordinator, which stores the progress of share groups. Each method calls done exactly once,
// from any goroutine, possibly before the method returns.
type ShareStates interface {
	Initialize(r *kmsg.InitializeShareGroupStateRequest, done func(*kmsg.InitializeShareGroupStateResponse))
	Delete(r *kmsg.DeleteShareGroupStateRequest, done func(*kmsg.DeleteShareGroupStateResponse))
	Summary(r *kmsg.ReadShareGroupStateSummaryRequest, done func(*kmsg.ReadShareGroupStateSummaryResponse))
}

// ShareDeps holds the dependencies that share groups have on the rest of the broker.
type ShareDeps struct {
	States ShareStates
	// EndOffsets looks up the end offsets of partitions, as visible to consumers. Unavailable partitions are omitted from
	// the result. It may query other brokers, and calls done exactly once.
	EndOffsets func(partitions []storage.TopicPartition, done func(map[storage.TopicPartition]int64))
	Host       coord.Host
}

// ServeShareGroups enables share groups. It must be called before the first request.
func (s *Service) ServeShareGroups(deps ShareDeps) {
	deps.Host = deps.Host.OrDefault()
	s.share = deps
}

// ShareGroupHeartbeat handles a heartbeat of a share group member.
func (s *Service) ShareGroupHeartbeat(c Caller, r *kmsg.ShareGroupHeartbeatRequest,
	done func(*kmsg.ShareGroupHeartbeatResponse)) {
	if message, invalid := validateShareHeartbeat(r); invalid {
		done(share.ErrorResponse(r.Version, kerr.InvalidRequest.Code, message))
		return
	}
	s.shareHeartbeat(c, r, func(resp *kmsg.ShareGroupHeartbeatResponse, g *share.Group, early bool) {
		if !early || r.MemberEpoch != 0 {
			done(resp)
			return
		}
		// The timer sends the original response, unless the function below stops the timer first and sends a newer one.
		// Either way, done is called exactly once.
		timer := s.share.Host.AfterReal(firstAssignmentTimeout, func() { done(resp) })
		again := func() {
			if !timer.Stop() {
				return
			}
			s.shareHeartbeat(c, r, func(newer *kmsg.ShareGroupHeartbeatResponse, _ *share.Group, _ bool) {
				if newer.ErrorCode == 0 {
					resp = newer
				}
				done(resp)
			})
		}
		_ = s.onShareGroup(r.GroupID, g, func(out *coord.Output) { g.Await(out, again) })
	})
}

// validateShareHeartbeat validates a request independently of its group (rule SHARE-01 in kafka-rules.md). As in Kafka,
// the error for a member ID that is too long or missing has no message.
func validateShareHeartbeat(r *kmsg.ShareGroupHeartbeatRequest) (message string, invalid bool) {
	switch {
	case r.MemberID == "", utf16Len(r.MemberID) > shareMemberIDMaxChars:
		return "", true
	case modern.Blank(r.MemberID):
		return "MemberId can't be empty.", true
	case modern.Blank(r.GroupID):
		return "GroupId can't be empty.", true
	case r.RackID != nil && modern.Blank(*r.RackID):
		return "RackId can't be empty.", true
	case r.MemberEpoch == 0 && len(r.SubscribedTopicNames) == 0:
		return "SubscribedTopicNames must be set when (re-)joining.", true
	case r.MemberEpoch < -1:
		return "MemberEpoch must be at least -1.", true
	}
	return "", false
}

// shareHeartbeat passes a heartbeat to its group, and sends any resulting request to the share coordinator.
func (s *Service) shareHeartbeat(c Caller, r *kmsg.ShareGroupHeartbeatRequest,
	done func(resp *kmsg.ShareGroupHeartbeatResponse, g *share.Group, early bool)) {
	fail := func(code int16, message string) { done(share.ErrorResponse(r.Version, code, message), nil, false) }
	s.serve(r.GroupID, func(code int16) { fail(code, "") }, func(m *Shard, out *coord.Output, guard coord.Guard) {
		g, kafkaErr := m.shareGroup(out, r.GroupID, r.MemberEpoch == 0)
		if kafkaErr != nil {
			reject := func() { fail(kafkaErr.Code, groupErrorMessage(kafkaErr, modern.Share, r.GroupID)) }
			out.Reply(func() { guard.Send(reject, kafkaErr.Code) })
			return
		}
		g.Heartbeat(out, c, r, func(resp *kmsg.ShareGroupHeartbeatResponse,
			initialize *kmsg.InitializeShareGroupStateRequest, early bool) {
			guard.Send(func() { done(resp, g, early) }, resp.ErrorCode)
			if initialize != nil {
				s.initializeShare(g, initialize, func(*kmsg.InitializeShareGroupStateResponse, error) {})
			}
		})
	})
}

// shareGroup returns the share group that a request is for. If create is set, it creates the group if the ID is unused.
// Unlike a consumer group, a share group doesn't replace an empty classic group (SHARE-03).
func (s *Shard) shareGroup(out *coord.Output, id string, create bool) (*share.Group, *kerr.Error) {
	if c := s.groups[id]; c != nil && (c.inLog || c.state != empty || len(c.pending) > 0) {
		return nil, kerr.GroupIDNotFound
	}
	g, kafkaErr := s.getOrCreateModern(out, modern.Share, id, create)
	if kafkaErr != nil {
		return nil, kafkaErr
	}
	return g.(*share.Group), nil
}

// groupErrorMessage returns the error message for a group that cannot be found or created.
func groupErrorMessage(kafkaErr *kerr.Error, groupType, id string) string {
	if kafkaErr != kerr.GroupIDNotFound {
		return kafkaErr.Description
	}
	return "Group " + id + " does not exist or is not a " + groupType + " group."
}

// onShareGroup runs an operation on a group, unless the shard was unloaded or the group deleted meanwhile.
func (s *Service) onShareGroup(id string, g *share.Group, op func(out *coord.Output)) error {
	exists := false
	err := s.runtime.DoLoaded(s.PartitionFor(id), func(m *Shard, out *coord.Output) {
		exists = m.modern[id] == modern.Group(g)
		if exists {
			op(out)
		}
	})
	if err == nil && !exists {
		err = kerr.GroupIDNotFound
	}
	return err
}

// initializeShare sends a group's request to the share coordinator, and passes the result to the group. It then calls
// done.
func (s *Service) initializeShare(g *share.Group, r *kmsg.InitializeShareGroupStateRequest,
	done func(*kmsg.InitializeShareGroupStateResponse, error)) {
	s.share.States.Initialize(r, func(result *kmsg.InitializeShareGroupStateResponse) {
		err := s.onShareGroup(r.GroupID, g, func(out *coord.Output) {
			g.Initialized(out, r, result, func(err error) { done(result, err) })
		})
		if err != nil {
			done(result, err)
		}
	})
}

// ShareGroupDescribe describes share groups, in the order of the request.
func (s *Service) ShareGroupDescribe(_ Caller, r *kmsg.ShareGroupDescribeRequest,
	done func(*kmsg.ShareGroupDescribeResponse)) {
	resp := kmsg.NewPtrShareGroupDescribeResponse()
	resp.Version = r.Version
	resp.Groups = make([]kmsg.ShareGroupDescribeResponseGroup, len(r.GroupIDs))
	describeEach(s, r.GroupIDs, resp.Groups, describer[kmsg.ShareGroupDescribeResponseGroup]{
		describe: (*Shard).DescribeShareGroup,
		code:     func(d *kmsg.ShareGroupDescribeResponseGroup) int16 { return d.ErrorCode },
		failed:   shareDescribeError,
	}, func() { done(resp) })
}

func shareDescribeError(group string, code int16) kmsg.ShareGroupDescribeResponseGroup {
	d := kmsg.NewShareGroupDescribeResponseGroup()
	d.GroupID, d.ErrorCode = group, code
	d.Members = []kmsg.ShareGroupDescribeResponseGroupMember{}
	return d
}

// DescribeShareGroup describes a share group. Groups of other types are reported as not found.
func (s *Shard) DescribeShareGroup(id string) kmsg.ShareGroupDescribeResponseGroup {
	if id == "" {
		return shareDescribeError(id, kerr.InvalidGroupID.Code)
	}
	if g, ok := s.modernGroup(id).(*share.Group); ok {
		return g.Describe()
	}
	d := shareDescribeError(id, kerr.GroupIDNotFound.Code)
	d.ErrorMessage = s.notFoundMessage(id, "share")
	return d
}
