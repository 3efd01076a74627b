package console

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

const (
	manyTopics = 10_000
	manyGroups = 2_000
	hugeBytes  = 20 << 20
	// poison was written by a service that uses decimal commas.
	poison = `{"order":"A-1042","customer":"Jürgen Müller","sum":12,50,"currency":"EUR","items":[{"sku":"TEA-001","count":2}]}`
	markup = `<img src=x onerror="document.title='run'"><script>document.title='run'</script>`
)

// shop is a developer's broker: orders arrive continuously, and the service billing is stalled at one of them.
type shop struct {
	*proc.Broker
	// fixed makes billing read decimal commas. billed has the sums that it has read, by order.
	fixed  atomic.Bool
	billed sync.Map
}

func openShop(t *testing.T) *shop {
	s := &shop{Broker: proc.Start(t, append(quickGroups(), "--data-dir", "memory:", "--memory-budget", "2147483648")...)}
	c := callerOf(t, s.Broker)
	topics := []object{{"name": "orders", "partitions": 3}, {"name": "orders.dlq"}, {"name": "payments", "partitions": 6},
		{"name": "customers", "partitions": 3, "config": object{"cleanup.policy": "compact"}},
		{"name": "shipments", "partitions": 3},
		{"name": "inventory.changes", "partitions": 12}, {"name": "emails.outgoing", "partitions": 2},
		{"name": "oddities", "config": object{"max.message.bytes": fmt.Sprint(2 * hugeBytes)}}}
	for i := len(topics); i < manyTopics; i++ {
		if topics = append(topics, object{"name": fmt.Sprintf("tenant-%04d.events", i)}); len(topics) == 2000 {
			c.must("POST /v1/topics", topics)
			topics = nil
		}
	}
	for i := range manyGroups - 4 {
		c.must(fmt.Sprintf("POST /v1/groups/tenant-%04d.worker/offsets", i+8),
			object{"topic": fmt.Sprintf("tenant-%04d.events", i+8), "offset": "end"})
	}

	cl := client(t, s.Addr, kgo.ClientID("checkout"), inPartitions(), kgo.ProducerBatchMaxBytes(2*hugeBytes),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	huge := append(bytes.Repeat([]byte("a long line of text "), hugeBytes/20), "needle at the end"...)
	produce(t, cl,
		&kgo.Record{Topic: "oddities", Key: []byte(markup), Value: []byte(markup),
			Headers: []kgo.RecordHeader{{Key: markup, Value: []byte(markup)}}},
		&kgo.Record{Topic: "oddities", Key: []byte{0, 0xff, 0xfe, 'k', 7},
			Value: []byte(`{"id":12345678901234567890,"price":1.10}`)},
		&kgo.Record{Topic: "oddities", Key: []byte("huge"), Value: huge},
		&kgo.Record{Topic: "oddities", Key: []byte("gone")})
	random := rand.New(rand.NewPCG(1, 2))
	var history []*kgo.Record
	for i := range 150 {
		history = append(history, order(random, i, time.Now().Add(time.Duration(i-150)*7*time.Second)))
	}
	history[136].Key, history[136].Value = []byte("A-1042"), []byte(poison) // partition 1, offset 45
	for topic, n := range map[string]int32{"customers": 3, "shipments": 3, "inventory.changes": 12, "emails.outgoing": 2} {
		for i := range 211*n + 97 {
			history = append(history, &kgo.Record{Topic: topic, Partition: i % n, Key: fmt.Append(nil, i),
				Value: fmt.Appendf(nil, `{"id":%d,"state":"ready"}`, i)})
		}
	}
	produce(t, cl, history...)

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for i := 150; t.Context().Err() == nil; i++ {
			cl.Produce(t.Context(), order(random, i, time.Now()), nil)
			cl.Produce(t.Context(),
				&kgo.Record{Topic: "emails.outgoing", Partition: int32(i % 2), Value: []byte("Thank you")}, nil)
			time.Sleep(time.Duration(100+random.IntN(300)) * time.Millisecond)
		}
	})
	running.Go(s.billing(t))
	for name, opts := range map[string][]kgo.Opt{
		"shipping": {kgo.ConsumerGroup("shipping"), kgo.ServerSideBalancer(), kgo.ConsumeTopics("orders", "shipments"),
			kgo.AutoCommitInterval(time.Second)},
		"mailer": {kgo.ShareGroup("mailer"), kgo.ConsumeTopics("emails.outgoing")},
	} {
		member := client(t, s.Addr, append(opts, kgo.ClientID(name+"-1"))...)
		running.Go(func() {
			for t.Context().Err() == nil {
				member.PollFetches(t.Context())
			}
		})
	}
	c.must("POST /v1/groups/analytics/offsets", object{"topic": "inventory.changes", "offset": "100"})
	return s
}

func order(random *rand.Rand, i int, at time.Time) *kgo.Record {
	id := fmt.Sprintf("A-%d", 906+i)
	customers := []string{"Ada Okafor", "Mei Tanaka", "Lars Nilsen", "Priya Raman", "Tomás Ortega"}
	return &kgo.Record{Topic: "orders", Partition: int32(i % 3), Key: []byte(id), Timestamp: at,
		Value: fmt.Appendf(nil, `{"order":%q,"customer":%q,"sum":%.2f,"currency":"EUR","items":[{"sku":"TEA-%02d","count":%d}]}`,
			id, customers[random.IntN(len(customers))], 5+90*random.Float64(), 1+random.IntN(20), 1+random.IntN(4)),
		Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("checkout")},
			{Key: "trace-id", Value: fmt.Appendf(nil, "%016x", random.Uint64())}}}
}

type startOffsets = map[string]map[int32]kgo.Offset

// billing returns the loop of a consumer that is stuck at an order that it cannot parse.
func (s *shop) billing(t *testing.T) func() {
	var stuck sync.Map // by partition
	decimalComma := regexp.MustCompile(`(\d),(\d)`)
	cl := client(t, s.Addr, kgo.ClientID("billing-1"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(), kgo.HeartbeatInterval(500*time.Millisecond), kgo.BlockRebalanceOnPoll(),
		kgo.AdjustFetchOffsetsFn(func(_ context.Context, offsets startOffsets) (startOffsets, error) {
			stuck.Clear()
			return offsets, nil
		}))
	return func() {
		for t.Context().Err() == nil {
			var read []*kgo.Record
			for r := range cl.PollFetches(t.Context()).RecordsAll() {
				if _, is := stuck.Load(r.Partition); is {
					continue
				}
				value := r.Value
				if s.fixed.Load() {
					value = decimalComma.ReplaceAll(value, []byte("$1.$2"))
				}
				var o struct {
					Order string
					Sum   float64
				}
				if json.Unmarshal(value, &o) != nil {
					stuck.Store(r.Partition, true)
					continue
				}
				s.billed.Store(o.Order, o.Sum)
				read = append(read, r)
			}
			_ = cl.CommitRecords(t.Context(), read...) // fails after an eviction; then they are read again
			cl.AllowRebalance()
		}
	}
}
