package console

import (
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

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
