package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// These topics lose records on purpose, so they are not part of the history.
const (
	topicCompacted = "compacted" // transactions overwrite and delete a few keys
	topicExpiring  = "expiring"  // retention deletes it
	topicTrimmed   = "trimmed"   // it is tiered, and DeleteRecords deletes it

	compactedKeys = 40
)

// backgroundWork gives the brokers' background tasks something to do.
type backgroundWork struct {
	t      *testing.T
	c      *proc.Cluster
	admin  *kadm.Client
	counts *counts
	// committed has the latest committed value of each key of topicCompacted that hasn't been deleted.
	committed map[string]string
}

func newBackgroundWork(t *testing.T, c *proc.Cluster) *backgroundWork {
	cl := testkit.Client(t, clientOptions(c.Addrs())...)
	for topic, settings := range map[string][]string{
		topicCompacted: {"cleanup.policy=compact", "delete.retention.ms=1000", "min.cleanable.dirty.ratio=0.01"},
		topicExpiring:  {"retention.ms=3000"},
		topicTrimmed:   {"remote.storage.enable=true", "local.retention.bytes=1"},
	} {
		testkit.CreateTopic(t, cl, topic, partitions, 3, append(settings, "internal.segment.bytes="+tinySegmentBytes)...)
	}
	return &backgroundWork{t: t, c: c, admin: kadm.NewClient(cl), counts: &counts{n: map[string]int{}},
		committed: map[string]string{}}
}

func (w *backgroundWork) client(opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(w.t, append(clientOptions(w.c.Addrs()), opts...)...)
}

// run works until ctx ends.
func (w *backgroundWork) run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { w.overwrite(ctx) })
	all.Go(func() { w.fill(ctx) })
	for node := range w.c.Nodes {
		all.Go(func() { w.reread(ctx, rackOf(node)) })
	}

	// These requests may fail while a node restarts. check makes sure that enough of them have succeeded.
	for name, task := range map[string]struct {
		interval time.Duration
		do       func(context.Context) error
	}{
		"deletions":     {time.Second, w.deleteRecords},
		"reassignments": {3 * time.Second, w.reassign},
		"moves":         {time.Second, w.move},
	} {
		all.Go(func() {
			for wake.Sleep(ctx, task.interval) {
				if task.do(ctx) == nil {
					w.counts.add(name)
				}
			}
		})
	}
}

func paddedValue(n int) []byte { return fmt.Appendf(nil, "%-400d", n) }

// overwrite commits and aborts transactions on topicCompacted. It completes each, so that its outcome is known.
func (w *backgroundWork) overwrite(until context.Context) {
	ctx := w.t.Context()
	cl := w.client(kgo.TransactionalID("overwriter"), kgo.TransactionTimeout(time.Minute),
		kgo.DefaultProduceTopic(topicCompacted), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for n := 0; wake.Sleep(until, 20*time.Millisecond); n++ {
		records := make([]*kgo.Record, 5)
		for i := range records {
			records[i] = kgo.KeySliceRecord([]byte(strconv.Itoa(rand.IntN(compactedKeys))), paddedValue(n))
		}
		records[0].Value = nil
		commit := kgo.TransactionEndTry(rand.IntN(4) != 0)

		err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, records...).FirstErr(), cl.EndTransaction(ctx, commit))
		if err != nil {
			w.t.Errorf("a transaction on %s got a fatal error: %v", topicCompacted, err)
			return
		}
		if commit {
			applyRecords(w.committed, records)
			w.counts.add("overwrites")
		}
	}
}

// applyRecords updates the latest value of each key.
func applyRecords(latest map[string]string, records []*kgo.Record) {
	for _, r := range records {
		if r.Value == nil {
			delete(latest, string(r.Key))
		} else {
			latest[string(r.Key)] = strings.TrimSpace(string(r.Value))
		}
	}
}

// fill writes to the topics whose records get deleted.
func (w *backgroundWork) fill(until context.Context) {
	cl := w.client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchMaxBytes(8000),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for n := 0; wake.Sleep(until, 50*time.Millisecond); n++ {
		var records []*kgo.Record
		for range partitions {
			records = append(records, &kgo.Record{Topic: topicExpiring, Value: paddedValue(n)},
				&kgo.Record{Topic: topicTrimmed, Value: paddedValue(n)})
		}
		if err := cl.ProduceSync(w.t.Context(), records...).FirstErr(); err != nil {
			w.t.Errorf("a producer got a fatal error: %v", err)
			return
		}
	}
}

// reread reads the oldest records again and again, from the replicas in one rack.
func (w *backgroundWork) reread(ctx context.Context, rack string) {
	for ctx.Err() == nil {
		cl := w.client(kgo.ConsumeTopics(topicCompacted, topicExpiring, topicTrimmed), kgo.Rack(rack),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxPartitionBytes(2000),
			kgo.FetchMaxWait(200*time.Millisecond), kgo.KeepRetryableFetchErrors())
		pass, cancel := context.WithTimeout(ctx, 3*time.Second)
		for wake.Sleep(pass, 50*time.Millisecond) {
			cl.PollFetches(pass).EachError(w.checkFetchError)
		}
		cancel()
		cl.Close()
	}
}

