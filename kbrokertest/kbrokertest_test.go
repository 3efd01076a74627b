package kbrokertest_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// memberlist's probe of another member that has just stopped waits a second for a response, even if the prober has
// stopped too.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

func client(t *testing.T, b *kbrokertest.Broker, opts ...kgo.Opt) *kgo.Client {
	return testkit.ClientOf(t, b.Addr(), opts...)
}

func produce(t *testing.T, b *kbrokertest.Broker, topic string, values ...string) {
	t.Helper()
	send(t, client(t, b), topic, values...)
}

func consume(t *testing.T, b *kbrokertest.Broker, topic string, n int) []string {
	t.Helper()
	return testkit.Poll(t, client(t, b, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())), n)
}

func TestStart_several_brokers_side_by_side_share_nothing(t *testing.T) {
	const brokers = 5
	var all []*kbrokertest.Broker
	ports := map[int]bool{}
	for range brokers {
		b := kbrokertest.Start(t, kbrokertest.Topic("t", 1))
		all = append(all, b)
		ports[b.Port()] = true
	}
	if len(ports) != brokers {
		t.Fatalf("the ports: got %v, want %d different ones", ports, brokers)
	}
	for i, b := range all {
		produce(t, b, "t", fmt.Sprint("of broker ", i))
	}
	for i, b := range all {
		if got := consume(t, b, "t", 1); len(got) != 1 || got[0] != fmt.Sprint("of broker ", i) {
			t.Errorf("broker %d has %q, want only its own record", i, got)
		}
	}
}

func TestStart_is_safe_for_concurrent_use(t *testing.T) {
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if err := kbrokertest.Start(t).Stop(); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}

func TestTopic_is_created_with_its_partitions(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("a", 3), kbrokertest.Topic("b", 0), kbrokertest.Set("num.partitions", "2"))
	topics, err := kadm.NewClient(client(t, b)).ListTopics(t.Context())
	testkit.Check(t, err)
	if len(topics["a"].Partitions) != 3 || len(topics["b"].Partitions) != 2 {
		t.Errorf("the topics: got %v, want a with 3 partitions and b with 2", topics)
	}
}

func TestStop_is_idempotent(t *testing.T) {
	b := kbrokertest.Start(t)
	for range 2 {
		testkit.Check(t, b.Stop())
	}
	if c, err := new(net.Dialer).DialContext(t.Context(), "tcp", b.Addr()); err == nil {
		c.Close()
		t.Error("connecting to a stopped broker: got no error, want one")
	}
}

func TestDir_keeps_the_data_for_the_next_broker(t *testing.T) {
	dir := t.TempDir()
	b := kbrokertest.Start(t, kbrokertest.Dir(dir), kbrokertest.Topic("t", 1))
	produce(t, b, "t", "one", "two")
	port := b.Port()
	testkit.Check(t, b.Stop())
	if _, err := os.Stat(filepath.Join(dir, ".kafka_cleanshutdown")); err != nil {
		t.Error(err)
	}
	b = kbrokertest.Start(t, kbrokertest.Dir(dir), kbrokertest.Port(port))
	if b.Port() != port {
		t.Errorf("port %d, want %d", b.Port(), port)
	}
	expect.Equal(t, "the next broker's records", strings.Join(consume(t, b, "t", 2), " "), "one two")
}

func TestStart_reads_neither_environment_nor_files(t *testing.T) {
	t.Chdir(t.TempDir())
	testkit.Check(t, os.WriteFile("bad.yaml", []byte("nonsense: true"), 0o600))
	for name, value := range map[string]string{
		"KBROKER_CONFIG": "bad.yaml", "KBROKER_PROFILE": "nonsense", "KBROKER_LISTEN": "nonsense",
		"KAFKA_NUM_PARTITIONS": "7", "CLUSTER_ID": "a\nb",
		"KAFKA_LOG_RETENTION_MS": "nonsense",
	} {
		t.Setenv(name, value)
	}
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 0))
	topics, err := kadm.NewClient(client(t, b)).ListTopics(t.Context(), "t")
	if err != nil || len(topics["t"].Partitions) != 1 {
		t.Errorf("ListTopics: got %v, %v, want t with 1 partition", topics, err)
	}
	left, err := os.ReadDir(".")
	if err != nil || len(left) != 1 {
		t.Errorf("the working directory: got %v, %v, want only bad.yaml", left, err)
	}
}

func TestMemoryBudget_bounds_the_records(t *testing.T) {
	lines := &testkit.Output{}
	b := kbrokertest.Start(t, kbrokertest.MemoryBudget(16<<20), kbrokertest.Topic("t", 1),
		kbrokertest.Logger(slog.New(slog.NewTextHandler(lines, nil))))
	cl := client(t, b, kgo.RecordRetries(0), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	value := make([]byte, 900<<10)
	var err error
	n := 0
	for ; err == nil && n < 64; n++ {
		err = cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: value}).FirstErr()
	}
	if !errors.Is(err, kerr.KafkaStorageError) || n < 8 {
		t.Fatalf("record %d of 900 KiB got error %v, want KAFKA_STORAGE_ERROR, and not before record 8", n, err)
	}
	if got := len(consume(t, b, "t", n-1)); got != n-1 {
		t.Errorf("%d records can be read, want %d", got, n-1)
	}
	testkit.Check(t, b.Stop())
	if said := strings.Count(lines.String(), "memory budget is exceeded"); said != 1 {
		t.Errorf("the exceeded budget was logged %d times, want once:\n%s", said, lines)
	}
}

func TestStart_that_fails_leaves_nothing(t *testing.T) {
	first := kbrokertest.Start(t)
	dir := filepath.Join(t.TempDir(), "data")
	said := failure(t, func(t testing.TB) {
		kbrokertest.Start(t, kbrokertest.Dir(dir), kbrokertest.Port(first.Port()))
	})
	if !strings.Contains(said, "in use") {
		t.Errorf("Start failed with %q, want that the port is in use", said)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the failed start has created the data directory, want none")
	}
}

// failing is a test that may fail without failing the test that uses it.
type failing struct {
	testing.TB
	message string
}

func (f *failing) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// failure runs f in a test and returns the test's failure message.
func failure(t *testing.T, f func(testing.TB)) string {
	fails := &failing{TB: t}
	var running sync.WaitGroup
	running.Go(func() { f(fails) })
	running.Wait()
	return fails.message
}

func TestFlag_sets_kbroker_settings(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Flag("profile", "production"))
	resp, err := kadm.NewClient(client(t, b)).CreateTopic(t.Context(), 1, 3, nil, "t")
	if !errors.Is(err, kerr.InvalidReplicationFactor) {
		t.Errorf("creating 3 replicas in production: got %v, %v, want INVALID_REPLICATION_FACTOR", resp, err)
	}
}

func TestHTTPAddr_is_empty_unless_HTTP_is_enabled(t *testing.T) {
	expect.Equal(t, "HTTPAddr by default", kbrokertest.Start(t).HTTPAddr(), "")
	if a := kbrokertest.Start(t, kbrokertest.Flag("http", "127.0.0.1:0")).HTTPAddr(); !strings.HasPrefix(a, "127.0.0.1:") {
		t.Errorf("HTTPAddr with the flag http: got %q, want a port of 127.0.0.1", a)
	}
}

func BenchmarkStart(b *testing.B) {
	for b.Loop() {
		if err := kbrokertest.Start(b).Stop(); err != nil {
			b.Fatal(err)
		}
	}
}
