package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/cluster/meeting"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// meetingPlace stands in for ZooKeeper. compat-tests/posted has the tests with a real one.
type meetingPlace struct {
	mu         sync.Mutex
	isUp       bool
	registered map[*visitor]meeting.Registration
	// hasStraggler adds a waiting broker that never joins. New nodes delay their clients for it.
	hasStraggler bool
}

// visitor is a broker under RunWithZooKeeper, and its ZooKeeper client.
type visitor struct {
	place   *meetingPlace
	views   chan meeting.View
	address string
	ready   chan *Broker
	ended   chan error
	output  testkit.Output
	cancel  context.CancelFunc
	dataDir string
}

func (p *meetingPlace) change(do func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do()
	for v, own := range p.registered {
		view := meeting.View{Err: errors.New("no such host"), Absent: true}
		if p.isUp {
			byName := func(a, b meeting.Registration) int { return strings.Compare(a.Name, b.Name) }
			view = meeting.View{Others: slices.DeleteFunc(slices.SortedFunc(maps.Values(p.registered), byName),
				func(r meeting.Registration) bool { return r.Name == own.Name })}
		}
		if p.hasStraggler {
			view.Others = append(view.Others, meeting.Registration{Name: "straggler", Process: "straggler",
				State: meeting.Waiting, Sees: []string{own.Process}})
		}
		select {
		case <-v.views:
		default:
		}
		v.views <- view
	}
}

func (v *visitor) Views() <-chan meeting.View { return v.views }

func (v *visitor) Publish(r meeting.Registration) {
	v.place.change(func() { v.place.registered[v] = r })
}

func (v *visitor) Run(ctx context.Context) {
	<-ctx.Done()
	v.place.change(func() { delete(v.place.registered, v) })
}

func zooKeeperConfig(variables ...string) *config.Config {
	flags := pflag.NewFlagSet("kbroker", pflag.ContinueOnError)
	config.AddFlags(flags)
	return testkit.Must(sources.LoadFrom(flags, append(variables, "KAFKA_ZOOKEEPER_CONNECT=localhost")))
}

func newMeetingPlace() *meetingPlace {
	return &meetingPlace{isUp: true, registered: map[*visitor]meeting.Registration{}}
}

// start starts a broker, and returns once it is ready.
func (p *meetingPlace) start(t *testing.T, dataDir string, variables ...string) *visitor {
	t.Helper()
	v := p.launch(t, dataDir, variables...)
	v.awaitReady(t)
	return v
}

func (p *meetingPlace) launch(t *testing.T, dataDir string, variables ...string) *visitor {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	v := &visitor{place: p, views: make(chan meeting.View, 1), address: testkit.FreeAddr(t),
		ready: make(chan *Broker, 2), ended: make(chan error, 1), cancel: cancel, dataDir: dataDir}
	cfg := zooKeeperConfig(append([]string{"KBROKER_HTTP=off", "KBROKER_LISTEN=" + v.address,
		"KBROKER_DATA_DIR=" + dataDir, "KAFKA_CREATE_TOPICS=orders:1:3"}, variables...)...)
	cfg.ZooKeeper.Cluster.Gossip = testkit.FreeAddr(t)

	options := Options{Ready: func(b *Broker) { v.ready <- b }}
	go func() {
		defer close(v.ended)
		v.ended <- RunWithZooKeeper(ctx, cfg, slog.New(slog.NewTextHandler(&v.output, nil)), options, v)
	}()
	t.Cleanup(func() {
		expect.ErrorIs(t, "stopping "+v.address, <-v.ended, nil)
		if t.Failed() {
			t.Logf("the log of %s:\n%s", v.address, &v.output)
		}
	})
	return v
}

func (v *visitor) stop(t *testing.T) {
	t.Helper()
	v.cancel()
	expect.ErrorIs(t, "stopping "+v.address, <-v.ended, nil)
}

func (v *visitor) awaitLog(t *testing.T, text string) {
	t.Helper()
	testkit.Await(t, 2*time.Minute, text+" in the log of "+v.address, func() bool {
		return strings.Contains(v.output.String(), text)
	})
}

func (v *visitor) awaitReady(t *testing.T) *Broker {
	t.Helper()
	select {
	case b := <-v.ready:
		return b
	case err := <-v.ended:
		t.Fatalf("the broker %s has ended: %v", v.address, err)
	case <-time.After(2 * time.Minute):
		t.Fatalf("the broker %s isn't ready", v.address)
	}
	return nil
}

func (v *visitor) produce(t *testing.T, value string) {
	t.Helper()
	cl := testkit.ClientOf(t, v.address)
	defer cl.Close()
	testkit.Produce(t, cl, &kgo.Record{Topic: "orders", Value: []byte(value)})
}

