package reset

import (
	"context"
	"slices"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/storage"
)

// Reset replaces all data of the brokers: records, topics, groups, transactions, users, ACLs, quotas and dynamic
// configs. The brokers are loaded from r.Snapshot or, without a snapshot, return to their initial data. If the snapshot
// is unusable, or Broker.CheckSetup fails, nothing changes.
func (c *Cluster) Reset(ctx context.Context, r control.Replacement) error {
	shared := c.shared()
	contents := shared.InitialContents
	if r.Snapshot != nil {
		s, err := shared.read(r.Snapshot)
		if err != nil {
			return err
		}
		contents = s.contents
	} else if err := c.checkSetup(ctx); err != nil {
		return err
	}
	if r.Prepare != nil {
		r.Prepare()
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

func (c *Cluster) checkSetup(ctx context.Context) error {
	for _, b := range c.Running {
		if err := b.CheckSetup(ctx); err != nil {
			return err
		}
	}
	return nil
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
