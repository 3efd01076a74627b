package broker

import (
	"context"
	"net/http"
	"sync"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/reset"
)

// operator stops, kills, pauses and isolates a standalone broker for the control API. The process and its HTTP server
// keep running, so that a test can start the broker again. While the broker is down, its ports stay bound and new
// client connections are reset.
type operator struct {
	b *Broker

	mu          sync.Mutex // held while the broker's run state changes
	paused, cut bool
	down        *outage // nil while the broker is running
	exiting     bool    // the process is exiting
}

// outage is a period during which the broker is down: its old [state] has stopped, and the new one hasn't started. The
// new state starts when wake is signaled.
type outage struct {
	wake      chan struct{}
	restarted chan error
}

// ownOperator creates the operator for a standalone broker's own control API. It returns nil for a member of a cluster.
func (b *Broker) ownOperator() control.Operator {
	if b.cfg.Cluster != nil {
		return nil
	}
	b.operator = &operator{b: b}
	return b.operator
}

// Disturbance is a simulated failure. The zero value is none.
type Disturbance struct {
	// Paused keeps the broker from responding to clients.
	Paused bool
	// CutOff makes it reset their connections.
	CutOff bool
}

// Disturb simulates a failure of a ready broker, until the next call.
func (b *Broker) Disturb(d Disturbance) {
	if b.server != nil { // a dedicated controller has no client server
		b.server.SetIsolated(d.CutOff)
		b.server.SetSuspended(d.Paused)
	}
}

// States implements control.Operator.
func (o *operator) States() []control.BrokerState {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := control.BrokerState{ID: int(o.b.cfg.NodeID), State: control.BrokerRunning}
	switch {
	case o.down != nil:
		s.State = control.BrokerStopped
	case !o.b.ready.Load():
		return nil
	case o.paused:
		s.State = control.BrokerPaused
	case o.cut:
		s.State = control.BrokerCutOff
	}
	s.Address = o.b.Addrs()[0]
	return []control.BrokerState{s}
}

// change calls do, which stops, starts, pauses or isolates the broker. It then suspends or resets client connections
// accordingly.
func (o *operator) change(do func() error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	// A broker that the operator has taken down isn't ready either, but must accept being started again.
	notReady := o.down == nil && !o.b.ready.Load()
	if o.exiting || notReady {
		return errStopped
	}
	err := do()
	o.b.Disturb(Disturbance{Paused: o.paused, CutOff: o.cut || o.down != nil})
	o.b.control.BrokersChanged()
	return err
}

// Pause implements control.Operator.
func (o *operator) Pause(int) error {
	return o.change(func() error { o.paused = o.down == nil; return nil })
}

// Resume implements control.Operator.
func (o *operator) Resume(int) error { return o.change(func() error { o.paused = false; return nil }) }

// CutOff implements control.Operator.
func (o *operator) CutOff(_ int, from control.Side) error {
	return o.change(func() error {
		if from != control.FromBrokers {
			o.cut = true
			o.b.control.BrokerDisconnected()
		}
		return nil
	})
}

// Connect implements control.Operator.
func (o *operator) Connect(int) error { return o.change(func() error { o.cut = false; return nil }) }

// Stop implements control.Operator.
func (o *operator) Stop(int) error {
	return o.change(func() error { return o.end(&reset.Cluster{}) })
}

// Kill implements control.Operator.
func (o *operator) Kill(int) error {
	return o.change(func() error { return o.end(&reset.Cluster{SkipCommitWait: true, Crash: true}) })
}

// end takes the broker down by stopping its state. The broker stays down until start is called.
func (o *operator) end(c *reset.Cluster) error {
	if o.down != nil {
		return nil
	}
	b := o.b
	c.Running = []reset.Broker{b.Resettable()}
	o.paused = false
	b.control.BrokerDisconnected()
	b.Disturb(Disturbance{CutOff: o.cut || c.Crash})
	down, ended := &outage{make(chan struct{}), make(chan error, 1)}, make(chan struct{})
	go func() {
		down.restarted <- c.Restart(context.Background(), func() {
			b.ready.Store(false)
			b.up.Store(false)
			close(ended)
			<-down.wake
		})
	}()
	select {
	case <-ended:
		o.down = down
		return nil
	case err := <-down.restarted:
		return err
	}
}

// Start implements control.Operator.
func (o *operator) Start(context.Context, int) error { return o.change(o.start) }

func (o *operator) start() error {
	down := o.down
	if down == nil {
		return nil
	}
	o.down = nil
	close(down.wake)
	if err := <-down.restarted; err != nil {
		return err
	}
	o.b.up.Store(true)
	o.b.ready.Store(true)
	return nil
}

// restore undoes any stop, pause or isolation, so that the broker serves clients. It does nothing if the receiver is
// nil.
func (o *operator) restore() error {
	if o == nil {
		return nil
	}
	return o.change(func() error {
		o.paused, o.cut = false, false
		return o.start()
	})
}

// errNotRunningNormally is the error for a snapshot of a broker that isn't running normally.
var errNotRunningNormally = &rest.Problem{Status: http.StatusConflict,
	Text: "can't take a snapshot while the broker is stopped, paused or cut off. Start, resume or reconnect it first"}

// disturbed reports whether the broker is stopped, paused or isolated.
func (o *operator) disturbed() bool {
	if o == nil {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.down != nil || o.paused || o.cut
}

// leave is called when the process exits. It undoes pauses and outages, so that the broker can shut down gracefully.
func (o *operator) leave() {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.exiting = true
	if o.paused {
		o.b.Disturb(Disturbance{CutOff: o.cut})
	}
	// If start returns an error, the broker has failed, and Stop reports that failure.
	_ = o.start()
}
