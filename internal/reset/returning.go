package reset

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/wire"
)

const (
	// returnTime is how long after a reset members may take to join their groups again.
	returnTime = 15 * time.Second
	// staleFetchPause slows down a member that fetches at a position of before a reset.
	staleFetchPause = 100 * time.Millisecond
)

// coordinatorTimeout is how long creating a coordinator's topic may take.
const coordinatorTimeout = 3 * time.Second

// Returning handles the requests of one state so that clients of earlier states continue.
type Returning struct {
	past      *Past
	node      *cluster.Node
	handlers  *handlers.Handlers
	log       *slog.Logger
	producers *formerProducers
	takenUp   takenUp
}

// NewReturning returns the Returning for a state. Install must be called before it handles requests.
func NewReturning(p *Past, node *cluster.Node, transactions *txncoord.Service, log *slog.Logger) *Returning {
	b := &Returning{past: p, node: node, log: log, takenUp: newTakenUp()}
	b.producers = &formerProducers{Service: transactions, past: p, createTopic: b.makeCoordinator}
	return b
}

// Transactions returns the transaction coordinator that re-creates earlier transactional IDs on demand.
func (b *Returning) Transactions() txncoord.Coordinator { return b.producers }

// Install wraps the coordinators of h.
func (b *Returning) Install(h *handlers.Handlers, groups *groupcoord.Service, admission *txncoord.Admission) {
	b.handlers = h
	b.node.Subscribe(b.past.forget)
	members := formerMembers{groups}
	h.Groups, h.ConsumerGroups, h.ShareGroups, h.StreamsGroups = members, members, members, members
	h.Transactions, h.Admission = b.producers, formerAdmission{b.producers, admission}
}

// Handler returns the request handler. It must be called once, after the coordinators have started.
func (b *Returning) Handler() func(*wire.Request) {
	b.node.Subscribe(b.takenUp.note) // after the coordinators' subscriptions
	return b.handleReturning
}

// takenUp has a channel for each topic of a coordinator, which is closed once the coordinator has taken its partitions.
// The metadata have the topic a moment earlier.
type takenUp map[string]chan struct{}

func newTakenUp() takenUp {
	return takenUp{groupcoord.OffsetsTopic: make(chan struct{}), txncoord.StateTopic: make(chan struct{})}
}

func (t takenUp) note(_ metadata.Delta, img *metadata.Image) {
	for topic := range t {
		if !t.has(topic) && img.Topic(topic) != nil {
			close(t[topic])
		}
	}
}

func (t takenUp) has(topic string) bool {
	select {
	case <-t[topic]:
		return true
	default:
		return false
	}
}

