package reset

import (
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/wire"
)

// absentMembers tracks, by client ID and member ID, the members of classic groups that haven't rejoined since a reset.
// Unlike removedMembers, it includes those that lost their connections. Clients of the newer protocols aren't tracked:
// they all detect a truncated log by its leader epochs.
type absentMembers struct {
	until time.Time

	mu sync.Mutex
	// left counts them by client ID and group; came has the new member IDs of those that have rejoined.
	left map[string]map[string]int
	came map[string]bool
	// unheard has their old member IDs until they send one. From then until they rejoin, told has it by connection.
	unheard map[string]bool
	told    map[groupConnection]string
}

// groupConnection is a connection on which a client talks about a group.
type groupConnection struct {
	conn  *wire.Conn
	group string
}

func newAbsentMembers(groups []control.EndedGroup) *absentMembers {
	a := &absentMembers{until: time.Now().Add(rejoinTimeout), left: map[string]map[string]int{}, came: map[string]bool{},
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

func (a *absentMembers) rejoined(client, group, member string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.left[client][group] == 0 || a.came[member] {
		return
	}
	a.came[member] = true
	a.left[client][group]--
	if a.left[client][group] == 0 {
		delete(a.left[client], group)
	}
}

// heard notes the connection of a member that still uses its old member ID.
func (a *absentMembers) heard(c *wire.Conn, group, member string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.unheard[member] {
		delete(a.unheard, member)
		a.told[groupConnection{c, group}] = member
	}
}

// formerID returns the old member ID of the member on a connection, or "" if there is none or it has rejoined.
func (a *absentMembers) formerID(c *wire.Conn, group string) string {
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

// drop removes a group whose members needn't rejoin.
func (a *absentMembers) drop(g *control.Group) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, m := range g.Members {
		delete(a.left[m.ClientID], g.ID)
		delete(a.unheard, m.ID)
	}
}
