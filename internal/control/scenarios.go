package control

import (
	"context"
	"net/http"
	"time"

	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/scenarios"
)

func (c *Control) scenarioRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("POST", "/scenarios",
			"Starts a scenario, such as a redelivery, that subsequent requests trigger. Ends the previous one.",
			c.StartScenario),
		rest.Call("GET", "/scenarios", "Lists the scenarios since the last reset, and whether each took effect.",
			c.ListScenarios),
		rest.Call("DELETE", "/scenarios", "Ends the current scenario.", c.EndScenario),
	}
}

// StartScenario starts a scenario, and ends the previous one.
func (c *Control) StartScenario(_ context.Context, s scenarios.Scenario) (scenarios.State, error) {
	switch {
	case c.cfg.Operator == nil:
		return scenarios.State{}, &rest.Problem{Status: http.StatusConflict,
			Text: "a cluster that runs in several processes doesn't support scenarios. Use a standalone broker, or an " +
				"in-process cluster (POST /v1/clusters)"}
	case !c.intercepting.Load():
		return scenarios.State{}, &rest.Problem{Status: http.StatusConflict,
			Text: "scenarios need the control API. Start the broker with the flag control set to on"}
	}
	return c.scenarios.Start(s)
}

// ListScenarios lists the scenarios since the last reset, oldest first.
func (c *Control) ListScenarios(context.Context, rest.Nothing) ([]scenarios.State, error) {
	return c.scenarios.All(), nil
}

// EndScenario ends the current scenario, if there is one.
func (c *Control) EndScenario(context.Context, rest.Nothing) (rest.Nothing, error) {
	c.scenarios.End()
	return rest.Nothing{}, nil
}

// awaitOutsideScenario is await for a test's wait. It doesn't return while a scenario is in progress, and the timeout
// starts again when the scenario is over, so that a test needs no longer timeouts for it. With the timeout rest.AtOnce,
// it checks once, and inProgress describes the scenario that is in the way.
func (c *Control) awaitOutsideScenario(
	ctx context.Context,
	timeout time.Duration,
	holds func(ctx context.Context, w *waiter, brokers []Broker) (bool, error),
) (ok bool, inProgress string, err error) {
	deadline := time.Now().Add(timeoutOf(timeout))
	for {
		limited, cancel := context.WithDeadline(ctx, deadline)
		ok, err = c.await(limited, func(w *waiter, brokers []Broker) (bool, error) {
			// A scenario that ends during the evaluation may have changed the result, so check before and after it.
			if inProgress, _ = c.scenarios.InProgress(); inProgress != "" && timeout != rest.AtOnce {
				return false, nil
			}
			ok, err := holds(limited, w, brokers)
			if ok && inProgress == "" {
				inProgress, _ = c.scenarios.InProgress()
			}
			return ok && inProgress == "", err
		})
		cancel()
		if ok || err != nil || ctx.Err() != nil || timeout == rest.AtOnce {
			return ok, inProgress, err
		}
		current, settledAt := c.scenarios.InProgress()
		if current != "" {
			settledAt = time.Now()
		}
		extended := settledAt.Add(timeoutOf(timeout))
		if !extended.After(deadline) {
			return false, "", nil
		}
		deadline = extended
	}
}
