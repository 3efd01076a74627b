// Package reassign moves the partitions of a running cluster. Its entry points are Spread, Rebalance and Decommission.
// Package balance plans the moves, and this package executes them as a Kafka client, like kafka-reassign-partitions and
// kafka-configs.
//
//   - It keeps no state. Every run starts from the cluster's current state, so it can be interrupted at any time and
//     run again. Reassignments in progress continue, and the next run waits for them.
//   - It moves one batch of partitions at a time. The controller removes a replica only when all new replicas are in
//     sync.
//   - It skips a move whose partition has changed since the plan was made, and plans again at the end.
//   - It plans only if the user's ACLs hide none of the topics concerned (visibility.go).
//   - It never fills a broker beyond its disks or its disk budget, and cancels the moves to a data directory that
//     is too small (capacity.go).
//   - It succeeds only after it has seen the result in the cluster's metadata.
package reassign

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// AnyBroker is the destination for requests that any broker can handle.
	AnyBroker int32 = -1
	// RequestTimeout is how long a client should wait for a response. The timeout is long because requests that change
	// metadata wait for the controller.
	RequestTimeout = 40 * time.Second

	// maxAttempts is the maximum number of attempts per request. With retryBackoff between attempts, the retries last
	// longer than a typical broker restart.
	maxAttempts  = 10
	retryBackoff = time.Second
)

// Sender sends a request to a broker and returns the response. The caller must set the request's version.
type Sender func(ctx context.Context, broker int32, r kmsg.Request) (kmsg.Response, error)

// Options configure a run.
type Options struct {
	Send Sender
	// CountPartitions returns the number of partitions in the cluster, regardless of the user's ACLs. It may be nil if no
	// ACLs apply to Send.
	CountPartitions func(context.Context) (int, error)
	// Topics selects, by name, the topics that Spread changes. If it is nil, all topics are selected.
	Topics func(name string) bool
	// Throttle is how many bytes per second each broker may copy. 0 means no limit.
	Throttle int64
	// DryRun prints the plan without executing it.
	DryRun bool
	Out    io.Writer
	// Meter displays how many bytes have been copied. It may be nil.
	Meter *progress.Meter
}

// errRunAgain is appended to the error of a run that could not finish but can be resumed.
var errRunAgain = errors.New("run the command again to continue")

// run is one call of Spread, Rebalance or Decommission.
type run struct {
	Options
	// selected reports whether this run manages a topic, that is, waits for its reassignments and removes its throttles.
	selected func(topic string) bool
	// sleep waits between two polls, and reports whether ctx is still active. Tests replace it.
	sleep func(ctx context.Context, d time.Duration) bool
	// throttled is true if the brokers have a throttle rate that this run must remove.
	throttled bool
	// tiered holds, by broker, the size of the local segments that are also in tiered storage, as of the latest snapshot.
	// A broker deletes those segments when it needs the space.
	tiered map[int32]int64
	// tieredInDir holds the same by data directory.
	tieredInDir map[logDir]int64
	// copied is the number of bytes that the finished batches have copied. total is the number of bytes that the whole run
	// has to copy.
	copied, total int64
}

func newRun(o Options) *run {
	return &run{Options: o, selected: func(string) bool { return true }, sleep: wake.Sleep}
}

func (r *run) printf(format string, args ...any) { fmt.Fprintf(r.Out, format, args...) }

// explainInterrupt replaces the error of an interrupted run with one that explains how to resume.
func explainInterrupt(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("interrupted. Reassignments in progress keep running and stay throttled; %w", errRunAgain)
	}
	return err
}

func send[R kmsg.Response](ctx context.Context, r *run, broker int32, req kmsg.Request) (typed R, err error) {
	resp, err := r.Send(ctx, broker, req)
	if err != nil {
		return typed, err
	}
	return resp.(R), nil
}

// Retrying returns a Sender that retries a request after any error that is not permanent. All requests that this
// package sends are safe to retry.
func Retrying(client *interbroker.Client, permanent func(error) bool) Sender {
	type result struct {
		resp kmsg.Response
		err  error
	}
	return func(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
		for attempt := 1; ; attempt++ {
			done := make(chan result, 1)
			client.Request(broker, req, func(resp kmsg.Response, err error) { done <- result{resp, err} })
			select {
			case r := <-done:
				if r.err == nil || permanent(r.err) {
					return r.resp, r.err
				}
				if attempt == maxAttempts {
					return nil, fmt.Errorf("no response to %s: %w", kmsg.NameForKey(req.Key()), r.err)
				}
			case <-ctx.Done():
			}
			if !wake.Sleep(ctx, retryBackoff) {
				return nil, ctx.Err()
			}
		}
	}
}
