// Twelve tests of a service that keeps running between tests. None sleeps.
package billing_test

import (
	"errors"
	"log"
	"slices"
	"testing"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	kbroker "github.com/kbroker/kbroker/sdk/go"
	billing "github.com/kbroker/kbroker/sdk/go/examples"
)

var (
	kafka   *kbroker.Kafka
	service *billing.Service
)

func TestMain(m *testing.M) {
	var err error
	if kafka, err = kbroker.Open(kbroker.Topics("orders:3", "orders.dlq")); err != nil {
		log.Fatal(err)
	}
	defer kafka.Close()
	if service, err = billing.Start(kafka.Addrs()); err != nil {
		log.Fatal(err)
	}
	defer service.Close()
	m.Run()
}

func TestAConsumerCatchesUp(t *testing.T) {
	kafka.Clean(t, "billing")
	before := service.Total.Load()
	kafka.ProduceText(t, "orders", "1", "2", "3")
	kafka.CaughtUp(t, "billing")
	if billed := service.Total.Load() - before; billed != 6 {
		t.Errorf("billed %d, want 6", billed)
	}
}

func TestACommitFailsTwice(t *testing.T) {
	kafka.Clean(t, "billing")
	fault := kafka.Fail(t, kbroker.Requests{API: "OffsetCommit", Group: "billing"},
		kbroker.Failure{Error: "COORDINATOR_LOAD_IN_PROGRESS", Times: 2})
	kafka.ProduceText(t, "orders", "5")
	kafka.CaughtUp(t, "billing")
	if hits := fault.Hits(t); hits != 2 {
		t.Errorf("%d commits failed, want 2", hits)
	}
}

func TestASessionTimesOut(t *testing.T) {
	kafka.Clean(t, "billing")
	before := kafka.GroupInfo(t, "billing").Members[0].ID
	resume := kafka.Freeze(t)
	if due := kafka.Advance(t, 46*time.Second); due.MembersExpired != 1 { // a session lasts 45 seconds
		t.Errorf("no session has ended: %s", due.Summary)
	}
	resume()
	kafka.Wait(t, kbroker.Group("billing").Stable().Members(1))
	if kafka.GroupInfo(t, "billing").Members[0].ID == before {
		t.Error("the service hasn't joined anew")
	}
}

func TestExactlyThreeRequests(t *testing.T) {
	kafka.Clean(t, "billing")
	shop := client(t, kafka, kgo.ClientID("shop"))
	for range 3 {
		send(t, shop, "orders", "1")
	}
	if n := kafka.CountRequests(t, kbroker.Requests{API: "Produce", ClientID: "shop"}); n != 3 {
		t.Errorf("%d requests, want 3", n)
	}
}

func TestAPoisonedRecordGoesToTheDeadLetterTopic(t *testing.T) {
	kafka.Clean(t, "billing")
	kafka.ProduceText(t, "orders", "5", "five")
	rejected := kafka.Records(t, "orders.dlq", 1)
	wantValues(t, rejected, "five")
	if reason := rejected[0].Headers[0].Value; string(reason) != "the value is not an integer" {
		t.Errorf("the reason is %q", reason)
	}
}

func TestARebalance(t *testing.T) {
	kafka.Clean(t, "billing")
	second, err := billing.Start(kafka.Addrs())
	must(t, err)
	defer second.Close()
	kafka.Wait(t, kbroker.Group("billing").Stable().Members(2).Assigned(3))
	second.Close()
	kafka.Wait(t, kbroker.Group("billing").Stable().Members(1).Assigned(3))
	if has := kafka.GroupInfo(t, "billing").Members[0].Partitions["orders"]; len(has) != 3 {
		t.Errorf("the service has %v", has)
	}
}

