package tiering_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	topic = "t"
	// waitTimeout is in virtual time.
	waitTimeout = 3 * time.Minute
)

// store is an object store in memory that fails at random while faulty is set, and always while down is.
type store struct {
	objectstore.Memory
	faulty, down atomic.Bool
	faults       atomic.Int64
	late         sync.WaitGroup
	// delayMillis is added to each request.
	delayMillis atomic.Int64
	meter
}

// call runs a request with a random fault.
func (s *store) call(ctx context.Context, request func(context.Context) error) error {
	if millis := s.delayMillis.Load(); millis > 0 {
		wake.Sleep(ctx, time.Duration(millis)*time.Millisecond)
	}
	if s.down.Load() {
		return storetest.ErrInjected
	}
	if !s.faulty.Load() {
		return request(ctx)
	}
	wake.Sleep(ctx, rand.N(60*time.Millisecond))
	fault := rand.N(100)
	if fault >= 16 {
		return request(ctx)
	}
	s.faults.Add(1)
	switch {
	case fault < 5:
	case fault < 10: // the response is lost
		_ = request(ctx)
	case fault < 13:
		s.late.Go(func() {
			time.Sleep(rand.N(5 * time.Second))
			_ = request(context.WithoutCancel(ctx))
		})
	case fault < 15: // the response is slow
		err := request(ctx)
		wake.Sleep(ctx, rand.N(2*time.Second))
		return err
	default:
		wake.Sleep(ctx, rand.N(8*time.Second))
	}
	return storetest.ErrInjected
}

// result is call for a request that returns a value.
func result[T any](ctx context.Context, s *store, request func(context.Context) (T, error)) (T, error) {
	var got atomic.Pointer[T]
	err := s.call(ctx, func(ctx context.Context) error {
		v, err := request(ctx)
		got.Store(&v)
		return err
	})
	if err != nil {
		return *new(T), err
	}
	return *got.Load(), nil
}

func (s *store) Put(ctx context.Context, name string, data []byte) error {
	s.count(bill{Puts: 1, UploadedBytes: len(data)})
	data = slices.Clone(data)
	return s.call(ctx, func(ctx context.Context) error { return s.Memory.Put(ctx, name, data) })
}

func (s *store) Delete(ctx context.Context, name string) error {
	s.count(bill{Deletes: 1})
	return s.call(ctx, func(ctx context.Context) error { return s.Memory.Delete(ctx, name) })
}

func (s *store) List(ctx context.Context, dir string) ([]objectstore.Object, error) {
	s.countListing(dir)
	return result(ctx, s, func(ctx context.Context) ([]objectstore.Object, error) { return s.Memory.List(ctx, dir) })
}

func (s *store) Get(ctx context.Context, name string, maxBytes int64) ([]byte, error) {
	s.count(bill{Gets: 1})
	return result(ctx, s, func(ctx context.Context) ([]byte, error) { return s.Memory.Get(ctx, name, maxBytes) })
}

func (s *store) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	s.count(bill{Gets: 1, DownloadedBytes: len(buf)})
	size := len(buf)
	b, err := result(ctx, s, func(ctx context.Context) ([]byte, error) {
		b := make([]byte, size) // a delayed request runs after ReadAt has returned, so it must not write to buf
		return b, s.Memory.ReadAt(ctx, name, b, offset)
	})
	copy(buf, b)
	if err == nil && s.faulty.Load() && rand.N(50) == 0 {
		buf[rand.N(size)] ^= 1
	}
	return err
}

// world is a cluster of three brokers with the tiered topic.
type world struct {
	*localcluster.Cluster
	t     *testing.T
	store *store
	admin *kadm.Client
	// errors holds what the brokers logged at level ERROR.
	errors testkit.Output
}

// newWorld must be called in a synctest bubble. settings are the topic's, as NAME=VALUE.
func newWorld(t *testing.T, partitions int32, settings ...string) *world {
	return newWorldWith(t, map[string][]string{"tiered-storage": {config.MemoryDataDir}}, partitions, settings...)
}

func newWorldWith(t *testing.T, flags map[string][]string, partitions int32, settings ...string) *world {
	w := &world{t: t, store: &store{}}
	properties := map[string]string{"remote.log.manager.task.interval.ms": "250", "offsets.topic.num.partitions": "1",
		"transaction.state.log.num.partitions": "1", "log.segment.delete.delay.ms": "1000"}
	for _, property := range flags["set"] {
		name, value, _ := strings.Cut(property, "=")
		properties[name] = value
	}
	delete(flags, "set")
	var err error
	w.Cluster, err = localcluster.StartWithStore(t.Context(), localcluster.Spec{Brokers: 3, InProcess: true,
		Flags:    flags,
		Settings: properties,
		Logger:   w.logger(),
	}, w.store)
	testkit.Check(t, err)
	t.Cleanup(func() {
		testkit.Check(t, w.Close())
		w.store.late.Wait()
	})
	cl := w.client()
	w.admin = kadm.NewClient(cl)
	testkit.CreateTopic(t, cl, topic, partitions, 2, append([]string{"remote.storage.enable=true", "retention.ms=-1",
		"internal.segment.bytes=1024", "min.insync.replicas=1"}, settings...)...)
	return w
}

// slowConn delays requests. Virtual time would stand still while a client retries without a pause.
type slowConn struct{ net.Conn }

