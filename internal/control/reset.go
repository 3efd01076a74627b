package control

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// States replaces what the brokers of a cluster hold, while their clients stay connected.
type States interface {
	// Reset brings the brokers back to how they started. The clock is set back as well, unless it is to be kept.
	Reset(ctx context.Context, keepClock bool) error
	// Snapshot returns everything that the brokers hold as one file.
	Snapshot(ctx context.Context) ([]byte, error)
	// CheckSnapshot says why the brokers can't hold what a snapshot has; nil if they can.
	CheckSnapshot(file []byte) error
	// Restore makes the brokers hold what a snapshot has. After an error nothing has changed.
	Restore(ctx context.Context, file []byte) error
	// FormerGroups lists the groups that had members at the last Reset or Restore.
	FormerGroups() []Group
}

func (c *Control) resetRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("POST", "/reset",
			"Brings the brokers back to how they started. Clients stay connected and go on.", c.Reset),
	}
}

// What a reset can keep.
const (
	KeepClock   = "clock"
	KeepFaults  = "faults"
	KeepSchemas = "schemas"
)

var keepable = []string{KeepClock, KeepFaults, KeepSchemas}

// ResetRequest says what a reset leaves as it is, and whom it waits for.
type ResetRequest struct {
	Keep []string `json:"keep,omitempty" jsonschema:"what stays as it is: clock, faults, schemas"`
	Comeback
}

// ResetResult says what a reset has removed.
type ResetResult struct {
	Topics  int           `json:"topics" jsonschema:"how many topics there were, without internal ones"`
	Groups  int           `json:"groups" jsonschema:"how many groups there were"`
	Millis  float64       `json:"millis" jsonschema:"the same as tookMillis"`
	Took    time.Duration `json:"took" jsonschema:"how long it took"`
	Awaited []Group       `json:"awaited,omitempty" jsonschema:"the groups that were waited for"`
}

// Reset brings the brokers back to how they started: records, topics, groups, transactions, users, rights, quotas and
// settings are gone, and the topics given at the start are there again. Faults end, the clock shows the machine's time
// again, and the journal of requests begins anew. Clients stay connected, and go on.
func (c *Control) Reset(ctx context.Context, r ResetRequest) (ResetResult, error) {
	for _, what := range r.Keep {
		if !slices.Contains(keepable, what) {
			p := rest.Refuse("a reset can't keep %q", what)
			p.Allowed = keepable
			return ResetResult{}, p
		}
	}
	if err := r.check(); err != nil {
		return ResetResult{}, err
	}
	began := time.Now()
	result := ResetResult{Topics: c.countTopics(), Groups: c.countGroups()}
	if !slices.Contains(r.Keep, KeepFaults) {
		c.cfg.Faults.Clear()
	}
	c.cfg.Faults.ForgetRemoved()
	c.cfg.Journal.Clear()
	var err error
	if result.Awaited, err = c.replaceAndAwait(ctx, r.Comeback, "the reset is done", func() error {
		reset := func() error { return c.cfg.States.Reset(ctx, slices.Contains(r.Keep, KeepClock)) }
		if slices.Contains(r.Keep, KeepSchemas) {
			return c.keepSchemas(ctx, reset)
		}
		return reset()
	}); err != nil {
		return ResetResult{}, err // the journal shows what the members have tried
	}
	c.cfg.Journal.Clear()
	result.Took, result.Millis = since(began)
	return result, nil
}

// keepSchemas calls reset, and gives the registry back what it had, with the same ids.
func (c *Control) keepSchemas(ctx context.Context, reset func() error) error {
	if err := c.bringUp(ctx); err != nil { // the schemas may be on a broker that can't be asked
		return err
	}
	var registries []*registry.Registry
	for _, b := range c.cfg.Brokers() {
		if r := b.Registry(); r != nil {
			registries = append(registries, r)
		}
	}
	err := registry.Keep(ctx, registries, reset)
	if refused := (*catalog.Error)(nil); errors.As(err, &refused) {
		return &rest.Problem{Status: http.StatusConflict, Text: "the schemas can't be kept: " + refused.Message}
	}
	return err
}

// bringUp makes all brokers run that were stopped, paused or cut off.
func (c *Control) bringUp(ctx context.Context) error {
	o := c.cfg.Operator
	if o == nil {
		return nil
	}
	var all errgroup.Group // each is ready only once a majority runs
	for _, s := range o.States() {
		if s.State != BrokerRuns {
			all.Go(func() error { return errors.Join(o.Resume(s.ID), o.Connect(s.ID), o.Start(ctx, s.ID)) })
		}
	}
	return all.Wait()
}

// countTopics counts the topics that a reset removes.
func (c *Control) countTopics() (n int) {
	b, err := c.newest()
	if err != nil {
		return 0
	}
	for _, name := range b.Node().Image().TopicNames() {
		if !metadata.IsInternalTopic(name) {
			n++
		}
	}
	return n
}

// countGroups counts the groups, but for those of shards that are loading or being unloaded.
func (c *Control) countGroups() (n int) {
	for _, b := range c.cfg.Brokers() {
		groups := b.Groups().Runtime()
		for _, partition := range groups.Partitions() {
			_ = groups.Look(partition, func(s *groupcoord.Shard) { n += len(s.List(nil, nil)) })
		}
	}
	return n
}
