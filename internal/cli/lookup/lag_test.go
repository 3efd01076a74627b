package lookup_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/lag"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// shop is a broker in virtual time. The topic orders has a committed record at offset 0, its marker, and a record of
// the open transaction checkout at offset 2. The user admin may do everything, reader may read orders, and monitor may
// describe it.
type shop struct {
	t        *testing.T
	brokers  *localcluster.Cluster
	producer *kgo.Client
	log      *testkit.Lines
}

// withShop runs a test. The records' timestamps are recordAge old when they are produced, and the producer is
// idle between its transactions.
func withShop(t *testing.T, recordAge, idle time.Duration, test func(shop)) {
	synctest.Test(t, func(t *testing.T) {
		var log testkit.Lines
		brokers, err := localcluster.Start(t.Context(), localcluster.Spec{InProcess: true,
			Logger: log.Logger(),
			Flags:  map[string][]string{"topic": {"orders:1"}, "user": {"admin:secret", "reader:secret", "monitor:secret"}},
			Settings: map[string]string{"super.users": "User:admin",
				"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}})
		testkit.Check(t, err)
		t.Cleanup(func() { testkit.Check(t, brokers.Close()) })

		s := shop{t: t, brokers: brokers, log: &log}
		s.producer = s.client("admin", kgo.TransactionalID("checkout"), kgo.TransactionTimeout(10*time.Minute))
		for user, operation := range map[string]kadm.ACLOperation{"reader": kadm.OpRead, "monitor": kadm.OpDescribe} {
			testkit.Must(kadm.NewClient(s.producer).CreateACLs(t.Context(), kadm.NewACLs().Allow("User:"+user).
				AllowHosts("*").Topics("orders").Operations(operation).ResourcePatternType(kadm.ACLPatternLiteral)))
		}
		record := func() *kgo.Record { return &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(-recordAge)} }
		testkit.Transact(t, s.producer, kgo.TryCommit, record())
		time.Sleep(idle)
		testkit.Check(t, s.producer.BeginTransaction())
		testkit.Produce(t, s.producer, record())
		test(s)
	})
}

func (s shop) client(user string, opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(s.t, append(opts, kgo.SeedBrokers(s.brokers.Addrs()...), kgo.Dialer(s.brokers.Dial),
		kgo.SASL(plain.Auth{User: user, Pass: "secret"}.AsMechanism()))...)
}

// search returns the IDs of the transactions that block a user at an offset, and how long the search took.
func (s shop) search(user string, next int64) (ids []string, took time.Duration) {
	client, start := s.client(user), time.Now()
	at := []lag.Position{{ID: lag.ID{Topic: "orders"}, Committed: next, Next: next, End: 3, Lag: 3 - next}}
	for _, b := range lookup.BlockingTransactions(s.t.Context(), client, at) {
		expect.Equal(s.t, "offset of the transaction", b.BlockedBy.Offset, 2)
		ids = append(ids, b.BlockedBy.ID)
	}
	return ids, time.Since(start)
}

func TestBlockingTransactions_reports_a_long_one_to_all_and_names_it_to_some(t *testing.T) {
	withShop(t, 0, 0, func(s shop) {
		time.Sleep(time.Minute)
		for user, id := range map[string]string{"admin": "checkout", "reader": "", "monitor": ""} {
			for next, want := range [][]string{0: nil, 1: {id}, 2: {id}, 3: nil} {
				got, _ := s.search(user, int64(next))
				expect.Equal(s.t, fmt.Sprintf("transactions that block %s at offset %d", user, next), got, want)
			}
		}

		testkit.Check(s.t, s.producer.EndTransaction(s.t.Context(), kgo.TryCommit))
		got, _ := s.search("reader", 2)
		expect.Equal(s.t, "transactions after the commit", got, nil)
	})
}

func TestBlockingTransactions_causes_no_logged_denial(t *testing.T) {
	withShop(t, 0, 0, func(s shop) {
		time.Sleep(time.Minute)
		for _, user := range []string{"monitor", "reader"} {
			got, _ := s.search(user, 1)
			expect.Equal(s.t, "transactions that block "+user, got, []string{""})
			expect.Equal(s.t, "denials of "+user, s.log.Take("request denied"), nil)
		}

		_, _ = kadm.NewClient(s.client("monitor")).DescribeProducers(s.t.Context(), kadm.TopicsSet{"orders": {0: {}}})
		expect.Equal(s.t, "denials of a request that needs READ", len(s.log.Take("request denied")), 1)
	})
}

func TestBlockingTransactions_ignores_a_short_one(t *testing.T) {
	for _, c := range []struct {
		name, user      string
		recordAge, idle time.Duration
	}{
		{"with current timestamps", "reader", 0, time.Minute},
		{"with old timestamps, from a busy producer", "reader", time.Hour, 0},
		{"with old timestamps, from a producer that was idle", "admin", time.Hour, time.Minute},
	} {
		withShop(t, c.recordAge, c.idle, func(s shop) {
			time.Sleep(4 * time.Second)
			got, _ := s.search(c.user, 2)
			expect.Equal(s.t, "a transaction "+c.name, got, nil)
		})
	}
}

func TestBlockingTransactions_gives_up_on_an_unresponsive_broker(t *testing.T) {
	withShop(t, 0, 0, func(s shop) {
		time.Sleep(time.Minute)
		testkit.Must(s.brokers.Control().Fail(s.t.Context(), faults.Rule{API: "ListOffsets", NoAnswer: true}))
		got, took := s.search("admin", 2)
		expect.Equal(s.t, "transactions", got, nil)
		expect.Equal(s.t, "time waited", took, 2*time.Second)
	})
}

func TestAccount_says_why_it_has_no_facts_without_metadata(t *testing.T) {
	withShop(t, 0, 0, func(s shop) {
		const omission = "Open transactions and the ages of unread records weren't checked, because the Metadata request " +
			"for the group's topics failed: "
		account := func(client *kgo.Client, topic string) []string {
			g := lag.Group{ID: "g", HasMembers: true, Positions: []lag.Position{{ID: lag.ID{Topic: topic}, End: 3, Lag: 3}}}
			return lookup.Account(s.t.Context(), client, g, &lag.Samples{}, time.Now()).Sentences()
		}
		expect.Equal(s.t, "account after a denial", account(s.client("reader"), "secret"),
			[]string{omission + strings.TrimSuffix(kerr.TopicAuthorizationFailed.Error(), ".") + "."})

		testkit.Must(s.brokers.Control().Fail(s.t.Context(), faults.Rule{API: "Metadata", NoAnswer: true}))
		expect.Equal(s.t, "account without a response", account(s.client("admin"), "orders"),
			[]string{omission + "no response within 2s."})
	})
}

func TestAccount_has_held_offsets_and_ages_only_for_those_who_may_see_them(t *testing.T) {
	withShop(t, 0, 0, func(s shop) {
		ctx, admin := s.t.Context(), s.client("admin", kgo.MaxVersions(kversion.V3_5_0()))
		testkit.CreateTopic(s.t, admin, "secret", 1, 1)
		testkit.Must(kadm.NewClient(admin).CreateACLs(ctx, kadm.NewACLs().Allow("User:monitor").AllowHosts("*").
			Groups("g").Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral)))
		p := testkit.Must((&kmsg.InitProducerIDRequest{TransactionalID: new("copier"), TransactionTimeoutMillis: 600_000,
			ProducerID: -1, ProducerEpoch: -1}).RequestWith(ctx, admin))
		testkit.Must((&kmsg.AddOffsetsToTxnRequest{TransactionalID: "copier", ProducerID: p.ProducerID,
			Group: "g"}).RequestWith(ctx, admin))
		first := []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}
		testkit.Must((&kmsg.TxnOffsetCommitRequest{TransactionalID: "copier", Group: "g", Generation: -1,
			ProducerID: p.ProducerID, Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", Partitions: first},
				{Topic: "secret", Partitions: first}}}).RequestWith(ctx, admin))
		time.Sleep(time.Minute)

		g := lag.Group{ID: "g", HasMembers: true, Positions: []lag.Position{{ID: lag.ID{Topic: "orders"}, End: 3, Lag: 3}}}
		const advice = "A consumer that is assigned such a partition waits until the transaction ends. Skipping records " +
			"doesn't help."
		for user, want := range map[string][]string{
			"admin": {`An open transaction holds the group's offsets in orders-0. It began 1m0s ago, and its ` +
				`transactional ID is "copier".`, advice, "The next unread record of orders-0 is 1m0s old, by its timestamp."},
			"monitor": {"An open transaction holds the group's offsets in orders-0.", advice},
		} {
			got := lookup.Account(ctx, s.client(user), g, &lag.Samples{}, time.Now()).Sentences()
			expect.Equal(s.t, "account for "+user, got, want)
		}
		expect.Equal(s.t, "denials", s.log.Take("request denied"), nil)

		activity := func(user string, r *kmsg.DescribeGroupsRequest) groups.Activity {
			return groups.ActivityIn(testkit.Must(r.RequestWith(ctx, s.client(user).SeedBrokers()[0])))
		}
		expect.Equal(s.t, "partitions that the broker names",
			activity("monitor", groups.ActivityRequest("g")).Holders[0].Partitions, map[string][]int32{"orders": {0}})
		expect.Equal(s.t, "activity without the group's ACL", activity("reader", groups.ActivityRequest("g")).Holders, nil)
		expect.Equal(s.t, "activity without the tag",
			activity("admin", &kmsg.DescribeGroupsRequest{Groups: []string{"g"}}).Holders, nil)
	})
}