func TestRunWithZooKeeper_makes_one_cluster_of_brokers_that_started_alone(t *testing.T) {
	testkit.Slow(t)
	testkit.NeedUDP(t)
	for name, dataDir := range map[string]func() string{
		"on disk":   t.TempDir,
		"in memory": func() string { return config.MemoryDataDir },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			place := &meetingPlace{registered: map[*visitor]meeting.Registration{}}
			brokers := []*visitor{place.start(t, dataDir()), place.start(t, dataDir()), place.start(t, dataDir())}
			brokers[1].produce(t, "early")

			place.change(func() { place.isUp = true })
			for _, v := range brokers {
				img := v.awaitReady(t).current.Load().node.Image()
				expect.Equal(t, "the in-sync replicas at "+v.address, len(img.Topic("orders").Partitions[0].ISR), 3)
			}
			consumer := testkit.ClientOf(t, brokers[0].address, kgo.ConsumeTopics("orders"))
			expect.Equal(t, "the records", testkit.Poll(t, consumer, 1), []string{"early"})
		})
	}
}

// inProduction returns the variables of a production broker.
func inProduction(variables ...string) []string {
	return append(variables, "KBROKER_PROFILE=production", "KBROKER_CLUSTER_KEY=a secret that is long enough",
		"KAFKA_CREATE_TOPICS=orders:1:1")
}

const oneReplica, twoReplicas = "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1", "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=2"

func TestRunWithZooKeeper_waits_for_ZooKeeper_if_production_brokers_expect_a_cluster(t *testing.T) {
	t.Parallel()
	p := newMeetingPlace()
	p.isUp = false
	variables := inProduction(twoReplicas)
	brokers := []*visitor{p.launch(t, t.TempDir(), variables...), p.launch(t, t.TempDir(), variables...)}
	for _, v := range brokers {
		testkit.Await(t, 2*time.Minute, "a decision of "+v.address, func() bool {
			return strings.Contains(v.output.String(), "ZooKeeper is unavailable")
		})
		for _, text := range []string{"waiting to start", "offsets.topic.replication.factor=2", "--join",
			"--bootstrap-expect", "no such host"} {
			if !strings.Contains(v.output.String(), text) {
				t.Fatalf("the log of %s doesn't say %q", v.address, text)
			}
		}
	}

	p.change(func() { p.isUp = true })
	for _, v := range brokers {
		b := v.awaitReady(t)
		expect.Equal(t, "brokers at the first start of "+v.address, len(b.current.Load().node.Image().Brokers()), 2)
	}
}

func TestRunWithZooKeeper_starts_other_brokers_without_ZooKeeper(t *testing.T) {
	t.Parallel()
	p := newMeetingPlace()
	p.isUp = false
	used := t.TempDir()
	p.start(t, t.TempDir(), twoReplicas).stop(t) // the dev profile
	p.start(t, t.TempDir(), inProduction(oneReplica)...).stop(t)
	p.start(t, used, inProduction()...).stop(t)
	p.start(t, used, inProduction(twoReplicas)...).stop(t) // it has data
}

func TestRunWithZooKeeper_rejects_a_duplicate_without_a_restart_of_the_first_broker(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	place := newMeetingPlace()
	first := place.start(t, t.TempDir(), "KAFKA_BROKER_ID=1")

	duplicate := place.launch(t, t.TempDir(), "KAFKA_BROKER_ID=1")
	expect.ErrorContains(t, "the duplicate", <-duplicate.ended, "already has the broker ID 1")
	expect.Equal(t, "the restarts of the first broker", len(first.ready), 0)
}

func TestRunWithZooKeeper_starts_a_replacement_once_the_old_broker_has_stopped(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	place := newMeetingPlace()
	old := place.start(t, t.TempDir(), "KAFKA_BROKER_ID=1")

	replacement := place.launch(t, t.TempDir(), "KAFKA_BROKER_ID=1")
	replacement.awaitLog(t, "already has the broker ID 1")
	old.stop(t)
	expect.Equal(t, "whether the replacement is standalone", replacement.awaitReady(t).cfg.Cluster == nil, true)
	replacement.produce(t, "after")
}

// useCoordinators commits a transaction and an offset, and reads the offset back.
func (v *visitor) useCoordinators(t *testing.T, offset int64) {
	t.Helper()
	cl := testkit.ClientOf(t, v.address, kgo.TransactionalID("payments"))
	defer cl.Close()
	testkit.Transact(t, cl, kgo.TryCommit, &kgo.Record{Topic: "orders"})

	ctx, admin := testkit.Within(t, time.Minute), kadm.NewClient(cl)
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, offset, -1)
	testkit.Check(t, admin.CommitAllOffsets(ctx, "billing", offsets))
	committed, _ := testkit.Must(admin.FetchOffsets(ctx, "billing")).Lookup("orders", 0)
	expect.Equal(t, "the committed offset", committed.At, offset)
}

