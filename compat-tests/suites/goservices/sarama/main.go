// This program runs the services of Sarama; see suites_test.go.
package main

import (
	"cmp"
	"context"
	"errors"
	"log"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"github.com/kbroker/kbroker/compat-tests/suites/goservices/service"
)

type handler struct {
	*service.Service
	config *sarama.Config
	// producer is set for the copier, and mu serializes its transactions.
	producer sarama.SyncProducer
	mu       sync.Mutex
}

func main() {
	service.Main(func(s *service.Service) {
		config := sarama.NewConfig()
		config.ClientID = cmp.Or(s.ClientID, config.ClientID)
		config.Consumer.Offsets.Initial = sarama.OffsetOldest
		config.Consumer.Offsets.AutoCommit.Interval = 100 * time.Millisecond
		config.Consumer.Group.Heartbeat.Interval = time.Second
		(&handler{Service: s, config: config}).run()
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func (s *handler) run() {
	switch s.Kind {
	case "reader":
		s.read()
		return
	case "copier":
		s.config.Producer.Transaction.ID = s.Kind
		s.config.Producer.Idempotent = true
		s.config.Producer.RequiredAcks = sarama.WaitForAll
		s.config.Producer.Return.Successes = true
		s.config.Net.MaxOpenRequests = 1
		s.config.Consumer.Offsets.AutoCommit.Enable = false
		s.producer = must(sarama.NewSyncProducer(s.Servers, s.config))
	}

	group := must(sarama.NewConsumerGroup(s.Servers, s.Kind, s.config))
	for {
		if err := group.Consume(context.Background(), s.Topics, s); err != nil {
			log.Println(s.Kind, err)
			time.Sleep(s.config.Consumer.Group.Rebalance.Retry.Backoff)
		}
	}
}

func (s *handler) read() {
	consumer := must(sarama.NewConsumer(s.Servers, s.config))
	for _, topic := range s.Topics {
		for _, partition := range must(consumer.Partitions(topic)) {
			messages := must(consumer.ConsumePartition(topic, partition, sarama.OffsetOldest)).Messages()
			go func() {
				for m := range messages {
					s.Handle(m.Value)
				}
			}()
		}
	}
}

func (*handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim ends the session with an error, so that the next session starts at the committed offsets.
func (s *handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		if s.producer == nil {
			s.Handle(m.Value)
			session.MarkMessage(m, "")
		} else if err := s.copy(m); err != nil {
			log.Println(s.Kind, err)
			return err
		}
	}
	return nil
}

func (s *handler) copy(m *sarama.ConsumerMessage) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.producer.BeginTxn(); err != nil {
		return err
	}
	_, _, err := s.producer.SendMessage(&sarama.ProducerMessage{Topic: "copies", Value: sarama.ByteEncoder(m.Value)})
	if err == nil {
		err = s.producer.AddMessageToTxn(m, s.Kind, nil)
	}
	if err == nil {
		err = s.producer.CommitTxn()
	}
	if err != nil {
		return errors.Join(err, s.producer.AbortTxn())
	}
	return nil
}
