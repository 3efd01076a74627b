package control

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/control/rest"
)

// Operator starts, stops, pauses and disconnects the brokers of an in-process cluster. Its methods are idempotent.
type Operator interface {
	// States lists all brokers, ordered by ID.
	States() []BrokerState
	// Start returns when the broker is ready, or immediately if it has to wait for other brokers to be started.
	Start(ctx context.Context, id int) error
	Stop(id int) error
	Kill(id int) error
	Pause(id int) error
	Resume(id int) error
	CutOff(id int, from Side) error
	Connect(id int) error
}

// Side is the set of peers that a network partition separates a broker from.
type Side string

const (
	FromAll     Side = "all"
	FromClients Side = "clients"
	FromBrokers Side = "brokers"
)

// The states of a broker.
const (
	BrokerRunning = "running"
	BrokerStopped = "stopped"
	BrokerPaused  = "paused"
	BrokerCutOff  = "cutOff"
	// BrokerStarting is the state of a broker that isn't ready yet, usually because too few other brokers are running.
	BrokerStarting = "starting"
)

// BrokerState is a broker's run state, as reported by an Operator.
type BrokerState struct {
	ID      int
	Address string
	State   string
}

func (c *Control) brokerRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("GET", "/brokers", "Lists the cluster's brokers.", c.ListBrokers),
		rest.Call("POST", "/brokers/{id}/start", "Restarts a stopped broker with its data and at the same address.",
			c.startBroker),
		rest.Call("POST", "/brokers/{id}/stop", "Stops a broker as SIGTERM does: other brokers take over its partitions.",
			c.stopBroker),
		rest.Call("POST", "/brokers/{id}/kill", "Kills a broker as kill -9 does. Acknowledged data is kept.", c.killBroker),
		rest.Call("POST", "/brokers/{id}/pause", "Pauses a broker: it stops responding, and its connections stay open.",
			c.pauseBroker),
		rest.Call("POST", "/brokers/{id}/resume", "Resumes a paused broker, which then responds to the requests that "+
			"arrived meanwhile.", c.resumeBroker),
		rest.Call("POST", "/brokers/{id}/cutoff", "Closes a broker's connections and blocks new ones, as a network "+
			"partition does.",
			c.cutOffBroker),
		rest.Call("POST", "/brokers/{id}/connect", "Heals a broker's network partition.", c.connectBroker),
	}
}

// BrokerInfo is a broker of the cluster.
type BrokerInfo struct {
	ID        int32    `json:"id"`
	Addresses []string `json:"addresses" jsonschema:"where clients connect, as HOST:PORT"`
	State     string   `json:"state" jsonschema:"running, starting, stopped, paused or cutOff"`
}

// ListBrokers lists the cluster's brokers, ordered by ID.
func (c *Control) ListBrokers(context.Context, rest.Nothing) ([]BrokerInfo, error) {
	return c.listBrokers(), nil
}

func (c *Control) listBrokers() []BrokerInfo {
	all := []BrokerInfo{}
	for _, b := range c.cfg.Brokers() {
		all = append(all, BrokerInfo{ID: b.Node().NodeID(), Addresses: b.Addrs(), State: BrokerRunning})
	}
	if c.cfg.Operator != nil {
		for _, s := range c.cfg.Operator.States() {
			i := slices.IndexFunc(all, func(b BrokerInfo) bool { return b.ID == int32(s.ID) })
			if i < 0 {
				i, all = len(all), append(all, BrokerInfo{ID: int32(s.ID), Addresses: []string{s.Address}})
			}
			all[i].State = s.State
		}
	}
	slices.SortFunc(all, func(a, b BrokerInfo) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// BrokerRef identifies a broker.
type BrokerRef struct {
	ID int `json:"id" jsonschema:"the broker's node ID"`
}

// startBroker starts a broker that was stopped or killed.
func (c *Control) startBroker(ctx context.Context, r BrokerRef) (BrokerInfo, error) {
	return c.operate(r.ID, func(o Operator) error { return o.Start(ctx, r.ID) })
}

// stopBroker stops a broker as SIGTERM does.
func (c *Control) stopBroker(_ context.Context, r BrokerRef) (BrokerInfo, error) {
	return c.operate(r.ID, func(o Operator) error { return o.Stop(r.ID) })
}

// killBroker stops a broker as kill -9 does.
func (c *Control) killBroker(_ context.Context, r BrokerRef) (BrokerInfo, error) {
	return c.operate(r.ID, func(o Operator) error { return o.Kill(r.ID) })
}

// pauseBroker stops a broker as SIGSTOP does.
func (c *Control) pauseBroker(_ context.Context, r BrokerRef) (BrokerInfo, error) {
	return c.operate(r.ID, func(o Operator) error { return o.Pause(r.ID) })
}

// resumeBroker resumes a paused broker.
func (c *Control) resumeBroker(_ context.Context, r BrokerRef) (BrokerInfo, error) {
	return c.operate(r.ID, func(o Operator) error { return o.Resume(r.ID) })
}

// CutOffRequest identifies a broker and the peers to cut it off from.
type CutOffRequest struct {
	ID   int  `json:"id" jsonschema:"the broker's node ID"`
	From Side `json:"from,omitempty" jsonschema:"all (the default), clients or brokers"`
}

// cutOffBroker simulates a network partition around a broker until connectBroker is called.
func (c *Control) cutOffBroker(_ context.Context, r CutOffRequest) (BrokerInfo, error) {
	r.From = cmp.Or(r.From, FromAll)
	if sides := []Side{FromAll, FromClients, FromBrokers}; !slices.Contains(sides, r.From) {
		p := rest.BadRequest("invalid value %q for from: a broker can be cut off from all, clients or brokers", r.From)
		for _, s := range sides {
			p.Allowed = append(p.Allowed, string(s))
		}
		return BrokerInfo{}, p
	}
	return c.operate(r.ID, func(o Operator) error { return o.CutOff(r.ID, r.From) })
}

// connectBroker undoes cutOffBroker.
func (c *Control) connectBroker(_ context.Context, r BrokerRef) (BrokerInfo, error) {
	return c.operate(r.ID, func(o Operator) error { return o.Connect(r.ID) })
}

// operate applies an action to a broker, and returns the broker's new state.
func (c *Control) operate(id int, do func(Operator) error) (BrokerInfo, error) {
	if c.cfg.Operator == nil {
		return BrokerInfo{}, &rest.Problem{Status: http.StatusConflict,
			Text: "can't control the broker, because its cluster runs in several processes. Send a signal to the broker's process, or use a cluster created by " +
				"POST /v1/clusters"}
	}
	find := func() (BrokerInfo, error) {
		all, ids := c.listBrokers(), []string{}
		for _, b := range all {
			if b.ID == int32(id) {
				return b, nil
			}
			ids = append(ids, strconv.Itoa(int(b.ID)))
		}
		return BrokerInfo{}, rest.NotFound("broker "+strconv.Itoa(id), ids)
	}
	if _, err := find(); err != nil {
		return BrokerInfo{}, err
	}
	if err := do(c.cfg.Operator); err != nil {
		return BrokerInfo{}, err
	}
	return find()
}
