package routine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func (r *run) client(opts ...kgo.Opt) *kgo.Client {
	return testkit.ClientOf(r.T, r.brokers.addrs(), append(opts, kgo.DefaultProduceTopic(r.topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.UnknownTopicRetries(-1))...)
}

// admin repeats a call until it succeeds.
func (r *run) admin(call func(context.Context, *kadm.Client) error) {
	r.Helper()
	cl := r.client()
	defer cl.Close()
	r.eventually(func() error { return call(testkit.Within(r.T, timeout/4), kadm.NewClient(cl)) })
}

// create creates the topic. The first replica leads it. configs are NAME=VALUE.
func (r *run) create(replicas []int32, configs ...string) {
	cl := r.client()
	defer cl.Close()
	testkit.CreateAssignedTopic(r.T, cl, r.topic, [][]int32{replicas}, configs...)
	r.awaitISR(replicas...)
}

func alterations(configs []string) (all []kadm.AlterConfig) {
	for _, c := range configs {
		name, value, _ := strings.Cut(c, "=")
		all = append(all, kadm.AlterConfig{Name: name, Value: &value})
	}
	return all
}

func alterError(responses kadm.AlterConfigsResponses, err error) error {
	for _, response := range responses {
		err = errors.Join(err, response.Err)
	}
	return err
}

func (r *run) configure(configs ...string) {
	r.admin(func(ctx context.Context, a *kadm.Client) error {
		return alterError(a.AlterTopicConfigs(ctx, alterations(configs), r.topic))
	})
}

// throttle limits how fast a broker copies the topic.
func (r *run) throttle(id int32, bytesPerSecond int) {
	r.configure("follower.replication.throttled.replicas=*")
	rate := alterations([]string{fmt.Sprint("follower.replication.throttled.rate=", bytesPerSecond)})
	r.admin(func(ctx context.Context, a *kadm.Client) error {
		return alterError(a.AlterBrokerConfigs(ctx, rate, id))
	})
}

func (r *run) topicExists() (exists bool) {
	r.admin(func(ctx context.Context, a *kadm.Client) error {
		topics, err := a.ListTopics(ctx)
		exists = topics.Has(r.topic)
		return err
	})
	return exists
}

func (r *run) deleteTopic() {
	r.admin(func(ctx context.Context, a *kadm.Client) error {
		_, err := a.DeleteTopic(ctx, r.topic)
		return err
	})
}

// reassign starts a reassignment. Without replicas, it cancels one.
func (r *run) reassign(replicas ...int32) {
	r.admin(func(ctx context.Context, a *kadm.Client) error {
		responses, err := a.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{r.topic: {0: replicas}})
		return cmp.Or(err, responses.Error())
	})
}

// awaitMetadata waits until the metadata of every live broker passes a check.
func (r *run) awaitMetadata(check func(*kmsg.MetadataResponse) error) {
	r.Helper()
	cl := r.client()
	defer cl.Close()
	r.eventually(func() error {
		ctx := testkit.Within(r.T, timeout/4)
		first, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl)
		if err != nil {
			return err
		}
		for _, b := range first.Brokers {
			m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl.Broker(int(b.NodeID)))
			if err == nil {
				err = check(m)
			}
			if err != nil {
				return fmt.Errorf("broker %d: %w", b.NodeID, err)
			}
		}
		return check(first)
	})
}

// awaitPartition waits until the topic's partition has a leader, and satisfies a condition.
func (r *run) awaitPartition(ok func(kmsg.MetadataResponseTopicPartition) bool) {
	r.Helper()
	r.awaitMetadata(func(m *kmsg.MetadataResponse) error {
		i := slices.IndexFunc(m.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == r.topic })
		if i < 0 {
			return kerr.UnknownTopicOrPartition
		}
		if p := m.Topics[i].Partitions[0]; p.Leader < 0 || !ok(p) {
			return fmt.Errorf("the partition is %+v", p)
		}
		return nil
	})
}

func (r *run) awaitISR(ids ...int32) {
	r.Helper()
	r.awaitPartition(func(p kmsg.MetadataResponseTopicPartition) bool {
		return slices.Equal(slices.Sorted(slices.Values(p.ISR)), slices.Sorted(slices.Values(ids)))
	})
}

// settle waits until all brokers are live, and all replicas of all topics are in sync. It then returns the
// group coordinator to its preferred broker. The controller would do so a few seconds later, and kcat exits if the
// coordinator moves between its SyncGroup and OffsetFetch requests.
func (r *run) settle() {
	r.Helper()
	offsets, moved := *r, false
	offsets.topic = "__consumer_offsets"
	r.awaitMetadata(func(m *kmsg.MetadataResponse) error {
		if len(m.Brokers) < len(r.all) {
			return fmt.Errorf("only %d brokers are live", len(m.Brokers))
		}
		for _, t := range m.Topics {
			p := t.Partitions[0]
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
				return fmt.Errorf("%s is %+v", *t.Topic, p)
			}
			moved = moved || *t.Topic == offsets.topic && p.Leader != p.Replicas[0]
		}
		return nil
	})
	if moved {
		offsets.electPreferred()
	}
}

