package cluster

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/base/timeheap"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage/vfs"
)

// In Kafka, these intervals are internal configs with the same default values.
const (
	initialTaskDelay = 30 * time.Second
	// deletionInterval is the interval for removing files whose file.delete.delay.ms has elapsed.
	deletionInterval = 15 * time.Second
)

// maintain runs the periodic tasks for all logs: retention and rolling, checkpoints, producer ID expiration, and
// flush.ms. It calls started once the tasks are registered with the clock.
func (n *Node) maintain(ctx context.Context, started func()) {
	millis := func(name string) time.Duration { return replica.SaturatedMillis(n.cfg.Static.Long(name)) }
	retention := millis("log.retention.check.interval.ms")
	retain := n.cfg.Clock.Rounds(min(initialTaskDelay, retention), retention,
		n.anyOpen(ctx, (*replica.Partition).RetentionDue))
	var retaining sync.WaitGroup
	defer retaining.Wait()
	retryRetention := make(chan struct{}, 1)
	retaining.Go(func() { n.runRetention(ctx, retain, retryRetention) })
	checkpoint := newTask(initialTaskDelay,
		min(millis("log.flush.offset.checkpoint.interval.ms"), millis("log.flush.start.offset.checkpoint.interval.ms")))
	expiry := millis("producer.id.expiration.check.interval.ms")
	producers := n.cfg.Clock.Rounds(expiry, expiry, n.anyOpen(ctx, func(p *replica.Partition, now int64) bool {
		return p.OpenedLog().ProducersExpired(now)
	}))
	defer producers.Stop()
	highWatermark := millis("replica.high.watermark.checkpoint.interval.ms")
	committed := newTask(highWatermark, highWatermark)
	deleted := n.cfg.Clock.Rounds(deletionInterval, deletionInterval, n.cfg.Manager.RemovalDue)
	defer deleted.Stop()
	flush := time.NewTimer(math.MaxInt64)
	defer func() {
		for _, t := range []*time.Timer{checkpoint.timer, committed.timer, flush} {
			t.Stop()
		}
	}()
	started()
	for {
		select {
		case <-ctx.Done():
			return
		case <-checkpoint.timer.C:
			n.checkpoint()
			checkpoint.reschedule()
		case <-producers.C:
			now, expired := n.cfg.Clock.NowMillis(), 0
			n.eachOpen(ctx, func(p *replica.Partition) { expired += p.OpenedLog().ExpireProducers(now) })
			n.cfg.Clock.RecordDue(clock.Due{ProducersExpired: expired})
			producers.EndRound(expired > 0)
		case <-committed.timer.C:
			if n.host.Replicated() { // unreplicated partitions need no high watermark checkpoint
				if err := n.cfg.Manager.CheckpointHighWatermarks(); err != nil {
					n.log.Error("cannot write the high watermark checkpoint file", "error", err)
				}
			}
			committed.reschedule()
		case <-deleted.C:
			removed := n.removeDeleted(n.cfg.Clock.NowMillis())
			n.reviewRefusals(retryRetention)
			deleted.EndRound(removed)
		case <-n.flushes.changed:
		case <-flush.C:
		}
		due, next, any := n.flushes.due(nowMillis())
		for _, p := range due {
			p.Flush()
		}
		if any {
			flush.Reset(replica.SaturatedMillis(max(0, next-nowMillis())))
		}
	}
}

// removeDeleted removes the files of deleted logs that are due at the given time, and reports whether it has succeeded.
func (n *Node) removeDeleted(nowMillis int64) bool {
	err := n.cfg.Manager.RemoveDeleted(nowMillis)
	n.logRemoval(err)
	return err == nil
}

func (n *Node) logRemoval(err error) {
	if err != nil && !vfs.Unavailable(err) {
		n.log.Error("cannot remove the files of deleted logs", "error", err)
	}
}

// task is a periodic task. The interval is measured from the end of the previous run.
type task struct {
	timer    *time.Timer
	interval time.Duration
}

// newTask returns a task whose first run is due after min(first, interval).
func newTask(first, interval time.Duration) task {
	interval = max(interval, time.Millisecond)
	return task{time.NewTimer(min(first, interval)), interval}
}

func (t task) reschedule() { t.timer.Reset(t.interval) }

// eachOpen calls fn for each partition whose log is open, until ctx is done.
func (n *Node) eachOpen(ctx context.Context, fn func(*replica.Partition)) {
	n.Partitions(func(p *replica.Partition) bool {
		if p.OpenedLog() != nil && !p.Stopped() {
			fn(p)
		}
		return ctx.Err() == nil
	})
}

// anyOpen returns a function that reports whether the predicate due holds for any open log at a given wall-clock time.
func (n *Node) anyOpen(ctx context.Context, due func(p *replica.Partition, wallMillis int64) bool) func(int64) bool {
	return func(wallMillis int64) (any bool) {
		n.eachOpen(ctx, func(p *replica.Partition) { any = any || due(p, wallMillis) })
		return any
	}
}

// flushQueue holds the partitions that are waiting for flush.ms to elapse, ordered by deadline.
type flushQueue struct {
	mu   sync.Mutex
	heap timeheap.Heap[*replica.Partition]
	// changed is signaled when the earliest deadline changes.
	changed chan struct{}
}

func (q *flushQueue) add(p *replica.Partition, afterMillis int64) {
	q.mu.Lock()
	due := nowMillis()
	due += min(afterMillis, math.MaxInt64-due)
	q.heap.Put(&timeheap.Entry[*replica.Partition]{At: due, Value: p})
	first := q.heap.First().Value == p
	q.mu.Unlock()
	if first {
		wake.Signal(q.changed)
	}
}

// due removes and returns the partitions whose flush is due. It also returns the deadline of the earliest remaining
// flush, and whether there is one.
func (q *flushQueue) due(now int64) (ps []*replica.Partition, next int64, any bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for e := q.heap.First(); e != nil && e.At <= now; e = q.heap.First() {
		q.heap.Remove(e)
		ps = append(ps, e.Value)
	}
	if len(q.heap) == 0 {
		return ps, 0, false
	}
	return ps, q.heap.First().At, true
}
