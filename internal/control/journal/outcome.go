package journal

import (
	"time"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
)

// The values of Request.Unanswered.
const (
	notWanted    = "notWanted"
	closed       = "closed"
	disconnected = "disconnected"
	withheld     = "withheld"
	waiting      = "waiting"
)

// outcome is what the client has got so far. A request is logged when its response is ready, so the outcome of a
// response that is held back changes later.
type outcome struct {
	// unanswered is why there is no response, or "".
	unanswered string
	// took is the time until the response was sent or the request ended without one, or else until now.
	took time.Duration
}

func (e *entry) outcome() outcome {
	switch e.end {
	case wire.NoReplyExpected:
		return outcome{notWanted, e.took}
	case wire.Closed:
		return outcome{closed, e.took}
	case wire.Disconnected:
		return outcome{disconnected, e.took}
	case wire.Replied:
	}
	if e.delivery == nil {
		return outcome{"", e.took}
	}

	state, at := e.delivery.State()
	if at.IsZero() {
		at = time.Now()
	}
	o := outcome{took: at.Sub(e.time)}
	// The journal gets a delayed response a moment before the server holds it.
	isHeld := state == wire.Held || (state == wire.Queued && e.effects&wire.Delayed != 0)
	switch {
	case e.effects&wire.Withheld != 0:
		o.unanswered = withheld
	case state == wire.Unsent:
		o.unanswered = disconnected
	case isHeld:
		o.unanswered = waiting
	}
	return o
}

// sentResponse returns the response, or nil if the client hasn't got it or it wasn't kept.
func (e *entry) sentResponse(o outcome) message.Message {
	if o.unanswered != "" {
		return nil
	}
	return e.decodeResponse()
}

var effectNames = []struct {
	effect wire.Effects
	name   string
}{
	{wire.Delayed, "delay"}, {wire.Throttled, "throttle"}, {wire.Withheld, "noAnswer"}, {wire.ConnectionClosed, "close"},
	{wire.Changed, "change"},
}

// injectedEffects names the effects, like the fields of a fault.
func (e *entry) injectedEffects() (names []string) {
	for _, known := range effectNames {
		if e.effects&known.effect != 0 {
			names = append(names, known.name)
		}
	}
	return names
}
