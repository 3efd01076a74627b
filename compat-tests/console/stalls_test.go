package console

import (
	"fmt"
	"net/url"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestBrowser_stalls(t *testing.T) {
	browser, python := chromium(t), proc.Python(t)
	held := withHeldGroups(t)
	b := proc.Start(t, "--data-dir", "memory:", "--topic", "five:1", "--topic", "long:1", "--topic", "open:1")
	c, producer := callerOf(t, b), client(t, b.Addr)
	for _, value := range []string{`{"order":0}`, `{"order":1}`, "order 2", `{"order":3}`, `{"order":4}`} {
		produce(t, producer, &kgo.Record{Topic: "five", Value: []byte(value)})
	}
	for _, group := range []string{"batch", "failing"} {
		c.must("POST /v1/groups/"+group+"/offsets", object{"topic": "five", "offset": "start"})
	}
	c.must("POST /v1/faults", object{"api": "OffsetCommit", "group": "failing", "error": "OFFSET_METADATA_TOO_LARGE",
		"times": 0})

	commits := map[string]string{"auto": "auto", "batch": "batch", "failing": "auto", "new": "batch"}
	stops := map[string]func(){}
	start := func(group string) error {
		cmd := exec.CommandContext(t.Context(), python, "consumer.py", b.Addr, group, commits[group])
		stops[group] = sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		t.Cleanup(stops[group])
		return cmd.Start()
	}
	for group := range commits {
		check(t, start(group))
	}
	addGroupsAmongTransactions(t, b)
	c.must("GET about", nil) // starts the sampling

	walk(t, browser, "stalls", func(event string, query url.Values) any {
		group := query.Get("group")
		if event == "/join" { // reads the topic of the group's name, and commits nothing
			client(t, b.Addr, kgo.ConsumerGroup(group), kgo.ConsumeTopics(group), kgo.DisableAutoCommit())
			return nil
		}
		stops[group]()
		return start(group)
	}, "HELD=http://"+held.HTTP, "EVENTS=http://"+b.HTTP)
}

// addGroupsAmongTransactions adds groups whose members commit nothing. The topic long has an aborted record at offset
// 20, a committed one at 22, and open transactions from 26 and from 28. The topic open has only an open transaction.
func addGroupsAmongTransactions(t *testing.T, b *proc.Broker) {
	c, producer := callerOf(t, b), client(t, b.Addr)
	order := func(topic string, n int) *kgo.Record {
		return &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, `{"order":%d}`, n)}
	}
	begin := func(id string, r *kgo.Record) *kgo.Client {
		cl := client(t, b.Addr, kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Minute))
		check(t, cl.BeginTransaction())
		produce(t, cl, r)
		return cl
	}
	for n := 0; n < 30; n++ {
		switch n {
		case 20, 22:
			check(t, begin("ended", order("long", n)).EndTransaction(t.Context(), n == 22))
			n++
			c.await("GET topic?topic=long", nil, fmt.Sprint(`"end":`, n+1)) // the marker
		case 26, 28:
			begin(fmt.Sprint("open-", n), order("long", n))
		default:
			produce(t, producer, order("long", n))
		}
	}
	begin("unfinished", order("open", 0))

	c.must("POST /v1/groups/before/offsets", object{"topic": "long", "offset": "19"})
	c.must("POST /v1/groups/beyond/offsets", object{"topic": "long", "offset": "27"})
	for group, topic := range map[string]string{"before": "long", "beyond": "long", "waiting": "open"} {
		client(t, b.Addr, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	}
}

// withHeldGroups starts a guarded broker with groups that don't advance, although their next records are valid.
// billing waits for an open transaction. worker reduces a backlog in the first partition of jobs before the second.
// mailer is stalled in both partitions of mails, and only the second has an invalid record.
func withHeldGroups(t *testing.T) *proc.Broker {
	const backlog = 10_000
	b := guarded(t, "--ui", "write", "--topic", "jobs:2", "--topic", "mails:2",
		"--set", "group.initial.rebalance.delay.ms=0")
	asAdmin := func(opts ...kgo.Opt) *kgo.Client {
		return client(t, b.Addr, append(opts, kgo.SASL(plain.Auth{User: "admin", Pass: "secret"}.AsMechanism()))...)
	}

	shop := asAdmin(kgo.TransactionalID(markup), kgo.TransactionTimeout(15*time.Minute), inPartitions())
	check(t, shop.BeginTransaction())
	produce(t, shop, &kgo.Record{Topic: "orders", Value: []byte("not committed")})
	billing := asAdmin(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	testkit.Poll(t, billing, 1)
	check(t, billing.CommitUncommittedOffsets(t.Context()))

	jobs := []*kgo.Record{{Topic: "jobs", Partition: 1}}
	for range backlog {
		jobs = append(jobs, &kgo.Record{Topic: "jobs"})
	}
	producer, starts := asAdmin(inPartitions()), kadm.Offsets{}
	produce(t, producer, jobs...)
	starts.AddOffset("jobs", 1, 0, -1)
	check(t, kadm.NewClient(producer).CommitAllOffsets(t.Context(), "worker", starts))
	worker := asAdmin(kgo.ConsumerGroup("worker"), kgo.ConsumeTopics("jobs"), kgo.DisableAutoCommit())
	testkit.Poll(t, worker, 1)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		pace := time.Tick(200 * time.Millisecond)
		for offset := int64(0); t.Context().Err() == nil; offset++ {
			_ = worker.CommitRecords(t.Context(), &kgo.Record{Topic: "jobs", Offset: offset})
			<-pace
		}
	})

	produce(t, producer, &kgo.Record{Topic: "mails", Value: []byte("valid mail")},
		&kgo.Record{Topic: "mails", Partition: 1, Value: []byte("broken mail")})
	unread := kadm.Offsets{}
	unread.AddOffset("mails", 0, 0, -1)
	unread.AddOffset("mails", 1, 0, -1)
	check(t, kadm.NewClient(producer).CommitAllOffsets(t.Context(), "mailer", unread))
	testkit.Poll(t, asAdmin(kgo.ConsumerGroup("mailer"), kgo.ConsumeTopics("mails"), kgo.DisableAutoCommit()), 2)

	callerOf(t, b).as("admin").must("GET about", nil) // starts the sampling, so that the walks needn't wait
	return b
}
