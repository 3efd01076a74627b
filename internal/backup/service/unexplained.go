package service

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
)

// anyFoundUnexplained reports whether a broker has found unexplained objects in tiered storage. Brokers that don't
// respond are skipped, because a backup must work without them.
func (s *Service) anyFoundUnexplained(ctx context.Context, img *metadata.Image) bool {
	if img.RemoteStoreID() == "" {
		return false
	}
	var found atomic.Bool
	var calls sync.WaitGroup
	for broker := range activeBrokers(img) {
		calls.Go(func() {
			if resp, err := s.send(ctx, broker, call{Unexplained: true}); err == nil && resp.Unexplained {
				found.Store(true)
			}
		})
	}
	calls.Wait()
	return found.Load()
}

// foundUnexplained is this broker's part of anyFoundUnexplained. An unknown claim on the store counts, too: the status
// reports it in place of the objects.
func (s *Service) foundUnexplained() bool {
	status, _ := s.Node.TierStatus()
	unexplained := func(err error) bool {
		return errors.Is(err, tier.ErrUnexplained) || errors.Is(err, tier.ErrSharedStore)
	}
	return unexplained(status.Err) ||
		slices.ContainsFunc(status.Partitions, func(p tier.PartitionStatus) bool { return unexplained(p.Err) })
}