func (w *backgroundWork) checkFetchError(topic string, partition int32, err error) {
	response, fromBroker := errors.AsType[*kerr.Error](err)
	if !fromBroker {
		return
	}
	reportsFault := response == kerr.KafkaStorageError || response == kerr.CorruptMessage
	if reportsFault || !response.Retriable {
		w.t.Errorf("a consumer of %s-%d got %v", topic, partition, err)
	}
}

// deleteRecords deletes the oldest eighth of topicTrimmed.
func (w *backgroundWork) deleteRecords(ctx context.Context) error {
	starts, startErr := w.admin.ListStartOffsets(ctx, topicTrimmed)
	ends, endErr := w.admin.ListEndOffsets(ctx, topicTrimmed)
	if err := errors.Join(startErr, endErr, starts.Error(), ends.Error()); err != nil {
		return err
	}
	var before kadm.Offsets
	starts.Each(func(start kadm.ListedOffset) {
		end := ends[topicTrimmed][start.Partition]
		before.AddOffset(topicTrimmed, start.Partition, start.Offset+(end.Offset-start.Offset)/8, -1)
	})
	deleted, err := w.admin.DeleteRecords(ctx, before)
	return errors.Join(err, deleted.Error())
}

// anyPartition returns a partition of the clients, of the coordinators or of the background work.
func anyPartition() (topic string, partition int32) {
	all := append([]string{topicCompacted, topicExpiring, topicTrimmed, "__consumer_offsets", "__transaction_state"},
		topics...)
	return all[rand.IntN(len(all))], rand.Int32N(partitions)
}

// reassign takes a partition's replica away from one node, and gives it back immediately. Both may change the leader.
func (w *backgroundWork) reassign(context.Context) error {
	topic, partition := anyPartition()
	var replicas []int32
	for _, node := range rand.Perm(len(w.c.Nodes)) {
		replicas = append(replicas, int32(node+1))
	}
	assign := func(replicas []int32) error {
		var request kadm.AlterPartitionAssignmentsReq
		request.Assign(topic, partition, replicas)
		responses, err := w.admin.AlterPartitionAssignments(w.t.Context(), request)
		return errors.Join(err, responses.Error())
	}

	removed := assign(replicas[1:])
	if errors.Is(removed, kerr.UnknownTopicOrPartition) {
		return removed // a coordinator's topic that doesn't exist yet
	}
	if err := testkit.Retry(w.t.Context(), slowHealLimit, func() error { return assign(replicas) }); err != nil {
		w.t.Errorf("assigning %s-%d to all nodes: %v", topic, partition, err)
	}
	return removed
}

// move asks a node to move a replica to one of its data directories.
func (w *backgroundWork) move(ctx context.Context) error {
	node := rand.IntN(len(w.c.Nodes))
	dirs := dataDirs(w.c.Nodes[node])
	topic, partition := anyPartition()
	var request kadm.AlterReplicaLogDirsReq
	request.Add(dirs[rand.IntN(len(dirs))], kadm.TopicsSet{topic: {partition: {}}})
	responses, err := w.admin.AlterBrokerReplicaLogDirs(ctx, int32(node+1), request)
	return errors.Join(err, responses[topic][partition].Err)
}

// check checks what is left of topicCompacted, and that each kind of work has happened.
func (w *backgroundWork) check() {
	t := w.t
	t.Logf("background work: %v", w.counts)
	for _, kind := range []string{"overwrites", "deletions", "reassignments", "moves"} {
		if w.counts.get(kind) == 0 {
			t.Errorf("no %s have succeeded: the run proved nothing", kind)
		}
	}
	for name, list := range map[string]func() (kadm.ListedOffsets, error){
		"expired":  func() (kadm.ListedOffsets, error) { return w.admin.ListStartOffsets(t.Context(), topicExpiring) },
		"uploaded": func() (kadm.ListedOffsets, error) { return w.admin.ListLatestRemoteOffsets(t.Context(), topicTrimmed) },
	} {
		testkit.Eventually(t, slowHealLimit, func() error {
			if offsets, err := list(); err != nil || testkit.ByPartition(offsets)[0] <= 0 {
				return fmt.Errorf("no segment has %s: offsets %v, error %w", name, offsets, err)
			}
			return nil
		})
	}
	w.checkCompacted()
}

func (w *backgroundWork) checkCompacted() {
	t := w.t
	// A last record in each partition tells the reader where the log ends.
	last := w.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	ends := map[int32]int64{}
	for partition := range int32(partitions) {
		record := &kgo.Record{Topic: topicCompacted, Partition: partition, Key: []byte("last"), Value: []byte("last")}
		testkit.Produce(t, last, record)
		ends[partition] = record.Offset + 1
	}
	reader := w.client(kgo.ConsumeTopics(topicCompacted), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	records, _ := testkit.ReadUpTo(t, slowHealLimit, reader, ends)

	got, want := map[string]string{}, maps.Clone(w.committed)
	applyRecords(got, records)
	want["last"] = "last"
	expect.Equal(t, "latest values in "+topicCompacted, got, want)
	if written := 5 * w.counts.get("overwrites"); len(records) >= written {
		t.Errorf("%s has %d of %d committed records: nothing was compacted", topicCompacted, len(records), written)
	}
}
