package follow

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// address is a name that is pointed at another cluster, as people do it with DNS or a load balancer.
type address struct {
	mu    sync.Mutex
	to    string
	conns []net.Conn
}

func (a *address) dial(ctx context.Context, network, asked string) (net.Conn, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.to != "" {
		asked = a.to
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, asked)
	if err == nil {
		a.conns = append(a.conns, conn)
	}
	return conn, err
}

func (a *address) point(to string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.to = to
	for _, conn := range a.conns {
		conn.Close()
	}
}

// promoting begins a promotion, and returns once producers that come are told to wait.
func (b steered) promoting(flags ...string) (wait func()) {
	done := make(chan error, 1)
	go func() {
		out, err := b.try(append([]string{"promote", "prod"}, flags...)...)
		if err != nil {
			err = fmt.Errorf("promote: %w\n%s", err, out)
		}
		done <- err
	}()
	b.awaitStatus("prod", " promot")
	return func() {
		if err := <-done; err != nil {
			b.t.Fatal(err)
		}
	}
}

// refusesPromotion fails unless promotions are refused, and one names the reason. On a busy machine the source may not
// answer within the wait.
func (b steered) refusesPromotion(reason string, flags ...string) {
	testkit.Eventually(b.t, patience, func() error {
		out, err := b.try(append([]string{"promote", "prod"}, flags...)...)
		if err == nil {
			b.t.Fatalf("promoted despite %q:\n%s", reason, out)
		}
		if !strings.Contains(out, reason) {
			return errors.New(out)
		}
		return nil
	})
}

func producersMove(t *testing.T, s source) {
	from := at(t, s.addr)
	from.create("moved", 3)
	b, here := s.linked(t, "moved")
	var l ledger
	var name address
	stop := l.produce(t, from.client(kgo.Dialer(name.dial)), "moved", "early")
	l.awaitMore(t, 300)
	promoted := b.promoting("--quiet", "3s")
	name.point(b.Addr)
	promoted()
	l.awaitMore(t, 300)
	stop()
	l.check(here, "moved")

	// An id that a copied producer has would have a new producer's first record taken for a duplicate.
	end, ctx := here.ends("moved")[0], t.Context()
	for i := range int64(1000) {
		p := testkit.Must(kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, here.raw))
		row := here.writeOnce("moved", batch.NewBuilder().SetProducer(p.ProducerID, 0, 0))
		if row.BaseOffset != end+i {
			t.Fatalf("the first record of producer %d: %+v", p.ProducerID, row)
		}
	}
	b.follow("stop", "prod")
	if out := b.follow("status"); !strings.Contains(out, "There are no cluster links") {
		t.Errorf("follow status after stop: got %q, want no cluster links", out)
	}
}

func producersAreForwarded(t *testing.T, s source) {
	from := at(t, s.addr)
	from.create("forwarded", 3)
	b, here := s.linked(t, "forwarded", "--forward")
	var l ledger
	stopOld := l.produce(t, from.client(), "forwarded", "old")
	stopNew := l.produce(t, testkit.ClientOf(t, b.Addr), "forwarded", "new") // with the default pauses after errors
	l.awaitMore(t, 500)
	l.awaitProducer(t, "new") // it pauses for seconds if the link doesn't know the source's leaders yet
	stopOld()
	if !slices.ContainsFunc(from.read("forwarded"), func(r *kgo.Record) bool { return string(r.Value[:3]) == "new" }) {
		t.Error("the source has no record that was written here")
	}
	txn := here.client(kgo.TransactionalID("forwarded"))
	txn.BeginTransaction()
	if err := txn.ProduceSync(t.Context(), &kgo.Record{Topic: "forwarded"}).FirstErr(); !errors.Is(err,
		kerr.PolicyViolation) {
		t.Errorf("a transaction: %v", err)
	}
	if err := txn.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Error(err)
	}
	b.follow("promote", "prod")
	l.awaitMore(t, 300)
	stopNew()
	l.check(here, "forwarded")
	t.Logf("the longest pause of a producer: %v", l.pause)
}

// A promotion that takes longer than five seconds refuses writes, so a busy machine gets more attempts.
func TestForwarded_writes_wait_for_the_promotion(t *testing.T) {
	t.Parallel()
	source := proc.Start(t)
	b, here := linked(t, source.Addr, "held.*", "--forward")
	attempt := 0
	testkit.Eventually(t, patience, func() error {
		attempt++
		topic := fmt.Sprint("held", attempt)
		at(t, source.Addr).create(topic, 1)
		b.awaitStatus("prod", topic+" following")
		written := int64(0)
		write := func() error {
			row := here.writeOnce(topic, batch.NewBuilder())
			if row.ErrorCode == 0 && row.BaseOffset != written {
				t.Fatalf("record %d has the offset %d", written, row.BaseOffset)
			}
			written++
			return kerr.ErrorForCode(row.ErrorCode)
		}
		refused := write()
		var promoted atomic.Bool
		go func() {
			if out, err := b.try("promote", "prod", "--topic", topic); err != nil {
				t.Errorf("follow promote: %v\n%s", err, out)
			}
			promoted.Store(true)
		}()
		for !promoted.Load() {
			if refused == nil {
				refused = write()
			}
			time.Sleep(2 * time.Millisecond)
		}
		return refused
	})
}

