package control

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/txncoord"
)

func (c *Control) leaderRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("POST", "/leader", "Moves the leader of a partition, or of all partitions of a topic.", c.MoveLeader),
		rest.Call("POST", "/coordinator", "Moves the coordinator of a group or transactional ID.", c.MoveCoordinator),
	}
}

// takeoverTimeout is how long another broker may take to become the leader.
const takeoverTimeout = 10 * time.Second

// LeaderMove specifies the new leader of a partition.
type LeaderMove struct {
	Topic     string `json:"topic"`
	Partition *int32 `json:"partition,omitempty" jsonschema:"by default all partitions"`
	Broker    *int32 `json:"broker,omitempty" jsonschema:"by default another in-sync replica"`
}

// Moved holds a partition's previous and current leader.
type Moved struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    int32  `json:"before"`
	After     int32  `json:"after"`
}

// MoveLeader moves leadership to another broker. It returns when that broker serves clients.
func (c *Control) MoveLeader(ctx context.Context, m LeaderMove) ([]Moved, error) {
	_, img, err := c.view()
	if err != nil {
		return nil, err
	}
	t, err := topicNamed(img, m.Topic)
	if err != nil {
		return nil, err
	}
	if err := checkPartition(t, m.Partition); err != nil {
		return nil, err
	}
	var moves []Moved
	if err := c.retryTransient(ctx, func(brokers []Broker) (err error) {
		img = withLatestMetadata(brokers).Node().Image()
		moves, err = c.plan(img, m)
		return err
	}); err != nil {
		return nil, err
	}
	return moves, c.move(ctx, img, moves)
}

// plan chooses the new leaders. It returns a transient error if the metadata doesn't yet reflect that a broker has
// stopped or restarted.
func (c *Control) plan(img *metadata.Image, m LeaderMove) ([]Moved, error) {
	t, err := topicNamed(img, m.Topic)
	if err != nil {
		return nil, err
	}
	runs := map[int32]bool{}
	if c.cfg.Operator != nil {
		for _, s := range c.cfg.Operator.States() {
			runs[int32(s.ID)] = s.State == BrokerRunning
		}
	}
	ended := func(id int32) bool { running, known := runs[id]; return known && !running }
	moves := []Moved{}
	for i, p := range t.Partitions {
		if m.Partition != nil && *m.Partition != int32(i) {
			continue
		}
		ready := *p
		ready.ISR = slices.DeleteFunc(slices.Clone(p.ISR), ended)
		after, err := nextLeader(t.Name, int32(i), &ready, m.Broker)
		catchesUp := slices.ContainsFunc(p.Replicas, func(id int32) bool {
			return runs[id] && !slices.Contains(p.ISR, id) && (m.Broker == nil || *m.Broker == id)
		})
		if problem := (*rest.Problem)(nil); errors.As(err, &problem) && catchesUp {
			return nil, leaderChanging{problem}
		} else if err != nil {
			return nil, err
		}
		moves = append(moves, Moved{t.Name, int32(i), p.Leader, after})
	}
	return moves, nil
}

// nextLeader returns the requested broker, or the next in-sync replica if no broker was requested.
func nextLeader(topic string, partition int32, p *metadata.PartitionInfo, wanted *int32) (int32, error) {
	var inSync []string
	after := int32(-1)
	for _, id := range slices.Sorted(slices.Values(p.ISR)) {
		inSync = append(inSync, strconv.Itoa(int(id)))
		// Choose the next higher broker ID in the ISR, wrapping around, so that repeated calls rotate leadership.
		firstAboveLeader := after < p.Leader && id > p.Leader
		if id != p.Leader && (after < 0 || firstAboveLeader) {
			after = id
		}
	}

	what := fmt.Sprintf("partition %d of topic %s", partition, topic)
	switch {
	case wanted == nil && after < 0:
		return 0, &rest.Problem{Status: http.StatusConflict, Allowed: inSync,
			Text: what + " has no other in-sync replica"}
	case wanted == nil:
		return after, nil
	case !slices.Contains(p.ISR, *wanted):
		return 0, &rest.Problem{Status: http.StatusConflict, Allowed: inSync,
			Text: fmt.Sprintf("broker %d has no in-sync replica of %s", *wanted, what)}
	}
	return *wanted, nil
}

