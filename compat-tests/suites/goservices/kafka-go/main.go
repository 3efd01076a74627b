// This program runs the services of kafka-go; see suites_test.go.
package main

import (
	"context"
	"log"
	"time"

	"github.com/segmentio/kafka-go"

	"github.com/kbroker/kbroker/compat-tests/suites/goservices/service"
)

func main() { service.Main(run) }

func run(s *service.Service) {
	config := kafka.ReaderConfig{Brokers: s.Servers, Dialer: &kafka.Dialer{ClientID: s.ClientID}, MaxWait: time.Second}
	if s.Kind == "classic" {
		config.GroupID, config.GroupTopics, config.HeartbeatInterval = s.Kind, s.Topics, time.Second
		read(s, config)
		return
	}
	for _, topic := range s.Topics {
		for partition := range 2 {
			config.Topic, config.Partition = topic, partition
			go read(s, config)
		}
	}
}

func read(s *service.Service, config kafka.ReaderConfig) {
	reader := kafka.NewReader(config)
	for {
		m, err := reader.FetchMessage(context.Background())
		if err == nil {
			s.Handle(m.Value)
		}
		if err == nil && config.GroupID != "" {
			err = reader.CommitMessages(context.Background(), m)
		}
		if err != nil {
			log.Println(s.Kind, err)
		}
	}
}