// electPreferred makes the topic's first replica its leader.
func (r *run) electPreferred() {
	r.admin(func(ctx context.Context, a *kadm.Client) error {
		results, err := a.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{r.topic: {0: {}}})
		if err = cmp.Or(err, results[r.topic][0].Err); !errors.Is(err, kerr.ElectionNotNeeded) {
			return err
		}
		return nil
	})
	r.awaitPartition(func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader == p.Replicas[0] })
}

// largeValue is so large that a segment holds only one.
var largeValue = make([]byte, 600_000)

// produce writes a segment with one record for each key. A key with the prefix - is a tombstone in the current segment.
func (r *run) produce(keys string) {
	r.Helper()
	cl := r.client()
	defer cl.Close()
	for key := range strings.FieldsSeq(keys) {
		record := kgo.KeySliceRecord([]byte(key), largeValue)
		if key[0] == '-' {
			record.Key, record.Value = record.Key[1:], nil
		}
		r.check(cl.ProduceSync(testkit.Within(r.T, timeout), record).FirstErr())
	}
}

// kcat consumes the topic to its end, and returns the keys.
func (r *run) kcat(args ...string) string {
	r.Helper()
	cmd := exec.CommandContext(testkit.Within(r.T, timeout), "kcat", append([]string{"-b", r.brokers.addrs(), "-E", "-e",
		"-f", "%k ", "-X", "check.crcs=true", "-X", "fetch.wait.max.ms=20"}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		r.check(fmt.Errorf("kcat %s: %w after reading %.200q\n%.2000s", args, err, out, &stderr))
	}
	return strings.TrimSpace(string(out))
}

// read returns the keys of all committed records.
func (r *run) read() string { r.Helper(); return r.kcat("-C", "-t", r.topic) }

// resume returns the keys that the group hasn't consumed yet, and commits its offset.
func (r *run) resume() string {
	r.Helper()
	return r.kcat("-X", "auto.offset.reset=earliest", "-G", r.topic, r.topic)
}

// awaitKeys waits for the result of compaction, retention or a transaction marker.
func (r *run) awaitKeys(want string) {
	r.Helper()
	r.eventually(func() error {
		if got := r.read(); got != want {
			return fmt.Errorf("the topic has %q, want %q", got, want)
		}
		return nil
	})
}

func (r *run) commit(offset int64) {
	r.Helper()
	r.admin(func(ctx context.Context, a *kadm.Client) error {
		return a.CommitAllOffsets(ctx, r.topic, kadm.Offsets{r.topic: {0: {Topic: r.topic, At: offset, LeaderEpoch: -1}}})
	})
}

// beginTransaction writes a record in a transaction, and returns a function that ends the transaction.
func (r *run) beginTransaction(key string) (end func(kgo.TransactionEndTry)) {
	cl := r.client(kgo.TransactionalID(r.topic), kgo.TransactionTimeout(10*time.Minute))
	r.check(cl.BeginTransaction())
	r.check(cl.ProduceSync(testkit.Within(r.T, timeout), kgo.KeyStringRecord(key, "value")).FirstErr())
	return func(how kgo.TransactionEndTry) {
		defer cl.Close()
		r.check(cl.EndTransaction(testkit.Within(r.T, timeout), how))
	}
}

// underLoad calls do while an idempotent producer writes to the topic and a consumer reads it.
func (r *run) underLoad(do func()) {
	producer, consumer := r.client(kgo.ProducerLinger(0)), r.client(kgo.ConsumeTopics(r.topic))
	var sent, failed, consumed, misplaced atomic.Int64
	ctx, stop := context.WithCancel(r.Context())
	defer stop()
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
			producer.Produce(r.Context(), kgo.KeyStringRecord(fmt.Sprint(sent.Add(1)), "value"),
				func(_ *kgo.Record, err error) {
					if err != nil {
						failed.Add(1)
					}
				})
		}
	}()
	go func() {
		for r.Context().Err() == nil {
			for record := range consumer.PollFetches(r.Context()).RecordsAll() {
				if string(record.Key) != strconv.FormatInt(consumed.Load()+1, 10) {
					misplaced.Add(1)
				}
				consumed.Add(1)
			}
		}
	}()
	awaitConsumed := func(n int64) {
		testkit.Await(r.T, timeout, "the consumer's progress", func() bool { return consumed.Load()+failed.Load() >= n })
	}
	awaitConsumed(100)
	do()
	awaitConsumed(sent.Load() + 100)
	stop()
	<-stopped
	awaitConsumed(sent.Load())
	r.note("failed writes", failed.Load())
	r.note("records consumed out of sequence", misplaced.Load())
	r.note("records missing afterwards", int(sent.Load())-len(strings.Fields(r.read())))
}
