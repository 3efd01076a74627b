package java

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// theirTopics are the topics of the workload.
var theirTopics = []string{"codecs", "txns", "open", "compacted", "trimmed", "empty"}

// theirCluster is the content of a Kafka cluster, as clients see it.
type theirCluster struct {
	committed, all map[string][]string
	topics         kadm.TopicDetails
	configs        map[string]map[string]string
	offsets        map[string]kadm.OffsetResponses
	ends           kadm.ListedOffsets
	maxProducerID  int64
}

// fillTheirs writes the workload.
func fillTheirs(t *testing.T, k *kafkaNode, leaveOpen bool) {
	t.Helper()
	ctx := diskContext(t)
	diskTopic(t, k.addr, "codecs", 3, map[string]string{"segment.bytes": "1048576", "retention.ms": "86400000"})
	diskTopic(t, k.addr, "txns", 1, map[string]string{"max.message.bytes": "2000000"})
	diskTopic(t, k.addr, "open", 1, nil)
	diskTopic(t, k.addr, "compacted", 1, map[string]string{
		"cleanup.policy": "compact", "segment.bytes": "1048576", "min.cleanable.dirty.ratio": "0.01",
	})
	diskTopic(t, k.addr, "trimmed", 2, map[string]string{"cleanup.policy": "compact,delete"})
	diskTopic(t, k.addr, "empty", 2, nil)
	produceCodecs(t, k.addr, "codecs", 3, 1)
	text := func(i int) []byte { return fmt.Appendf(nil, "value %d %s", i, strings.Repeat("x", 1500+i%200)) }
	for part := range 4 { // some 800 KB each, so that segments are closed
		produceKeys(t, k.addr, "compacted", 0, part*500, part*500+500, func(i int) []byte {
			if i%50 == 7 && part == 3 {
				return nil
			}
			return text(i)
		})
	}
	produceKeys(t, k.addr, "trimmed", 0, 0, 300, text)
	produceKeys(t, k.addr, "trimmed", 1, 0, 300, text)
	for p, offset := range []int64{120, 300} {
		var o kadm.Offsets
		o.AddOffset("trimmed", int32(p), offset, -1)
		if _, err := kadm.NewClient(diskClient(t, k.addr)).DeleteRecords(ctx, o); err != nil {
			t.Fatal(err)
		}
	}
	theirTransactions(t, ctx, k, leaveOpen)
	for _, next := range []bool{false, true} {
		consumeSome(t, k.addr, groupName(next), next, 100)
	}
	// If Kafka is killed before it has written this checkpoint, its deleted records come back.
	testkit.Await(t, diskLimit, "the log start's checkpoint", func() bool {
		b, err := os.ReadFile(k.data() + "/log-start-offset-checkpoint")
		return err == nil && strings.Contains(string(b), "trimmed 0 120")
	})
	awaitCompacted(t, k.addr, k.data())
}

func groupName(next bool) string {
	if next {
		return "next-group"
	}
	return "classic-group"
}

// theirTransactions commits some transactions and aborts others. If open is set, it leaves one open.
func theirTransactions(t *testing.T, ctx context.Context, k *kafkaNode, leaveOpen bool) {
	t.Helper()
	// The open transaction must not time out before it is adopted.
	cl := diskClient(t, k.addr, kgo.TransactionalID("tx"), kgo.TransactionTimeout(10*time.Minute))
	one := func(topic string, n int, end *kgo.TransactionEndTry) {
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		var records []*kgo.Record
		for i := range 10 {
			records = append(records,
				&kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: fmt.Appendf(nil, "transaction %d", n)})
		}
		if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if end != nil {
			if err := cl.EndTransaction(ctx, *end); err != nil {
				t.Fatal(err)
			}
		}
	}
	commit, abort := kgo.TryCommit, kgo.TryAbort
	for n := range 12 {
		if n%3 == 1 {
			one("txns", n, &abort)
		} else {
			one("txns", n, &commit)
		}
	}
	one("open", 100, &commit)
	if leaveOpen {
		one("open", 101, nil)
	}
}

