package reset

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/wire"
)

// maxGroupsPerConnection is the maximum number of groups that are tracked for one connection. Beyond this limit, the
// connection's members get no special handling after a reset, and simply rejoin.
const maxGroupsPerConnection = 1000

// connections tracks the open client connections of a cluster: how old they are, and which group members use them.
type connections struct {
	// era is a counter that is incremented by each reset, restore and snapshot.
	era  atomic.Int64
	open sync.Map // *wire.Conn to *connection
}

// connection holds the tracked state of one client connection.
type connection struct {
	era    atomic.Int64 // the era in which the connection was first seen
	closed atomic.Bool

	mu sync.Mutex
	// members holds the member ID that the connection last used in each group.
	members map[string]string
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
		cs.entryOf(r.Conn).noteMember(req.Group, req.MemberID)
	case *kmsg.SyncGroupRequest:
		cs.entryOf(r.Conn).noteMember(req.Group, req.MemberID)
	case *kmsg.HeartbeatRequest:
		cs.entryOf(r.Conn).noteMember(req.Group, req.MemberID)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		cs.entryOf(r.Conn).noteMember(req.Group, req.MemberID)
	case *kmsg.ShareGroupHeartbeatRequest:
		cs.entryOf(r.Conn).noteMember(req.GroupID, req.MemberID)
	case *kmsg.StreamsGroupHeartbeatRequest:
		cs.entryOf(r.Conn).noteMember(req.Group, req.MemberID)
	}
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

func (c *connection) noteMember(group, id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	known, ok := c.members[group]
	exceedsLimit := !ok && len(c.members) >= maxGroupsPerConnection
	if known == id || exceedsLimit {
		return
	}
	if c.members == nil {
		c.members = map[string]string{}
	}
	c.members[strings.Clone(group)] = strings.Clone(id)
}
