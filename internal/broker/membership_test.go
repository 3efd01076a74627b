package broker

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/cluster/formation"
	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

const testKey = "a-key-for-tests-long-enough"

// testCluster is a set of brokers that know each other's gossip addresses.
type testCluster struct {
	t      *testing.T
	gossip []string
	dirs   []string
	key    string

	mu      sync.Mutex
	brokers []*Broker
	logs    []*testkit.Output
}

func newTestCluster(t *testing.T, n int, key string) *testCluster {
	testkit.NeedUDP(t)
	c := &testCluster{t: t, key: key, brokers: make([]*Broker, n), logs: make([]*testkit.Output, n)}
	for i := range n {
		addr := testkit.FreeAddr(t)
		c.gossip = append(c.gossip, addr)
		c.dirs = append(c.dirs, filepath.Join(t.TempDir(), "data"))
		c.logs[i] = &testkit.Output{}
	}
	t.Cleanup(func() {
		if t.Failed() {
			for i, l := range c.logs {
				t.Logf("broker %d:\n%s", i, l)
			}
		}
	})
	return c
}

// start starts brokers at the same time and waits until they are ready or ctx is done.
func (c *testCluster) start(ctx context.Context, settings map[string]string, which ...int) error {
	var starting sync.WaitGroup
	errs := make([]error, len(c.gossip))
	for _, i := range which {
		s := map[string]string{
			"data-dir": c.dirs[i], "gossip": c.gossip[i], "internal": "127.0.0.1:0", "join": strings.Join(c.gossip, " "),
			"log-level":                          "info",
			"kafka:offsets.topic.num.partitions": "4", "kafka:transaction.state.log.num.partitions": "4",
		}
		if c.key != "" {
			s["cluster-key"] = c.key
		}
		maps.Copy(s, settings)
		starting.Go(func() {
			b, err := Start(ctx, configtest.New(c.t, s), slog.New(slog.NewTextHandler(c.logs[i], nil)))
			errs[i] = err
			if err != nil {
				return
			}
			c.mu.Lock()
			c.brokers[i] = b
			c.mu.Unlock()
			c.t.Cleanup(func() { _ = b.Stop() })
		})
	}
	starting.Wait()
	return errors.Join(errs...)
}

func (c *testCluster) mustStart(settings map[string]string, which ...int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	testkit.Check(c.t, c.start(ctx, settings, which...))
}

func (c *testCluster) stop(i int) {
	c.t.Helper()
	testkit.Check(c.t, c.brokers[i].Stop())
}

// nodes returns the IDs of the brokers that broker i advertises to clients.
func (c *testCluster) nodes(i int) []int32 {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
	defer cancel()
	m, err := kadm.NewClient(testkit.ClientOf(c.t, c.brokers[i].Addrs()[0])).BrokerMetadata(ctx)
	testkit.Check(c.t, err)
	return m.Brokers.NodeIDs()
}

