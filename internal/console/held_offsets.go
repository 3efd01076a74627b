package console

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/lag"
)

// A transaction holds the offsets that were sent in it until it ends. A consumer that is assigned such a partition
// waits for a stable offset, and librdkafka loses its position if it is evicted during that wait.

const (
	// stableTimeout is how long an eviction waits for held offsets, and stableBackoff how often it checks them.
	stableTimeout = 5 * time.Second
	stableBackoff = 20 * time.Millisecond
)

// fetchOffsets returns a group's committed offsets in some partitions. With requireStable, it omits the held ones.
func (k *kafka) fetchOffsets(ctx context.Context, g *group, ids []partitionID,
	requireStable bool) (map[partitionID]int64, error) {
	byTopic := map[string][]int32{}
	for _, id := range ids {
		byTopic[id.Topic] = append(byTopic[id.Topic], id.Partition)
	}
	wanted := kmsg.NewOffsetFetchRequestGroup()
	wanted.Group = g.Name
	for topic, partitions := range byTopic {
		wanted.Topics = append(wanted.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: partitions})
	}
	resp, err := sendRequest[*kmsg.OffsetFetchResponse](ctx, k, g.Node, 8,
		&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{wanted}, RequireStable: requireStable})
	if err != nil {
		return nil, err
	}

	found := make(map[partitionID]int64, len(ids))
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != kerr.UnstableOffsetCommit.Code {
				found[partitionID{t.Topic, p.Partition}] = p.Offset
			}
		}
	}
	return found, brokerError(resp.Groups[0].ErrorCode, nil)
}

// held returns those of the partitions in which a transaction holds the group's offset.
func (k *kafka) held(ctx context.Context, g *group, ids []partitionID) ([]partitionID, error) {
	if len(ids) == 0 || g.Type == groups.Share {
		return nil, nil
	}
	stable, err := k.fetchOffsets(ctx, g, ids, true)
	return slices.DeleteFunc(slices.Clone(ids), func(id partitionID) bool {
		_, isStable := stable[id]
		return isStable
	}), err
}

// awaitStableOffsets waits until it is safe to evict a group's members, and returns the group as it is then.
//
// A healthy exactly-once application may have no moment without a held offset. Each partition therefore counts on its
// own, and also if its offset changes, which shows that the transaction has ended and the next one holds it. The offset
// of an idle partition never changes, so the wait is also over once all the transactions that were open have ended.
func (c *call) awaitStableOffsets(g *group) (*group, error) {
	before := g.committed()
	waiting, err := c.held(c.ctx, g, slices.Collect(maps.Keys(before)))
	if err != nil || len(waiting) == 0 {
		return g, err
	}

	shard, _ := c.shardOf(g.Name)
	holders := c.openTransactions(c.ctx, shard)[lag.ID(shard)]
	for deadline := time.Now().Add(stableTimeout); len(waiting) > 0; {
		if time.Now().After(deadline) || !wake.Sleep(c.ctx, stableBackoff) {
			return nil, statusErrorf(http.StatusConflict, "nothing was changed: an open transaction has held the group's "+
				"offsets for %v, and a consumer that waits for them may lose its position if it is evicted. Wait until "+
				"the transaction ends, or abort it, and try again", stableTimeout)
		}
		if len(holders) > 0 && c.haveEnded(c.ctx, shard, holders) {
			break
		}
		now, err := c.fetchOffsets(c.ctx, g, waiting, false)
		if err != nil {
			return nil, err
		}
		waiting = slices.DeleteFunc(waiting, func(id partitionID) bool { return now[id] != before[id] })
		if waiting, err = c.held(c.ctx, g, waiting); err != nil {
			return nil, err
		}
	}
	return c.oneGroup(c.ctx, g.Name)
}

// haveEnded reports whether a partition's leader confirms that none of these transactions is still open.
func (k *kafka) haveEnded(ctx context.Context, id partitionID, transactions []lag.OpenTransaction) bool {
	open, responded := k.openTransactions(ctx, id)[lag.ID(id)]
	return responded && !slices.ContainsFunc(transactions, func(t lag.OpenTransaction) bool {
		return slices.ContainsFunc(open, func(o lag.OpenTransaction) bool { return o.Offset == t.Offset })
	})
}
