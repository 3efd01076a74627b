package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/control/journal"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/storage"
)

const (
	// positionTimeout limits the wait for members that have rejoined but neither fetch nor list offsets, for example
	// because they have paused their partitions.
	positionTimeout = 2 * time.Second
	// shareStartInterval is how often a wait checks whether a share group has its start offsets, which causes no event.
	shareStartInterval = 5 * time.Millisecond
	// shareRejoinTimeout limits the wait for the members of share groups to rejoin, if the caller didn't ask to wait for
	// those groups. It is longer than the default heartbeat interval of share groups.
	shareRejoinTimeout = 7 * time.Second
)

// Comeback specifies the groups whose members must rejoin before a reset or restore returns.
type Comeback struct {
	Await   bool          `json:"await,omitempty" jsonschema:"wait until every group that had members is stable again with the same number of members"`
	Groups  []string      `json:"groups,omitempty" jsonschema:"wait only for these groups; each must have at least one member, even if it had none before"`
	Timeout time.Duration `json:"timeout,omitempty" jsonschema:"how long to wait; 10s by default"`
}

// Includes reports whether the reset waits for the given group, assuming that the group had members before the reset.
func (b Comeback) Includes(group string) bool {
	if len(b.Groups) == 0 {
		return b.Await
	}
	return slices.Contains(b.Groups, group)
}

func (b Comeback) check() error {
	if len(b.Groups) > maxConditions || slices.Contains(b.Groups, "") {
		return rest.BadRequest("invalid groups field: list at most %d group IDs, and no empty ones", maxConditions)
	}
	return nil
}

// BrokerDisconnected is called before a broker closes its connections. The next reset then expects all group members to
// rejoin, including those that aren't connected, because their clients may still be running.
func (c *Control) BrokerDisconnected() {
	c.disconnected.Store(true)
	if notify := c.onDisconnected.Load(); notify != nil {
		(*notify).BrokerDisconnected()
	}
}

// consumerAPIs are the requests that show a running consumer. Its client ID is often that of a producer too.
var consumerAPIs = []kmsg.Key{kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.OffsetCommit,
	kmsg.OffsetFetch, kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat, kmsg.StreamsGroupHeartbeat}

// closesConnection is called before a fault closes the connection of a request.
func (c *Control) closesConnection(api kmsg.Key, clientID string) {
	if notify := c.onDisconnected.Load(); notify != nil && slices.Contains(consumerAPIs, api) {
		(*notify).ConsumerDisconnected(clientID)
	}
}

// Disconnections is told before running clients lose connections through a test's action.
type Disconnections interface {
	BrokerDisconnected()
	ConsumerDisconnected(clientID string)
}

// OnDisconnected sets the receiver of these events. It replaces any previous one.
func (c *Control) OnDisconnected(notify Disconnections) { c.onDisconnected.Store(&notify) }

// expectedMembers returns how many members are expected to rejoin each group after a reset. The first map has the
// groups that b selects, and the second has all other share groups. Members whose clients are no longer connected are
// assumed to have been killed, and aren't counted.
func (c *Control) expectedMembers(b Comeback) (awaited, share map[string]int) {
	connected := c.cfg.Journal.ClientIDs()
	if c.disconnected.Swap(false) {
		connected = nil
	}
	awaited, share = map[string]int{}, map[string]int{}
	for _, g := range c.cfg.States.FormerGroups() {
		for _, m := range g.Members {
			switch {
			case connected != nil && !connected[m.ClientID]:
			case b.Includes(g.ID):
				awaited[g.ID]++
			case g.Type == modern.Share && len(m.Partitions) > 0:
				share[g.ID]++
			}
		}
	}
	for _, id := range b.Groups {
		awaited[id] = max(awaited[id], 1)
	}
	return awaited, share
}

// replaceAndAwait calls replace, which resets or restores the brokers, and then waits for the members of the groups
// that b selects to rejoin. If shareGroups is set, it also gives all share groups time to rejoin, because a share group
// starts at the end of a partition and would miss records produced before it rejoins. The parameter done is the text
// that a timeout error starts with, such as "the reset is done".
func (c *Control) replaceAndAwait(ctx context.Context, b Comeback, shareGroups bool, done string,
	replace func() error) ([]Group, error) {
	var positions *journal.Positions
	if b.Await || len(b.Groups) > 0 {
		var stop func()
		positions, stop = c.cfg.Journal.WatchPositions()
		defer stop()
	}
	if err := replace(); err != nil {
		return nil, err
	}
	// Wake the waiting calls, so that they check their conditions against the new data.
	c.BrokersChanged()
	awaited, share := c.expectedMembers(b)
	if shareGroups {
		// A timeout is not an error here, because the members of these groups may never rejoin.
		_, _ = c.awaitMembers(ctx, share, shareRejoinTimeout, nil, done)
	}
	return c.awaitMembers(ctx, awaited, b.Timeout, positions, done)
}

