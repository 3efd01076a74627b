package control

import (
	"github.com/kbroker/kbroker/internal/base/text"
)

// evaluateFault evaluates a condition on a fault's hits.
func (c *Control) evaluateFault(m *Condition, w *waiter, now *Reached) {
	w.subscribe("faults", func() func() { return c.cfg.Faults.Watch(w.woken) })
	wanted := 1
	if m.Hits != nil {
		wanted = *m.Hits
	}
	f, err := c.cfg.Faults.Get(*m.Fault)
	if err != nil {
		now.addUnmet("%v", err)
		return
	}
	now.Faults = append(now.Faults, f)
	if f.Hits < wanted {
		now.addUnmet("fault %d has hit %s, expected at least %d", f.ID, text.Counted(f.Hits, "request"), wanted)
	}
}

// evaluateClient evaluates whether a client is connected.
func (c *Control) evaluateClient(m *Condition, w *waiter, now *Reached) {
	w.subscribe("clients", func() func() { return c.cfg.Journal.Watch(w.woken) })
	if !c.cfg.Journal.HasClient(m.Client) {
		now.addUnmet("client %s isn't connected", m.Client)
	}
}

// evaluatePositions evaluates whether a group's members know where to start in their partitions.
func (c *Control) evaluatePositions(g *Group, brokers []Broker, w *waiter, now *Reached) {
	w.subscribe("clients", func() func() { return c.cfg.Journal.Watch(w.woken) })
	if len(g.Members) == 0 {
		now.addUnmet("group %s has no members", g.ID)
		return
	}
	if !havePositions(w, brokers, []Group{*g}, nil, c.cfg.Journal.LoggedPositions()) {
		now.addUnmet("a member of group %s hasn't looked up its position in one of its partitions", g.ID)
	}
}
