package control

import (
	"context"

	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/control/rest"
)

func (c *Control) faultRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("POST", "/faults", "Adds a fault that applies to subsequent requests.", c.Fail),
		rest.Call("GET", "/faults", "Lists the faults in the order in which they are matched.", c.listFaults),
		rest.Call("GET", "/faults/{id}", "Returns a fault and the last requests that it has hit.", c.getFault),
		rest.Call("DELETE", "/faults/{id}",
			"Removes a fault. Delayed responses are sent, and connections with a withheld response are closed.", c.removeFault),
		rest.Call("DELETE", "/faults", "Removes all faults.", c.removeFaults),
	}
}

// FaultID identifies a fault.
type FaultID struct {
	ID int `json:"id" jsonschema:"as returned by POST /v1/faults"`
}

// Removed is the number of items that a call has removed.
type Removed struct {
	Removed int `json:"removed"`
}

// Faults returns the active faults.
func (c *Control) Faults() *faults.List { return c.cfg.Faults }

// Fail adds a fault that applies to subsequent requests.
func (c *Control) Fail(_ context.Context, r faults.Rule) (faults.Fault, error) {
	return c.cfg.Faults.Add(r)
}

// listFaults lists the faults in the order of their evaluation.
func (c *Control) listFaults(context.Context, rest.Nothing) ([]faults.Fault, error) {
	return c.cfg.Faults.All(), nil
}

// getFault returns a fault.
func (c *Control) getFault(_ context.Context, of FaultID) (faults.Fault, error) {
	return c.cfg.Faults.Get(of.ID)
}

// removeFault removes a fault, if it exists.
func (c *Control) removeFault(_ context.Context, of FaultID) (rest.Nothing, error) {
	c.cfg.Faults.Remove(of.ID)
	return rest.Nothing{}, nil
}

// removeFaults removes all faults.
func (c *Control) removeFaults(context.Context, rest.Nothing) (Removed, error) {
	return Removed{c.cfg.Faults.Clear()}, nil
}
