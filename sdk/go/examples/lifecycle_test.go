package billing_test

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	kbroker "github.com/kbroker/kbroker/sdk/go"
)

// No group is named, and the consumer has the default heartbeat interval.
func TestSubtestsShareTheirSetupAndAConsumer(t *testing.T) {
	kafka := kbroker.Start(t).Within(30 * time.Second)
	kafka.CreateTopics(t, kbroker.NewTopic{Name: "orders", Partitions: 3})
	kafka.ProduceText(t, "customers", "ann")
	consumer, err := kgo.NewClient(kgo.SeedBrokers(kafka.Addrs()...), kgo.ConsumerGroup("audit"),
		kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	kafka.Wait(t, kbroker.Group("audit").Stable())
	kafka.Baseline(t)
	for _, order := range []string{"a", "b", "c"} {
		t.Run(order, func(t *testing.T) {
			kafka.Clean(t)
			kafka.ProduceText(t, "orders", order)
			var seen []string
			for committed := false; !committed; {
				records := consumer.PollFetches(t.Context()).Records()
				for _, r := range records {
					seen = append(seen, string(r.Value))
				}
				committed = len(records) > 0 && consumer.CommitRecords(t.Context(), records...) == nil
			}
			if customers := kafka.Records(t, "customers", 1); !slices.Equal(seen, []string{order}) || len(customers) != 1 {
				t.Errorf("the consumer got %q; there are %d customers", seen, len(customers))
			}
			kafka.ProduceText(t, "customers", "only for this test")
		})
	}
}

func TestASchemaIDKeepsItsMeaning(t *testing.T) {
	kafka := kbroker.Start(t)
	first := kafka.RegisterSchema(t, "s", kbroker.Avro, `"string"`)
	kafka.Clean(t)
	if second := kafka.RegisterSchema(t, "s", kbroker.Avro, `"long"`); second == first {
		t.Errorf("two schemas have ID %d", first)
	}
}

func TestTLSAndSASL(t *testing.T) {
	secure := kbroker.Start(t, kbroker.Topics("orders"), kbroker.SecurityProtocol("SASL_SSL"), kbroker.KafkaVersion("3.6"))
	for _, kafka := range []*kbroker.Kafka{secure, secure.Cluster(t, 3, "orders")} {
		s := kafka.Security()
		shop, err := kgo.NewClient(kgo.SeedBrokers(kafka.Addrs()...), kgo.DialTLSConfig(kafka.TLSConfig()),
			kgo.SASL(plain.Auth{User: s.Username, Pass: s.Password}.AsMechanism()))
		if err != nil {
			t.Fatal(err)
		}
		defer shop.Close()
		if err := shop.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
			t.Error(err)
		}
		if ca, err := os.ReadFile(s.CAFile); err != nil || string(ca) != s.CA {
			t.Errorf("the CA's file: %v", err)
		}
		client := http.Client{Transport: &http.Transport{TLSClientConfig: kafka.TLSConfig()}}
		resp, err := client.Get(kafka.RegistryURL() + "/subjects")
		if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK || resp.TLS == nil {
			t.Errorf("the registry: %v, %v", resp, err)
		}
	}
	if _, err := kbroker.Open(kbroker.KafkaVersion("1.0")); err == nil || !strings.Contains(err.Error(), "kafka-version") {
		t.Errorf("an unsupported version: %v", err)
	}
}
