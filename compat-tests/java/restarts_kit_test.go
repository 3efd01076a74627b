package java

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// restartable is a cluster of three brokers that stays writable while one of them is restarted.
type restartable struct{ *proc.Cluster }

// newRestartable returns the cluster before it is started.
func newRestartable(t *testing.T) restartable {
	t.Helper()
	args := []string{"--durability", "fsync"}
	for _, setting := range []string{"default.replication.factor=3", "min.insync.replicas=2",
		"transaction.state.log.num.partitions=3", "offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=0"} {
		args = append(args, "--set", setting)
	}
	return restartable{proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Args: args})}
}

// start starts the brokers, and creates topics with three partitions each.
func (c restartable) start(t *testing.T, topics ...string) {
	t.Helper()
	proc.StartTogether(t, c.Nodes...)
	testkit.Check(t, c.AwaitWell(t.Context(), clusterPatience))
	created, err := kadm.NewClient(c.client(t)).CreateTopics(t.Context(), 3, 3, nil, topics...)
	testkit.Check(t, errors.Join(err, created.Error()))
	testkit.Check(t, c.AwaitWell(t.Context(), clusterPatience))
}

func (c restartable) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(t, append(opts, kgo.SeedBrokers(strings.Split(c.Addrs(), ",")...))...)
}

// awaitPreferredLeaders waits until the cluster is healthy and each broker leads its share of the partitions, so that
// the next restart moves coordinators.
func (c restartable) awaitPreferredLeaders(t *testing.T) {
	t.Helper()
	cl := c.client(t)
	defer cl.Close()
	testkit.Check(t, c.AwaitWell(t.Context(), clusterPatience))
	testkit.Check(t, testkit.Retry(t.Context(), clusterPatience, func() error {
		results, err := kadm.NewClient(cl).ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil)
		for _, partitions := range results {
			for _, p := range partitions {
				if !errors.Is(p.Err, kerr.ElectionNotNeeded) {
					err = errors.Join(err, p.Err)
				}
			}
		}
		return err
	}))
	testkit.Check(t, c.AwaitWell(t.Context(), clusterPatience))
}

// wantCommittedOnce checks that a read_committed consumer gets each of the values once, and no others.
func (c restartable) wantCommittedOnce(t *testing.T, topic string, values []string) {
	t.Helper()
	cl := c.client(t, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(100*time.Millisecond))
	const partitions, last = 3, "the end"
	for p := range int32(partitions) {
		end := &kgo.Record{Topic: topic, Partition: p, Value: []byte(last)}
		testkit.Check(t, cl.ProduceSync(t.Context(), end).FirstErr())
	}

	read := map[string]int{}
	for ctx := testkit.Within(t, 2*clusterPatience); read[last] < partitions; {
		fetches := cl.PollFetches(ctx)
		testkit.Check(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { read[string(r.Value)]++ })
	}
	delete(read, last)

	var wrong []string
	for _, value := range values {
		if read[value] != 1 {
			wrong = append(wrong, fmt.Sprintf("%q is there %d times", value, read[value]))
		}
		delete(read, value)
	}
	for value := range read {
		wrong = append(wrong, fmt.Sprintf("%q is there, but wasn't committed", value))
	}
	slices.Sort(wrong)
	first := wrong[:min(len(wrong), 10)]
	expect.Equal(t, fmt.Sprintf("the first of %d differences in topic %s", len(wrong), topic), first, nil)
}
