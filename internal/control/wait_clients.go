package control

import (
	"github.com/kbroker/kbroker/internal/base/text"
)

// lookAtFault evaluates a condition on a fault's hits.
func (c *Control) lookAtFault(m *Condition, w *waiter, now *Reached) {
	w.subscribe("faults", func() func() { return c.cfg.Faults.Watch(w.woken) })
	wanted := 1
	if m.Hits != nil {
		wanted = *m.Hits
	}
	f, err := c.cfg.Faults.Get(*m.Fault)
	if err != nil {
		now.miss("%v", err)
		return
	}
	now.Faults = append(now.Faults, f)
	if f.Hits < wanted {
		now.miss("fault %d has hit %s, not %d", f.ID, text.Counted(f.Hits, "request"), wanted)
	}
}

// lookAtClient evaluates whether a client is connected.
func (c *Control) lookAtClient(m *Condition, w *waiter, now *Reached) {
	w.subscribe("clients", func() func() { return c.cfg.Journal.Watch(w.woken) })
	if !c.cfg.Journal.HasClient(m.Client) {
		now.miss("client %s isn't connected", m.Client)
	}
}
