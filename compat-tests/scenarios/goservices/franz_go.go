package main

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

func runFranzGo(ctx context.Context, s *billing) error {
	commitWith := func(cl *kgo.Client) commit {
		return func(offsets map[string]int64) {
			var last []*kgo.Record
			for topic, offset := range offsets {
				last = append(last, &kgo.Record{Topic: topic, Offset: offset - 1, LeaderEpoch: -1})
			}
			report(cl.CommitRecords(ctx, last...))
		}
	}
	opts := []kgo.Opt{kgo.SeedBrokers(s.servers...), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics(topics...)}
	if s.protocol == "consumer" {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	if !s.auto {
		revoke := func(_ context.Context, cl *kgo.Client, revoked map[string][]int32) {
			s.revoke(ctx, slices.Collect(maps.Keys(revoked)), commitWith(cl))
		}
		opts = append(opts, kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.OnPartitionsRevoked(revoke),
			kgo.OnPartitionsLost(revoke))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer cl.CloseAllowingRebalance()
	s.produce = func(invoice string) error {
		return cl.ProduceSync(ctx, &kgo.Record{Topic: "invoices", Value: []byte(invoice)}).FirstErr()
	}
	for ctx.Err() == nil {
		poll, cancel := context.WithTimeout(ctx, pollInterval)
		cl.PollFetches(poll).EachRecord(func(r *kgo.Record) { s.take(ctx, r.Topic, r.Offset, r.Value) })
		cancel()
		s.flushIfDue(ctx, commitWith(cl))
		cl.AllowRebalance()
	}
	return nil
}
