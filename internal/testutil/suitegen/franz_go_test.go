package suitegen

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"net/http/httptest"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var seeds = flag.Int("seeds", 0, "the number of suites for each number of brokers")

// tuning is a way to configure the services and the brokers.
type tuning struct {
	name     string
	opts     []kgo.Opt
	settings map[string]string
	// waits is Plan.ClientWaits.
	waits time.Duration
}

var tunings = []tuning{
	// A heartbeat, the backoff before a join, a search for a leader and a pending fetch can each take five seconds.
	{name: "default", waits: 4 * 5 * time.Second},
	{
		name: "fast",
		opts: []kgo.Opt{kgo.MetadataMinAge(50 * time.Millisecond), kgo.HeartbeatInterval(100 * time.Millisecond),
			kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
			kgo.FetchMaxWait(500 * time.Millisecond)},
		settings: map[string]string{
			"group.consumer.heartbeat.interval.ms": "100", "group.consumer.min.heartbeat.interval.ms": "100",
			"group.share.heartbeat.interval.ms": "100", "group.share.min.heartbeat.interval.ms": "100",
		},
	},
}

// Each suite runs in virtual time: with the default heartbeats and backoffs, and with the manual's for fast tests.
func TestSuites_of_franz_go_pass_whatever_ran_before(t *testing.T) {
	// franz-go holds a mutex during the backoffs of EndTxn. If a rebalance then waits for it, virtual time stops for
	// good, unless this tag has replaced franz-go's mutexes with channels.
	build, _ := debug.ReadBuildInfo()
	if !slices.Contains(build.Settings, debug.BuildSetting{Key: "-tags", Value: "synctests"}) {
		t.Skip("it needs -tags synctests, which make nightly-unit passes")
	}
	// A suite with three brokers takes four times as long.
	for brokers, count := range map[int]int{1: max(2, testkit.Sample(12)), 3: testkit.Sample(4)} {
		for seed := range uint64(cmp.Or(*seeds, count)) {
			for _, tuned := range tunings {
				t.Run(fmt.Sprintf("%d_brokers/seed_%d/%s", brokers, seed, tuned.name), func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) {
						runWithFranzGo(t, Generate(seed, brokers, Classic, Consumer, Share, Reader, Copier), tuned)
					})
				})
			}
		}
	}
}

var settings = map[string]string{
	// Few partitions make each restore of a baseline cheaper.
	"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
	"share.coordinator.state.topic.num.partitions": "3",
	// A test that has to wait for a record's lock to expire times out.
	"group.share.record.lock.duration.ms": "600000", "group.share.max.record.lock.duration.ms": "600000",
}

func runWithFranzGo(t *testing.T, p Plan, tuned tuning) {
	p.InVirtualTime, p.ClientWaits = true, tuned.waits
	all := maps.Clone(settings)
	maps.Copy(all, tuned.settings)
	c, err := localcluster.Start(t.Context(), localcluster.Spec{Brokers: p.Brokers, InProcess: true, Settings: all})
	testkit.Check(t, err)
	t.Cleanup(func() { testkit.Check(t, c.Close()) })
	handler := c.Control().Handler()
	api := func(method, path, body string) (int, string) {
		request, response := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
		request.Header.Set("Content-Type", "application/json")
		handler.ServeHTTP(response, request)
		return response.Code, response.Body.String()
	}

	p.Run(t, api, func() Handled {
		s := &services{t: t, values: map[Kind][]string{}}
		for _, k := range p.Services {
			opts := []kgo.Opt{kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.Dial), kgo.ConsumeTopics(k.Topics()...)}
			opts = append(opts, tuned.opts...)
			if p.OwnClientIDs {
				opts = append(opts, kgo.ClientID(string(k)))
			}
			s.start(k, opts)
		}
		return s.handled
	})
}

type services struct {
	t      *testing.T
	mu     sync.Mutex
	values map[Kind][]string
}

func (s *services) handled(k Kind) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	values := s.values[k]
	delete(s.values, k)
	return values
}

// poll handles the next records.
func (s *services) poll(k Kind, cl *kgo.Client) []*kgo.Record {
	records := cl.PollFetches(s.t.Context()).Records()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range records {
		s.values[k] = append(s.values[k], string(r.Value))
	}
	return records
}

// start runs a service until the test ends. It ignores a failed commit, after which the records arrive again.
func (s *services) start(k Kind, opts []kgo.Opt) {
	ctx, group := s.t.Context(), kgo.ConsumerGroup(string(k))
	var cl *kgo.Client
	var step func()
	switch k {
	case Classic, Consumer:
		if k == Consumer {
			opts = append(opts, kgo.ServerSideBalancer())
		}
		cl = testkit.Must(kgo.NewClient(append(opts, group, kgo.DisableAutoCommit())...))
		step = func() { _ = cl.CommitRecords(ctx, s.poll(k, cl)...) }
	case Share:
		cl = testkit.Must(kgo.NewClient(append(opts, kgo.ShareGroup(string(k)))...))
		step = func() {
			cl.MarkAcks(kgo.AckAccept, s.poll(k, cl)...)
			_ = cl.FlushAcks(ctx)
		}
	case Reader:
		cl = testkit.Must(kgo.NewClient(opts...))
		step = func() { s.poll(k, cl) }
	case Copier:
		session := testkit.Must(kgo.NewGroupTransactSession(append(opts, group, kgo.TransactionalID(string(k)),
			kgo.DefaultProduceTopic(Output))...))
		cl = session.Client()
		step = func() { s.copy(session) }
	}

	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			step()
		}
	})
	s.t.Cleanup(func() { running.Wait(); cl.Close() })
}

// copy copies the next records in one transaction.
func (s *services) copy(session *kgo.GroupTransactSession) {
	ctx := s.t.Context()
	var copies []*kgo.Record
	for _, r := range session.PollFetches(ctx).Records() {
		copies = append(copies, kgo.SliceRecord(r.Value))
	}
	if len(copies) == 0 {
		return
	}

	err := session.Begin()
	if err == nil {
		written := session.ProduceSync(ctx, copies...).FirstErr() == nil
		_, err = session.End(ctx, kgo.TransactionEndTry(written))
	}
	if err != nil && ctx.Err() == nil {
		s.t.Logf("the copier's transaction has failed: %v", err)
	}
}
