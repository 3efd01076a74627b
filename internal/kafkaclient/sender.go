package kafkaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// MaxBufferedBytes limits a producer's records that wait for their acknowledgement. It is kgo's largest request, so
	// every record that can be sent fits.
	MaxBufferedBytes = 100 << 20
	// DeliveryTimeout is how long a Sender waits for the next acknowledgement by default: the Java producer's
	// delivery.timeout.ms.
	DeliveryTimeout = 2 * time.Minute
	// watchInterval is how often a Sender checks whether it is waiting.
	watchInterval = noticeDelay / 4
)

// deliveryTimeoutError is the reason why a Sender gives up. It is a kind of context.DeadlineExceeded.
type deliveryTimeoutError struct{ timeout time.Duration }

func (e deliveryTimeoutError) Error() string {
	return fmt.Sprintf("it has accepted nothing for %v", e.timeout)
}
func (deliveryTimeoutError) Unwrap() error { return context.DeadlineExceeded }

// A Sender produces records from one goroutine. Produce waits while the client's buffer is full, and Flush until it is
// empty. Both print a notice if that takes a while, and wait for as long as acknowledgements keep arriving. After
// its timeout without one, the Sender gives up: its records fail, and so does its Flush.
type Sender struct {
	client  *kgo.Client
	errs    io.Writer
	timeout time.Duration
	ctx     context.Context
	cancel  context.CancelCauseFunc
	// steps counts the starts and the ends of the calls of Produce and Flush, so it is odd during a call. A timer for
	// each call would cost more than a small record does.
	steps atomic.Int64
	// abandoned is how many records were buffered when the Sender gave up. The client then fails them concurrently.
	abandoned atomic.Int64
	watching  sync.WaitGroup
}

// NewSender returns a Sender, which must be closed. It prints its notices to errs.
func NewSender(ctx context.Context, client *kgo.Client, errs io.Writer) *Sender {
	return NewSenderWithTimeout(ctx, client, errs, DeliveryTimeout)
}

// NewSenderWithTimeout is like NewSender, with another timeout than DeliveryTimeout.
func NewSenderWithTimeout(ctx context.Context, client *kgo.Client, errs io.Writer, timeout time.Duration) *Sender {
	s := &Sender{client: client, errs: errs, timeout: timeout}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	s.watching.Go(s.watch)
	return s
}

// Produce is like the client's method.
func (s *Sender) Produce(r *kgo.Record, done func(*kgo.Record, error)) {
	s.steps.Add(1)
	s.client.Produce(s.ctx, r, done)
	s.steps.Add(1)
}

// HasGivenUp reports whether a wait has reached the timeout. Flush then returns the error to report.
func (s *Sender) HasGivenUp() bool {
	return s.ctx.Err() != nil && errors.Is(context.Cause(s.ctx), deliveryTimeoutError{s.timeout})
}

// Flush waits until all records are acknowledged or have failed.
func (s *Sender) Flush() error {
	s.steps.Add(1)
	err := s.client.Flush(s.ctx)
	s.steps.Add(1)

	switch left := max(s.client.BufferedProduceRecords(), s.abandoned.Load()); {
	case err == nil && !s.HasGivenUp():
		return nil
	case left > 0:
		return fmt.Errorf("the broker has not acknowledged %d records: %w", left, cmp.Or(context.Cause(s.ctx), err))
	}
	return fmt.Errorf("the broker has not acknowledged all records: %w", cmp.Or(context.Cause(s.ctx), err))
}

// Close ends the Sender. It doesn't close the client.
func (s *Sender) Close() {
	s.cancel(nil)
	s.watching.Wait()
}

// watch looks for a call that doesn't return.
func (s *Sender) watch() {
	var call, buffered int64
	var blocked, unacknowledged time.Duration
	for wake.Sleep(s.ctx, watchInterval) {
		lastCall, lastBuffered := call, buffered
		call, buffered = s.steps.Load(), s.client.BufferedProduceRecords()
		if isSameCall := call == lastCall && call%2 == 1; !isSameCall {
			blocked, unacknowledged = 0, 0
			continue
		}

		blocked += watchInterval
		if blocked == noticeDelay {
			fmt.Fprintf(s.errs, "waiting for the broker to acknowledge %d records\n", buffered)
		}
		unacknowledged += watchInterval
		if buffered < lastBuffered { // no record is added during a call
			unacknowledged = 0
		}
		if unacknowledged >= s.timeout {
			s.abandoned.Store(buffered)
			s.cancel(deliveryTimeoutError{s.timeout})
		}
	}
}