func TestCluster_three_new_brokers_are_one_and_come_back_as_who_they_were(t *testing.T) {
	for _, key := range []string{testKey, ""} {
		t.Run("key "+strconv.FormatBool(key != ""), func(t *testing.T) {
			c := newTestCluster(t, 3, key)
			expect := map[string]string{"bootstrap-expect": "3", "topic": "seeded:2", "kafka:default.replication.factor": "3"}
			c.mustStart(expect, 0, 1, 2)
			id := c.brokers[0].current.Load().node.Image().ClusterID
			numbers := map[int]int32{}
			for i, b := range c.brokers {
				if got := b.current.Load().node.Image().ClusterID; got != id || id == "" {
					t.Fatalf("broker %d is of cluster %q, broker 0 of %q", i, got, id)
				}
				numbers[i] = b.current.Load().node.NodeID()
				if got := c.nodes(i); !slices.Equal(got, []int32{1, 2, 3}) {
					t.Errorf("broker %d tells of the brokers %v", i, got)
				}
				if got, want := b.view.Metrics().Brokers(), c.brokers[0].view.Metrics().Brokers(); !slices.Equal(got, want) {
					t.Errorf("broker %d shows the brokers %v in its metrics, broker 0 shows %v", i, got, want)
				}
				if got, _ := b.cfg.Static.Get("node.id"); got != strconv.Itoa(int(b.current.Load().node.NodeID())) {
					t.Errorf("broker %d shows node.id %s", b.current.Load().node.NodeID(), got)
				}
				if strings.Contains(c.logs[i].String(), testKey) {
					t.Error("the key is in the log")
				}
			}
			for _, p := range c.brokers[0].current.Load().node.Image().Topic("seeded").Partitions {
				if len(p.Replicas) != 3 {
					t.Errorf("a partition of the topic that is made at the start has the replicas %v", p.Replicas)
				}
			}
			if voters := c.brokers[0].current.Load().node.Quorum().Voters; len(voters) != 3 {
				t.Errorf("the voters are %v", voters)
			}
			cl := testkit.ClientOf(t, c.brokers[0].Addrs()[0], kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"))
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			testkit.Check(t, cl.ProduceSync(ctx, kgo.StringRecord("before")).FirstErr())

			c.stop(1)
			c.mustStart(expect, 1)
			if got := c.brokers[1].current.Load().node.NodeID(); got != numbers[1] ||
				c.brokers[1].current.Load().node.Image().ClusterID != id {
				t.Errorf("broker %d comes back as %d of %s", numbers[1], got, c.brokers[1].current.Load().node.Image().ClusterID)
			}
			for i := range c.brokers {
				c.stop(i)
			}
			c.mustStart(expect, 0, 1, 2)
			for i, b := range c.brokers {
				if b.current.Load().node.NodeID() != numbers[i] || b.current.Load().node.Image().ClusterID != id {
					t.Errorf("broker %d comes back as %d of %s", numbers[i], b.current.Load().node.NodeID(),
						b.current.Load().node.Image().ClusterID)
				}
			}
		})
	}
}

func TestMemberOf_a_node_whose_id_two_processes_claim(t *testing.T) {
	old := gossip.Member{Directory: [16]byte{1}, NodeID: 3, Formed: true, Internal: "old", StartedMillis: 100}
	next := gossip.Member{Directory: [16]byte{2}, NodeID: 3, Formed: true, Internal: "new", StartedMillis: 900}
	newcomer := gossip.Member{Directory: [16]byte{3}, NodeID: 3, Internal: "not let in yet", StartedMillis: 999}
	other := gossip.Member{Directory: [16]byte{4}, NodeID: 4, Formed: true, Internal: "another node", StartedMillis: 950}
	for name, c := range map[string]struct {
		registered *metadata.BrokerInfo
		want       string
	}{
		"the new one is registered":          {&metadata.BrokerInfo{Directory: next.Directory}, "new"},
		"the old one is there":               {&metadata.BrokerInfo{Directory: old.Directory}, "old"},
		"the new one is about to register":   {&metadata.BrokerInfo{Directory: old.Directory, Fenced: true}, "new"},
		"nobody is registered with their id": {nil, "new"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, members := range [][]gossip.Member{{old, next, newcomer, other}, {other, newcomer, next, old}} {
				if got := memberOf(members, 3, c.registered); got.Internal != c.want {
					t.Errorf("the member with ID 3: got %+v, want the one at %q", got, c.want)
				}
			}
		})
	}
	if got := memberOf([]gossip.Member{other, newcomer}, 3, nil); got.Internal != "" {
		t.Errorf("the member with ID 3: got %+v, want none", got)
	}
}

func TestCluster_a_standalone_broker_becomes_a_cluster(t *testing.T) {
	c := newTestCluster(t, 2, testKey)
	alone, _ := started(t, map[string]string{"data-dir": c.dirs[0], "topic": "t:2"})
	id := alone.current.Load().node.Image().ClusterID
	testkit.Check(t, alone.Stop())
	c.mustStart(nil, 0)
	c.mustStart(nil, 1)
	for i, b := range c.brokers {
		if got := b.current.Load().node.Image(); got.ClusterID != id || got.Topic("t") == nil ||
			b.current.Load().node.NodeID() != int32(i+1) {
			t.Errorf("broker %d: node %d of cluster %s, topics %v", i, b.current.Load().node.NodeID(), got.ClusterID,
				got.TopicNames())
		}
	}
	if got := c.nodes(1); !slices.Equal(got, []int32{1, 2}) {
		t.Errorf("clients are told of %v", got)
	}
}

