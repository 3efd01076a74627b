package reset

import (
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/wire"
)

// absentMembers tracks the members of classic groups that haven't rejoined since a reset. It identifies them by client
// ID and member ID. Unlike removedMembers, it includes members that have lost their connections. Members of other group
// types aren't tracked, because their clients detect by themselves, from the leader epoch, that their positions are no
// longer valid.
type absentMembers struct {
	until time.Time

	mu sync.Mutex
	// absent counts the absent members by client ID and group. newIDs holds the new member IDs of the members that have
	// rejoined.
	absent map[string]map[string]int
	newIDs map[string]bool
	// unseenOldIDs holds the old member IDs that no request has used since the reset. Once a request uses such an ID, the
	// ID moves to oldIDs, which is keyed by connection, and stays there until the member rejoins.
	unseenOldIDs map[string]bool
	oldIDs       map[groupConnection]string
}

// groupConnection is a connection on which a client sends requests for a group.
type groupConnection struct {
	conn  *wire.Conn
	group string
}

func newAbsentMembers(groups []control.EndedGroup) *absentMembers {
	a := &absentMembers{until: time.Now().Add(rejoinTimeout), absent: map[string]map[string]int{},
		newIDs: map[string]bool{}, unseenOldIDs: map[string]bool{}, oldIDs: map[groupConnection]string{}}
	for _, g := range groups {
		if g.Type != "classic" {
			continue
		}
		for _, m := range g.Members {
			a.add(memberKey{g.ID, m.ID}, m.ClientID)
		}
	}
	return a
}

func (a *absentMembers) add(m memberKey, client string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.absent[client] == nil {
		a.absent[client] = map[string]int{}
	}
	a.absent[client][m.group]++
	a.unseenOldIDs[m.id] = true
}

func (a *absentMembers) has(client string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.absent[client]) > 0 && time.Now().Before(a.until)
}

func (a *absentMembers) rejoined(client, group, member string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.absent[client][group] == 0 || a.newIDs[member] {
		return
	}
	a.newIDs[member] = true
	a.absent[client][group]--
	if a.absent[client][group] == 0 {
		delete(a.absent[client], group)
	}
}

// recordOldID records the connection of a member that still uses its old member ID.
func (a *absentMembers) recordOldID(c *wire.Conn, group, member string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.unseenOldIDs[member] {
		delete(a.unseenOldIDs, member)
		a.oldIDs[groupConnection{c, group}] = member
	}
}

// formerID returns the old member ID of the member on a connection, or "" if there is none or it has rejoined.
func (a *absentMembers) formerID(c *wire.Conn, group string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.oldIDs) == 0 || time.Now().After(a.until) {
		return ""
	}
	return a.oldIDs[groupConnection{c, group}]
}

func (a *absentMembers) joins(c *wire.Conn, group string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.oldIDs, groupConnection{c, group})
}

// drop stops tracking the members of a group that the reset has kept, because they need not rejoin.
func (a *absentMembers) drop(g *control.Group) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, m := range g.Members {
		delete(a.absent[m.ClientID], g.ID)
		delete(a.unseenOldIDs, m.ID)
	}
}
