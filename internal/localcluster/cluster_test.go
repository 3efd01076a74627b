package localcluster_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var orders = []config.SeedTopic{{Name: "orders", Partitions: 1}}

func start(t testing.TB, spec localcluster.Spec) *localcluster.Cluster {
	t.Helper()
	spec.Topics = orders
	c, err := localcluster.Start(t.Context(), spec)
	testkit.Check(t, err)
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// client returns a client that bootstraps from the given brokers.
func client(t testing.TB, c *localcluster.Cluster, ids ...int) *kgo.Client {
	t.Helper()
	addrs := c.Addrs()
	if len(ids) > 0 {
		addrs = nil
	}
	for _, id := range ids {
		addrs = append(addrs, c.Addr(id))
	}
	return testkit.Client(t, kgo.SeedBrokers(addrs...), kgo.Dialer(c.Dial), kgo.DefaultProduceTopic("orders"),
		kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
}

// consume returns the first n values, separated by spaces.
func consume(t testing.TB, cl *kgo.Client, n int) string {
	t.Helper()
	return strings.Join(testkit.Poll(t, cl, n), " ")
}

func leaderOf(t testing.TB, cl *kgo.Client) int {
	t.Helper()
	topics, err := kadm.NewClient(cl).ListTopics(t.Context(), "orders")
	testkit.Check(t, err)
	return int(topics["orders"].Partitions[0].Leader)
}

func TestStart_rejects_invalid_specs(t *testing.T) {
	for _, spec := range []localcluster.Spec{{Brokers: -1}, {Brokers: localcluster.MaxBrokers + 1},
		{Settings: map[string]string{
			"num.partitions": "none"}}, {Brokers: 3, Flags: map[string][]string{"listen": {"127.0.0.1:99999"}}}} {
		if c, err := localcluster.Start(t.Context(), spec); err == nil {
			t.Errorf("%+v started: %v", spec, c.Close())
		}
	}
}

// Startup waits only for responses and never for a timer, regardless of the number of brokers.
func TestStart_waits_for_no_timer(t *testing.T) {
	for n := range localcluster.MaxBrokers {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			start(t, localcluster.Spec{Brokers: n + 1, InProcess: true})
			if took := time.Since(began); took != 0 {
				t.Errorf("%d brokers waited for %v", n+1, took)
			}
		})
	}
}

// Concurrent clusters can use the same addresses and topic names without sharing any state.
func TestStart_clusters_are_isolated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clusters []*localcluster.Cluster
		for i := range 3 {
			clusters = append(clusters, start(t, localcluster.Spec{Brokers: 1 + 2*(i%2), InProcess: true}))
			testkit.Produce(t, client(t, clusters[i]), kgo.StringRecord(fmt.Sprint(i)))
		}
		for i, c := range clusters {
			if got := consume(t, client(t, c), 1); got != fmt.Sprint(i) {
				t.Errorf("cluster %d has %q", i, got)
			}
		}
	})
}

// External clients connect to the TCP port, and in-process clients can use Dial. Both work after a restart.
func TestCluster_has_ports_for_external_clients(t *testing.T) {
	for _, n := range []int{1, 3} {
		c := start(t, localcluster.Spec{Brokers: n})
		testkit.Produce(t, client(t, c), kgo.StringRecord("a"))
		addrs := fmt.Sprint(c.Addrs())
		testkit.Check(t, errors.Join(c.Stop(1), c.Start(t.Context(), 1)))
		if again := fmt.Sprint(c.Addrs()); again != addrs {
			t.Errorf("the addresses were %s and are %s", addrs, again)
		}
		cl := testkit.Client(t, kgo.SeedBrokers(c.Addrs()...), kgo.ConsumeTopics("orders"))
		if got := consume(t, cl, 1); got != "a" {
			t.Errorf("read %q", got)
		}
		cl.Close()
	}
}

// Acknowledged records survive both Stop and Kill, even if all brokers go down at the same time.
func TestCluster_data_outlive_brokers(t *testing.T) {
	for _, dir := range []string{config.MemoryDataDir, t.TempDir()} {
		for _, n := range []int{1, 3} {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, localcluster.Spec{Brokers: n, InProcess: true, Flags: map[string][]string{"data-dir": {dir}}})
				want := ""
				for i, end := range []func(id int) error{c.Stop, c.Kill, c.Stop, c.Kill} {
					testkit.Produce(t, client(t, c), kgo.StringRecord(fmt.Sprint(i)))
					want = strings.TrimSpace(fmt.Sprint(want, " ", i))
					for id := 1; id <= n; id++ {
						testkit.Check(t, errors.Join(end(id), end(id)))
					}
					if c.Broker(1) != nil {
						t.Error("a broker that has ended is still there")
					}
					started := make(chan error)
					for id := 1; id <= n; id++ {
						go func() { started <- c.Start(t.Context(), id) }()
					}
					for range n {
						testkit.Check(t, <-started)
					}
					if got := consume(t, client(t, c), i+1); got != want {
						t.Errorf("%d brokers have %q, want %q", n, got, want)
					}
				}
			})
			if dir != config.MemoryDataDir {
				testkit.Check(t, os.RemoveAll(dir))
			}
		}
	}
}

