package reset

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/wire"
)

const (
	// coordinatorTimeout is how long creating a coordinator's topic may take.
	coordinatorTimeout = 3 * time.Second
	// fastHeartbeatMillis caps the heartbeat interval of consumer and share group members that were already running before
	// a reset, so that they detect the next reset sooner.
	fastHeartbeatMillis = 100
)

// ClientHandler handles a broker's requests after a reset, and adjusts them so that clients that connected before the
// reset can continue. Each reset restarts the broker's logs, metadata and coordinators, and creates a new
// ClientHandler.
type ClientHandler struct {
	history   *History
	carryover *Carryover
	node      *cluster.Node
	handlers  *handlers.Handlers
	log       *slog.Logger
	producers *formerProducers
	loaded    loadedCoordinators
}

// NewClientHandler returns the ClientHandler for a broker that starts with the Carryover p. Install must be called
// before the handler is used.
func NewClientHandler(p *Carryover, node *cluster.Node, transactions *txncoord.Service,
	log *slog.Logger) *ClientHandler {
	rt := &ClientHandler{history: p.history, carryover: p, node: node, log: log,
		loaded: loadedCoordinators{groupcoord.OffsetsTopic: make(chan struct{}), txncoord.StateTopic: make(chan struct{})}}
	rt.producers = &formerProducers{Service: transactions, carryover: p, createTopic: rt.createCoordinator}
	return rt
}

// Transactions returns a wrapper of the transaction coordinator. The wrapper re-creates a transactional ID from before
// the reset when its producer next uses it.
func (rt *ClientHandler) Transactions() txncoord.Coordinator { return rt.producers }

// Install replaces the coordinators in h with wrappers that support members and producers from before the reset.
func (rt *ClientHandler) Install(h *handlers.Handlers, groups *groupcoord.Service, admission *txncoord.Admission) {
	rt.handlers = h
	rt.node.Subscribe(rt.carryover.dropRecreated)
	AskFormerMembersToRejoin(h, groups, func() bool { return true })
	h.Transactions, h.Admission = rt.producers, formerAdmission{rt.producers, admission}
}

// Handler returns the request handler. It must be called once, after the coordinators have started.
func (rt *ClientHandler) Handler() func(*wire.Request) {
	// Subscribe after the coordinators, so that they have applied a metadata change before this callback sees it.
	rt.node.Subscribe(rt.loaded.note)
	return rt.handle
}

func (rt *ClientHandler) handle(r *wire.Request) {
	absent := rt.carryover.absent
	switch req := r.Body.(type) {
	case *kmsg.FetchRequest:
		rt.adjustFetch(r, req)
	case *kmsg.ListOffsetsRequest:
		rt.adjustListOffsets(r, req)
	case *kmsg.OffsetForLeaderEpochRequest:
		rt.history.conns.entryOf(r.Conn).validations.Add(1)
	case *kmsg.OffsetFetchRequest:
		rt.keepCoordinator(r)
		rt.omitRemovedMember(req)
		rt.adjustOffsetFetch(r, req)
	case *kmsg.JoinGroupRequest:
		rt.memberRequest(r, memberKey{req.Group, req.MemberID})
		absent.joins(r.Conn, req.Group)
	case *kmsg.SyncGroupRequest:
		rt.keepCoordinator(r)
		rt.noteRejoined(r, req.Group, req.MemberID)
	case *kmsg.HeartbeatRequest:
		rt.memberRequest(r, memberKey{req.Group, req.MemberID})
		absent.recordOldID(r.Conn, req.Group, req.MemberID)
	case *kmsg.OffsetCommitRequest:
		rt.keepCoordinator(r)
		absent.recordOldID(r.Conn, req.Group, req.MemberID)
		from := memberKey{req.Group, req.MemberID}
		rt.history.removed.commits(rt.history.conns.entryOf(r.Conn), from, r.ClientID, time.Now())
		// After UNKNOWN_MEMBER_ID, aiokafka commits its old positions without a member ID. Fill in its old member ID, so that
		// the commit is rejected.
		if member := absent.formerID(r.Conn, req.Group); member != "" && req.Generation < 0 {
			req.MemberID, req.Generation = member, 0
		}
		if rt.history.removed.hasOnlyOldOffsets(req.Group, req.MemberID, time.Now()) {
			r.OnCompletion(acknowledgeOldCommit)
		}
	case *kmsg.ConsumerGroupHeartbeatRequest:
		rt.modernHeartbeat(r, memberKey{req.Group, req.MemberID})
	case *kmsg.ShareGroupHeartbeatRequest:
		rt.modernHeartbeat(r, memberKey{req.GroupID, req.MemberID})
	case *kmsg.StreamsGroupHeartbeatRequest:
		// Keep the configured heartbeat interval. Frequent heartbeats would increase the risk of the race described at
		// acknowledgeOldCommit. Transactional applications remain exposed to that race, because their old commits can't be
		// acknowledged and must fail.
		rt.memberRequest(r, memberKey{req.Group, req.MemberID})
	case *kmsg.LeaveGroupRequest:
		rt.keepCoordinator(r)
		for _, m := range leavingMembers(req) {
			rt.history.removed.leaves(m, r.ClientID, time.Now())
		}
	case *kmsg.TxnOffsetCommitRequest, *kmsg.AddOffsetsToTxnRequest,
		*kmsg.DescribeGroupsRequest, *kmsg.ConsumerGroupDescribeRequest, *kmsg.DeleteGroupsRequest:
		rt.keepCoordinator(r)
	}
	rt.handlers.Handle(r)
}

