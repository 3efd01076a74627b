package kafkaclient

import (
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

// MaxBufferedBytes limits a producer's records that wait for their acknowledgement. It is kgo's largest request, so
// every record that can be sent fits.
const MaxBufferedBytes = 100 << 20

var errDeliveryTimeout = fmt.Errorf("it has accepted nothing for %v", deliveryTimeout)

// A Sender produces records from one goroutine. While the client's buffer is full, it waits as Flush does: with a
// notice, and for at most deliveryTimeout. After that, its records fail, and so does its Flush.
type Sender struct {
	client *kgo.Client
	errs   io.Writer
	ctx    context.Context
	cancel context.CancelCauseFunc
	// steps counts the starts and the ends of the calls of Produce, so it is odd during a call. A timer for each call
	// would cost more than a small record does.
	steps    atomic.Int64
	watching sync.WaitGroup
}

// NewSender returns a Sender, which must be closed. It prints its notices to errs.
func NewSender(ctx context.Context, client *kgo.Client, errs io.Writer) *Sender {
	s := &Sender{client: client, errs: errs}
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

// Flush waits until all records are acknowledged or have failed.
func (s *Sender) Flush() error {
	err := Flush(s.ctx, s.client, s.errs)
	if err == nil && errors.Is(context.Cause(s.ctx), errDeliveryTimeout) {
		return fmt.Errorf("the broker has not acknowledged all records: %w", errDeliveryTimeout)
	}
	return err
}

// Close ends the Sender. It doesn't close the client.
func (s *Sender) Close() {
	s.cancel(nil)
	s.watching.Wait()
}

// watch looks for a call of Produce that doesn't return.
func (s *Sender) watch() {
	var seen int64
	var blocked time.Duration
	for wake.Sleep(s.ctx, noticeDelay) {
		steps := s.steps.Load()
		if isSameCall := steps == seen && steps%2 == 1; !isSameCall {
			seen, blocked = steps, 0
			continue
		}
		if blocked == 0 {
			announceWait(s.client, s.errs)
		}
		if blocked += noticeDelay; blocked >= deliveryTimeout {
			s.cancel(errDeliveryTimeout)
		}
	}
}