// Brokers that stop one after the other, or all together, don't wait for a quorum that no longer exists.
func TestCluster_Stop_does_not_wait_for_stopped_brokers(t *testing.T) {
	for _, together := range []bool{false, true, true, true, true, true, true, true} { // the order of exits varies
		synctest.Test(t, func(t *testing.T) {
			c := start(t, localcluster.Spec{Brokers: 5, InProcess: true})
			testkit.Produce(t, client(t, c), kgo.StringRecord("a"))
			began := time.Now()
			var all sync.WaitGroup
			for id := 1; id <= c.Len(); id++ {
				all.Go(func() {
					if err := c.Stop(id); err != nil {
						t.Error(err)
					}
				})
				if !together {
					all.Wait()
				}
			}
			all.Wait()
			if took := time.Since(began); took > time.Second { // on synctest's clock
				t.Errorf("together: %v: they stopped after %v", together, took)
			}
		})
	}
}

// A paused broker sends no responses but keeps its connections, and responds to all pending requests after it resumes.
func TestCluster_Pause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, localcluster.Spec{InProcess: true})
		cl := client(t, c)
		testkit.Produce(t, cl, kgo.StringRecord("before"))
		testkit.Check(t, errors.Join(c.Pause(1), c.Pause(1)))
		began, answered := time.Now(), make(chan time.Duration)
		go func() {
			testkit.Produce(t, cl, kgo.StringRecord("meanwhile"))
			answered <- time.Since(began)
		}()
		time.Sleep(5 * time.Second)
		testkit.Check(t, errors.Join(c.Resume(1), c.Resume(1)))
		if waited := <-answered; waited != 5*time.Second {
			t.Errorf("answered after %v", waited)
		}
		if err := errors.Join(c.Pause(1), c.Stop(1)); err != nil {
			t.Errorf("stopping a paused broker: %v", err)
		}
	})
}

func TestCluster_CutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, localcluster.Spec{InProcess: true})
		nc, err := c.Dial(t.Context(), "tcp", c.Addr(1))
		testkit.Check(t, err)
		synctest.Wait() // the connection is accepted
		testkit.Check(t, c.CutOff(1, control.FromClients))
		if _, err := nc.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("an open connection: %v", err)
		}
		if nc, err = c.Dial(t.Context(), "tcp", c.Addr(1)); err == nil {
			_, err = nc.Read(make([]byte, 1))
		}
		if !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("a new connection: %v", err)
		}
		testkit.Check(t, c.Connect(1))
		testkit.Produce(t, client(t, c), kgo.StringRecord("again"))
	})
}

// A leader that is cut off from the others acknowledges no writes, and another broker becomes the leader.
func TestCluster_CutOff_from_brokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, localcluster.Spec{Brokers: 3, InProcess: true})
		leader := leaderOf(t, client(t, c))
		testkit.Check(t, c.CutOff(leader, control.FromBrokers))
		testkit.Produce(t, client(t, c, leader%3+1), kgo.StringRecord("by the next leader"))
		testkit.Check(t, c.Connect(leader))
		if got := consume(t, client(t, c, leader), 1); got != "by the next leader" {
			t.Errorf("read %q", got)
		}
	})
}

func TestCluster_errors_list_the_valid_broker_IDs(t *testing.T) {
	c := start(t, localcluster.Spec{InProcess: true})
	for _, do := range []func(int) error{c.Stop, c.Kill, c.Pause, c.Resume, c.Connect,
		func(id int) error { return c.CutOff(id, control.FromAll) }, func(id int) error { return c.Start(t.Context(), id) }} {
		if err := do(2); err == nil || !strings.Contains(err.Error(), "the IDs are 1 to 1") {
			t.Errorf("broker 2 of 1: %v", err)
		}
	}
	if _, err := c.Dial(t.Context(), "tcp", "127.0.0.1:9"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dialing nobody: %v", err)
	}
}

// BenchmarkStart measures cluster startup and shutdown.
func BenchmarkStart(b *testing.B) {
	for _, n := range []int{1, 3, 5, 9} {
		b.Run(fmt.Sprintf("brokers=%d", n), func(b *testing.B) {
			closing := time.Duration(0)
			for b.Loop() {
				c, err := localcluster.Start(b.Context(), localcluster.Spec{Brokers: n, Topics: orders})
				if err != nil {
					b.Fatal(err)
				}
				began := time.Now()
				if err := c.Close(); err != nil {
					b.Fatal(err)
				}
				closing += time.Since(began)
			}
			b.ReportMetric(float64(closing.Microseconds())/float64(b.N), "µs/close")
		})
	}
}

func TestCluster_reports_topics_as_unknown_while_no_broker_is_running(t *testing.T) {
	c := start(t, localcluster.Spec{Brokers: 1, InProcess: true})
	testkit.Check(t, c.Kill(1))
	report := testkit.Must(c.Control().Report(t.Context(), rest.Nothing{})).Text
	if want := "topics and groups: unknown, because no broker is running"; !strings.Contains(report, want) {
		t.Errorf("the report lacks %q:\n%s", want, report)
	}
}
