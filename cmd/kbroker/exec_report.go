package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cmd/kbroker/child"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/scenarios"
	"github.com/kbroker/kbroker/internal/control/warnings"
)

// runOutcome is what the brokers of a run have observed.
type runOutcome struct {
	// used is set if anything has used a broker.
	used     bool
	warnings int
	// scenarioTookEffect and scenarioSummary describe the scenario of the run, if it has one.
	scenarioTookEffect bool
	scenarioSummary    string
}

// reportBroker ends a broker's scenario, and prints its warnings, or its whole state if the command has failed.
func (p program) reportBroker(ctx context.Context, c *control.Control, o execOptions, exit child.Exit) runOutcome {
	// None of these calls can fail. Ending the scenario may add warnings.
	_, _ = c.EndScenario(ctx, rest.Nothing{})
	found, _ := c.ListWarnings(ctx, rest.Nothing{})
	states, _ := c.ListScenarios(ctx, rest.Nothing{})

	if exit.Code != 0 {
		report, _ := c.Report(ctx, rest.Nothing{}) // it includes the warnings
		p.notef("the command exited with code %d. The broker's state:", exit.Code)
		fmt.Fprint(p.errOut, report.Text)
	} else {
		for _, w := range found.Warnings {
			p.notef("%s", describeWarning(w))
		}
	}

	outcome := runOutcome{warnings: len(found.Warnings)}
	outcome.scenarioSummary, outcome.scenarioTookEffect = scenarioResult(o.scenario.Name, states)
	return outcome
}

func describeWarning(w warnings.Warning) string {
	return fmt.Sprintf("warning: %s: %s. %s.", w.Kind, w.Message, w.Advice)
}

// scenarioResult describes what the scenario of a run did.
func scenarioResult(name string, states []scenarios.State) (summary string, tookEffect bool) {
	i := slices.IndexFunc(states, func(s scenarios.State) bool { return strings.EqualFold(s.Name, name) })
	switch {
	case i < 0:
		return fmt.Sprintf("scenario %s was ended by a reset. For tests that use a kbroker package, set %s=%s instead",
			name, scenarioVariable, name), false
	case states[i].TookEffect:
		return fmt.Sprintf("scenario %s took effect: %s", name, states[i].Summary), true
	}
	return fmt.Sprintf("scenario %s had no effect: %s", name, states[i].Summary), false
}

// summarize prints the last lines of a run that has a scenario, or was meant to have one.
func (p program) summarize(o execOptions, outcome runOutcome) {
	if o.scenario.Name == "" {
		if name := o.scenarioOfPackages(); name != "" && !outcome.scenarioTookEffect {
			p.notef("%s had no effect. It applies only to tests that use a kbroker package. For others, pass "+
				"--scenario %s",
				scenarioVariable, name)
		}
		return
	}

	effective := 0
	if outcome.scenarioTookEffect {
		effective = 1
	}
	p.notef("%s", outcome.scenarioSummary)
	if outcome.warnings > 0 {
		p.notef("%d of 1 scenarios took effect, %s", effective, text.Counted(outcome.warnings, "warning"))
	} else {
		p.notef("%d of 1 scenarios took effect. Only your assertions check the result.", effective)
	}
}

// verdict returns the result of a run: that of its command, unless --fail-on-warnings distrusts a success.
func (o execOptions) verdict(exit child.Exit, outcome runOutcome) error {
	switch {
	case exit.Interrupted:
		return errInterrupted
	case exit.Code != 0:
		return exitCode(exit.Code)
	case !o.failOnWarnings:
		return nil
	}

	hasScenario := o.scenario.Name != "" || o.scenarioOfPackages() != ""
	var reason string
	switch {
	case !outcome.used:
		reason = "nothing used the broker"
	case outcome.warnings > 0:
		reason = "of " + text.Counted(outcome.warnings, "warning")
	case hasScenario && !outcome.scenarioTookEffect:
		reason = "the scenario had no effect"
	default:
		return nil
	}
	return fmt.Errorf("failing because %s (--fail-on-warnings)", reason)
}