func TestATransactionIsFenced(t *testing.T) {
	kafka.Clean(t, "billing")
	kafka.CreateTopics(t, kbroker.NewTopic{Name: "payments"})
	old := client(t, kafka, kgo.TransactionalID("till"))
	must(t, old.BeginTransaction())
	send(t, old, "payments", "from the old one")

	successor := client(t, kafka, kgo.TransactionalID("till"))
	must(t, successor.BeginTransaction())
	send(t, successor, "payments", "from the new one")
	must(t, successor.EndTransaction(t.Context(), kgo.TryCommit))

	if err := old.EndTransaction(t.Context(), kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("the old one's commit: %v", err)
	}
	wantValues(t, kafka.Records(t, "payments", 1), "from the new one")
}

func TestAnAvroRecord(t *testing.T) {
	kafka.Clean(t, "billing")
	type invoice struct {
		Sum int32 `avro:"sum" json:"sum"`
	}
	kafka.RegisterSchema(t, "invoices-value", kbroker.Avro,
		`{"type": "record", "name": "Invoice", "fields": [{"name": "sum", "type": "int"}]}`)

	registry, err := sr.NewClient(sr.URLs(kafka.RegistryURL()))
	must(t, err)
	newest, err := registry.SchemaByVersion(t.Context(), "invoices-value", -1)
	must(t, err)
	header, err := new(sr.ConfluentHeader).AppendEncode(nil, newest.ID, nil)
	must(t, err)
	value, err := avro.MustParse(newest.Schema.Schema).AppendEncode(header, &invoice{Sum: 5})
	must(t, err)
	send(t, client(t, kafka, kgo.AllowAutoTopicCreation()), "invoices", string(value))

	var got invoice
	must(t, kafka.Records(t, "invoices", 1)[0].Decode(&got))
	if got.Sum != 5 {
		t.Errorf("the invoice is %+v", got)
	}
}

func TestAResetBetweenTests(t *testing.T) {
	for _, value := range []string{"first", "second"} {
		t.Run(value, func(t *testing.T) {
			kafka.Clean(t, "billing")
			kafka.ProduceText(t, "orders", value)
			kafka.CaughtUp(t, "billing")
			wantValues(t, kafka.Records(t, "orders.dlq", 0), value)
		})
	}
}

func TestSideBySide(t *testing.T) {
	for _, shop := range []string{"north", "south"} {
		t.Run(shop, func(t *testing.T) {
			t.Parallel()
			own := kbroker.Start(t, kbroker.Topics("orders", "orders.dlq"))
			service, err := billing.Start(own.Addrs())
			must(t, err)
			defer service.Close()
			own.ProduceText(t, "orders", shop)
			own.CaughtUp(t, "billing")
			wantValues(t, own.Records(t, "orders.dlq", 0), shop)
		})
	}
}

func TestABrokerIsLost(t *testing.T) {
	cluster := kafka.Cluster(t, 3, "orders")
	shop := client(t, cluster)
	send(t, shop, "orders", "before")
	cluster.Broker(t, cluster.Leader(t, "orders", 0), kbroker.Kill)
	send(t, shop, "orders", "after")
	wantValues(t, cluster.Records(t, "orders", 2), "before", "after")
}

func TestAWeekOfRetention(t *testing.T) {
	kafka.Clean(t, "billing")
	kafka.ProduceText(t, "audit", "paid")
	kafka.Advance(t, 6*24*time.Hour)
	wantValues(t, kafka.Records(t, "audit", 0), "paid")
	kafka.Advance(t, 2*24*time.Hour)
	wantValues(t, kafka.Records(t, "audit", 0))
}

func client(t *testing.T, at *kbroker.Kafka, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(at.Addrs()...), kgo.MetadataMinAge(50*time.Millisecond))...)
	must(t, err)
	t.Cleanup(cl.Close)
	return cl
}

func send(t *testing.T, cl *kgo.Client, topic, value string) {
	t.Helper()
	must(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
}

func wantValues(t *testing.T, records []kbroker.Record, want ...string) {
	t.Helper()
	var got []string
	for _, r := range records {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the values are %q, want %q", got, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
