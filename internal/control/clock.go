package control

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/control/rest"
)

func (c *Control) clockRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("GET", "/clock", "Returns the brokers' current time.", c.ShowClock),
		rest.Call("POST", "/clock", "Advances or freezes the clock used for sessions, transactions, retention, expiration and "+
			"timestamps. The call returns once all tasks that became due have completed. Timers in clients are not affected.",
			c.MoveClock),
	}
}

// advanceTimeout is how long MoveClock waits by default for the scheduled tasks that an advance has made due.
const advanceTimeout = 30 * time.Second

// ClockMove is the argument of MoveClock. Its fields are applied in the order in which they are declared.
type ClockMove struct {
	Reset   bool           `json:"reset,omitempty" jsonschema:"returns to the system time and unfreezes the clock"`
	Freeze  bool           `json:"freeze,omitempty" jsonschema:"freezes the clock; only advance moves it"`
	Advance *time.Duration `json:"advance,omitempty" jsonschema:"moves the clock forward and runs everything that becomes due"`
	Resume  bool           `json:"resume,omitempty" jsonschema:"unfreezes the clock at its current time"`
	Timeout time.Duration  `json:"timeout,omitempty" jsonschema:"how long to wait for due tasks; 30s by default"`
}

// ClockState is the clock's current state.
type ClockState struct {
	Now    time.Time     `json:"now" jsonschema:"the brokers' current time"`
	Ahead  time.Duration `json:"ahead" jsonschema:"how far the clock is ahead of the system time"`
	Frozen bool          `json:"frozen"`
	// Due is nil unless the clock was advanced.
	Due *ClockDue `json:"due,omitempty" jsonschema:"the tasks that became due and ran"`
}

// ClockDue counts the scheduled events that became due when the clock was advanced.
type ClockDue struct {
	Summary string `json:"summary" jsonschema:"a human-readable summary of the counts"`
	clock.Due
}

// ShowClock returns the clock's current state.
func (c *Control) ShowClock(context.Context, rest.Nothing) (ClockState, error) {
	k, err := c.clock()
	if err != nil {
		return ClockState{}, err
	}
	return clockState(k), nil
}

func clockState(k *clock.Clock) ClockState {
	s := k.State()
	return ClockState{Now: s.Now, Ahead: s.Ahead, Frozen: s.Frozen}
}

// MoveClock advances, freezes, resumes or resets the clock. If it advances the clock, it returns only when all
// scheduled tasks that became due have run.
func (c *Control) MoveClock(ctx context.Context, m ClockMove) (ClockState, error) {
	k, err := c.clock()
	switch {
	case err != nil:
		return ClockState{}, err
	case m.Advance == nil && !m.Freeze && !m.Resume && !m.Reset:
		return ClockState{}, &rest.Problem{Status: http.StatusBadRequest, Text: "specify a clock operation",
			Allowed: []string{`{"advance":"45s"}`, `{"freeze":true}`, `{"resume":true}`, `{"reset":true}`}}
	case m.Freeze && m.Resume && m.Advance == nil:
		return ClockState{}, rest.BadRequest(
			"freeze conflicts with resume; remove one of them, or set advance too")
	}
	if m.Reset {
		k.Reset()
	}
	if m.Freeze {
		k.Freeze()
	}
	var became *ClockDue
	if m.Advance != nil {
		if m.Timeout <= 0 {
			m.Timeout = advanceTimeout
		}
		ctx, cancel := context.WithTimeout(ctx, m.Timeout)
		defer cancel()
		producers := c.liveProducers()
		due, err := k.Advance(ctx, *m.Advance)
		if due.IDsExpired > 0 {
			c.expired.note(producers, c.liveProducers())
		}
		became = &ClockDue{due.String(), due}
		switch {
		case errors.Is(err, clock.ErrMove):
			return ClockState{}, rest.BadRequest("%v", err)
		case err != nil:
			s := clockState(k)
			s.Due = became
			return s, &rest.Problem{Status: http.StatusGatewayTimeout, Text: err.Error(), State: s}
		}
	}
	if m.Resume {
		k.Resume()
	}
	s := clockState(k)
	s.Due = became
	return s, nil
}

// clock returns the clock that the cluster's brokers share.
func (c *Control) clock() (*clock.Clock, error) {
	brokers := c.cfg.Brokers()
	if len(brokers) == 0 {
		return nil, &rest.Problem{Status: http.StatusServiceUnavailable, Text: "no broker is running"}
	}
	return brokers[0].Node().Clock(), nil
}
