package control

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/scenarios"
	"github.com/kbroker/kbroker/internal/control/warnings"
)

func (c *Control) scenarioRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("POST", "/scenarios",
			"Starts a scenario, such as a redelivery, that subsequent requests trigger. Ends the previous one.",
			c.StartScenario),
		rest.Call("GET", "/scenarios", "Lists the scenarios since the last reset, and whether each took effect.",
			c.ListScenarios),
		rest.Call("POST", "/scenarios/finish",
			"Lets the current scenario run to its end after a test's body, and returns it with the test's warnings.",
			c.FinishScenario),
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

// finishTimeout is how long FinishScenario waits. Each step of a scenario has a shorter limit of its own.
const finishTimeout = 2 * time.Minute

// TestOutcome is what the broker has learned from a test.
type TestOutcome struct {
	Scenario *scenarios.State   `json:"scenario,omitempty" jsonschema:"absent if there was no current scenario"`
	Warnings []warnings.Warning `json:"warnings" jsonschema:"the warnings since the last reset that this call hasn't returned before"`
}

// FinishScenario waits until the current scenario, if there is one, is no longer in progress, and ends it.
func (c *Control) FinishScenario(ctx context.Context, _ rest.Nothing) (TestOutcome, error) {
	defer c.scenarios.Enter(scenarios.Finishing)()
	limited, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	_, err := c.await(limited, func(*waiter, []Broker) (bool, error) {
		inProgress, _ := c.scenarios.InProgress()
		return inProgress == "", nil
	})
	// If the caller has given up, the current scenario may be that of its next test.
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return TestOutcome{}, err
	}
	ended := c.scenarios.End()
	return TestOutcome{Scenario: ended, Warnings: c.warnings.TakeNew()}, nil
}

// awaitOutsideScenario is await for a test's wait. It doesn't return while a scenario is in progress, and the timeout
// starts again when the scenario is over, so that a test needs no longer timeouts for it. With the timeout rest.AtOnce,
// it checks once, and inProgress describes the scenario that is in the way.
func (c *Control) awaitOutsideScenario(
	ctx context.Context,
	timeout time.Duration,
	holds func(ctx context.Context, w *waiter, brokers []Broker) (bool, error),
) (ok bool, inProgress string, err error) {
	if timeout != rest.AtOnce {
		defer c.scenarios.Enter(scenarios.Waiting)()
	}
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
