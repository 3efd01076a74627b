package reset

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/storage"
)

// Reset replaces all data of the brokers: records, topics, groups, transactions, users, ACLs, quotas and dynamic
// configs. The brokers are loaded from r.Snapshot or, without a snapshot, return to their initial data. If the snapshot
// is unusable, nothing changes.
func (c *Cluster) Reset(ctx context.Context, r control.Replacement) error {
	shared := c.shared()
	contents := shared.InitialContents
	if r.Snapshot != nil {
		s, err := shared.read(r.Snapshot)
		if err != nil {
			return err
		}
		contents = s.contents
	}
	// Some clients disconnect when the reset fails their pending JoinGroup, so note the connections first.
	connsBefore := shared.History.conns.byMember()
	var ended control.EndedState
	return c.replace(ctx, NoData, func(all swaps, next *Carryover) (err error) {
		if next.contents, err = contents(c.brokers(all), next); err != nil {
			return err
		}
		ended = control.EndedState{Image: all.latestImage(), EndOffsets: all.endOffsets(), Groups: slices.Clone(next.groups)}
		if !r.KeepClock {
			shared.Clock.Reset()
		}
		if !r.KeepLogLevels {
			all.inOrder(Swap.ResetLoggers)
		}
		return nil
	}, func(ctx context.Context) error {
		if r.Snapshot != nil || shared.Config.Restore() != "" {
			if err := shared.Control.ClearClientState(ctx, shared.History.Latest().isPending); err != nil {
				return err
			}
		}
		if r.Snapshot == nil && c.Fill != nil {
			if err := c.Fill(ctx); err != nil {
				return err
			}
		}
		return c.handOverClients(ctx, r, ended, connsBefore)
	})
}

// handOverClients calls r.Finish, which may keep some groups across the reset. It then tracks the members of all other
// groups as removed.
func (c *Cluster) handOverClients(ctx context.Context, r control.Replacement, ended control.EndedState,
	connsBefore map[memberKey]*connection) error {
	h := c.shared().History
	carryover, conns := h.Latest(), h.conns.byMember()
	maps.Copy(conns, connsBefore)
	for i, g := range ended.Groups {
		ended.Groups[i].LongLived = h.isLongLived(g.Group, conns)
	}
	h.conns.era.Add(1)
	h.removed.prune(time.Now())
	var kept []string
	if r.Finish != nil {
		var err error
		if kept, err = r.Finish(ctx, ended); err != nil {
			return err
		}
	}
	c.shared().Control.ForgetRemovedGroups()
	continued := map[string]int32{}
	for _, g := range ended.Groups {
		if slices.Contains(kept, g.ID) {
			carryover.absent.drop(&g.Group)
			for _, m := range g.Members {
				for topic := range m.Partitions {
					continued[topic] = nextLeaderEpoch(ended.Image.Topic(topic))
				}
			}
			continue
		}
		for _, m := range g.Members {
			conn := conns[memberKey{g.ID, m.ID}]
			h.removed.add(removedMember{group: g.ID, id: m.ID, clientID: m.ClientID, partitions: m.Partitions,
				conn: cmp.Or(conn, lostConnection()), disconnected: conn == nil, awaited: r.Awaited.Includes(g.ID),
				streams: g.Type == modern.Streams, rejoining: conn != nil && isRebalancing(g.Group),
				opaque: g.Type == "classic" && !isRebalancing(g.Group) && g.Membership == nil}, time.Now())
		}
	}
	topics, err := c.shared().Control.ListTopics(ctx, control.TopicFilter{})
	carryover.starts.Store(&logStarts{startOffsetsOf(topics), continued})
	return err
}

// isLongLived computes control.EndedGroup.LongLived. A rebalancing group keeps only its topics and not its members, so
// one long-lived member is enough. The rebalance is often caused by a new one.
func (h *History) isLongLived(g control.Group, conns map[memberKey]*connection) bool {
	longLived := 0
	for _, m := range g.Members {
		if conn := conns[memberKey{g.ID, m.ID}]; conn != nil && h.conns.isOld(conn) {
			longLived++
		}
	}
	if isRebalancing(g) {
		return longLived > 0
	}
	return longLived == len(g.Members)
}

// startOffsetsOf computes logStarts.offsets for the given topics.
func startOffsetsOf(topics []control.Topic) map[storage.TopicPartition]int64 {
	starts := map[storage.TopicPartition]int64{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			tp := storage.TopicPartition{Topic: t.Name, Partition: p.Partition}
			if p.StartOffset != p.EndOffset {
				starts[tp] = -1
			} else if p.StartOffset > 0 {
				starts[tp] = p.StartOffset
			}
		}
	}
	return starts
}

// endOffsets returns the highest log end offset that each partition had on any broker before the reset.
func (all swaps) endOffsets() map[storage.TopicPartition]int64 {
	ends := map[storage.TopicPartition]int64{}
	for _, s := range all {
		for tp, end := range s.EndOffsets() {
			ends[tp] = max(ends[tp], end)
		}
	}
	return ends
}