func TestForwarded_writes_are_refused_while_a_promotion_takes_long(t *testing.T) {
	t.Parallel()
	b, here := linked(t, proc.Start(t, "--topic", "slow:1").Addr, "slow", "--forward")
	b.awaitStatus("prod", "slow following")
	b.promoting("--quiet", "99s")
	if row := here.writeOnce("slow", batch.NewBuilder()); row.ErrorCode != kerr.NotLeaderForPartition.Code {
		t.Errorf("the answer is %+v", row)
	}
	if ends := here.ends("slow"); ends[0] != 0 {
		t.Errorf("the copy ends at %d", ends[0])
	}
}

func transactionsMove(t *testing.T, s source) {
	from := at(t, s.addr)
	from.create("payments", 1)
	b, here := s.linked(t, "payments")
	var name address
	cl := from.client(kgo.TransactionalID("payments"), kgo.Dialer(name.dial))
	transact(t, cl, "payments", "0", kgo.TryCommit)
	cl.BeginTransaction()
	testkit.Must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "payments", Value: []byte("1")}).First())
	b.refusesPromotion("open transaction", "--wait", "1s", "--quiet", "0s")
	if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	b.follow("promote", "prod", "--quiet", "200ms")
	name.point(b.Addr)
	transact(t, cl, "payments", "2", kgo.TryCommit)
	transact(t, cl, "payments", "aborted", kgo.TryAbort)
	transact(t, cl, "payments", "3", kgo.TryCommit)
	values := ""
	for _, r := range here.read("payments") {
		values += string(r.Value)
	}
	if values != "0123" {
		t.Errorf("committed are %q", values)
	}
}

func writerStays(t *testing.T, s source) {
	from := at(t, s.addr)
	from.create("stays", 1)
	from.create("stays.open", 1)
	open := from.client(kgo.TransactionalID("stays"), kgo.TransactionTimeout(10*time.Minute))
	open.BeginTransaction()
	testkit.Must(open.ProduceSync(t.Context(), &kgo.Record{Topic: "stays.open"}).First())
	b, here := s.linked(t, "stays.*")
	var l ledger
	stop := l.produce(t, from.client(), "stays", "left")
	l.awaitMore(t, 10)
	b.refusesPromotion("still writing to stays-0", "--topic", "stays", "--wait", "3s", "--quiet", "2900ms")
	stop()
	awaitSame(from, here, "stays", "stays.open") // they are followed again
	b.follow("pause", "prod")
	b.awaitStatus("prod", "stays paused")
	from.write("stays", 0, 7)
	if out := b.follow("promote", "prod", "--force"); !strings.Contains(out, "7 offsets are only at the source") {
		t.Errorf("a forced promotion doesn't say what it lacks:\n%s", out)
	}
	here.write("stays.open", 0, 2)
	if got := here.read("stays.open"); len(got) != 2 {
		t.Errorf("%d records can be read behind the transaction that was open", len(got))
	}
	from.write("stays", 0, 2)
	b.follow("resume", "prod")
	b.awaitStatus("prod", "9 offsets are only at the source", "is not healthy")
}

func groupMoves(t *testing.T, s source) {
	from, ctx := at(t, s.addr), t.Context()
	from.create("billed", 2)
	b, here := s.linked(t, "billed")
	var mu sync.Mutex
	processed := map[[2]int64]int{}
	member := func(s side) (stop func()) {
		cl := s.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("billed"), kgo.DisableAutoCommit(),
			kgo.BlockRebalanceOnPoll(), kgo.HeartbeatInterval(200*time.Millisecond))
		polling, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() {
			for polling.Err() == nil {
				cl.PollFetches(polling).EachRecord(func(r *kgo.Record) {
					mu.Lock()
					defer mu.Unlock()
					processed[[2]int64{int64(r.Partition), r.Offset}]++
				})
				cl.CommitUncommittedOffsets(ctx)
				cl.AllowRebalance()
			}
			cl.Close()
		})
		return func() { cancel(); running.Wait() }
	}
	awaitProcessed := func(n func() int) {
		testkit.Eventually(t, patience, func() error {
			mu.Lock()
			defer mu.Unlock()
			if len(processed) < n() {
				return fmt.Errorf("%d records are processed, not %d", len(processed), n())
			}
			return nil
		})
	}
	var l ledger
	stopWriting, stopThere := l.produce(t, from.client(), "billed", "p"), member(from)
	awaitProcessed(func() int { return 100 })
	last := kadm.OffsetResponses{}
	for copied := 0; copied < 3; time.Sleep(50 * time.Millisecond) { // offsets here while the group commits there
		offsets, _ := here.FetchOffsets(ctx, "billing")
		ends := here.ends("billed")
		offsets.Each(func(o kadm.OffsetResponse) {
			before, _ := last.Lookup("billed", o.Partition)
			if o.At < before.At || o.At > ends[o.Partition] || o.LeaderEpoch != -1 {
				t.Fatalf("the offset %+v after %d, with an end of %d", o, before.At, ends[o.Partition])
			}
			if o.At > before.At {
				copied++
			}
		})
		last = offsets
	}
	stopHere := member(here)
	l.awaitMore(t, 500)
	stopThere()
	l.awaitMore(t, 200)
	stopWriting()
	awaitProcessed(func() int { return len(l.acked) })
	stopHere()
	for at, times := range processed {
		if times != 1 {
			t.Fatalf("%v was processed %d times", at, times)
		}
	}

	// The group is this cluster's now.
	var rewound kadm.Offsets
	rewound.AddOffset("billed", 0, 1, -1)
	testkit.Must(here.CommitOffsets(ctx, "billing", rewound))
	b.follow("promote", "prod", "--quiet", "0s")
	if o, _ := testkit.Must(here.FetchOffsets(ctx, "billing")).Lookup("billed", 0); o.At != 1 {
		t.Errorf("the source's offset %d has replaced that of this cluster", o.At)
	}
}