// move makes the chosen brokers the preferred leaders of their partitions, triggers an election, and waits until they
// are the leaders.
func (c *Control) move(ctx context.Context, img *metadata.Image, moves []Moved) error {
	b, err := c.latestBroker()
	if err != nil {
		return err
	}
	order, election := metadata.AlterReassignments{}, metadata.ElectLeaders{Type: metadata.PreferredElection}
	for _, m := range moves {
		replicas := []int32{m.After}
		for _, id := range img.Partition(m.Topic, m.Partition).Replicas {
			if id != m.After {
				replicas = append(replicas, id)
			}
		}
		order.Topics = append(order.Topics, metadata.TopicReassignment{Topic: m.Topic,
			Partitions: []metadata.Reassignment{{Partition: m.Partition, Replicas: replicas}}})
		election.Topics = append(election.Topics, metadata.PartitionsOf{Topic: m.Topic, Partitions: []int32{m.Partition}})
	}
	for _, op := range []metadata.Operation{order, election} {
		if _, err := b.Node().Do(ctx, op); err != nil {
			return problemFor("the leader can't be moved", err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	moved, err := c.await(ctx, func(_ *waiter, brokers []Broker) (bool, error) {
		return !slices.ContainsFunc(moves, func(m Moved) bool { return !leads(brokers, m) }), nil
	})
	if err == nil && !moved {
		return &rest.Problem{Status: http.StatusGatewayTimeout, Text: "timed out waiting for the new leader to take over"}
	}
	return err
}

func leads(brokers []Broker, m Moved) bool {
	if len(brokers) == 0 {
		return false
	}
	i := slices.IndexFunc(brokers, func(b Broker) bool { return b.Node().NodeID() == m.After })
	if i < 0 { // the new leader runs in another process
		p := withLatestMetadata(brokers).Node().Image().Partition(m.Topic, m.Partition)
		return p != nil && p.Leader == m.After
	}
	p, err := brokers[i].Node().Partition(m.Topic, m.Partition)
	return err == nil && p.Serving() == nil
}

// CoordinatorMove specifies the new coordinator of a group or transactional ID.
type CoordinatorMove struct {
	Group           string `json:"group,omitempty"`
	TransactionalID string `json:"transactionalId,omitempty"`
	Broker          *int32 `json:"broker,omitempty" jsonschema:"by default another in-sync replica"`
}

// MoveCoordinator makes another broker the coordinator of a group or transactional ID. This also moves all other groups
// or transactional IDs in the same partition of the internal topic. It returns when the new coordinator serves
// requests.
func (c *Control) MoveCoordinator(ctx context.Context, m CoordinatorMove) (Moved, error) {
	if (m.Group == "") == (m.TransactionalID == "") {
		return Moved{}, rest.BadRequest("specify either group or transactionalId")
	}
	if m.Group != "" {
		// Create the coordinator's topic if necessary, because the group need not exist yet.
		if err := c.ensureCoordinator(ctx, m.Group); err != nil {
			return Moved{}, err
		}
	}
	_, img, err := c.view()
	if err != nil {
		return Moved{}, err
	}
	id, topic := m.Group, groupcoord.OffsetsTopic
	if id == "" {
		id, topic = m.TransactionalID, txncoord.StateTopic
	}
	t := img.Topic(topic)
	if t == nil {
		return Moved{}, rest.NotFound("coordinator for "+id+" yet", nil)
	}
	partition := coord.PartitionFor(id, int32(len(t.Partitions)))
	moves, err := c.MoveLeader(ctx, LeaderMove{Topic: topic, Partition: &partition, Broker: m.Broker})
	if err != nil {
		return Moved{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	ready, err := c.await(ctx, func(_ *waiter, brokers []Broker) (bool, error) {
		return slices.ContainsFunc(brokers, func(b Broker) bool {
			if b.Node().NodeID() != moves[0].After {
				return false
			}
			if topic == groupcoord.OffsetsTopic {
				return b.Groups().Runtime().Inspect(partition, func(*groupcoord.Shard) {}) == nil
			}
			return b.Transactions().Runtime().Inspect(partition, func(*txncoord.Shard) {}) == nil
		}), nil
	})
	if err == nil && !ready {
		err = &rest.Problem{Status: http.StatusGatewayTimeout, Text: "timed out waiting for the new coordinator to load its partition"}
	}
	return moves[0], err
}

// ensureCoordinator creates __consumer_offsets if necessary, and waits until a group has a coordinator.
func (c *Control) ensureCoordinator(ctx context.Context, group string) error {
	if _, err := c.latestBroker(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	reason := ""
	ready, _ := c.await(ctx, func(_ *waiter, brokers []Broker) (bool, error) {
		if len(brokers) == 0 {
			return false, nil
		}
		// Retry after a controller change or a reset.
		if err := withLatestMetadata(brokers).MakeOffsetsTopic(ctx); err != nil {
			reason = ": " + err.Error()
			return false, nil
		}
		return slices.ContainsFunc(brokers, func(b Broker) bool {
			return b.Groups().Runtime().Inspect(b.Groups().PartitionFor(group), func(*groupcoord.Shard) {}) == nil
		}), nil
	})
	if !ready {
		return &rest.Problem{Status: http.StatusGatewayTimeout, Text: "group " + group + " has no coordinator" + reason}
	}
	return nil
}