// awaitMembers waits until the groups have the expected numbers of members and those members know their positions in
// their partitions. A member that starts at the end of a topic would otherwise miss the next record. positions may be
// nil.
func (c *Control) awaitMembers(ctx context.Context, expected map[string]int, timeout time.Duration,
	positions *journal.Positions, done string) ([]Group, error) {
	if len(expected) == 0 {
		return nil, nil
	}
	ids := slices.Sorted(maps.Keys(expected))
	limited, cancel := context.WithTimeout(ctx, timeoutOf(timeout))
	defer cancel()
	var now Reached
	changing := map[string]time.Time{} // when each group was last seen with members missing
	back, _ := c.await(limited, func(_ *waiter, brokers []Broker) (bool, error) {
		now = Reached{}
		for _, id := range ids {
			at := time.Now()
			g, _, _ := describeGroup(brokers, id)
			if g.State != stable || len(g.Members) < expected[id] {
				changing[id] = at
				now.addUnmet("group %s is %s and has %d of %s", id, g.State, len(g.Members), text.Counted(expected[id], "member"))
			}
			now.Groups = append(now.Groups, g)
		}
		return len(now.Missing) == 0, nil
	})
	if !back {
		return nil, timeoutProblem(ctx, timeout, fmt.Sprintf("%s, but %s", done, strings.Join(now.Missing, "; ")), now)
	}
	limited, cancel = context.WithTimeout(limited, positionTimeout)
	defer cancel()
	_, _ = c.await(limited, func(w *waiter, brokers []Broker) (bool, error) {
		w.subscribe("clients", func() func() { return c.cfg.Journal.Watch(w.woken) })
		if len(brokers) == 0 {
			return false, nil
		}
		for i, id := range ids {
			now.Groups[i] = viewGroup(ctx, brokers, id)
		}
		return havePositions(w, brokers, now.Groups, changing, positions), nil
	})
	return now.Groups, nil
}

// havePositions reports whether the groups' members know where to start in their partitions. joined holds the time at
// which each group became complete. positions is nil if no broker records requests.
func havePositions(w *waiter, brokers []Broker, groups []Group, joined map[string]time.Time,
	positions *journal.Positions) bool {
	img := withLatestMetadata(brokers).Node().Image()
	var consumers []Group
	for _, g := range groups {
		if g.Type != modern.Share {
			consumers = append(consumers, g)
		} else if !hasShareStarts(brokers, img, &g) {
			time.AfterFunc(shareStartInterval, func() { wake.Signal(w.woken) })
			return false
		}
	}
	return positions == nil || consumersHavePositions(consumers, joined, img, positions)
}

// hasShareStarts reports whether a share group has a start offset in each partition of its topics. Its members'
// assignments don't list them all, because the group is stable before the share coordinator has initialized them.
func hasShareStarts(brokers []Broker, img *metadata.Image, g *Group) bool {
	_, _, coordinator := describeGroup(brokers, g.ID)
	if coordinator == nil {
		return false
	}
	if coordinator.SharePartitions().Settings(g.ID).Reset.Earliest {
		return true // it can't miss a record
	}
	var topics []string
	err := coordinator.Groups().Runtime().Inspect(coordinator.Groups().PartitionFor(g.ID), func(s *groupcoord.Shard) {
		topics = slices.DeleteFunc(slices.Clone(img.TopicNames()), func(t string) bool { return !s.Subscribes(g.ID, t) })
	})
	if err != nil {
		return false
	}

	stored := map[storage.TopicPartition]bool{}
	for _, p := range g.Partitions {
		stored[storage.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = p.Committed >= 0
	}
	for _, name := range topics {
		t := img.Topic(name)
		for i := range int32(len(t.Partitions)) {
			loaded := func(b Broker) bool { return b.SharePartitions().HasLoaded(g.ID, share.Key{Topic: t.ID, Partition: i}) }
			if !stored[storage.TopicPartition{Topic: name, Partition: i}] && !slices.ContainsFunc(brokers, loaded) {
				return false
			}
		}
	}
	return true
}

// consumersHavePositions reports whether every assigned partition has a known position: either it has a committed
// offset, or its member has fetched from it or looked up an offset since joining.
func consumersHavePositions(groups []Group, joined map[string]time.Time, img *metadata.Image,
	positions *journal.Positions) bool {
	readers := map[journal.ClientPartition][]time.Time{}
	open := map[journal.ClientPartition]int64{} // the end offsets of the partitions without a committed offset
	for _, g := range groups {
		rows := map[storage.TopicPartition]GroupPartition{}
		for _, p := range g.Partitions {
			rows[storage.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = p
		}
		for _, m := range g.Members {
			for topic, partitions := range m.Partitions {
				t := img.Topic(topic)
				if t == nil {
					continue
				}
				for _, p := range partitions {
					q := journal.ClientPartition{ClientID: m.ClientID, Topic: topic, TopicID: t.ID, Partition: p}
					readers[q] = append(readers[q], joined[g.ID])
					row, known := rows[storage.TopicPartition{Topic: topic, Partition: p}]
					if known && row.Committed >= 0 {
						continue
					}
					// A reset gives a removed member its first offset as if the group had committed it. The member then lists no
					// offsets, and its fetch session may not mention the partition either.
					inGroup := q
					inGroup.Group = g.ID
					if !positions.Shown(inGroup, []time.Time{joined[g.ID]}, row.EndOffset) {
						open[q] = row.EndOffset
					}
				}
			}
		}
	}
	for q, endOffset := range open {
		if !positions.Shown(q, readers[q], endOffset) {
			return false
		}
	}
	return true
}