// fewPartitions keeps the coordinators' topics small.
var fewPartitions = []string{"KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=2", "KAFKA_TRANSACTION_STATE_LOG_NUM_PARTITIONS=2"}

func TestRunWithZooKeeper_serves_after_rolling_updates_without_a_broker_ID(t *testing.T) {
	testkit.Slow(t)
	testkit.NeedUDP(t)
	t.Parallel()
	place := newMeetingPlace()
	old := place.start(t, t.TempDir())
	old.produce(t, "before")

	next := place.start(t, t.TempDir())
	old.stop(t)
	next.produce(t, "after")
	consumer := testkit.ClientOf(t, next.address, kgo.ConsumeTopics("orders"))
	expect.Equal(t, "the records", testkit.Poll(t, consumer, 2), []string{"before", "after"})

	last := place.start(t, t.TempDir())
	next.stop(t)
	cl := testkit.ClientOf(t, last.address)
	testkit.CreateTopic(t, cl, "new", 1, -1)
	testkit.Produce(t, cl, &kgo.Record{Topic: "new"})
}

func TestRunWithZooKeeper_serves_after_scaling_to_three_and_back(t *testing.T) {
	testkit.Slow(t)
	testkit.NeedUDP(t)
	t.Parallel()
	place := newMeetingPlace()
	first := place.start(t, t.TempDir(), fewPartitions...)
	first.useCoordinators(t, 1)

	visitors := []*visitor{place.start(t, t.TempDir(), fewPartitions...), place.start(t, t.TempDir(), fewPartitions...)}
	for _, v := range visitors {
		v.cancel()
	}
	for _, v := range visitors {
		v.stop(t)
	}
	first.useCoordinators(t, 2)
}

func TestRunWithZooKeeper_serves_after_visitors_that_stop_during_their_startup(t *testing.T) {
	testkit.Slow(t)
	testkit.NeedUDP(t)
	t.Parallel()
	place := newMeetingPlace()
	first := place.start(t, t.TempDir())
	first.produce(t, "before")

	visitors := []*visitor{place.launch(t, t.TempDir()), place.launch(t, t.TempDir())}
	first.awaitLog(t, "founding a cluster")
	place.change(func() { place.hasStraggler = true })
	testkit.Await(t, 2*time.Minute, "three voters", func() bool {
		return strings.Count(first.output.String(), "promote node") >= 2
	})
	for _, v := range visitors {
		v.stop(t)
	}
	place.change(func() { place.hasStraggler = false })

	first.awaitReady(t)
	testkit.CreateTopic(t, testkit.ClientOf(t, first.address), "new", 1, 1)
}

func TestRunWithZooKeeper_starts_a_chain_of_brokers_again(t *testing.T) {
	testkit.Slow(t)
	testkit.NeedUDP(t)
	t.Parallel()
	place := newMeetingPlace()
	dataDirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	for range 2 {
		var chain []*visitor
		for i, dir := range dataDirs {
			chain = append(chain, place.start(t, dir, fmt.Sprint("KAFKA_BROKER_ID=", i+1)))
			chain[0].produce(t, "value")
		}
		for _, v := range slices.Backward(chain) {
			v.stop(t)
		}
	}
}

func TestRunWithZooKeeper_logs_the_way_out_if_the_only_voter_has_stopped(t *testing.T) {
	testkit.Slow(t)
	testkit.NeedUDP(t)
	t.Parallel()
	place := newMeetingPlace()
	first := place.start(t, t.TempDir(), "KAFKA_BROKER_ID=1")
	first.produce(t, "before")
	second := place.start(t, t.TempDir(), "KAFKA_BROKER_ID=2")

	first.stop(t)
	second.awaitLog(t, `voters=[1] stopped=[1] remedy="start the stopped voters`)
	place.start(t, first.dataDir, "KAFKA_BROKER_ID=1")
	second.produce(t, "after")
}

func TestVotePolicy_moves_votes_only_in_the_dev_profile_with_ZooKeeper(t *testing.T) {
	expect.Equal(t, "the policy without ZooKeeper", (*meetingLoop)(nil).votePolicy(), quorum.VotesStay)
	for variable, want := range map[string]quorum.VotePolicy{
		"KAFKA_BROKER_ID=-1":         quorum.VotesToAnyBroker,
		"KAFKA_BROKER_ID=1":          quorum.VotesToFounder,
		"KBROKER_PROFILE=production": quorum.VotesStay,
	} {
		m := &meetingLoop{cfg: zooKeeperConfig("KBROKER_DATA_DIR="+t.TempDir(), variable)}
		expect.Equal(t, "the policy with "+variable, m.votePolicy(), want)
	}
}