func TestCluster_rejected_brokers(t *testing.T) {
	c := newTestCluster(t, 3, testKey)
	c.mustStart(map[string]string{"bootstrap-expect": "1"}, 0)
	start := func(within time.Duration, settings map[string]string) error {
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		return c.start(ctx, settings, 1)
	}
	t.Run("another key", func(t *testing.T) {
		err := start(2*time.Second, map[string]string{"cluster-key": "another-key-for-tests", "data-dir": t.TempDir()})
		expect.ErrorIs(t, "startup with another key", err, context.DeadlineExceeded)
		if !strings.Contains(c.logs[1].String(), "cluster key is different") {
			t.Error("it doesn't say why it waits")
		}
		if got := c.nodes(0); !slices.Equal(got, []int32{1}) {
			t.Errorf("the cluster has %v", got)
		}
	})
	t.Run("a number that is taken", func(t *testing.T) {
		err := start(30*time.Second, map[string]string{"node-id": "1", "data-dir": t.TempDir()})
		expect.ErrorContains(t, "startup with a node ID that is in use", err,
			"node ID 1 belongs to a broker that is running")
	})
	t.Run("data of another node", func(t *testing.T) {
		c.mustStart(nil, 1)
		c.stop(1)
		err := start(10*time.Second, map[string]string{"node-id": "7"})
		expect.ErrorContains(t, "startup with another node's data", err, "the data belongs to node 2, not 7")
	})
	t.Run("data of another cluster", func(t *testing.T) {
		other := t.TempDir()
		alone, _ := started(t, map[string]string{"data-dir": other})
		id := alone.current.Load().node.Image().ClusterID
		testkit.Check(t, alone.Stop())
		err := start(30*time.Second, map[string]string{"data-dir": other})
		expect.ErrorContains(t, "startup with another cluster's data", err, "the data belongs to cluster "+id)
	})
	t.Run("ports in use", func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "new")
		for _, tc := range []struct{ setting, want string }{{"gossip", "gossip: the address "},
			{"internal", "internal: the address "}} {
			err := start(10*time.Second, map[string]string{tc.setting: testkit.HeldAddr(t), "data-dir": dir})
			if err == nil || !strings.Contains(err.Error(), tc.want) || !strings.Contains(err.Error(), "is in use") {
				t.Errorf("startup with an occupied %s address: got error %v, want %q and \"is in use\"", tc.setting, err,
					tc.want)
			}
		}
		if _, err := filepath.Glob(dir); err != nil {
			t.Fatal(err)
		}
		if found, _ := filepath.Glob(dir); len(found) > 0 {
			t.Error("something was written before the ports were bound")
		}
	})
}

func TestCluster_restarts_after_the_only_host_in_join_is_gone(t *testing.T) {
	c := newTestCluster(t, 3, testKey)
	settings := map[string]string{"join": c.gossip[0], "bootstrap-expect": "1"}
	c.mustStart(settings, 0)
	delete(settings, "bootstrap-expect")
	c.mustStart(settings, 1, 2) // these nodes know no initial voter's address but that of the first
	testkit.Await(t, time.Minute, "three voters, and stored peers", func() bool {
		for _, i := range []int{1, 2} {
			known, _ := formation.OpenKnownPeers(vfs.OS(), filepath.ToSlash(c.dirs[i]), c.gossip[:1])
			if len(known.List()) != 2 || len(c.brokers[i].current.Load().node.Quorum().Voters) != 3 {
				return false
			}
		}
		return true
	})
	for i := range 3 {
		c.stop(i)
	}
	c.mustStart(settings, 1, 2)
}
