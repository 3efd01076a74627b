// Usage: client PROTOCOL ADDRESS TOPIC. For each codec, it produces records and expects a new member of the group to get
// exactly those. It also calls DescribeConfigs, which sarama sends in version 0.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"time"

	"github.com/Shopify/sarama"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

// collector passes on the records of all partitions.
type collector chan<- string

func (collector) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (collector) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c collector) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		session.MarkMessage(m, "")
		c <- string(m.Value)
	}
	return nil
}

func main() {
	brokers, topic := os.Args[2:3], os.Args[3]
	config := sarama.NewConfig()
	config.Version = must(sarama.ParseKafkaVersion(os.Args[1]))
	config.Producer.Return.Successes, config.Producer.Flush.Frequency = true, 50*time.Millisecond
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	for _, codec := range []sarama.CompressionCodec{sarama.CompressionNone, sarama.CompressionGZIP,
		sarama.CompressionSnappy, sarama.CompressionLZ4} {
		config.Producer.Compression = codec
		var sent, received []string
		var messages []*sarama.ProducerMessage
		for i := range 200 {
			sent = append(sent, fmt.Sprintf("%d value %03d", codec, i))
			messages = append(messages, &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(sent[i])})
		}
		producer := must(sarama.NewSyncProducer(brokers, config))
		check(producer.SendMessages(messages))
		check(producer.Close())

		group := must(sarama.NewConsumerGroup(brokers, topic, config))
		values, done := make(chan string, 10*len(sent)), make(chan error)
		ctx, stop := context.WithCancel(context.Background())
		go func() { done <- group.Consume(ctx, []string{topic}, collector(values)) }()
		for len(received) < len(sent) {
			received = append(received, <-values)
		}
		stop()
		check(group.Close())
		check(<-done)
		if slices.Sort(received); !slices.Equal(received, sent) {
			log.Panicf("codec %d: received %q", codec, received)
		}
	}
	if config.Version.IsAtLeast(sarama.V0_11_0_0) {
		admin := must(sarama.NewClusterAdmin(brokers, config))
		if len(must(admin.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource, Name: topic}))) == 0 {
			log.Panic("the topic has no settings")
		}
	}
}
