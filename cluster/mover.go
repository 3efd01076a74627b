package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/byterate"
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
	// maxMoveWait is how long a throttled move waits before it reads the limit again.
	maxMoveWait = 100 * time.Millisecond
)

// moveReplicas moves partitions between data directories, at most num.replica.alter.log.dirs.threads at a time. That
// config defaults to the number of data directories.
func (n *Node) moveReplicas(ctx context.Context) {
	threads := len(n.cfg.Manager.Dirs())
	if set := n.cfg.Static.Int("num.replica.alter.log.dirs.threads"); set > 0 {
		threads = set
	}
	var rate byterate.Limiter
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
				n.move(ctx, mv, &rate)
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
func (n *Node) move(ctx context.Context, mv *dirs.Move, rate *byterate.Limiter) {
	name, to := mv.Partition().String(), mv.To()
	n.log.Info("moving partition to another data directory", "partition", name, "to", to)
	warned := false
	for {
		step := n.awaitMoveStep(ctx, rate)
		if step == 0 {
			return
		}
		started := time.Now()
		copied, ended, idle, err := mv.Step(step)
		rate.Take(started, copied) // the time that the copy took counts toward the wait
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

// awaitMoveStep blocks until the limit allows the next step, and returns how many bytes that may copy. It returns 0 if
// ctx is done. The limit may change at any time, and a limit of zero pauses the moves.
func (n *Node) awaitMoveStep(ctx context.Context, rate *byterate.Limiter) int64 {
	for ctx.Err() == nil {
		limit := n.moveLimit()
		rate.SetRate(float64(max(limit, 1)))
		wait := maxMoveWait
		if limit > 0 {
			wait = min(wait, rate.Take(time.Now(), 0))
		}
		if wait == 0 {
			return min(moveStepBytes, limit)
		}
		wake.Sleep(ctx, wait)
	}
	return 0
}