func rightsAreTaken(t *testing.T, s source) {
	if s.login == "" {
		t.Skip("the source has no user")
	}
	from, ctx := at(t, s.addr), t.Context()
	from.create("guarded", 1, "retention.ms=86400000")
	from.write("guarded", 0, 3)
	allow := func() *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:link").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
	}
	read, settings := allow().Topics("guarded").Operations(kadm.OpRead),
		allow().Topics("guarded").Operations(kadm.OpDescribeConfigs)
	cluster := allow().Clusters().Operations(kadm.OpDescribe, kadm.OpDescribeConfigs)
	groups := allow().Groups("*").Operations(kadm.OpDescribe)
	other := allow().Topics("dropped").Operations(kadm.OpRead)
	for _, rights := range []*kadm.ACLBuilder{read, settings, cluster, other, groups} {
		testkit.Must(from.CreateACLs(ctx, rights))
	}
	testkit.Must(from.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}}}}))
	testkit.Must(from.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256,
		Iterations: 4096,
		Password:   "secret"}}))
	file := t.TempDir() + "/prod.properties"
	login := "security.protocol=SASL_PLAINTEXT\r\nsasl.mechanism=PLAIN\r\nsasl.jaas.config=" +
		`org.apache.kafka.common.security.plain.PlainLoginModule required username="link" password="%s";`
	b := steered{t, startWithAuthorizer(t)}
	here := at(t, b.Addr)
	start := []string{"start", "prod", "--from", s.login, "--from-config", file, "--interval", "200ms",
		"--topic", "guarded", "--exclude", "_schemas"} // the other scenarios' topics are hidden from the user
	os.WriteFile(file, fmt.Appendf(nil, login, "wrong"), 0o600)
	if out, err := b.try(start...); err == nil || !strings.Contains(out, "SASL_AUTHENTICATION_FAILED") {
		t.Fatalf("a link with a wrong password: %v\n%s", err, out)
	}
	os.WriteFile(file, fmt.Appendf(nil, login, "secret"), 0o600)
	b.follow(start...)
	awaitSame(from, here, "guarded")
	b.awaitStatus("prod", "settings ok", "groups ok", "acls ok", "quotas ok", "need a password on this cluster: alice")
	if out := b.follow("status", "--json"); strings.Contains(out, "secret") {
		t.Errorf("the status shows the password: %s", out)
	}
	acls := func(want int) func() error {
		return func() error {
			return same(len(testkit.Must(here.DescribeACLs(ctx, kadm.NewACLs().AnyResource().Allow().AllowHosts().Operations().
				ResourcePatternType(kadm.ACLPatternAny)))[0].Described), want)
		}
	}
	testkit.Eventually(t, patience, acls(6))
	testkit.Eventually(t, patience, func() error {
		return same(len(testkit.Must(here.DescribeClientQuotas(ctx, false, nil))), 1)
	})
	testkit.Must(from.DeleteACLs(ctx, other))
	testkit.Eventually(t, patience, acls(5))

	testkit.Must(from.DeleteACLs(ctx, cluster))
	b.awaitStatus("prod", "acls the link's user is not authorized", "quotas the link's user is not authorized",
		"settings ok")
	testkit.Must(from.DeleteACLs(ctx, settings))
	b.awaitStatus("prod", "settings guarded: the link's user is not authorized")
	from.write("guarded", 0, 3)
	awaitSame(from, here, "guarded")
	testkit.Must(from.DeleteACLs(ctx, read))
	b.awaitStatus("prod", "TOPIC_AUTHORIZATION_FAILED", "is not healthy")
	if err := errors.Join(acls(5)(), same(here.ends("guarded")[0], 6),
		same(here.setting("guarded", "retention.ms"), "86400000")); err != nil {
		t.Errorf("something is gone with the rights: %v", err)
	}
	testkit.Must(from.CreateACLs(ctx, read))
	from.write("guarded", 0, 3)
	awaitSame(from, here, "guarded")
}
