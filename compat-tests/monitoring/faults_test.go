//go:build linux

package monitoring

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// faults each start brokers of their own, break something, and mend it where that is quick.
var faults = map[string]func(*testing.T, *monitor){
	"broker_gone":   brokerGone,
	"majority_gone": majorityGone,
	"disk":          diskFills,
	"budget":        budgetIsUsed,
	"soft_budget":   softBudgetIsExceeded,
	"lag":           lagGrows,
	"busy":          busyAndWell,
	"transaction":   transactionStaysOpen,
	"certificate":   certificateEnds,
	"source_away":   sourceIsAway,
	"link":          linkStopsAndHasLateRecords,
	"tier":          tieredObjectIsMissing,
}

type client struct {
	t *testing.T
	*kgo.Client
	admin *kadm.Client
}

func connect(t *testing.T, b *proc.Broker, opts ...kgo.Opt) client {
	cl := testkit.Client(t, append(opts, kgo.SeedBrokers(b.Addr), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	return client{t, cl, kadm.NewClient(cl)}
}

func (c client) try(topic string, records, bytes int) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	all := make([]*kgo.Record, records)
	for i := range all {
		all[i] = &kgo.Record{Topic: topic, Value: make([]byte, bytes)}
	}
	return c.ProduceSync(ctx, all...).FirstErr()
}

func (c client) write(topic string, records, bytes int) {
	c.t.Helper()
	if err := c.try(topic, records, bytes); err != nil {
		c.t.Fatal(err)
	}
}

func (c client) commit(group, topic string, offset int64) {
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, offset, -1)
	testkit.Eventually(c.t, patience, func() error { return c.admin.CommitAllOffsets(c.t.Context(), group, offsets) })
}

