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
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
)

// States resets, snapshots and restores the data of a cluster's brokers while their clients stay connected.
type States interface {
	// Reset replaces all data. If the snapshot is unusable, nothing changes.
	Reset(ctx context.Context, r Replacement) error
	// Snapshot returns all data as one file. Its cluster links are live, so it must stay in this process.
	Snapshot(ctx context.Context) ([]byte, error)
	// DetachLinks pauses the cluster links of a snapshot that leaves or enters the process, and removes their credentials.
	DetachLinks(file []byte) ([]byte, error)
	// CheckSnapshot returns an error if a snapshot cannot be restored on these brokers.
	CheckSnapshot(file []byte) error
	// Memory returns what limits the size of a snapshot. It may be called while Snapshot runs.
	Memory() Memory
	// FormerGroups lists the groups that had members just before the last Reset.
	FormerGroups() []Group
	// StaleReaders lists the clients without a group that have continued at their old positions after a Reset.
	StaleReaders() []StaleReader
	// Closures lists the connections that the running brokers have closed since ClearClosures.
	Closures() []wire.Closure
	ClearClosures()
}

// Replacement is the argument of States.Reset. It describes the data that replaces the brokers' current data.
type Replacement struct {
	// Snapshot is the data to restore. nil means the data that the brokers started with.
	Snapshot                 []byte
	KeepClock, KeepLogLevels bool
	// Awaited specifies the groups that the caller will wait for.
	Awaited Comeback
	// Prepare, if not nil, runs before the brokers are stopped. At least one broker is running then.
	Prepare func()
	// Finish, if not nil, runs after the data is replaced and before clients are served again.
	Finish func(context.Context, EndedState) (Kept, error)
}

// StaleReader is a client whose first fetch after a reset was beyond the end that the reset had left.
type StaleReader struct {
	ClientID string
	storage.TopicPartition
	Position, EndOffset int64
	// Earlier is set if another reset has followed.
	Earlier bool
}

// Kept describes what clients need not notice of a reset.
type Kept struct {
	// Groups lists the groups whose members need not rejoin. Their positions are still valid.
	Groups []string
	// Topics lists further topics in which all positions are still valid.
	Topics []string
}

func (c *Control) resetRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("POST", "/reset",
			"Returns the brokers to their initial state, or to a snapshot. Clients stay connected.", c.Reset),
		rest.Call("GET", "/digest", "Returns values that change when the data changes.", c.digest),
	}
}

// The values of ResetRequest.Keep.
const (
	KeepClock     = "clock"
	KeepConsumers = "consumers"
	KeepData      = "data"
	KeepFaults    = "faults"
	KeepOffsets   = "offsets"
	KeepSchemas   = "schemas"
)

var keepable = []string{KeepClock, KeepConsumers, KeepData, KeepFaults, KeepOffsets, KeepSchemas}

// ResetRequest describes what a reset keeps, and which groups it waits for.
type ResetRequest struct {
	Keep []string `json:"keep,omitempty" jsonschema:"what to keep: any of clock, faults, schemas, consumers, offsets and data. With consumers, consumers that were already connected at the previous reset or snapshot keep their topics and needn't rejoin. With offsets, partitions that are empty after the reset continue at their old end offsets, for readers without a group. With data, only the clock, faults and request log are reset"`
	Comeback
	Snapshot string     `json:"snapshot,omitempty" jsonschema:"the snapshot to return to, instead of the initial state"`
	Topics   []NewTopic `json:"topics,omitempty" jsonschema:"topics to create before clients are served again; a topic that exists gets the missing partitions and configs"`
}

// ResetResult describes what a reset has removed.
type ResetResult struct {
	Topics  int           `json:"topics" jsonschema:"the number of topics before the reset, excluding internal ones"`
	Groups  int           `json:"groups" jsonschema:"the number of groups before the reset"`
	Millis  float64       `json:"millis" jsonschema:"the same as tookMillis"`
	Took    time.Duration `json:"took" jsonschema:"how long it took"`
	Awaited []Group       `json:"awaited,omitempty" jsonschema:"the groups that were waited for"`
	Kept    []string      `json:"kept,omitempty" jsonschema:"the groups that kept their members"`
	Digest  Digest        `json:"digest" jsonschema:"the data that the reset has left"`
}

// Reset returns the brokers to their initial state, or to a named snapshot: records, topics, groups, transactions,
// users, ACLs, quotas and dynamic configs are replaced. Faults, scenarios, warnings and incidents are removed, the
// clock returns to the system time, and the request log is cleared. Clients stay connected.
func (c *Control) Reset(ctx context.Context, r ResetRequest) (ResetResult, error) {
	if r.Snapshot == "" {
		return c.ResetTo(ctx, nil, r)
	}
	s, err := c.snapshot(r.Snapshot)
	if err != nil {
		return ResetResult{}, err
	}
	return c.ResetTo(ctx, s.file, r)
}

