package broker_test

import (
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/memnet"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// tieredOrders makes a topic keep its closed segments only in the object store. Each batch gets a segment of its own.
var tieredOrders = []string{"remote.storage.enable=true", "local.retention.bytes=1", "internal.segment.bytes=200"}

var frequentTierTasks = map[string]string{
	"remote.log.manager.task.interval.ms": "1000",
	"log.retention.check.interval.ms":     "1000",
}

// faultyTier is a broker with a tiered topic orders, and an object store whose calls for segments the test controls.
type faultyTier struct {
	broker *broker.Broker
	client *kgo.Client
	opts   []kgo.Opt
	// failing is the method of the store that fails. While holdsReads is set, reads wait.
	failing    atomic.Value
	holdsReads atomic.Bool
	store      objectstore.Directory
}

func startFaultyTier(t *testing.T) *faultyTier {
	f := &faultyTier{store: objectstore.Directory(t.TempDir())}
	store := storetest.Faulty{Store: f.store, Before: func(call storetest.Call) storetest.Fault {
		if !strings.HasSuffix(call.Name, ".segment") {
			return storetest.None
		}
		for call.Method == "get" && f.holdsReads.Load() && t.Context().Err() == nil {
			time.Sleep(100 * time.Millisecond)
		}
		if f.failing.Load() == call.Method {
			return storetest.Fail
		}
		return storetest.None
	}}

	var network memnet.Network
	settings := maps.Clone(frequentTierTasks)
	settings["remote.log.reader.threads"] = "1"
	cfg := testkit.Must(config.New(config.Given{Kafka: settings, Own: map[string][]string{
		"listen": {"127.0.0.1:0"}, "http": {"off"}, "data-dir": {"memory:"}, "tiered-storage": {"memory:"}}}))
	f.broker = testkit.Must(broker.StartWith(t.Context(), cfg, slog.New(slog.DiscardHandler), broker.Options{
		Deps: broker.Deps{TieredStore: store, DelayFailedFetches: true,
			Listen: func(_, address string) (net.Listener, error) { return network.Listen(address) }}}))
	t.Cleanup(func() { testkit.Check(t, f.broker.Stop()) })

	f.opts = []kgo.Opt{kgo.SeedBrokers(f.broker.Addrs()...), kgo.Dialer(network.DialContext),
		kgo.ProducerBatchCompression(kgo.NoCompression())}
	f.client = testkit.Client(t, f.opts...)
	testkit.CreateTopic(t, f.client, "orders", 1, 1, tieredOrders...)
	return f
}

func (f *faultyTier) consumeFrom(t *testing.T, offset int64) *kgo.Client {
	return testkit.Client(t, append(slices.Clone(f.opts), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		"orders": {0: kgo.NewOffset().At(offset)}}))...)
}

func TestMetrics_of_uploads_and_deletions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFaultyTier(t)

		expectChanges(t, f.broker, changes{
			"kbroker_tier_store_failing":                         becomes(1),
			`kbroker_tier_request_errors_total operation="copy"`: rises,
			"kbroker_tier_copy_lag_segments":                     becomes(3),
			"kbroker_tier_copy_lag_bytes":                        rises,
			"kbroker_tier_uncopied_age_seconds":                  rises,
		}, func() {
			f.failing.Store("put")
			produceBytes(t, f.client, 4, 100)
		})
		expectChanges(t, f.broker, changes{
			"kbroker_tier_store_failing":                   becomes(0),
			`kbroker_tier_requests_total operation="copy"`: rises,
			"kbroker_tier_copied_bytes_total":              rises,
			"kbroker_tier_remote_bytes":                    rises,
			"kbroker_tier_remote_segments":                 rises,
			"kbroker_tier_copy_lag_segments":               becomes(0),
		}, func() { f.failing.Store("none") })

		expectChanges(t, f.broker, changes{
			"kbroker_tier_delete_lag_segments":                     rises,
			"kbroker_tier_delete_lag_bytes":                        rises,
			`kbroker_tier_request_errors_total operation="delete"`: rises,
		}, func() {
			f.failing.Store("delete")
			testkit.Must(kadm.NewClient(f.client).DeleteRecords(t.Context(), ordersAt(4)))
		})
	})
}

func TestMetrics_of_remote_reads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFaultyTier(t)
		for range 4 {
			produceBytes(t, f.client, 2, 100)
			time.Sleep(10 * time.Second) // each round becomes an object of its own, and leaves the disk
		}

		expectChanges(t, f.broker, changes{"kbroker_tier_queued_reads": rises}, func() {
			f.holdsReads.Store(true)
			f.consumeFrom(t, 3)
			f.consumeFrom(t, 5)
		})
		expectChanges(t, f.broker, changes{
			`kbroker_tier_requests_total operation="read"`: rises,
			"kbroker_tier_queued_reads":                    becomes(0),
			"kbroker_tier_downloaded_bytes_total":          rises,
			"kbroker_tier_fetched_bytes_total":             rises,
			"kbroker_tier_cache_bytes":                     rises,
		}, func() { f.holdsReads.Store(false) })

		expectChanges(t, f.broker, changes{"kbroker_tier_unreadable_segments": becomes(1)}, func() {
			objects := testkit.Must(filepath.Glob(string(f.store) + "/*/*/*/*.segment"))
			testkit.Check(t, os.Remove(objects[0]))
			f.consumeFrom(t, 0)
		})
	})
}

func TestMetrics_a_lost_majority_is_no_failure_of_the_object_store(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 3, Settings: frequentTierTasks,
			Flags: map[string][]string{"tiered-storage": {t.TempDir()}}}, tieredOrders...)
		produceBytes(t, cl, 4, 100)
		time.Sleep(10 * time.Second)

		// Broker 1 survives, because the first broker is the one that claims the store and deletes from it.
		expectChanges(t, c.Broker(1), changes{
			"kbroker_offline_partitions": becomes(1),
			"kbroker_tier_store_failing": stays(0),
		}, func() {
			testkit.Check(t, c.Kill(2))
			testkit.Check(t, c.Kill(3))
			time.Sleep(2 * time.Minute)
		})
		const want = "tiered storage is waiting for the controller"
		if got := get(t, c.Broker(1), "/status"); !strings.Contains(got, want) {
			t.Errorf("GET /status = %s, want a warning that %s", got, want)
		}
	})
}
