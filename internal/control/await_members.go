package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/control/journal"
	"github.com/kbroker/kbroker/internal/control/rest"
)

// positionTime bounds the wait for members that are back, but neither fetch nor ask where their partitions begin, as
// one that has paused them.
const positionTime = 2 * time.Second

// Comeback says whom a reset or a restored snapshot waits for.
type Comeback struct {
	Await   bool          `json:"await,omitempty" jsonschema:"answer when all groups that had members are stable, with as many again"`
	Groups  []string      `json:"groups,omitempty" jsonschema:"wait for these groups only, and for one member even if they had none"`
	Timeout time.Duration `json:"timeout,omitempty" jsonschema:"of that wait; 10s by default"`
}

func (b Comeback) check() error {
	if len(b.Groups) > maxConditions || slices.Contains(b.Groups, "") {
		return rest.Refuse("groups has up to %d names, and no empty one", maxConditions)
	}
	return nil
}

// BrokerEnds tells Control that a broker's connections break. Its clients may live on though they aren't connected.
func (c *Control) BrokerEnds() { c.disconnected.Store(true) }

// expectedMembers returns how many members each awaited group will have. A member whose client isn't connected was
// killed, and isn't waited for.
func (c *Control) expectedMembers(b Comeback) map[string]int {
	connected := c.cfg.Journal.ClientIDs()
	if c.disconnected.Swap(false) {
		connected = nil
	}
	expected := map[string]int{}
	for _, g := range c.cfg.States.FormerGroups() {
		if named := slices.Contains(b.Groups, g.ID); !named && (len(b.Groups) > 0 || !b.Await) {
			continue
		}
		for _, m := range g.Members {
			if connected == nil || connected[m.ClientID] {
				expected[g.ID]++
			}
		}
	}
	for _, id := range b.Groups {
		expected[id] = max(expected[id], 1)
	}
	return expected
}

// replaceAndAwait calls replace, and waits until the members of before are back and know where they begin. So one that
// begins at the end of a topic gets the records that are written next. done says for an error what replace has done.
func (c *Control) replaceAndAwait(ctx context.Context, b Comeback, done string, replace func() error) ([]Group, error) {
	var positions *journal.Positions
	if b.Await || len(b.Groups) > 0 {
		var stop func()
		positions, stop = c.cfg.Journal.WatchPositions()
		defer stop()
	}
	if err := replace(); err != nil {
		return nil, err
	}
	c.BrokersChanged() // who waits for something looks at the new state
	expected := c.expectedMembers(b)
	if len(expected) == 0 {
		return nil, nil
	}
	ids := slices.Sorted(maps.Keys(expected))
	limited, cancel := context.WithTimeout(ctx, timeoutOf(b.Timeout))
	defer cancel()
	var now Reached
	changing := map[string]time.Time{} // when each group was last seen without its members
	back, _ := c.await(limited, func(_ *waiter, brokers []Broker) (bool, error) {
		now = Reached{}
		for _, id := range ids {
			at := time.Now()
			g, _, _ := lookAtGroup(brokers, id)
			if g.State != stable || len(g.Members) < expected[id] {
				changing[id] = at
				now.miss("group %s is %s and has %d of %s", id, g.State, len(g.Members), text.Counted(expected[id], "member"))
			}
			now.Groups = append(now.Groups, g)
		}
		return len(now.Missing) == 0, nil
	})
	if !back {
		return nil, late(ctx, b.Timeout, fmt.Sprintf("%s, but %s", done, strings.Join(now.Missing, "; ")), now)
	}
	limited, cancel = context.WithTimeout(limited, positionTime)
	defer cancel()
	_, _ = c.await(limited, func(w *waiter, brokers []Broker) (bool, error) {
		w.also("clients", func() func() { return c.cfg.Journal.Watch(w.woken) })
		if len(brokers) == 0 {
			return false, nil
		}
		for i, id := range ids {
			now.Groups[i] = viewGroup(brokers, id)
		}
		return positions == nil || positioned(now.Groups, changing, newestOf(brokers).Node().Image(), positions), nil
	})
	return now.Groups, nil
}

// positioned reports whether each partition that a member has either has a committed offset, or the member has shown
// its position there since its group was joined.
func positioned(groups []Group, joined map[string]time.Time, img *metadata.Image, positions *journal.Positions) bool {
	readers, open := map[journal.Question][]time.Time{}, map[journal.Question]bool{}
	for _, g := range groups {
		committed := map[journal.Question]bool{}
		for _, p := range g.Partitions {
			committed[journal.Question{Topic: p.Topic, Partition: p.Partition}] = p.Committed >= 0
		}
		for _, m := range g.Members {
			for topic, partitions := range m.Partitions {
				t := img.Topic(topic)
				if t == nil {
					continue
				}
				for _, p := range partitions {
					q := journal.Question{ClientID: m.ClientID, Topic: topic, TopicID: t.ID, Partition: p}
					if g.Type != modern.Share { // its members send no such requests, and have a start offset soon
						readers[q] = append(readers[q], joined[g.ID])
					}
					if !committed[journal.Question{Topic: topic, Partition: p}] {
						if g.Type == modern.Share {
							return false
						}
						open[q] = true
					}
				}
			}
		}
	}
	for q := range open {
		if !positions.Shown(q, readers[q]) {
			return false
		}
	}
	return true
}
