package kbrokertest_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// This file has the example of docs/testing/scenarios.md: a service that reads customers and their orders, buffers
// them, and writes an invoice for each order. compat-tests/scenarios has the same service for other clients.

// billingFlushDelay is how long the service buffers records.
const billingFlushDelay = 2500 * time.Millisecond

type billingPartition struct {
	topic string
	index int32
}

type billing struct {
	ctx    context.Context
	client *kgo.Client
	// next and customers stand for the service's database.
	next      map[billingPartition]int64
	customers map[string]bool

	buffer      []*kgo.Record
	uncommitted map[billingPartition]*kgo.Record
	flushAt     time.Time

	// These are the decisions that a bug replaces.
	isDuplicate       func(offset, next int64) bool
	onRevoked         func()
	onUnknownCustomer func(order *kgo.Record)
	send              func(invoice string)
}

// decideCorrectly makes s the correct twin of each service that addBug creates.
func (s *billing) decideCorrectly() {
	s.isDuplicate = func(offset, next int64) bool { return offset < next }
	s.onRevoked = func() { s.flush() }
	s.onUnknownCustomer = func(order *kgo.Record) { s.buffer = append(s.buffer, order) }
	s.send = func(invoice string) {
		for s.produce(invoice) != nil && s.ctx.Err() == nil {
			time.Sleep(100 * time.Millisecond)
		}
	}
}

// addBug adds the bug that a scenario exposes.
func (s *billing) addBug(scenario string) {
	switch scenario {
	case kbrokertest.Redelivery:
		s.isDuplicate = func(offset, next int64) bool { return false }
	case kbrokertest.Rebalance:
		s.onRevoked = func() { s.buffer = nil }
	case kbrokertest.OffsetGaps:
		s.isDuplicate = func(offset, next int64) bool { return offset != next }
	case kbrokertest.LatePartition:
		s.onUnknownCustomer = func(order *kgo.Record) {}
	case kbrokertest.RejectedBatch:
		s.send = func(invoice string) { _ = s.produce(invoice) }
	}
}

// startBilling runs the service, with the bugs that some scenarios expose, until the test ends.
func startBilling(t *testing.T, opts []kgo.Opt, bugs ...string) {
	ctx, stop := context.WithCancel(context.Background())
	s := &billing{ctx: ctx, next: map[billingPartition]int64{}, customers: map[string]bool{},
		uncommitted: map[billingPartition]*kgo.Record{}}
	s.decideCorrectly()
	for _, scenario := range bugs {
		s.addBug(scenario)
	}
	s.client = testkit.Must(kgo.NewClient(slices.Concat(opts, []kgo.Opt{
		kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("customers", "orders"), kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(), kgo.OnPartitionsRevoked(s.revoke), kgo.OnPartitionsLost(s.revoke),
	})...))
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		s.run()
	}()
	t.Cleanup(func() {
		stop()
		<-stopped
		s.client.CloseAllowingRebalance()
	})
}

func (s *billing) run() {
	for s.ctx.Err() == nil {
		poll, cancel := context.WithTimeout(s.ctx, 100*time.Millisecond)
		s.client.PollFetches(poll).EachRecord(s.take)
		cancel()
		if len(s.uncommitted) > 0 && time.Now().After(s.flushAt) {
			s.flush()
		}
		s.client.AllowRebalance()
	}
}

func (s *billing) take(r *kgo.Record) {
	p := billingPartition{r.Topic, r.Partition}
	if len(s.uncommitted) == 0 {
		s.flushAt = time.Now().Add(billingFlushDelay)
	}
	s.uncommitted[p] = r
	if !s.isDuplicate(r.Offset, s.next[p]) {
		s.next[p] = r.Offset + 1
		s.buffer = append(s.buffer, r)
	}
}

// flush handles the buffered records, and commits if none has to wait.
func (s *billing) flush() {
	records := s.buffer
	s.buffer = nil
	for _, r := range records {
		switch customer, _, _ := strings.Cut(string(r.Value), ":"); {
		case r.Topic == "customers":
			s.customers[customer] = true
		case s.customers[customer]:
			s.send(string(r.Value))
		default:
			s.onUnknownCustomer(r)
		}
	}
	if len(s.buffer) == 0 && s.client.CommitRecords(s.ctx, slices.Collect(maps.Values(s.uncommitted))...) == nil {
		clear(s.uncommitted)
	}
}

func (s *billing) produce(invoice string) error {
	return s.client.ProduceSync(s.ctx, &kgo.Record{Topic: "invoices", Value: []byte(invoice)}).FirstErr()
}

func (s *billing) revoke(_ context.Context, _ *kgo.Client, revoked map[string][]int32) {
	if len(revoked) > 0 {
		s.onRevoked()
	}
	maps.DeleteFunc(s.uncommitted, func(p billingPartition, _ *kgo.Record) bool {
		return slices.Contains(revoked[p.topic], p.index)
	})
}

// testBilling is the service's ordinary test. It knows nothing of scenarios.
func testBilling(t testing.TB, b *kbrokertest.Control) {
	b.Wait(t, kbrokertest.Group("billing").Stable().Assigned(2))
	b.ProduceText(t, "customers", "ada")
	b.ProduceText(t, "orders", "ada:1", "ada:2", "ada:3")
	b.Wait(t, kbrokertest.Group("billing").CaughtUp())
	if invoices := b.Records(t, "invoices", 3); len(invoices) != 3 {
		t.Fatalf("%d invoices for 3 orders", len(invoices))
	}
}
