package broker

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/reassign"
)

const (
	// rebalanceCheckInterval is how often a broker checks for new brokers. A rebalance starts when two consecutive checks
	// find the same brokers. Adding several brokers at about the same time therefore causes only one rebalance.
	rebalanceCheckInterval = 5 * time.Second
	// rebalanceBackoff is the backoff after a rebalance that failed.
	rebalanceBackoff = 30 * time.Second
)

// startAutoRebalance rebalances the cluster whenever a broker has joined, if --auto-rebalance is set. The broker with
// the lowest ID runs the rebalance. Brokers are marked as rebalanced in the metadata only when it completes, so an
// interrupted rebalance is started again.
func (s *state) startAutoRebalance() {
	if s.broker.cfg.Cluster == nil || !s.broker.cfg.Cluster.AutoRebalance || s.broker.cfg.Static.ControllerOnly() {
		return
	}
	ctx, log := s.handlers.Context, s.broker.loggers.Logger("cluster")
	dial := consoleCluster{s}.Connect()
	client := interbroker.New(interbroker.Config{ClientID: "kbroker auto-rebalance", Timeout: reassign.RequestTimeout,
		Dial: func(ctx context.Context, broker int32) (net.Conn, error) {
			if broker == reassign.AnyBroker {
				broker = s.broker.cfg.NodeID
			}
			return dial(ctx, broker)
		}})
	s.running.Go(func() error {
		defer client.Close()
		for previous := []int32(nil); wake.Sleep(ctx, rebalanceCheckInterval); {
			brokers := brokersToRebalance(s.node.Image(), s.broker.cfg.NodeID)
			if len(brokers) > 0 && slices.Equal(brokers, previous) {
				s.autoRebalance(ctx, log, client, brokers)
			}
			previous = brokers
		}
		return nil
	})
}

func (s *state) autoRebalance(ctx context.Context, log *slog.Logger, client *interbroker.Client, brokers []int32) {
	log.Info("automatic rebalance started", "brokers", brokers)
	err := reassign.Rebalance(ctx, reassign.Options{Send: reassign.Retrying(client, func(error) bool { return false }),
		Throttle: s.broker.cfg.Cluster.AutoRebalanceThrottle, Out: io.Discard})
	// A retry would not find more capacity, and would move replicas at some unexpected time in the future.
	if errors.Is(err, reassign.ErrNoCapacity) {
		log.Warn("automatic rebalance is limited by capacity; it will not be retried", "error", err)
		err = nil
	}
	if err == nil {
		_, err = s.node.Do(ctx, metadata.MarkRebalanced{Brokers: brokers})
	}
	switch {
	case err == nil:
		log.Info("automatic rebalance completed", "brokers", brokers)
	case ctx.Err() == nil:
		log.Warn("automatic rebalance failed; it will be retried", "error", err, "backoff", rebalanceBackoff)
		wake.Sleep(ctx, rebalanceBackoff)
	}
}

// brokersToRebalance returns the IDs of all brokers if this broker (self) should start a rebalance, and nil otherwise.
// A rebalance is due if all brokers are active and at least one has never been included in a rebalance. Only the broker
// with the lowest ID starts it.
func brokersToRebalance(img *metadata.Image, self int32) (ids []int32) {
	joined := false
	for _, b := range img.Brokers() {
		if !b.Active() {
			return nil
		}
		joined = joined || !img.Rebalanced(b.ID)
		ids = append(ids, b.ID)
	}
	if !joined || slices.Min(ids) != self {
		return nil
	}
	return ids
}