// consumeSome makes a group read some of a topic's records, commit the offsets, and leave.
func consumeSome(t *testing.T, addr, group string, next bool, n int) (first map[int32]int64) {
	t.Helper()
	ctx := diskContext(t)
	clientCtx := ctx
	if next {
		//nolint:staticcheck // the client's own key
		clientCtx = context.WithValue(ctx, "opt_in_kafka_next_gen_balancer_beta", true)
	}
	cl := diskClient(t, addr, kgo.ConsumerGroup(group), kgo.ConsumeTopics("codecs"), kgo.DisableAutoCommit(),
		kgo.WithContext(clientCtx),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	first = map[int32]int64{}
	for read := 0; read < n; {
		fetches := cl.PollRecords(ctx, n-read)
		if err := fetches.Err0(); err != nil {
			t.Fatalf("group %s: %v", group, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if _, has := first[r.Partition]; !has {
				first[r.Partition] = r.Offset
			}
			read++
		})
	}
	if err := cl.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}
	if err := cl.LeaveGroupContext(ctx); err != nil {
		t.Fatal(err)
	}
	cl.Close()
	return first
}

// readTheirs reads the content of a cluster.
func readTheirs(t *testing.T, addr string) theirCluster {
	t.Helper()
	ctx := diskContext(t)
	admin := kadm.NewClient(diskClient(t, addr))
	c := theirCluster{committed: map[string][]string{}, all: map[string][]string{},
		configs: map[string]map[string]string{}, offsets: map[string]kadm.OffsetResponses{}}
	var err error
	if c.topics, err = admin.ListTopicsWithInternal(ctx); err != nil {
		t.Fatal(err)
	}
	for _, topic := range theirTopics {
		c.committed[topic] = readTopic(t, addr, topic, kgo.ReadCommitted())
		c.all[topic] = readTopic(t, addr, topic, kgo.ReadUncommitted())
	}
	if c.ends, err = admin.ListEndOffsets(ctx, theirTopics...); err != nil {
		t.Fatal(err)
	}
	configs, err := admin.DescribeTopicConfigs(ctx, theirTopics...)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range configs {
		c.configs[r.Name] = map[string]string{}
		for _, e := range r.Configs {
			c.configs[r.Name][e.Key] = e.Source.String() + " " + e.MaybeValue()
		}
	}
	for _, next := range []bool{false, true} {
		if c.offsets[groupName(next)], err = admin.FetchOffsets(ctx, groupName(next)); err != nil {
			t.Fatal(err)
		}
	}
	for _, lines := range c.all {
		for _, line := range lines {
			var id int64
			if _, after, ok := strings.Cut(line, " producer="); ok {
				_, _ = fmt.Sscanf(after, "%d/", &id)
			}
			c.maxProducerID = max(c.maxProducerID, id)
		}
	}
	return c
}

// TestDisk_theirs_is_adopted_LOG_17 takes over the data of a stopped Kafka. Consumers and producers must continue.
func TestDisk_theirs_is_adopted_LOG_17(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		kill bool
		args []string
	}{
		{"after a clean stop by links", false, []string{"--link"}},
		{"after a kill by copies", true, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := newKafka(t, "log.cleaner.backoff.ms=100", "log.initial.task.delay.ms=100", "offsets.topic.num.partitions=7",
				"transaction.state.log.num.partitions=2",
				"log.flush.start.offset.checkpoint.interval.ms=200")
			b := proc.New(t)
			k.start(t)
			fillTheirs(t, k, c.kill)
			// With a clean stop, the content is read before it, because nothing changes any more.
			want := readTheirs(t, k.addr)
			if out, err := b.Command(t, "adopt", "--from", k.data(), "--data-dir", b.Dir); err == nil ||
				!strings.Contains(out, "running") {
				t.Fatalf("a running Kafka's directory was taken: %v\n%s", err, out)
			}
			k.stop(t, c.kill)
			before := treeOf(t, k.data())
			adopt := append([]string{"adopt", "--from", k.data(), "--data-dir", b.Dir}, c.args...)
			out, err := b.Command(t, append(adopt, "--dry-run")...)
			if err != nil {
				t.Fatalf("kbroker adopt --dry-run: %v\n%s", err, out)
			}
			sameTree(t, "our directory after a dry run", treeOf(t, b.Dir), map[string]string{b.Dir: "folder"})
			if out, err = b.Command(t, adopt...); err != nil {
				t.Fatalf("kbroker adopt: %v\n%s", err, out)
			}
			t.Logf("%s", out)
			for _, says := range []string{"groups with offsets or members: 2: classic-group, next-group"} {
				if !strings.Contains(out, says) {
					t.Errorf("adopt doesn't say %q", says)
				}
			}
			if says := strings.Contains(out, "open-0 has an open transaction"); says != c.kill {
				t.Errorf("adopt says that there is an open transaction: %t", says)
			}
			sameTree(t, "Kafka's directory", treeOf(t, k.data()), before)

			b.Restart(t)
			theyGoOn(t, b.Addr, want)
			theirProducerGoesOn(t, b.Addr)
			if code := b.Stop(); code != 0 {
				t.Errorf("the broker ended with %d: %s", code, b.Output())
			}
			sameTree(t, "Kafka's directory after work on ours", treeOf(t, k.data()), before)
			if out, err = b.Command(t, adopt...); err != nil || !strings.Contains(out, "already imported") {
				t.Errorf("adopting again: %v\n%s", err, out)
			}
		})
	}
}

