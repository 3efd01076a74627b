package replica

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// isrTick is the longest interval between two calls of Partition.Tick.
	isrTick = 250 * time.Millisecond
	// isrTimeout is how long to wait for the controller's response before a change is sent again.
	isrTimeout = 3 * time.Second
	// maxISRChanges is the largest number of partitions in one request.
	maxISRChanges = 1000
)

// ISRChanges sends this node's ISR changes to the controller. It batches many partitions into one request, and has one
// request in flight at a time. It also calls Partition.Tick periodically. It is idle while this node leads no partition
// with followers.
type ISRChanges struct {
	// Log, if set, receives the reasons for removals from the ISR.
	Log *slog.Logger
	// send sends a request to the controller. The response has one entry per change, in the same order.
	send      func(ctx context.Context, changes []metadata.AlterPartition) ([]metadata.AlteredPartition, error)
	nowMillis func() int64
	interval  time.Duration
	due       chan struct{} // a change may be ready to send; capacity 1
	tickNow   chan struct{} // requests an immediate Tick of all leaders; capacity 1

	mu      sync.Mutex
	changed []*Partition // partitions with a change to send, oldest first, without duplicates
	// led are the partitions that this node leads and that have other replicas.
	led map[*Partition]struct{}
}

func NewISRChanges(lagMillis int64, nowMillis func() int64,
	send func(ctx context.Context, changes []metadata.AlterPartition) ([]metadata.AlteredPartition, error)) *ISRChanges {
	return &ISRChanges{
		send:      send,
		nowMillis: nowMillis,
		interval:  max(time.Millisecond, min(isrTick, SaturatedMillis(lagMillis/2))),
		due:       make(chan struct{}, 1),
		tickNow:   make(chan struct{}, 1),
		led:       map[*Partition]struct{}{},
	}
}

// Add queues a partition that has a change to send. It implements Host.OnISRChange.
func (c *ISRChanges) Add(p *Partition) {
	c.mu.Lock()
	c.changed = append(c.changed, p)
	c.mu.Unlock()
	wake.Signal(c.due)
}

// Track records whether this node leads the partition and the partition has followers. It implements Host.OnRoleChange.
func (c *ISRChanges) Track(p *Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The state is loaded under the lock, so that the last call of Track sees the latest state.
	if s := p.state.Load(); s.err != nil || !s.isLeader() || len(s.info.Replicas) < 2 {
		delete(c.led, p)
		return
	}
	c.led[p] = struct{}{}
	if len(c.led) == 1 { // the timer of Tick doesn't run while led is empty
		wake.Signal(c.tickNow)
	}
}

// BrokersChanged makes every partition that this node leads recheck immediately which replicas are eligible for the
// ISR.
func (c *ISRChanges) BrokersChanged() { wake.Signal(c.tickNow) }

// Tick periodically calls Partition.Tick on the partitions that this node leads, until ctx is done.
func (c *ISRChanges) Tick(ctx context.Context) {
	timer := time.NewTimer(c.interval)
	defer timer.Stop()
	timer.Stop() // Track signals tickNow once there is a partition

	var led []*Partition
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-c.tickNow:
		}

		led = led[:0]
		c.mu.Lock()
		for p := range c.led {
			led = append(led, p)
		}
		c.mu.Unlock()

		now := c.nowMillis()
		for _, p := range led {
			p.Tick(now)
		}
		clear(led)
		if len(led) > 0 {
			timer.Reset(c.interval)
		}
	}
}

// Run sends changes until ctx is done.
func (c *ISRChanges) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.due:
		}
		for ctx.Err() == nil && c.sendSome(ctx) {
		}
	}
}

// sendSome sends one request and processes its response. It returns false if the queue was empty.
func (c *ISRChanges) sendSome(ctx context.Context) bool {
	queued := c.dequeue()
	if len(queued) == 0 {
		return false
	}

	// These three slices have one element for each change.
	var partitions []*Partition
	var changes []metadata.AlterPartition
	var removals [][]ISRRemoval
	for _, p := range queued {
		if change, due := p.ISRChange(); due {
			partitions = append(partitions, p)
			changes = append(changes, change)
			removals = append(removals, p.PendingRemovals())
		}
	}
	if len(changes) == 0 {
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, isrTimeout)
	responses, err := c.send(ctx, changes)
	cancel()
	if err != nil {
		responses = nil // each leader sends its change again after a backoff
	}

	now := c.nowMillis()
	removed := removalLog{}
	for i, change := range changes {
		var response *metadata.AlteredPartition
		if i < len(responses) && responses[i].TopicID == change.TopicID && responses[i].Partition == change.Partition {
			response = &responses[i]
		}
		partitions[i].OnISRResponse(now, change, response)
		if changeOutcomeOf(response) == changeAccepted {
			removed.add(partitions[i], removals[i])
		}
	}
	if c.Log != nil {
		removed.write(c.Log)
	}
	return true
}

// dequeue removes and returns the oldest queued partitions, as many as one request may have.
func (c *ISRChanges) dequeue() []*Partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := min(len(c.changed), maxISRChanges)
	oldest := c.changed[:n]
	c.changed = c.changed[n:]
	if len(c.changed) == 0 {
		c.changed = nil
	}
	return oldest
}

// changeOutcomeOf converts an entry of the controller's response to a changeOutcome. The entry is nil if there was no
// response.
func changeOutcomeOf(row *metadata.AlteredPartition) changeOutcome {
	if row == nil {
		return changeUnknown
	}
	switch r := row.Err; {
	case r == nil:
		return changeAccepted
	case errors.Is(r.Kafka, kerr.InvalidUpdateVersion), errors.Is(r.Kafka, kerr.FencedLeaderEpoch),
		errors.Is(r.Kafka, kerr.NewLeaderElected),
		errors.Is(r.Kafka, kerr.UnknownTopicID), errors.Is(r.Kafka, kerr.UnknownTopicOrPartition):
		return changeStale
	case errors.Is(r.Kafka, kerr.IneligibleReplica), errors.Is(r.Kafka, kerr.InvalidRequest):
		return changeIneligible
	default:
		return changeUnknown
	}
}

// SaturatedMillis converts milliseconds to a Duration, saturating on overflow.
func SaturatedMillis(ms int64) time.Duration {
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}
