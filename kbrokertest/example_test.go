package kbrokertest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/kbrokertest"
)

// t is the test whose body the examples show.
var t *testing.T

func TestExamples_pass_as_tests(test *testing.T) {
	test.Parallel()
	for name, example := range map[string]func(){"Start": ExampleStart, "StartCluster": ExampleStartCluster,
		"NoPort": ExampleNoPort} {
		test.Run(name, func(own *testing.T) {
			t = own
			example()
		})
	}
}

// This is the body of a test with a *testing.T named t. It writes a record to a broker and reads it again. The broker
// stops when the test ends.
func ExampleStart() {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 3))

	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("a book")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	records := cl.PollFetches(ctx).Records()
	if len(records) != 1 || string(records[0].Value) != "a book" {
		t.Errorf("read %v, want only the record that was written", records)
	}
}

// This is the body of a test with a *testing.T named t. The program keeps working while one of three brokers is
// stopped.
func ExampleStartCluster() {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Topic("orders", 1))

	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	c.Stop(1) // c.Start(1) restarts it with its data
	if err := cl.ProduceSync(ctx, kgo.StringRecord("two of three have it")).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// This is the body of a test with a *testing.T named t. The broker and the client run in a testing/synctest bubble,
// whose clock advances when both are blocked. A transaction that is open for an hour therefore takes no real time.
func ExampleNoPort() {
	synctest.Test(t, func(t *testing.T) {
		b := kbrokertest.Start(t, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))

		cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial), kgo.DefaultProduceTopic("orders"),
			kgo.TransactionalID("shop"), kgo.TransactionTimeout(10*time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord("a book")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
			t.Error("the transaction should have timed out")
		}
	})
}