// ResetTo is like Reset, with the snapshot given as a file. nil means the initial state.
func (c *Control) ResetTo(ctx context.Context, snapshot []byte, r ResetRequest) (ResetResult, error) {
	for _, what := range r.Keep {
		if !slices.Contains(keepable, what) {
			p := rest.BadRequest("a reset can't keep %q", what)
			p.Allowed = keepable
			return ResetResult{}, p
		}
	}
	if err := r.check(); err != nil {
		return ResetResult{}, err
	}
	started := time.Now()
	if !r.keeps(KeepFaults) {
		c.cfg.Faults.Clear()
	}
	c.cfg.Faults.ClearRemoved()
	c.scenarios.Clear()
	c.warnings.Clear()
	c.cfg.Journal.Clear()
	c.Incidents().Clear()
	c.cfg.States.ClearClosures()
	reset := c.resetData
	if r.keeps(KeepData) {
		reset = c.resetWithoutData
	}
	result, err := reset(ctx, snapshot, &r)
	if err != nil {
		// Return without clearing the request log, which helps to diagnose the failure.
		return ResetResult{}, err
	}
	c.cfg.Journal.Clear()
	c.Incidents().ClearTraffic()
	c.warnings.ClearTraffic()
	result.Digest, _ = c.digest(ctx, rest.Nothing{})
	result.Took, result.Millis = since(started)
	return result, nil
}

func (r *ResetRequest) keeps(what string) bool { return slices.Contains(r.Keep, what) }

func (c *Control) resetData(ctx context.Context, snapshot []byte, r *ResetRequest) (result ResetResult, err error) {
	result = ResetResult{Topics: c.countTopics(), Groups: c.countGroups()}
	finish := func(ctx context.Context, ended EndedState) (kept Kept, err error) {
		err = c.declareTopics(ctx, r.Topics)
		if err == nil && r.keeps(KeepConsumers) {
			kept.Groups, err = c.keepConsumers(ctx, ended, r.Groups)
		}
		if err == nil && r.keeps(KeepOffsets) { // last, because the other steps create topics
			kept.Topics, err = c.keepOffsets(ctx, ended, r.Comeback)
		}
		result.Kept = kept.Groups
		return kept, err
	}
	replacement := Replacement{Snapshot: snapshot, KeepClock: r.keeps(KeepClock), Awaited: r.Comeback, Finish: finish}
	if r.keeps(KeepOffsets) {
		replacement.Prepare = c.openLogs
	}
	reset := func() error { return c.cfg.States.Reset(ctx, replacement) }
	result.Awaited, err = c.replaceAndAwait(ctx, r.Comeback, r.keeps(KeepConsumers), "the reset is done", func() error {
		if r.keeps(KeepSchemas) {
			return c.keepSchemas(ctx, reset)
		}
		return registry.KeepIDs(ctx, c.registries(), reset)
	})
	return result, err
}

// resetWithoutData performs a reset that keeps the data (KeepData). It brings back all brokers, resets the clock,
// creates the requested topics and waits for the named groups.
func (c *Control) resetWithoutData(ctx context.Context, _ []byte, r *ResetRequest) (result ResetResult, err error) {
	if err := c.recoverBrokers(ctx); err != nil {
		return result, err
	}
	if !r.keeps(KeepClock) {
		if _, err := c.MoveClock(ctx, ClockMove{Reset: true}); err != nil {
			return result, err
		}
	}
	if err := c.declareTopics(ctx, r.Topics); err != nil {
		return result, err
	}
	positions, stop := c.cfg.Journal.WatchPositions()
	defer stop()
	expected := map[string]int{}
	for _, id := range r.Groups {
		expected[id] = 1
	}
	result.Awaited, err = c.awaitMembers(ctx, expected, r.Timeout, positions, "the reset is done")
	return result, err
}

// keepSchemas calls the given reset function, and then restores the schemas in the registry with their previous IDs.
func (c *Control) keepSchemas(ctx context.Context, reset func() error) error {
	// First make all brokers reachable, because the schemas may be stored on one that is stopped, paused or cut off.
	if err := c.recoverBrokers(ctx); err != nil {
		return err
	}
	err := registry.Keep(ctx, c.registries(), reset)
	if registryErr := (*catalog.Error)(nil); errors.As(err, &registryErr) {
		return &rest.Problem{Status: http.StatusConflict, Text: "the schemas can't be kept: " + registryErr.Message}
	}
	return err
}

// registries returns the schema registries of the running brokers.
func (c *Control) registries() (all []*registry.Registry) {
	for _, b := range c.cfg.Brokers() {
		if r := b.Registry(); r != nil {
			all = append(all, r)
		}
	}
	return all
}

// recoverBrokers starts, resumes and reconnects all brokers.
func (c *Control) recoverBrokers(ctx context.Context) error {
	o := c.cfg.Operator
	if o == nil {
		return nil
	}
	var all errgroup.Group // start them concurrently: none is ready until a majority is running
	for _, s := range o.States() {
		if s.State != BrokerRunning {
			all.Go(func() error { return errors.Join(o.Resume(s.ID), o.Connect(s.ID), o.Start(ctx, s.ID)) })
		}
	}
	return all.Wait()
}

// countTopics counts the topics that a reset removes.
func (c *Control) countTopics() (n int) {
	b, err := c.latestBroker()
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

// countGroups counts the groups, except those of shards that are loading or being unloaded.
func (c *Control) countGroups() (n int) {
	for _, b := range c.cfg.Brokers() {
		groups := b.Groups().Runtime()
		for _, partition := range groups.Partitions() {
			_ = groups.Inspect(partition, func(s *groupcoord.Shard) { n += len(s.List(nil, nil)) })
		}
	}
	return n
}
