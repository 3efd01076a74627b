package report

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// shopCommand is the first argument with which the test binary is the program for franz-go.
const shopCommand = "shop"

func TestMain(m *testing.M) {
	if len(os.Args) < 3 || os.Args[1] != shopCommand {
		os.Exit(m.Run())
	}
	config := shop{}
	for _, property := range os.Args[3:] {
		name, value, _ := strings.Cut(property, "=")
		config[name] = value
	}
	if err := config.run(context.Background(), os.Args[2]); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// shop is the services with franz-go. It holds their properties.
type shop map[string]string

func (s shop) run(ctx context.Context, action string) error {
	switch action {
	case "produce":
		fmt.Println(s.produce(ctx, s["topic"]))
		return nil
	case "produce-without-flush":
		s.client().Produce(ctx, &kgo.Record{Topic: s["topic"]}, nil)
		time.Sleep(200 * time.Millisecond)
		return nil
	case "healthy":
		return s.healthy(ctx)
	}
	return s.bill(ctx, action)
}

func (s shop) client(opts ...kgo.Opt) *kgo.Client {
	opts = append(opts, kgo.SeedBrokers(strings.Split(s["bootstrap.servers"], ",")...), kgo.ClientID("shop"),
		kgo.AllowAutoTopicCreation())
	if password := s["sasl.password"]; password != "" {
		opts = append(opts, kgo.SASL(plain.Auth{User: s["sasl.username"], Pass: password}.AsMechanism()))
	}
	return testkit.Must(kgo.NewClient(opts...))
}

func (s shop) consumer(topic string) *kgo.Client {
	opts := []kgo.Opt{kgo.ConsumerGroup("billing"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll()}
	if s["group.protocol"] == "consumer" {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	if millis := s["heartbeat.interval.ms"]; millis != "" {
		opts = append(opts, kgo.HeartbeatInterval(testkit.Must(time.ParseDuration(millis+"ms"))))
	}
	if millis := s["max.poll.interval.ms"]; millis != "" {
		opts = append(opts, kgo.RebalanceTimeout(testkit.Must(time.ParseDuration(millis+"ms"))))
	}
	return s.client(opts...)
}

func (s shop) produce(ctx context.Context, topic string) error {
	cl := s.client()
	defer cl.Close()
	return cl.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr()
}

func awaitRecords(ctx context.Context, cl *kgo.Client) {
	for cl.PollFetches(ctx).NumRecords() == 0 {
		cl.AllowRebalance()
	}
}

func (s shop) bill(ctx context.Context, action string) error {
	cl := s.consumer("orders")
	defer cl.CloseAllowingRebalance()
	awaitRecords(ctx, cl)
	if action == "bill-slowly" {
		fmt.Println("received")
		testkit.Must(io.ReadAll(os.Stdin))
	}
	if action == "bill-after-commit" {
		if err := cl.CommitUncommittedOffsets(ctx); err != nil {
			return err
		}
	}
	if err := s.produce(ctx, "invoices"); err != nil {
		return err
	}
	fmt.Println(cl.CommitUncommittedOffsets(ctx))
	return nil
}

func (s shop) healthy(ctx context.Context) error {
	producer := s.client(kgo.TransactionalID("shop"))
	defer producer.Close()
	_, err := kadm.NewClient(producer).CreateTopic(ctx, 1, 1, nil, "orders")
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return err
	}
	if err := s.produce(ctx, "drafts"); err != nil {
		return err
	}

	consumer := s.consumer("drafts")
	defer consumer.CloseAllowingRebalance()
	awaitRecords(ctx, consumer)
	err = consumer.CommitUncommittedOffsets(ctx)
	for range 2 {
		err = errors.Join(err, producer.BeginTransaction(),
			producer.ProduceSync(ctx, &kgo.Record{Topic: "invoices"}).FirstErr(),
			producer.EndTransaction(ctx, kgo.TryCommit))
	}
	return err
}
