package kbrokertest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// longLived is a service with default heartbeats that reads the topic orders in the group billing.
type longLived struct {
	mu   sync.Mutex
	seen []string
}

func startLongLived(t *testing.T, c *kbrokertest.Cluster, opts ...kgo.Opt) *longLived {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.Dial),
		kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit()}, opts...)...)
	testkit.Check(t, err)
	s := new(longLived)
	var running sync.WaitGroup
	running.Go(func() {
		for t.Context().Err() == nil {
			records := cl.PollFetches(t.Context()).Records()
			s.mu.Lock()
			for _, r := range records {
				s.seen = append(s.seen, string(r.Value))
			}
			s.mu.Unlock()
			_ = cl.CommitRecords(t.Context(), records...) // after a failure, the records arrive again
		}
	})
	t.Cleanup(func() { running.Wait(); cl.Close() })
	c.Wait(t, kbrokertest.Group("billing").Stable().Members(1))
	time.Sleep(time.Second) // it looks up its positions
	return s
}

// expectOnce produces a record, and checks that it is the only one that the service gets.
func (s *longLived) expectOnce(t *testing.T, c *kbrokertest.Cluster, value string) {
	t.Helper()
	c.ProduceText(t, "orders", value)
	c.Wait(t, kbrokertest.Group("billing").CaughtUp(), kbrokertest.Within(30*time.Second))
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.seen, []string{value}) {
		t.Errorf("the service got %q, want only %q", s.seen, value)
	}
	s.seen = nil
}

func TestReset_a_long_lived_consumer_gets_each_record_once(t *testing.T) {
	latest := kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())
	newProtocol := kgo.ServerSideBalancer()
	for name, opts := range map[string][]kgo.Opt{"classic": nil, "classic, latest": {latest},
		"consumer protocol": {newProtocol}, "consumer protocol, latest": {newProtocol, latest}} {
		for _, brokers := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s, %d brokers", name, brokers), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := kbrokertest.StartCluster(t, brokers, kbrokertest.NoPort(), kbrokertest.Topic("orders", 2))
					// franz-go's first fetch after a rejoin may lack one of the partitions, which then waits for the next fetch.
					shortFetches := kgo.FetchMaxWait(500 * time.Millisecond)
					service := startLongLived(t, c, append(opts, kgo.MetadataMinAge(10*time.Millisecond), shortFetches)...)
					for i := range 6 {
						started := time.Now()
						c.Reset(t)
						service.expectOnce(t, c, fmt.Sprint("order ", i))
						if n := len(c.Records(t, "orders", 1)); n != 1 {
							t.Errorf("test %d: the topic has %d records, want 1", i, n)
						}
						// The bubble's clock moves only while everything waits, so this doesn't depend on the machine.
						if took := time.Since(started); i > 0 && took > 1500*time.Millisecond {
							t.Errorf("test %d took %v, want at most 1.5s", i, took)
						}
					}
				})
			})
		}
	}
}

func TestReset_keeps_the_topic_of_a_long_lived_consumer_and_returns_to_the_baseline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort())
		c.CreateTopics(t, kbrokertest.NewTopic{Name: "customers", Records: []kbrokertest.NewRecord{{Value: []byte("ann")}}})
		c.Baseline(t)
		c.CreateTopics(t, kbrokertest.NewTopic{Name: "orders", Partitions: 3,
			Config: map[string]string{"retention.ms": "-1"}})
		service := startLongLived(t, c, kgo.MetadataMinAge(10*time.Millisecond))
		c.Snapshot(t) // the service was connected before it, so it is long-lived
		for i := range 3 {
			c.ProduceText(t, "customers", "bob")
			c.ProduceText(t, "scratch", "x")
			c.Reset(t)
			service.expectOnce(t, c, fmt.Sprint("order ", i))
			topics := c.Topics(t)
			if len(topics) != 2 || topics[0].Partitions[0].EndOffset != 1 || len(topics[1].Partitions) != 3 ||
				topics[1].Config["retention.ms"] != "-1" {
				t.Errorf("test %d: got the topics %+v, want customers with 1 record, and orders with 3 partitions and its config",
					i, topics)
			}
		}
	})
}

func TestReset_removes_a_consumer_that_a_test_has_left_behind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		c.Reset(t)
		startLongLived(t, c).expectOnce(t, c, "first")
		c.Reset(t)
		if groups, end := c.Groups(t), c.Topics(t)[0].Partitions[0].EndOffset; len(groups) != 0 || end != 0 {
			t.Errorf("after the reset: got the groups %+v and end offset %d, want none and 0", groups, end)
		}
	})
}

func TestResetAndWait_starts_offsets_at_0_for_a_long_lived_consumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		service := startLongLived(t, c)
		for i := range 3 {
			c.ResetWith(t, kbrokertest.ResetRequest{Keep: []string{kbrokertest.KeepConsumers},
				Comeback: kbrokertest.Comeback{Groups: []string{"billing"}}})
			service.expectOnce(t, c, fmt.Sprint("order ", i))
			if offset := c.Records(t, "orders", 1)[0].Offset; offset != 0 {
				t.Errorf("test %d: got the first offset %d, want 0", i, offset)
			}
		}
	})
}

func TestReset_schema_ID_stays_valid(t *testing.T) {
	c := kbrokertest.StartCluster(t, 1)
	register := func(name string) string {
		schema := fmt.Sprintf(`{"type": "record", "name": %q, "fields": [{"name": "sum", "type": "int"}]}`, name)
		return callRegistry(t, c, "/subjects/payments-value/versions", fmt.Sprintf(`{"schema": %q}`, schema))
	}
	order := register("Order")
	c.Reset(t)
	refund := register("Refund")
	c.Kill(1)
	c.Start(1)
	c.Reset(t)
	if again := register("Order"); refund == order || again != order {
		t.Errorf("schema IDs: got Order %s, Refund %s, Order again %s, want Order to keep an ID of its own",
			order, refund, again)
	}
}

func TestSchema_accepts_a_registry_request_body(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Schema("names-value", `{"schema": "\"string\""}`))
	b.ProduceEncoded(t, "names", "names-value", `"ann"`)
	if got := b.Records(t, "names", 1)[0].DecodedValue.Type; got != "AVRO" {
		t.Errorf("the schema's type is %s, want AVRO", got)
	}
}

func callRegistry(t *testing.T, c *kbrokertest.Cluster, path, body string) (id string) {
	t.Helper()
	resp, err := http.Post(c.RegistryURL()+path, "application/json", strings.NewReader(body))
	testkit.Check(t, err)
	defer resp.Body.Close()
	var registered struct{ ID int }
	testkit.Check(t, json.NewDecoder(resp.Body).Decode(&registered))
	return fmt.Sprint(registered.ID)
}
