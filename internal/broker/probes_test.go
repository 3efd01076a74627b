package broker_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// startCluster starts brokers with the topic orders, which has one partition with a replica on each of them. It must be
// called in a synctest bubble.
func startCluster(t *testing.T, spec localcluster.Spec, topicSettings ...string) (*localcluster.Cluster, *kgo.Client) {
	t.Helper()
	spec.InProcess = true
	c, err := localcluster.Start(t.Context(), spec)
	testkit.Check(t, err)
	t.Cleanup(func() { testkit.Check(t, c.Close()) })
	cl := testkit.Client(t, kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.Dial), kgo.DefaultProduceTopic("orders"),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	testkit.CreateTopic(t, cl, "orders", 1, int16(spec.Brokers), topicSettings...)
	testkit.Produce(t, cl, kgo.StringRecord("first"))
	time.Sleep(time.Second) // every broker applies the latest metadata
	return c, cl
}

func nodeOf(b *broker.Broker) *cluster.Node { return b.ControlledBrokers()[0].Node() }

// get returns the status and the body of a response, as in "200 ready".
func get(t *testing.T, b *broker.Broker, path string) string {
	response := httptest.NewRecorder()
	b.HTTPHandler().ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet,
		"http://localhost"+path, nil))
	return fmt.Sprint(response.Code, " ", strings.TrimSpace(response.Body.String()))
}

func wantResponse(t *testing.T, b *broker.Broker, path, want string) {
	t.Helper()
	if got := get(t, b, path); got != want {
		t.Fatalf("GET %s: got %q, want %q", path, got, want)
	}
}

func TestCaughtUp_a_restarted_broker_is_ready_but_not_caught_up_while_it_copies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// A follower outside the ISR copies one batch per fetch, and one per second.
		const batches, batchBytes = 20, 10_000
		c, cl := startCluster(t, localcluster.Spec{Brokers: 3,
			Settings: map[string]string{"replica.fetch.max.bytes": strconv.Itoa(batchBytes)}},
			"follower.replication.throttled.replicas=*")
		// Restart the broker that causes no election.
		id, n := 1, nodeOf(c.Broker(1))
		for id == int(n.Quorum().LeaderID) || id == int(n.Image().Partition("orders", 0).Leader) {
			id++
		}
		altered, err := kadm.NewClient(cl).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{
			{Name: "follower.replication.throttled.rate", Value: new(strconv.Itoa(batchBytes))}}, int32(id))
		testkit.Check(t, err)
		testkit.Check(t, altered[0].Err)
		wantResponse(t, c.Broker(id), "/caught-up", "200 caught up")
		testkit.Check(t, c.Stop(id))
		for range batches {
			testkit.Produce(t, cl, kgo.SliceRecord(make([]byte, batchBytes)))
		}
		testkit.Check(t, c.Start(t.Context(), id))

		b := c.Broker(id)
		copied := func() int64 {
			synctest.Wait()
			_, end, err := testkit.Must(nodeOf(b).Partition("orders", 0)).LogRange()
			testkit.Check(t, err)
			return end - 1 // the first record precedes the restart
		}
		const step = 250 * time.Millisecond
		var elapsed time.Duration
		for ; copied() < batches; elapsed += step {
			if elapsed > time.Minute {
				t.Fatalf("%d of %d batches were copied in %v", copied(), batches, elapsed)
			}
			wantResponse(t, b, "/ready", "200 ready")
			wantResponse(t, b, "/caught-up", "503 not caught up: out of sync in 1 partition")
			time.Sleep(step)
		}
		if elapsed < batches/2*time.Second {
			t.Fatalf("the copy took only %v, so it was not throttled", elapsed)
		}
		time.Sleep(5 * time.Second) // the follower's next fetch makes it join the ISR
		wantResponse(t, b, "/ready", "200 ready")
		wantResponse(t, b, "/caught-up", "200 caught up")
	})
}

func TestReady_a_stalled_disk_is_reported_until_it_responds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The broker is standalone, so it is not fenced. Applying a leader change would wait for the mutex that the stalled
		// append holds, during which virtual time does not advance.
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1})
		b := c.Broker(1)
		wantReported := func(ready string, seconds int) {
			t.Helper()
			synctest.Wait()
			wantResponse(t, b, "/ready", ready)
			_, rest, _ := strings.Cut(get(t, b, "/metrics"), "\nkbroker_disk_stalled_seconds ")
			if got, _, _ := strings.Cut(rest, "\n"); got != strconv.Itoa(seconds) {
				t.Fatalf("kbroker_disk_stalled_seconds is %q, want %d", got, seconds)
			}
		}
		wantReported("200 ready", 0)

		blocked, responds := make(chan struct{}), make(chan struct{})
		block, respond := sync.OnceFunc(func() { close(blocked) }), sync.OnceFunc(func() { close(responds) })
		defer respond()
		b.SetDiskFault(func(op vfs.Op) error {
			if strings.Contains(op.Name, "/orders-0/") {
				block()
				<-responds
			}
			return nil
		})
		produced := make(chan error, 1)
		cl.Produce(t.Context(), kgo.StringRecord("second"), func(_ *kgo.Record, err error) { produced <- err })
		<-blocked
		time.Sleep(time.Second)
		wantReported("200 ready", 0) // a brief delay is not a stall
		time.Sleep(7 * time.Second)
		wantReported("503 not ready: a disk has been stalled for 8s", 8)
		respond()
		testkit.Check(t, <-produced)
		wantReported("200 ready", 0)
	})
}

func TestReady_a_standalone_broker_reports_a_stalled_metadata_log(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startCluster(t, localcluster.Spec{Brokers: 1})
		b := c.Broker(1)
		responds := make(chan struct{})
		respond := sync.OnceFunc(func() { close(responds) })
		defer respond()
		b.SetMetadataFault(func(vfs.Op) error {
			<-responds
			return nil
		})
		changed := make(chan error, 1)
		go func() {
			_, err := nodeOf(b).Do(t.Context(), metadata.AllocateProducerIDs{})
			changed <- err
		}()
		time.Sleep(8 * time.Second)
		wantResponse(t, b, "/ready", "503 not ready: a disk has been stalled for 8s")
		if status := get(t, b, "/cluster"); !strings.Contains(status, "a disk of node 1 is stalled") {
			t.Errorf("GET /cluster: %s", status)
		}
		respond()
		testkit.Check(t, <-changed)
		synctest.Wait()
		wantResponse(t, b, "/ready", "200 ready")
	})
}

func TestReady_fails_while_the_majority_is_down(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startCluster(t, localcluster.Spec{Brokers: 3})
		survivor := c.Broker(1)
		wantResponse(t, survivor, "/ready", "200 ready")
		testkit.Check(t, c.Kill(2))
		testkit.Check(t, c.Kill(3))
		time.Sleep(10 * time.Second)
		wantResponse(t, survivor, "/ready", "503 not ready: there is no controller")
		wantResponse(t, survivor, "/live", "200 live")
		testkit.Check(t, c.Start(t.Context(), 2))
		time.Sleep(5 * time.Second)
		wantResponse(t, survivor, "/ready", "200 ready")
	})
}
