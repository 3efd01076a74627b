package main

import (
	"context"
	"sync"

	"github.com/IBM/sarama"
)

func runSarama(ctx context.Context, s *billing) error {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Producer.Return.Successes = true // required by SyncProducer
	producer, err := sarama.NewSyncProducer(s.servers, config)
	if err != nil {
		return err
	}
	defer func() { report(producer.Close()) }()
	s.produce = func(invoice string) error {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: "invoices", Value: sarama.StringEncoder(invoice)})
		return err
	}
	group, err := sarama.NewConsumerGroup(s.servers, "billing", config)
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		report(group.Consume(ctx, topics, &saramaHandler{ctx: ctx, billing: s}))
	}
	return group.Close()
}

// saramaHandler handles one session. The client commits the offsets that it marks.
type saramaHandler struct {
	*billing
	ctx      context.Context
	flushing sync.WaitGroup
}

func markIn(session sarama.ConsumerGroupSession) commit {
	return func(offsets map[string]int64) {
		for topic, offset := range offsets {
			session.MarkOffset(topic, 0, offset, "")
		}
	}
}

func (h *saramaHandler) Setup(session sarama.ConsumerGroupSession) error {
	h.flushing.Go(func() { h.flushUntilDone(h.ctx, session.Context(), markIn(session)) })
	return nil
}

func (h *saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case m, open := <-claim.Messages():
			if !open {
				return nil
			}
			h.take(h.ctx, m.Topic, m.Offset, m.Value)
			if h.auto {
				session.MarkMessage(m, "")
			}
		case <-session.Context().Done():
			return nil
		}
	}
}

func (h *saramaHandler) Cleanup(session sarama.ConsumerGroupSession) error {
	h.flushing.Wait()
	h.revoke(h.ctx, topics, markIn(session))
	return nil
}
