package compare

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/netproxy"
	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/comparison"
)

const (
	// runLimit ends a run that hangs. The longest workload needs its link for 32 s.
	runLimit = 2 * time.Minute
	// pauseWait limits the wait for all paused consumers to have a response. A broker that is short of memory may hold
	// some of them back.
	pauseWait = 5 * time.Second

	sampleInterval = 50 * time.Millisecond

	brokersPlace, consumersPlace = "brokers", "consumers"
)

// counts are what the consumers of a run have seen.
type counts struct {
	records, sentBytes, errors, closed, cutOff atomic.Int64
	lastError                                  atomic.Pointer[error]
}

func (c *counts) addError(err error) {
	c.errors.Add(1)
	c.lastError.Store(&err)
}

// run is one workload on one build.
type run struct {
	comparison.Workload
	brokers brokers
	network *netproxy.Network
	counts  counts
}

// measure runs a workload on new brokers. Except for the peak memory, the result leaves out the preparation.
func measure(t *testing.T, w comparison.Workload, bin string) comparison.Run {
	r := &run{Workload: w, brokers: startBrokers(t, w, bin), network: netproxy.New()}
	defer r.network.Close()
	r.network.Set(brokersPlace, consumersPlace, netproxy.Rule{BytesPerSecond: w.LinkBytesPerSecond})
	prepareTopics(t, w, r.brokers)

	cpuBefore, readBefore := r.brokers.usage(t)
	began := time.Now()
	stalled := stallFetches(t, w, r.brokers)

	ctx, cancel := context.WithTimeout(t.Context(), runLimit)
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		r.consumeAll(ctx, t)
	}()
	defer func() {
		cancel()
		<-finished
	}()

	result := r.watch(ctx, t, finished)
	result.Took = time.Since(began)
	cpu, read := r.brokers.usage(t)
	result.CPU, result.ReadBytes = cpu-cpuBefore, read-readBefore
	result.PeakMemoryBytes = r.brokers.most(t, func(b *proc.Broker) int64 { return b.PeakMemory(t) })
	result.Closed += countClosed(stalled)

	if err := r.counts.lastError.Load(); err != nil {
		t.Logf("the last of %d errors: %v", result.Errors, *err)
	}
	return result
}

// consumeAll returns when all consumers have ended.
func (r *run) consumeAll(ctx context.Context, t *testing.T) {
	start := func(group *sync.WaitGroup, c *consumer) {
		group.Go(func() {
			if err := c.consume(ctx); err != nil {
				t.Error(err)
			}
		})
	}

	var paused, steady sync.WaitGroup
	pause := newPause(r.Paused)
	for i := range r.Paused {
		start(&paused, &consumer{run: r, number: r.Steady + i, pause: pause.forConsumer()})
	}
	pause.awaitConsumers(pauseWait)

	for i := range r.Steady {
		start(&steady, &consumer{run: r, number: i})
	}
	steady.Wait()

	pause.end()
	paused.Wait()
}

// watch samples the descriptors until the consumers have finished or the run has reached a limit. It returns the counts
// of that moment.
func (r *run) watch(ctx context.Context, t *testing.T, finished <-chan struct{}) (result comparison.Run) {
	for over := false; !over; {
		descriptors := r.brokers.most(t, func(b *proc.Broker) int64 { return int64(b.Descriptors(t)) })
		result.PeakDescriptors = max(result.PeakDescriptors, descriptors)

		select {
		case <-finished:
			over = true
		case <-ctx.Done():
			over = true
		case <-time.After(sampleInterval):
			result.OverTrafficLimit = r.counts.sentBytes.Load() > r.TrafficLimit()
			over = result.OverTrafficLimit
		}
	}

	result.Records = r.counts.records.Load()
	result.SentBytes = r.counts.sentBytes.Load()
	result.Errors = r.counts.errors.Load()
	result.Closed = r.counts.closed.Load()
	result.CutOff = r.counts.cutOff.Load()
	return result
}
