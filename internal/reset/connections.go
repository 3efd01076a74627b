package reset

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
)

// maxGroupsPerConnection is the maximum number of groups that are tracked for one connection. Beyond this limit, the
// connection's members get no special handling after a reset, and simply rejoin.
const maxGroupsPerConnection = 1000

// connections tracks the open client connections of a cluster: how old they are, and which group members use them.
type connections struct {
	// era is a counter that is incremented by each reset, restore and snapshot.
	era    atomic.Int64
	open   sync.Map // *wire.Conn to *connection
	roster roster
}

// connection holds the tracked state of one client connection.
type connection struct {
	era    atomic.Int64 // the era in which the connection was first seen
	closed atomic.Bool
	// validations counts its OffsetForLeaderEpoch requests since the first reset.
	validations atomic.Int64
	// fetched holds the partitions that it has fetched since the reset that began fetchedEra. Only the connection's
	// reader goroutine uses these two fields.
	fetched    map[storage.TopicPartition]bool
	fetchedEra int64

	mu sync.Mutex
	// members holds the member ID that the connection last used in each group.
	members map[string]string
	// joining holds the client ID for each classic group that the connection has begun to join, until it syncs.
	joining map[string]string
}

// joiner is a client that is joining a classic group. Until it is admitted, neither the coordinator nor the roster has
// it, which can take seconds: librdkafka backs off after a rejected JoinGroup.
type joiner struct {
	group, clientID string
	conn            *connection
}

// lostConnection stands for the connection of a member that has none.
func lostConnection() *connection {
	c := new(connection)
	c.closed.Store(true)
	return c
}

// memberKey identifies a group member.
type memberKey struct{ group, id string }

// observe updates the state of a request's connection.
func (cs *connections) observe(r *wire.Request) {
	switch req := r.Body.(type) {
	case *kmsg.ApiVersionsRequest, *kmsg.MetadataRequest, *kmsg.FetchRequest:
		cs.entryOf(r.Conn)
	case *kmsg.JoinGroupRequest:
		if c := cs.entryOf(r.Conn); cs.noteMember(c, memberKey{req.Group, req.MemberID}) {
			c.beginJoin(req.Group, r.ClientID)
		}
	case *kmsg.SyncGroupRequest:
		cs.entryOf(r.Conn).endJoin(req.Group)
		cs.noteActive(r, memberKey{req.Group, req.MemberID}, groups.Classic)
	case *kmsg.HeartbeatRequest:
		cs.noteActive(r, memberKey{req.Group, req.MemberID}, groups.Classic)
	case *kmsg.LeaveGroupRequest:
		cs.entryOf(r.Conn).endJoin(req.Group)
		for _, m := range leavingMembers(req) {
			cs.roster.leaves(m, r.ClientID)
		}
	case *kmsg.ConsumerGroupHeartbeatRequest:
		cs.noteHeartbeat(r, memberKey{req.Group, req.MemberID}, req.MemberEpoch, groups.Consumer)
	case *kmsg.StreamsGroupHeartbeatRequest:
		cs.noteHeartbeat(r, memberKey{req.Group, req.MemberID}, req.MemberEpoch, groups.Streams)
	case *kmsg.ShareGroupHeartbeatRequest:
		// The roster omits share groups, because their members have no positions.
		cs.noteMember(cs.entryOf(r.Conn), memberKey{req.GroupID, req.MemberID})
	}
}

func (c *connection) beginJoin(group, clientID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.joining == nil {
		c.joining = map[string]string{}
	}
	c.joining[strings.Clone(group)] = strings.Clone(clientID)
}

func (c *connection) endJoin(group string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.joining, group)
}

// joiners lists the clients that are joining a classic group on an open connection.
func (cs *connections) joiners() (all []joiner) {
	for _, value := range cs.open.Range {
		c := value.(*connection)
		c.mu.Lock()
		for group, clientID := range c.joining {
			all = append(all, joiner{group, clientID, c})
		}
		c.mu.Unlock()
	}
	return all
}

// leavingMembers lists the members that a request of any version names.
func leavingMembers(req *kmsg.LeaveGroupRequest) (all []memberKey) {
	if req.MemberID != "" {
		all = append(all, memberKey{req.Group, req.MemberID})
	}
	for _, m := range req.Members {
		all = append(all, memberKey{req.Group, m.MemberID})
	}
	return all
}

// noteHeartbeat records a heartbeat of a consumer or streams group.
func (cs *connections) noteHeartbeat(r *wire.Request, from memberKey, epoch int32, groupType string) {
	if epoch > modern.JoinEpoch {
		cs.noteActive(r, from, groupType)
		return
	}
	cs.noteMember(cs.entryOf(r.Conn), from)
	if epoch == modern.JoinEpoch {
		cs.roster.joins(from)
	} else {
		cs.roster.leaves(from, r.ClientID)
	}
}

// noteActive records a request that a client sends only after it has joined its group.
func (cs *connections) noteActive(r *wire.Request, from memberKey, groupType string) {
	c := cs.entryOf(r.Conn)
	if !cs.noteMember(c, from) {
		return
	}
	cs.roster.active(c, from, r.ClientID, groupType)
	if c.closed.Load() { // it may have closed too early to find this member
		cs.roster.closed(c, from)
	}
	if cs.era.Load() == 0 { // no member is long-lived yet
		return
	}
	r.OnCompletion(func(a *wire.Completion) {
		if resp, _ := a.Response(); missedCoordinator(resp) {
			cs.roster.redirected(from, cs.isOld(c))
		}
	})
}

// noteMember records the member ID that a connection uses in a group. It returns false if the connection has too many
// groups.
func (cs *connections) noteMember(c *connection, from memberKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous, known := c.members[from.group]
	switch {
	case known && previous == from.id:
		return true
	case known:
		cs.roster.replaced(c, memberKey{from.group, previous})
	case len(c.members) >= maxGroupsPerConnection:
		return false
	case c.members == nil:
		c.members = map[string]string{}
	}
	c.members[strings.Clone(from.group)] = strings.Clone(from.id)
	return true
}

// beginEra is called at each reset, restore and snapshot.
func (cs *connections) beginEra() {
	cs.era.Add(1)
	cs.roster.beginEra()
}

// entryOf returns the entry for a connection, and adds one if necessary. Only the connection's reader goroutine may
// call entryOf.
func (cs *connections) entryOf(conn *wire.Conn) *connection {
	if c, ok := cs.open.Load(conn); ok {
		return c.(*connection)
	}
	c := new(connection)
	c.era.Store(cs.era.Load())
	cs.open.Store(conn, c)
	conn.OnClose(func() {
		c.closed.Store(true)
		cs.open.Delete(conn)
		c.mu.Lock()
		defer c.mu.Unlock()
		for group, id := range c.members {
			cs.roster.closed(c, memberKey{group, id})
		}
	})
	return c
}

// isOld reports whether a connection was open at the last reset, restore or snapshot.
func (cs *connections) isOld(c *connection) bool { return c.era.Load() < cs.era.Load() }

// byMember returns the open connection of each group member. If a member has several, it returns the oldest.
func (cs *connections) byMember() map[memberKey]*connection {
	all := map[memberKey]*connection{}
	for _, value := range cs.open.Range {
		c := value.(*connection)
		c.mu.Lock()
		for group, id := range c.members {
			if other := all[memberKey{group, id}]; other == nil || c.era.Load() < other.era.Load() {
				all[memberKey{group, id}] = c
			}
		}
		c.mu.Unlock()
	}
	return all
}
