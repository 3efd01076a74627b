// The driver for kafka-go.
package main

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/segmentio/kafka-go"

	"github.com/kbroker/kbroker/compat-tests/oldlogs/godrivers/driver"
)

// timingErrors depend on when a response arrives, and the reader recovers from them: a response is later than MaxWait,
// or an empty one is slightly early while a transaction is open.
var timingErrors = regexp.MustCompile(`i/o timeout|unexpected EOF`)

func main() { driver.Main(consume, produce) }

func consume(s driver.Session) {
	dialer := *kafka.DefaultDialer
	dialer.ClientID = s.ID
	cfg := kafka.ReaderConfig{Brokers: []string{s.Server}, Topic: s.Topic, Dialer: &dialer}
	// The reader only logs a response that it can't parse.
	cfg.ErrorLogger = kafka.LoggerFunc(func(format string, args ...any) {
		if err := fmt.Errorf(format, args...); !timingErrors.MatchString(err.Error()) {
			s.Check(err)
		}
	})
	if s.FetchBytes > 0 {
		cfg.MaxBytes = int(s.FetchBytes)
		cfg.MaxWait = time.Second
	}
	if s.ReadCommitted {
		cfg.IsolationLevel = kafka.ReadCommitted
	}

	reader := kafka.NewReader(cfg)
	s.Check(reader.SetOffset(s.Offset))
	for {
		m, err := reader.ReadMessage(context.Background())
		s.Check(err)
		s.Record(m.Offset, m.Key, m.Value)
	}
}

// produce ignores the mode, because kafka-go's writer has neither idempotence nor transactions.
func produce(s driver.Session) func([]byte) {
	// After a leader change, the writer waits for its periodic refresh of the metadata. The default period can outlast
	// its retries.
	transport := &kafka.Transport{ClientID: s.ID, MetadataTTL: time.Second}
	writer := &kafka.Writer{Addr: kafka.TCP(s.Server), Topic: s.Topic, RequiredAcks: kafka.RequireAll, BatchSize: 1,
		Transport: transport}
	return func(key []byte) {
		s.Check(writer.WriteMessages(context.Background(), kafka.Message{Key: key, Value: key}))
	}
}