func (c slowConn) Write(b []byte) (int, error) {
	time.Sleep(5 * time.Millisecond)
	return c.Conn.Write(b)
}

func (w *world) dial(ctx context.Context, network, address string) (net.Conn, error) {
	time.Sleep(time.Millisecond)
	conn, err := w.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return slowConn{conn}, nil
}

func (w *world) client(opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(w.t, append([]kgo.Opt{kgo.SeedBrokers(w.Addrs()...), kgo.Dialer(w.dial),
		kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.AlwaysRetryEOF(), kgo.UnknownTopicRetries(-1)}, opts...)...)
}

// node returns nil for a broker that isn't running.
func (w *world) node(id int32) *cluster.Node {
	if b := w.Broker(int(id)); b != nil {
		for _, live := range b.ControlledBrokers() {
			return live.Node()
		}
	}
	return nil
}

// image returns the newest metadata of any broker.
func (w *world) image() *metadata.Image {
	newest := &metadata.Image{}
	for id := range int32(3) {
		if n := w.node(id + 1); n != nil && n.Image().Index > newest.Index {
			newest = n.Image()
		}
	}
	return newest
}

func (w *world) info(partition int32) *metadata.PartitionInfo {
	return w.image().Partition(topic, partition)
}

func (w *world) replica(id, partition int32) *replica.Partition {
	return testkit.Must(w.node(id).Partition(topic, partition))
}

// leader returns a partition's leader, or an error while it has none that serves requests.
func (w *world) leader(partition int32) (*replica.Partition, error) {
	id := w.info(partition).Leader
	if id < 0 || w.node(id) == nil {
		return nil, fmt.Errorf("the leader of partition %d, broker %d, is not running", partition, id)
	}
	p, err := w.node(id).Partition(topic, partition)
	if err != nil {
		return nil, err
	}
	return p, p.Serving()
}

func (w *world) reassign(partition int32, replicas ...int32) error {
	return w.reassignTopic(topic, partition, replicas...)
}

func (w *world) reassignTopic(name string, partition int32, replicas ...int32) error {
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(name, partition, replicas)
	resp, err := w.admin.AlterPartitionAssignments(testkit.Within(w.t, 5*time.Second), req)
	return errors.Join(err, resp.Error())
}

// awaitInSync waits until a partition has exactly these replicas, all in sync, and one of them leads.
func (w *world) awaitInSync(partition int32, replicas ...int32) {
	w.t.Helper()
	testkit.Eventually(w.t, waitTimeout, func() error {
		if p := w.info(partition); !slices.Equal(p.Replicas, replicas) || len(p.ISR) != len(replicas) || p.Leader < 0 {
			return fmt.Errorf("partition %d: %+v", partition, p)
		}
		return nil
	})
}

// compare returns the listed segments that the store lacks, and its segments that aren't listed.
func (w *world) compare() (missing, unlisted []string) {
	img := w.image()
	if img.RemoteStoreID() == "" {
		return nil, nil
	}
	listed := map[string]bool{}
	for t := range img.Topics() {
		for n, p := range t.Partitions {
			for _, s := range p.Remote.From(0) {
				listed[s.Key(img.RemoteStoreID(), t.ID, int32(n))] = true
			}
		}
	}
	for _, o := range testkit.Must(w.store.Memory.List(context.Background(), img.RemoteStoreID())) {
		o.Name = img.RemoteStoreID() + "/" + o.Name
		if strings.HasSuffix(o.Name, ".segment") && !listed[o.Name] {
			unlisted = append(unlisted, o.Name)
		}
		delete(listed, o.Name)
	}
	for key := range listed {
		missing = append(missing, key)
	}
	return missing, unlisted
}

// awaitClean waits until the store has exactly the listed segments, and no broker reports a failure.
func (w *world) awaitClean() {
	w.t.Helper()
	w.store.late.Wait()
	var err error
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(time.Second) {
		err = nil
		if missing, unlisted := w.compare(); len(missing)+len(unlisted) > 0 {
			err = fmt.Errorf("missing objects: %v; objects that the metadata don't list: %v", missing, unlisted)
		}
		for id := range int32(3) {
			if n := w.node(id + 1); n != nil {
				status, _ := n.TierStatus()
				err = errors.Join(err, status.Err)
			}
		}
		if err == nil {
			return
		}
	}
	w.t.Fatal(err)
}

// readAll reads a partition from its log start up to end. It leaves out control records.
func (w *world) readAll(partition int32, end int64, level kgo.IsolationLevel) []*kgo.Record {
	w.t.Helper()
	cl := w.client(kgo.FetchIsolationLevel(level), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	defer cl.Close()
	records, _ := testkit.ReadUpTo(w.t, waitTimeout, cl, map[int32]int64{partition: end})
	return slices.DeleteFunc(records, func(r *kgo.Record) bool { return r.Attrs.IsControl() })
}

// logger records the brokers' errors, and shows their whole logs with -v.
func (w *world) logger() *slog.Logger {
	recorder := slog.NewTextHandler(&w.errors, &slog.HandlerOptions{Level: slog.LevelError})
	if !testing.Verbose() {
		return slog.New(recorder)
	}
	return slog.New(slog.NewMultiHandler(recorder, slog.NewTextHandler(w.t.Output(), nil)))
}