// theirProducerGoesOn starts the next producer of the transactional id. That aborts the open transaction, and the
// producer gets a higher epoch than any before.
func theirProducerGoesOn(t *testing.T, addr string) {
	t.Helper()
	ctx := diskContext(t)
	adm := kadm.NewClient(diskClient(t, addr))
	before, err := adm.DescribeTransactions(ctx, "tx")
	if err != nil || before["tx"].Err != nil {
		t.Fatalf("describing the transaction: got %+v, %v, want no error", before, err)
	}
	cl := diskClient(t, addr, kgo.TransactionalID("tx"))
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "open", Value: []byte("ours")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	id, epoch, err := cl.ProducerID(ctx)
	if was := before["tx"]; err != nil || id != was.ProducerID || epoch <= was.ProducerEpoch {
		t.Errorf("the producer is %d/%d (%v), was %d/%d", id, epoch, err, was.ProducerID, was.ProducerEpoch)
	}
	stable, err := adm.ListCommittedOffsets(ctx, "open")
	if err != nil {
		t.Fatal(err)
	}
	ends, err := adm.ListEndOffsets(ctx, "open")
	if err != nil {
		t.Fatal(err)
	}
	if at, end := stable.Offsets()["open"][0], ends.Offsets()["open"][0]; at.At != end.At {
		t.Errorf("the last stable offset is %d, the end %d", at.At, end.At)
	}
}

// theyGoOn checks that a broker has the content that Kafka had, and that clients can continue there.
func theyGoOn(t *testing.T, addr string, want theirCluster) {
	t.Helper()
	got := readTheirs(t, addr)
	for _, topic := range theirTopics {
		sameLines(t, topic+", read_committed", got.committed[topic], want.committed[topic])
		sameLines(t, topic+", read_uncommitted", got.all[topic], want.all[topic])
		for key, value := range want.configs[topic] {
			if is := got.configs[topic][key]; is != value && strings.HasPrefix(value, "DYNAMIC_TOPIC_CONFIG") {
				t.Errorf("%s: %s is %q, want %q", topic, key, is, value)
			}
		}
	}
	for _, name := range append(slices.Clone(theirTopics), "__consumer_offsets") {
		is, was := got.topics[name], want.topics[name]
		if is.ID != was.ID || len(is.Partitions) != len(was.Partitions) {
			t.Errorf("%s: id %v with %d partitions, want %v with %d", name, is.ID, len(is.Partitions), was.ID,
				len(was.Partitions))
		}
		for n, p := range was.Partitions {
			if epoch := is.Partitions[n].LeaderEpoch; epoch <= p.LeaderEpoch {
				t.Errorf("%s-%d: leader epoch %d, Kafka's was %d", name, n, epoch, p.LeaderEpoch)
			}
		}
	}
	for _, group := range slices.Sorted(maps.Keys(want.offsets)) {
		at := map[int32]int64{}
		want.offsets[group].Each(func(o kadm.OffsetResponse) {
			is, _ := got.offsets[group].Lookup(o.Topic, o.Partition)
			if is.At != o.At || is.Metadata != o.Metadata {
				t.Errorf("%s: %s-%d is at %d, want %d", group, o.Topic, o.Partition, is.At, o.At)
			}
			at[o.Partition] = o.At
		})
		for p, offset := range consumeSome(t, addr, group, false, 300) {
			if offset != at[p] {
				t.Errorf("%s goes on at %d of partition %d, its commit was %d", group, offset, p, at[p])
			}
		}
	}
	cl := diskClient(t, addr)
	for _, topic := range theirTopics {
		end, _ := want.ends.Lookup(topic, 0)
		r, err := cl.ProduceSync(diskContext(t), &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("more")}).First()
		if err != nil {
			t.Fatalf("producing to %s: %v", topic, err)
		}
		if r.Offset != end.Offset {
			t.Errorf("%s: the next record has offset %d, want %d", topic, r.Offset, end.Offset)
		}
	}
	if id, _, err := cl.ProducerID(diskContext(t)); err != nil || id <= want.maxProducerID {
		t.Errorf("a new producer has the id %d (%v), Kafka gave ids up to %d", id, err, want.maxProducerID)
	}
}
