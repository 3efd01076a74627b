package control

import (
	"context"

	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/traffic"
	"github.com/kbroker/kbroker/internal/control/warnings"
)

func (c *Control) warningRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("GET", "/warnings", "Lists probable mistakes of the clients since the last reset, and what to change.",
			c.ListWarnings),
	}
}

// ListWarnings lists the warnings since the last reset, oldest first.
func (c *Control) ListWarnings(context.Context, rest.Nothing) (warnings.List, error) {
	return c.warnings.All(), nil
}

// explainLag is called when a wait has timed out. It returns a hint for the error message if a group is behind because
// its commits are off by one, and "" otherwise.
func (c *Control) explainLag(conditions []Condition, groups []Group) string {
	for _, m := range conditions {
		for _, g := range groups {
			if m.Lag == nil || m.Group != g.ID {
				continue
			}
			lagging := traffic.Offsets{}
			for _, p := range g.Partitions {
				if p.Lag > 0 && m.covers(p) {
					lagging[traffic.Partition{Topic: p.Topic, Index: p.Partition}] = p.Committed
				}
			}
			if w := c.warnings.CheckCommits(g.ID, lagging); w != nil {
				return "; " + w.Message + ". " + w.Advice
			}
		}
	}
	return ""
}
