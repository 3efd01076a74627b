package main

import (
	"bytes"
	"context"
	"sync"

	"github.com/segmentio/kafka-go"
)

func runKafkaGo(ctx context.Context, s *billing) error {
	// The default transport would keep contacting the brokers of instances that have stopped.
	transport := &kafka.Transport{}
	defer transport.CloseIdleConnections()
	writer := &kafka.Writer{Addr: kafka.TCP(s.servers...), Topic: "invoices", BatchSize: 1, Transport: transport}
	if !s.has("rejected-batch") {
		writer.RequiredAcks = kafka.RequireAll
	}
	defer func() { report(writer.Close()) }()
	s.produce = func(invoice string) error { return writer.WriteMessages(ctx, kafka.Message{Value: []byte(invoice)}) }
	if s.auto {
		return readKafkaGo(ctx, s)
	}
	// A Reader doesn't report rebalances, so a service that buffers records needs the lower-level API.
	group, err := kafka.NewConsumerGroup(kafka.ConsumerGroupConfig{ID: "billing", Brokers: s.servers, Topics: topics})
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		generation, err := group.Next(ctx)
		if err == nil {
			generation.Start(func(session context.Context) { readGeneration(ctx, session, s, generation) })
		}
	}
	return group.Close()
}

// takeUnlessMarker skips transaction markers, which kafka-go returns as records.
func takeUnlessMarker(ctx context.Context, s *billing, m kafka.Message) {
	if isMarker := len(m.Key) == 4 && bytes.HasPrefix(m.Key, []byte{0, 0, 0}); !isMarker {
		s.take(ctx, m.Topic, m.Offset, m.Value)
	}
}

func readKafkaGo(ctx context.Context, s *billing) error {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: s.servers, GroupID: "billing", GroupTopics: topics})
	go s.flushUntilDone(ctx, ctx, nil) // for orders that wait for their customer
	for ctx.Err() == nil {
		m, err := reader.FetchMessage(ctx)
		if err == nil {
			takeUnlessMarker(ctx, s, m)
			report(reader.CommitMessages(ctx, m))
		}
	}
	return reader.Close()
}

func readGeneration(ctx, session context.Context, s *billing, generation *kafka.Generation) {
	commit := func(offsets map[string]int64) {
		byPartition := map[string]map[int]int64{}
		for topic, offset := range offsets {
			byPartition[topic] = map[int]int64{0: offset}
		}
		report(generation.CommitOffsets(byPartition))
	}
	var reading sync.WaitGroup
	for topic, assignments := range generation.Assignments {
		for _, a := range assignments {
			reading.Go(func() {
				reader := kafka.NewReader(kafka.ReaderConfig{Brokers: s.servers, Topic: topic, Partition: a.ID})
				// Closing takes as long as the fetch that is waiting.
				defer func() { go func() { report(reader.Close()) }() }()
				report(reader.SetOffset(a.Offset))
				for session.Err() == nil {
					if m, err := reader.ReadMessage(session); err == nil {
						takeUnlessMarker(ctx, s, m)
					}
				}
			})
		}
	}
	s.flushUntilDone(ctx, session, commit)
	reading.Wait()
	s.revoke(ctx, topics, commit)
}
