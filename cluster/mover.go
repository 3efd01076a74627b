package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// moveStepBytes is the number of bytes that one step of a replica move copies to the new data directory. Between steps,
// other I/O can proceed, and throttling or cancellation takes effect.
const (
	moveStepBytes = 1 << 20
	// moveRetry is the backoff after a step that has failed (for example for lack of space) or has to wait for a
	// compaction.
	moveRetry = time.Second
	// moveTick is how often a throttled move checks whether it may continue.
	moveTick = 100 * time.Millisecond
)

// moveReplicas moves partitions between data directories, at most num.replica.alter.log.dirs.threads at a time. That
// config defaults to the number of data directories.
func (n *Node) moveReplicas(ctx context.Context) {
	threads := len(n.cfg.Manager.Dirs())
	if set := n.cfg.Static.Int("num.replica.alter.log.dirs.threads"); set > 0 {
		threads = set
	}
	throttle := &moveThrottle{limit: n.moveLimit, since: time.Now()}
	var workers sync.WaitGroup
	defer workers.Wait()
	done := make(chan *dirs.Move)
	running := map[*dirs.Move]bool{}
	for {
		for _, mv := range n.cfg.Manager.Moves() {
			if len(running) >= threads {
				break
			}
			if running[mv] {
				continue
			}
			running[mv] = true
			workers.Go(func() {
				n.move(ctx, mv, throttle)
				select {
				case done <- mv:
				case <-ctx.Done():
				}
			})
		}
		select {
		case <-ctx.Done():
			return
		case mv := <-done:
			delete(running, mv)
		case <-n.cfg.Manager.MovesChanged():
		}
	}
}

// move copies one partition.
func (n *Node) move(ctx context.Context, mv *dirs.Move, throttle *moveThrottle) {
	name, to := mv.Partition().String(), mv.To()
	n.log.Info("moving partition to another data directory", "partition", name, "to", to)
	warned := false
	for throttle.wait(ctx) {
		copied, ended, idle, err := mv.Step(throttle.step())
		throttle.record(copied)
		switch {
		case err != nil && ended:
			n.log.Error("cannot move partition; it stays in its current data directory",
				"partition", name, "to", to, "error", err)
			return
		case ended && mv.Completed():
			n.log.Info("moved partition to another data directory", "partition", name, "to", to)
			return
		case ended:
			n.log.Info("cancelled moving partition to another data directory", "partition", name, "to", to)
			return
		case errors.Is(err, storage.ErrClosed):
			return
		case err != nil && !warned:
			warned = true
			n.log.Warn("cannot copy partition to another data directory; retrying",
				"partition", name, "to", to, "error", err)
		}
		if (err != nil || idle) && !wake.Sleep(ctx, moveRetry) {
			return
		}
	}
}

// moveLimit returns the combined rate limit of all moves, in bytes per second.
func (n *Node) moveLimit() int64 {
	return n.layers(n.latest.Load(), "").Long(config.Broker, "replica.alter.log.dirs.io.max.bytes.per.second")
}

// moveThrottle limits the combined rate of a node's moves. The limit may change at any time. Copied bytes add to a
// debt, which decreases over time at the allowed rate.
type moveThrottle struct {
	limit func() int64

	mu    sync.Mutex
	since time.Time
	debt  float64 // copied bytes in excess of the allowed rate
}

// record adds copied bytes to the debt.
func (t *moveThrottle) record(bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.debt += float64(bytes)
}

// step returns how many bytes the next step may copy.
func (t *moveThrottle) step() int64 { return max(1, min(moveStepBytes, t.limit())) }

// throttled reports whether moves must wait, because there is a debt or the limit is zero.
func (t *moveThrottle) throttled(now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	limit := t.limit()
	t.debt = max(0, t.debt-float64(limit)*now.Sub(t.since).Seconds())
	t.since = now
	return t.debt > 0 || limit <= 0
}

// wait blocks until the throttle allows the next step. It returns false if ctx is done.
func (t *moveThrottle) wait(ctx context.Context) bool {
	for t.throttled(time.Now()) {
		if !wake.Sleep(ctx, moveTick) {
			return false
		}
	}
	return ctx.Err() == nil
}
