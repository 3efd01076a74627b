// The driver for franz-go.
package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/oldlogs/godrivers/driver"
)

func main() { driver.Main(consume, produce) }

func connect(s driver.Session, opts []kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.Server), kgo.ClientID(s.ID))...)
	s.Check(err)
	return cl
}

func consume(s driver.Session) {
	opts := []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.Topic: {0: kgo.NewOffset().At(s.Offset)}})}
	if s.FetchBytes > 0 {
		opts = append(opts, kgo.FetchMaxPartitionBytes(s.FetchBytes), kgo.FetchMaxWait(time.Second))
	}
	if s.ReadCommitted {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}

	cl := connect(s, opts)
	for {
		fetches := cl.PollFetches(context.Background())
		s.Check(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { s.Record(r.Offset, r.Key, r.Value) })
	}
}

func produce(s driver.Session) func([]byte) {
	// By default, franz-go hides OUT_OF_ORDER_SEQUENCE_NUMBER.
	opts := []kgo.Opt{kgo.StopProducerOnDataLossDetected()}
	if !s.Idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	if s.Transactional {
		opts = append(opts, kgo.TransactionalID(s.ID))
	}

	cl := connect(s, opts)
	return func(key []byte) {
		if s.Transactional {
			s.Check(cl.BeginTransaction())
		}
		s.Check(cl.ProduceSync(context.Background(), &kgo.Record{Topic: s.Topic, Key: key, Value: key}).FirstErr())
		if s.Transactional {
			s.Check(cl.EndTransaction(context.Background(), kgo.TryCommit))
		}
	}
}
