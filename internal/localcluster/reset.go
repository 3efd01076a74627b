package localcluster

import (
	"context"
	"errors"
	"slices"

	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/wire"
)

// Reset implements control.States. Afterwards all brokers are running, including those that were stopped, paused or cut
// off.
func (c *Cluster) Reset(ctx context.Context, r control.Replacement) error {
	return c.replace(ctx, func(t *reset.Cluster) error { return t.Reset(ctx, r) })
}

// replace calls do while no broker can start or stop. Paused and disconnected brokers become reachable again.
func (c *Cluster) replace(ctx context.Context, do func(*reset.Cluster) error) error {
	for _, m := range c.members {
		m.lifecycleMu.Lock()
		defer m.lifecycleMu.Unlock()
		m.abortStartup()
	}
	defer c.control.BrokersChanged()
	var stopped []*member
	t := &reset.Cluster{Fill: c.refill}
	for _, m := range c.members {
		b := c.Broker(m.id)
		if b == nil {
			if !m.cfg.InMemory() {
				return conflict("broker %d keeps its data on disk, so it must be running for a reset, snapshot or "+
					"restore. Start it first", m.id)
			}
			stopped = append(stopped, m)
			continue
		}
		t.Running = append(t.Running, b.Resettable())
		t.SkipCommitWait = t.SkipCommitWait || m.unreachable()
	}
	// If no broker is running, start them all first. The reset has to read their stored state, so that existing clients
	// keep working afterwards.
	if len(t.Running) == 0 {
		if err := c.startAll(ctx); err != nil {
			return err
		}
		for _, m := range c.members {
			t.Running = append(t.Running, c.Broker(m.id).Resettable())
		}
		stopped = nil
	}
	for _, m := range c.members {
		m.connect()
	}
	if len(c.members) > 1 {
		t.Disconnect = c.disconnect
		t.Reconnect = func() error { return c.reconnect(stopped) }
		// Like the running brokers, these must not show clients the new data before the reset has completed it.
		finished := make(chan struct{})
		defer close(finished)
		former := make([]broker.Memory, len(stopped))
		t.StartOthers = func(ctx context.Context) error {
			for i, m := range stopped {
				former[i] = m.memory
				m.memory.Clear()
			}
			return c.each(stopped, func(m *member) error { return m.startServingAfter(ctx, finished) })
		}
		t.StopOthers = func() error {
			err := c.each(stopped, (*member).kill)
			for i, m := range stopped {
				m.memory = former[i]
			}
			stopped = nil
			return err
		}
	}
	return do(t)
}

// refill creates the initial data after a reset. Each broker applies the setup file, so that each has its metadata.
func (c *Cluster) refill(ctx context.Context) error {
	for _, m := range c.members {
		if err := c.Broker(m.id).ApplySetup(ctx); err != nil {
			return err
		}
	}
	return c.fill(ctx)
}

// unreachable reports whether the broker is paused or cut off.
func (m *member) unreachable() bool {
	return m.forClients.paused.Load() || m.forBrokers.paused.Load() || m.forClients.isCut() || m.forBrokers.isCut()
}

// connect resumes the broker and restores its network connections.
func (m *member) connect() {
	for _, g := range []*gate{&m.forClients, &m.forBrokers} {
		g.resume()
		g.open()
	}
	m.applyGateState()
}

// applyGateState passes the state of the client gate (paused or closed) on to the broker, which then pauses or resets
// its client connections itself. This is needed with Spec.Plain, because client connections then bypass the gate.
func (m *member) applyGateState() {
	if b := m.cluster.Broker(m.id); b != nil && m.spec.Plain {
		b.Disturb(broker.Disturbance{Paused: m.forClients.paused.Load(), CutOff: m.forClients.isCut()})
	}
}

// disconnect closes the connections between the brokers, and rejects new ones.
func (c *Cluster) disconnect() {
	for _, m := range c.members {
		m.forBrokers.close()
	}
}

// reconnect re-enables inter-broker connections for the running brokers, and for the given brokers that are about to
// start.
func (c *Cluster) reconnect(others []*member) error {
	var errs []error
	for _, m := range c.members {
		m.forBrokers.open()
		if c.Broker(m.id) != nil || slices.Contains(others, m) {
			errs = append(errs, m.listen())
		}
	}
	return errors.Join(errs...)
}

// FormerGroups lists the groups that had members at the last reset.
func (c *Cluster) FormerGroups() []control.Group { return c.history.Groups() }

// StaleReaders implements control.States.
func (c *Cluster) StaleReaders() []control.StaleReader { return c.history.StaleReaders() }

// Closures implements control.States.
func (c *Cluster) Closures() (all []wire.Closure) {
	for _, m := range c.members {
		if b := c.Broker(m.id); b != nil {
			all = append(all, b.Closures()...)
		}
	}
	return all
}

// ClearClosures implements control.States.
func (c *Cluster) ClearClosures() {
	for _, m := range c.members {
		if b := c.Broker(m.id); b != nil {
			b.ClearClosures()
		}
	}
}