// acknowledgeOldCommit returns success for an offset commit from a streams group member that the reset removed. To the
// member, it looks as if the commit had arrived just before the reset, and the reset had then erased it. This avoids a
// race: after a rejected commit, Kafka Streams leaves its group. If a heartbeat response fences the member at the same
// time, the member also loses its next subscription, and the stream thread dies.
func acknowledgeOldCommit(a *wire.Completion) {
	resp, _ := a.Response()
	committed, ok := resp.(*kmsg.OffsetCommitResponse)
	if !ok {
		return
	}
	for _, t := range committed.Topics {
		for i, p := range t.Partitions {
			if p.ErrorCode == kerr.UnknownMemberID.Code {
				t.Partitions[i].ErrorCode = 0
			}
		}
	}
}

// omitRemovedMember lets a removed member fetch offsets like a client without a group, so that only its heartbeat tells
// it that it was removed. Java's consumer throws the UNKNOWN_MEMBER_ID of this request, which stops Kafka Streams.
func (rt *ClientHandler) omitRemovedMember(req *kmsg.OffsetFetchRequest) {
	for i := range req.Groups {
		g := &req.Groups[i]
		if g.MemberID != nil && rt.history.removed.tracks(memberKey{g.Group, *g.MemberID}, time.Now()) {
			g.MemberID, g.MemberEpoch = nil, -1
		}
	}
}

// memberRequest handles a heartbeat or join request. If the sender is a member that the reset removed, the response
// will make it rejoin, so memberRequest marks the member as notified.
func (rt *ClientHandler) memberRequest(r *wire.Request, from memberKey) {
	rt.keepCoordinator(r)
	notified := rt.history.removed.contacted(rt.history.conns.entryOf(r.Conn), from, r.ClientID, time.Now())
	if len(notified) == 0 {
		return
	}
	r.OnCompletion(func(a *wire.Completion) {
		if resp, _ := a.Response(); missedCoordinator(resp) {
			rt.history.removed.redirect(notified, time.Now())
		}
	})
}

// missedCoordinator reports whether a response to a heartbeat or join request says nothing about the member.
func missedCoordinator(resp kmsg.Response) bool {
	var code int16
	switch resp := resp.(type) {
	case *kmsg.JoinGroupResponse:
		code = resp.ErrorCode
	case *kmsg.HeartbeatResponse:
		code = resp.ErrorCode
	case *kmsg.ConsumerGroupHeartbeatResponse:
		code = resp.ErrorCode
	case *kmsg.StreamsGroupHeartbeatResponse:
		code = resp.ErrorCode
	}
	return code == kerr.NotCoordinator.Code || code == kerr.CoordinatorNotAvailable.Code ||
		code == kerr.CoordinatorLoadInProgress.Code
}

func (rt *ClientHandler) noteRejoined(r *wire.Request, group, member string) {
	client := r.ClientID
	if !rt.carryover.absent.has(client) {
		return
	}
	r.OnCompletion(func(a *wire.Completion) {
		resp, _ := a.Response()
		if synced, ok := resp.(*kmsg.SyncGroupResponse); ok && synced.ErrorCode == 0 {
			rt.carryover.absent.rejoined(client, group, member)
		}
	})
}

func (rt *ClientHandler) modernHeartbeat(r *wire.Request, from memberKey) {
	rt.memberRequest(r, from)
	if conns := &rt.history.conns; !conns.isOld(conns.entryOf(r.Conn)) {
		return
	}
	r.OnCompletion(func(a *wire.Completion) {
		resp, _ := a.Response()
		switch resp := resp.(type) {
		case *kmsg.ConsumerGroupHeartbeatResponse:
			resp.HeartbeatIntervalMillis = min(resp.HeartbeatIntervalMillis, fastHeartbeatMillis)
		case *kmsg.ShareGroupHeartbeatResponse:
			resp.HeartbeatIntervalMillis = min(resp.HeartbeatIntervalMillis, fastHeartbeatMillis)
		}
	})
}

// keepCoordinator re-creates __consumer_offsets for a client that has cached its coordinator. The client would
// otherwise get NOT_COORDINATOR, after which librdkafka can wait forever for the result of a commit.
func (rt *ClientHandler) keepCoordinator(r *wire.Request) {
	if !rt.carryover.hadGroups || rt.loaded.has(groupcoord.OffsetsTopic) {
		return
	}
	r.FlushResponses()
	if err := rt.createCoordinator(rt.handlers.Context, groupcoord.OffsetsTopic); err != nil {
		rt.log.Debug("failed to re-create the group coordinator after a reset", "error", err)
	}
}

// createCoordinator creates a coordinator's topic if necessary, and waits until its partitions are loaded.
func (rt *ClientHandler) createCoordinator(ctx context.Context, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	if err := rt.handlers.EnsureInternalTopic(ctx, topic); err != nil {
		return err
	}
	select {
	case <-rt.loaded[topic]:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// loadedCoordinators holds one channel per coordinator topic. The channel is closed once the coordinator has taken over
// the topic's partitions, shortly after the topic appears in the metadata.
type loadedCoordinators map[string]chan struct{}

func (l loadedCoordinators) note(_ metadata.Delta, img *metadata.Image) {
	for topic := range l {
		if !l.has(topic) && img.Topic(topic) != nil {
			close(l[topic])
		}
	}
}

func (l loadedCoordinators) has(topic string) bool {
	select {
	case <-l[topic]:
		return true
	default:
		return false
	}
}