// makeCoordinator makes the topic of a coordinator, if there is none, and waits until its partitions are taken up.
func (b *Returning) makeCoordinator(ctx context.Context, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	if err := b.handlers.EnsureInternalTopic(ctx, topic); err != nil {
		return err
	}
	select {
	case <-b.takenUp[topic]:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// handleReturning handles a request of a client that may have known an earlier state.
func (b *Returning) handleReturning(r *wire.Request) {
	switch req := r.Body.(type) {
	case *kmsg.FetchRequest:
		if b.past.absent.has(r.ClientID) {
			r.OnAnswer(keepPosition)
		}
	case *kmsg.SyncGroupRequest:
		b.keepCoordinator(r)
		if client, group := r.ClientID, req.Group; b.past.absent.has(client) {
			member := req.MemberID
			r.OnAnswer(func(a *wire.Answer) {
				resp, _ := a.Response()
				if synced, ok := resp.(*kmsg.SyncGroupResponse); ok && synced.ErrorCode == 0 {
					b.past.absent.back(client, group, member)
				}
			})
		}
	case *kmsg.HeartbeatRequest:
		b.keepCoordinator(r)
		b.past.absent.heard(r.Conn, req.Group, req.MemberID)
	case *kmsg.OffsetCommitRequest:
		b.keepCoordinator(r)
		b.past.absent.heard(r.Conn, req.Group, req.MemberID)
		// aiokafka, told that it is no member, commits its positions of before as one who never was a member.
		if member := b.past.absent.behind(r.Conn, req.Group); member != "" && req.Generation < 0 {
			req.MemberID, req.Generation = member, 0
		}
	case *kmsg.JoinGroupRequest:
		b.keepCoordinator(r)
		b.past.absent.joins(r.Conn, req.Group)
	case *kmsg.LeaveGroupRequest, *kmsg.OffsetFetchRequest, *kmsg.TxnOffsetCommitRequest, *kmsg.AddOffsetsToTxnRequest,
		*kmsg.ConsumerGroupHeartbeatRequest, *kmsg.ShareGroupHeartbeatRequest, *kmsg.StreamsGroupHeartbeatRequest,
		*kmsg.DescribeGroupsRequest, *kmsg.ConsumerGroupDescribeRequest, *kmsg.DeleteGroupsRequest:
		b.keepCoordinator(r)
	}
	b.handlers.Handle(r)
}

// keepCoordinator makes the topic that holds groups again, for a client that knows its coordinator from before. It
// would get NOT_COORDINATOR, after which librdkafka can wait for ever for the answer to a commit.
func (b *Returning) keepCoordinator(r *wire.Request) {
	if !b.past.hadGroups || b.takenUp.has(groupcoord.OffsetsTopic) {
		return
	}
	r.FlushAnswers()
	if err := b.makeCoordinator(b.handlers.Context, groupcoord.OffsetsTopic); err != nil {
		b.log.Debug("a client of before a reset has to look for its coordinator", "error", err)
	}
}

// keepPosition makes a member try again whose position is beyond the end. Told that it is out of range, it would read
// the topic from its start; once it has joined again, it goes on at its group's offset.
func keepPosition(a *wire.Answer) {
	outline, _ := a.Outline(0)
	if len(outOfRange(outline)) == 0 {
		return
	}
	resp, _ := a.Response()
	for _, p := range outOfRange(resp) {
		p.ErrorCode = kerr.NotLeaderForPartition.Code
	}
	a.Delay(staleFetchPause)
}

func outOfRange(resp kmsg.Response) (rows []*kmsg.FetchResponseTopicPartition) {
	fetched, ok := resp.(*kmsg.FetchResponse)
	if !ok {
		return nil
	}
	for _, t := range fetched.Topics {
		for i := range t.Partitions {
			if t.Partitions[i].ErrorCode == kerr.OffsetOutOfRange.Code {
				rows = append(rows, &t.Partitions[i])
			}
		}
	}
	return rows
}

// absentMembers are members of classic groups that haven't joined again since a reset. Clients of the newer protocols
// all send leader epochs, by which they find the end of a log that has become shorter.
type absentMembers struct {
	until time.Time

	mu sync.Mutex
	// left counts them by client id and group; came has the new ids of those that are back.
	left map[string]map[string]int
	came map[string]bool
	// unheard has their ids of before, until they send one. Then told has it by the connection, until they join.
	unheard map[string]bool
	told    map[groupConnection]string
}

// groupConnection is a connection on which a client talks about a group.
type groupConnection struct {
	conn  *wire.Conn
	group string
}

func newAbsentMembers(groups []control.Group) *absentMembers {
	a := &absentMembers{until: time.Now().Add(returnTime), left: map[string]map[string]int{}, came: map[string]bool{},
		unheard: map[string]bool{}, told: map[groupConnection]string{}}
	for _, g := range groups {
		if g.Type != "classic" {
			continue
		}
		for _, m := range g.Members {
			if a.left[m.ClientID] == nil {
				a.left[m.ClientID] = map[string]int{}
			}
			a.left[m.ClientID][g.ID]++
			a.unheard[m.ID] = true
		}
	}
	return a
}

func (a *absentMembers) has(client string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.left[client]) > 0 && time.Now().Before(a.until)
}

func (a *absentMembers) back(client, group, member string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.left[client][group] == 0 || a.came[member] {
		return
	}
	a.came[member] = true
	if a.left[client][group]--; a.left[client][group] == 0 {
		delete(a.left[client], group)
	}
}

// heard notes the connection of a member that still uses its id of before.
func (a *absentMembers) heard(c *wire.Conn, group, member string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.unheard[member] {
		delete(a.unheard, member)
		a.told[groupConnection{c, group}] = member
	}
}

// behind returns the id that the member on a connection had before; empty if there is none, or it has joined again.
func (a *absentMembers) behind(c *wire.Conn, group string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.told) == 0 || time.Now().After(a.until) {
		return ""
	}
	return a.told[groupConnection{c, group}]
}

func (a *absentMembers) joins(c *wire.Conn, group string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.told, groupConnection{c, group})
}
