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
		rest.Call("GET", "/clock", "Shows the time that the brokers go by.", c.ShowClock),
		rest.Call("POST", "/clock", "Moves or stops the time for sessions, transactions, retention, expiry and timestamps. "+
			"What became due has happened when the call answers. Clients' own timers don't move.", c.MoveClock),
	}
}

// advanceTimeout is how long an advance waits for what became due, if the call doesn't say so.
const advanceTimeout = 30 * time.Second

// ClockMove is the argument of MoveClock. Its parts are done in the order of its fields.
type ClockMove struct {
	Reset   bool           `json:"reset,omitempty" jsonschema:"sets the time of day to the machine's, and lets it run"`
	Freeze  bool           `json:"freeze,omitempty" jsonschema:"stops the time; only an advance moves it"`
	Advance *time.Duration `json:"advance,omitempty" jsonschema:"moves the time forward, through everything that is due on the way"`
	Resume  bool           `json:"resume,omitempty" jsonschema:"lets a stopped time run on from where it stands"`
	Timeout time.Duration  `json:"timeout,omitempty" jsonschema:"how long to wait for what became due; 30s by default"`
}

// ClockState is what the clock shows.
type ClockState struct {
	Now    time.Time     `json:"now" jsonschema:"the time of day that the brokers go by"`
	Ahead  time.Duration `json:"ahead" jsonschema:"how far it is ahead of the machine's"`
	Frozen bool          `json:"frozen"`
	// Due is nil unless the clock was advanced.
	Due *ClockDue `json:"due,omitempty" jsonschema:"what became due and has happened"`
}

// ClockDue is what an advance has brought about.
type ClockDue struct {
	Summary string `json:"summary" jsonschema:"the counts in words"`
	clock.Due
}

// ShowClock returns what the clock shows.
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

// MoveClock moves or stops the clock. An advance returns when everything that became due has happened.
func (c *Control) MoveClock(ctx context.Context, m ClockMove) (ClockState, error) {
	k, err := c.clock()
	switch {
	case err != nil:
		return ClockState{}, err
	case m.Advance == nil && !m.Freeze && !m.Resume && !m.Reset:
		return ClockState{}, &rest.Problem{Status: http.StatusBadRequest, Text: "say what to do with the clock",
			Allowed: []string{`{"advance":"45s"}`, `{"freeze":true}`, `{"resume":true}`, `{"reset":true}`}}
	case m.Freeze && m.Resume && m.Advance == nil:
		return ClockState{}, rest.Refuse(
			"freeze and resume contradict each other (allowed: one of them, or both around an advance)")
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
		due, err := k.Advance(ctx, *m.Advance)
		became = &ClockDue{due.String(), due}
		switch {
		case errors.Is(err, clock.ErrMove):
			return ClockState{}, rest.Refuse("%v", err)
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