func (c client) set(topic, name, value string) {
	testkit.Eventually(c.t, patience, func() error {
		altered, err := c.admin.AlterTopicConfigs(c.t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
		if err != nil {
			return err
		}
		return altered[0].Err
	})
}

// threeBrokers starts a cluster in which a busy machine fences nobody.
func threeBrokers(t *testing.T) *proc.Cluster {
	return proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--set", "broker.session.timeout.ms=6000"}})
}

func brokerGone(t *testing.T, m *monitor) {
	c := threeBrokers(t)
	cl := connect(t, c.Nodes[0])
	testkit.Must(cl.admin.CreateTopic(t.Context(), 3, 3, nil, "orders"))
	cl.write("orders", 10, 10)
	w := m.watch(t, c.Nodes...)
	c.Nodes[2].Kill()
	w.expect("KbrokerDown", "KbrokerFenced", "KbrokerUnderReplicated")
	w.says("KbrokerDown", c.Nodes[2].HTTP)
	cl.set("orders", "min.insync.replicas", "3")
	w.expect("KbrokerDown", "KbrokerFenced", "KbrokerUnderReplicated", "KbrokerUnderMinISR")
	w.says("KbrokerUnderMinISR", "3 partitions")
	c.Nodes[2].Restart(t)
	w.expect()
}

func majorityGone(t *testing.T, m *monitor) {
	c := threeBrokers(t)
	testkit.Must(connect(t, c.Nodes[0]).admin.CreateTopic(t.Context(), 3, 1, nil, "single"))
	w := m.watch(t, c.Nodes...)
	c.Nodes[2].Kill()
	w.expect("KbrokerDown", "KbrokerFenced", "KbrokerPartitionsOffline")
	// A controller that sees the second one go may not fence it any more, so the figures stay.
	c.Nodes[1].Kill()
	w.expect("KbrokerDown", "KbrokerFenced", "KbrokerPartitionsOffline", "KbrokerNoController")
}

func freeShare(dir string) float64 {
	var s syscall.Statfs_t
	check(syscall.Statfs(dir, &s))
	return float64(s.Bavail) / float64(s.Blocks)
}

func diskFills(t *testing.T, m *monitor) {
	dir := proc.SmallDisk(t, 64)
	b := proc.New(t)
	b.Dir = dir
	b.Restart(t)
	fillTo := func(free float64) {
		f := testkit.Must(os.OpenFile(dir+"/other", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
		defer f.Close()
		for freeShare(dir) > free {
			testkit.Must(f.Write(make([]byte, 256<<10)))
		}
	}
	fillTo(0.15)
	w := m.watch(t, b)
	fillTo(0.08)
	w.expect("KbrokerDiskNearlyFull")
	w.says("KbrokerDiskNearlyFull", dir)
	check(os.Remove(dir + "/other"))
	w.expect()
}

func budgetIsUsed(t *testing.T, m *monitor) {
	b := proc.Start(t, "--disk-budget", "32MiB", "--topic", "kept:1")
	cl := connect(t, b, kgo.RecordRetries(0), kgo.DisableIdempotentWrite())
	cl.write("kept", 25*4, 256<<10) // 78 %
	w := m.watch(t, b)
	cl.write("kept", 5, 256<<10) // 82 %
	w.expect("KbrokerDiskBudgetNearlyUsed")
	var producer sync.WaitGroup
	producer.Go(func() { _ = cl.try("kept", 24, 256<<10) }) // some are refused
	w.expect("KbrokerDiskBudgetNearlyUsed", "KbrokerDiskFull")
	cl.Close()
	producer.Wait()
	testkit.Must(connect(t, b).admin.DeleteTopic(t.Context(), "kept"))
	w.expect()
}

func softBudgetIsExceeded(t *testing.T, m *monitor) {
	b := proc.Start(t, "--disk-budget", "32MiB", "--disk-budget-soft", "85", "--topic", "kept:1")
	cl := connect(t, b)
	cl.set("kept", "retention.ms", "-1")
	cl.write("kept", 27*4, 256<<10) // 84 %
	w := m.watch(t, b)
	cl.write("kept", 9, 256<<10) // 91 %
	w.expect("KbrokerDiskBudgetNearlyUsed")
}

// repeat calls step five times a second, until stop is called or the test ends.
func repeat(t *testing.T, step func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			step()
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

func lagGrows(t *testing.T, m *monitor) {
	b := proc.Start(t, "--topic", "orders:1")
	cl := connect(t, b)
	cl.write("orders", 2000, 1)
	cl.commit("billing", "orders", 0)
	cl.commit("console-consumer-1", "orders", 0)
	w := m.scrape(t, b) // the group is stalled already, so there is no period without alerts
	w.expect("KbrokerConsumerStalled")
	stop := repeat(t, func() { _ = cl.try("orders", 10, 1) })
	w.expect("KbrokerConsumerStalled", "KbrokerLagGrows")
	w.says("KbrokerLagGrows", "Group billing")
	if len(w.now(`ALERTS{consumergroup="console-consumer-1"}`)) > 0 {
		t.Error("what a console consumer has left behind counts")
	}
	stop()
	cl.commit("billing", "orders", testkit.Must(cl.admin.ListEndOffsets(t.Context(), "orders"))["orders"][0].Offset)
	w.expect()
}

// busyAndWell has no fault: transactions that end, a group that keeps up, and a client's mistakes.
func busyAndWell(t *testing.T, m *monitor) {
	b := proc.Start(t, "--topic", "orders:1", "--profile", "production", "--durability", "os")
	producer := connect(t, b, kgo.TransactionalID("shop"))
	consumer := connect(t, b, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	stop := repeat(t, func() {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_ = producer.BeginTransaction()
		_ = producer.try("orders", 500, 1)
		_ = producer.EndTransaction(ctx, kgo.TryCommit)
		consumer.PollFetches(ctx)
		_ = consumer.CommitUncommittedOffsets(ctx)
		_, _ = consumer.admin.CreateTopic(ctx, 1, 1, nil, "orders")
	})
	w := m.watch(t, b)
	w.quiet(12)
	stop()
	if len(w.now(`max_over_time(kafka_consumergroup_current_offset_sum{job="`+w.job+`"}[1h]) > 2000`)) == 0 {
		t.Error("the clients haven't worked")
	}
}

func transactionStaysOpen(t *testing.T, m *monitor) {
	b := proc.Start(t, "--topic", "orders:1")
	w := m.watch(t, b)
	cl := connect(t, b, kgo.TransactionalID("shop"), kgo.TransactionTimeout(10*time.Minute))
	check(cl.BeginTransaction())
	cl.write("orders", 1, 1)
	w.expect("KbrokerTransactionOpen")
	check(cl.EndTransaction(t.Context(), kgo.TryCommit))
	w.expect()
}

func certificateEnds(t *testing.T, m *monitor) {
	dir := t.TempDir()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	check(err)
	write := func(name, kind string, der []byte) {
		check(os.WriteFile(dir+"/new", pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
		check(os.Rename(dir+"/new", dir+name))
	}
	issue := func(days int) {
		c := &x509.Certificate{SerialNumber: big.NewInt(int64(days)), DNSNames: []string{"localhost"},
			NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(0, 0, days)}
		c.Subject.CommonName = "localhost"
		write("/cert.pem", "CERTIFICATE", testkit.Must(x509.CreateCertificate(rand.Reader, c, c, public, private)))
	}
	write("/key.pem", "PRIVATE KEY", testkit.Must(x509.MarshalPKCS8PrivateKey(private)))
	issue(15)
	w := m.watch(t, proc.Start(t, "--tls", "--tls-cert", dir+"/cert.pem", "--tls-key", dir+"/key.pem"))
	issue(13)
	w.expect("KbrokerCertificateEnds")
	w.says("KbrokerCertificateEnds", "expires in 12d 23h")
}

func tieredObjectIsMissing(t *testing.T, m *monitor) {
	store := t.TempDir()
	b := proc.Start(t, "--tiered-storage", store, "--topic", "orders:1",
		"--set", "remote.log.manager.task.interval.ms=100", "--set", "log.retention.check.interval.ms=100")
	cl := connect(t, b)
	cl.set("orders", "remote.storage.enable", "true")
	cl.set("orders", "local.retention.ms", "1")
	cl.write("orders", 5, 1)
	testkit.Await(t, patience, "local retention", func() bool {
		listed, _ := cl.admin.ListLocalLogStartOffsets(t.Context(), "orders")
		return listed["orders"][0].Offset == 5
	})
	w := m.watch(t, b)
	check(os.Remove(testkit.Must(filepath.Glob(store + "/*/*/*/*.segment"))[0]))
	consumer := connect(t, b, kgo.ConsumeTopics("orders"))
	w.expect("KbrokerTierObjectUnreadable")
	w.says("KbrokerTierObjectUnreadable", "orders")
	consumer.Close()
	var all kadm.Offsets
	all.AddOffset("orders", 0, 5, -1)
	check(testkit.Must(cl.admin.DeleteRecords(t.Context(), all)).Error())
	w.expect()
}

func follow(t *testing.T, b *proc.Broker, line string) {
	t.Helper()
	if out, err := b.Command(t, strings.Fields("follow "+line+" --http "+b.HTTP)...); err != nil {
		t.Fatalf("kbroker follow %s: %v\n%s", line, err, out)
	}
}

// linked starts a source, and a broker that follows its topics.
func linked(t *testing.T) (source, here *proc.Broker) {
	source, here = proc.Start(t, "--topic", "orders:1", "--topic", "anew:1"), proc.Start(t)
	connect(t, source).write("orders", 5, 1)
	follow(t, here, "start prod --interval 200ms --from "+source.Addr)
	return source, here
}

func sourceIsAway(t *testing.T, m *monitor) {
	source, here := linked(t)
	w := m.watch(t, here)
	source.Kill()
	w.expect("KbrokerLinkBehind")
	follow(t, here, "pause prod") // who pauses a link knows that it falls behind
	w.expect()
}

func linkStopsAndHasLateRecords(t *testing.T, m *monitor) {
	source, here := linked(t)
	w := m.watch(t, here)
	cl := connect(t, source)
	testkit.Must(cl.admin.DeleteTopic(t.Context(), "anew"))
	testkit.Must(cl.admin.CreateTopic(t.Context(), 1, 1, nil, "anew"))
	follow(t, here, "promote prod --topic orders --quiet 100ms")
	w.expect("KbrokerLinkStopped")
	w.says("KbrokerLinkStopped", "anew")
	cl.write("orders", 1, 1)
	w.expect("KbrokerLinkStopped", "KbrokerLinkLateRecords")
	w.says("KbrokerLinkLateRecords", "orders")
	w.quiet(5) // a stopped topic doesn't count as behind, too
}
