// Package billing is the service that the examples test.
package billing

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Service totals the order amounts. Invalid orders go to orders.dlq.
type Service struct {
	Total  atomic.Int64
	client *kgo.Client
	stop   context.CancelFunc
	ended  chan struct{}
}

// Start starts the service in the group billing.
func Start(brokers []string) (*Service, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(),
		// Short intervals let the client detect a rebalance quickly.
		kgo.HeartbeatInterval(100*time.Millisecond), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &Service{client: client, stop: stop, ended: make(chan struct{})}
	go s.run(ctx)
	return s, nil
}

func (s *Service) run(ctx context.Context) {
	defer close(s.ended)
	for ctx.Err() == nil {
		s.client.PollFetches(ctx).EachRecord(func(order *kgo.Record) {
			sum, err := strconv.Atoi(string(order.Value))
			s.Total.Add(int64(sum))
			if err != nil {
				reason := kgo.RecordHeader{Key: "reason", Value: []byte("the value is not an integer")}
				s.client.ProduceSync(ctx, &kgo.Record{Topic: "orders.dlq", Value: order.Value,
					Headers: []kgo.RecordHeader{reason}})
			}
		})
		// If a rebalance makes the commit fail, the partitions' new owner reads these orders again.
		_ = s.client.CommitUncommittedOffsets(ctx)
	}
}

// Close stops the service.
func (s *Service) Close() {
	s.stop()
	<-s.ended
	s.client.Close()
}
