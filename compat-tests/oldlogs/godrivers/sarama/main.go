// The driver for Sarama. An optional argument is the Kafka release whose protocol the consumer uses.
package main

import (
	"os"

	"github.com/IBM/sarama"

	"github.com/kbroker/kbroker/compat-tests/oldlogs/godrivers/driver"
)

func main() { driver.Main(consume, produce) }

func consume(s driver.Session) {
	cfg := sarama.NewConfig()
	cfg.ClientID = s.ID
	cfg.Consumer.Return.Errors = true
	if len(os.Args) > 1 {
		release, err := sarama.ParseKafkaVersion(os.Args[1])
		s.Check(err)
		cfg.Version = release
	}
	if s.FetchBytes > 0 {
		cfg.Consumer.Fetch.Default = s.FetchBytes
	}
	if s.ReadCommitted {
		cfg.Consumer.IsolationLevel = sarama.ReadCommitted
	}

	consumer, err := sarama.NewConsumer([]string{s.Server}, cfg)
	s.Check(err)
	partition, err := consumer.ConsumePartition(s.Topic, 0, s.Offset)
	s.Check(err)
	for {
		select {
		case m := <-partition.Messages():
			s.Record(m.Offset, m.Key, m.Value)
		case err := <-partition.Errors():
			s.Check(err)
		}
	}
}

func produce(s driver.Session) func([]byte) {
	cfg := sarama.NewConfig()
	cfg.ClientID = s.ID
	cfg.Producer.Return.Successes = true
	cfg.Producer.RequiredAcks = sarama.WaitForAll
	if s.Idempotent {
		cfg.Producer.Idempotent = true
		cfg.Net.MaxOpenRequests = 1
	}
	if s.Transactional {
		cfg.Producer.Transaction.ID = s.ID
	}

	producer, err := sarama.NewSyncProducer([]string{s.Server}, cfg)
	s.Check(err)
	return func(key []byte) {
		if s.Transactional {
			s.Check(producer.BeginTxn())
		}
		encoded := sarama.ByteEncoder(key)
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: s.Topic, Key: encoded, Value: encoded})
		s.Check(err)
		if s.Transactional {
			s.Check(producer.CommitTxn())
		}
	}
}
