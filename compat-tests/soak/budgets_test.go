package soak

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/compat-tests/rawbatch"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// repeat calls a step that many times. Each call may take stepTimeout.
func repeat(t *testing.T, times int, run step) {
	t.Helper()
	for n := range times {
		ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
		_, err := run(ctx, n)
		cancel()
		expect.RequireNoError(t, fmt.Sprint("call ", n), err)
	}
}

func readAll(t *testing.T, b *proc.Broker, topic string) []*kgo.Record {
	cl := client(t, b, kgo.ConsumeTopics(topic))
	ends := testkit.ByPartition(testkit.Must(kadm.NewClient(cl).ListEndOffsets(t.Context(), topic)))
	return testkit.Must(testkit.ReadUpTo(t, stepTimeout, cl, ends))
}

// keep writes that many MiB that the broker may not free.
func keep(t *testing.T, cl *kgo.Client, sizeMiB int) {
	testkit.CreateTopic(t, cl, "kept", 1, 1, "retention.ms=-1")
	repeat(t, 8*sizeMiB, producing(cl, "kept", 1))
}

func TestDiskBudget_is_not_filled_by_expired_tombstones(t *testing.T) {
	b := proc.Start(t, "--disk-budget", "16MiB", "--set", "log.cleaner.backoff.ms=1000")
	cl := client(t, b)
	testkit.CreateTopic(t, cl, "table", 1, 1, "cleanup.policy=compact", "delete.retention.ms=10000")
	repeat(t, 2*16*8, func(ctx context.Context, n int) (int, error) {
		var rs []*kgo.Record
		for i := range 64 {
			rs = append(rs, &kgo.Record{Topic: "table", Key: fmt.Appendf(nil, "%1000d-%1000d", n, i)})
		}
		return 0, cl.ProduceSync(ctx, rs...).FirstErr()
	})
}

func TestDiskBudget_is_not_filled_by_expired_markers(t *testing.T) {
	const partitions = 8
	b := proc.Start(t, "--disk-budget", "16MiB", "--set", "log.cleaner.backoff.ms=1000")
	keep(t, client(t, b), 12)
	cl := client(t, b, kgo.TransactionalID("streams"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0))
	testkit.CreateTopic(t, cl, "store", partitions, 1, "cleanup.policy=compact", "delete.retention.ms=10000")
	repeat(t, 12_000, func(ctx context.Context, _ int) (int, error) {
		rs := records("store", partitions, 1, 1)
		for p, r := range rs {
			r.Partition = int32(p)
		}
		testkit.Check(t, cl.BeginTransaction())
		if err := cl.ProduceSync(ctx, rs...).FirstErr(); err != nil {
			return 0, err
		}
		return 0, cl.EndTransaction(ctx, kgo.TryCommit)
	})
}

func TestDiskBudget_has_room_for_tiered_partitions_beside_local_data(t *testing.T) {
	b := proc.Start(t, "--disk-budget", "64MiB", "--tiered-storage", t.TempDir())
	cl := client(t, b, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	keep(t, cl, 64*7/10)
	testkit.CreateTopic(t, cl, "events", 40, 1, "remote.storage.enable=true")
	repeat(t, 8*64, producing(cl, "events", 1))
}

func TestDiskBudget_an_abandoned_transaction_is_aborted_although_commits_are_rejected(t *testing.T) {
	b := proc.Start(t, "--disk-budget", "16MiB", "--set", "offsets.topic.num.partitions=1", "--set",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=1000")
	cl := client(t, b)
	keep(t, cl, 13) // commits must fill the rest before the transaction times out
	testkit.CreateTopic(t, cl, "by-time", 8, 1)
	commits := committing(cl)
	repeat(t, 1, commits)

	id := "abandoned"
	init := kmsg.NewPtrInitProducerIDRequest()
	init.TransactionalID, init.TransactionTimeoutMillis = &id, 20_000
	var producer *kmsg.InitProducerIDResponse
	testkit.Await(t, stepTimeout, "a producer ID", func() bool {
		producer = testkit.Must(init.RequestWith(t.Context(), cl))
		return producer.ErrorCode == 0
	})
	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: producer.ProducerID,
		ProducerEpoch: producer.ProducerEpoch, Group: "copier"}
	expect.RequireEqual(t, "AddOffsetsToTxn", testkit.Must(add.RequestWith(t.Context(), cl)).ErrorCode, 0)
	commit := kmsg.NewPtrTxnOffsetCommitRequest()
	commit.TransactionalID, commit.Group = id, "copier"
	commit.ProducerID, commit.ProducerEpoch = producer.ProducerID, producer.ProducerEpoch
	topicID := testkit.Must(kadm.NewClient(cl).ListTopics(t.Context(), "by-time"))["by-time"].ID
	commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "by-time", TopicID: topicID,
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}
	committed := testkit.Must(commit.RequestWith(t.Context(), cl))
	expect.RequireEqual(t, "TxnOffsetCommit", committed.Topics[0].Partitions[0].ErrorCode, 0)

	// Small commits use up what the large ones have left.
	repeat(t, 1000, func(ctx context.Context, n int) (int, error) {
		if metric(t, b, "kbroker_disk_refused_writes_total") > 0 {
			var small kadm.Offsets
			small.AddOffset("by-time", 0, int64(n), -1)
			return 0, testkit.Retry(ctx, stepTimeout, func() error {
				return kadm.NewClient(cl).CommitAllOffsets(ctx, "g", small)
			})
		}
		limited, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, _ = commits(limited, n) // the next call sees a rejection
		return 0, nil
	})
	expect.Equal(t, "whether commits were rejected", metric(t, b, "kbroker_disk_refused_writes_total") > 0, true)
	repeat(t, 4000, commits)
}

func TestDiskBudget_is_not_filled_by_the_state_of_share_groups(t *testing.T) {
	const count = 20_000
	b := proc.Start(t, "--disk-budget", "16MiB", "--set", "group.share.min.heartbeat.interval.ms=100", "--set",
		"group.share.heartbeat.interval.ms=100")
	cl := client(t, b, kgo.ProducerLinger(0))
	keep(t, cl, 11)
	testkit.CreateTopic(t, cl, "jobs", 1, 1, "retention.bytes=100000")
	group := strings.Repeat("workers", 50)
	alter := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}
	expect.RequireEqual(t, "error code", testkit.Must(alter.RequestWith(t.Context(), cl)).Resources[0].ErrorCode, 0)
	worker := client(t, b, kgo.ShareGroup(group), kgo.ConsumeTopics("jobs"))
	repeat(t, count, func(ctx context.Context, _ int) (int, error) {
		if err := cl.ProduceSync(ctx, records("jobs", 1, 1, 1)...).FirstErr(); err != nil {
			return 0, err
		}
		return 0, worker.PollFetches(ctx).Err()
	})
}

func TestDiskBudget_keeps_replaced_values_below_the_soft_threshold(t *testing.T) {
	const calls = 8 * 10
	b := proc.Start(t, "--disk-budget", "64MiB", "--set", "log.cleaner.backoff.ms=100")
	cl := client(t, b)
	keep(t, cl, 30)
	testkit.CreateTopic(t, cl, "table", 1, 1, "cleanup.policy=compact")
	testkit.CreateTopic(t, cl, "witness", 1, 1, "cleanup.policy=compact", "segment.bytes=1048576")
	repeat(t, calls, producing(cl, "table", 10))

	// The cleaner has seen the table by the time that it compacts a full segment of another topic twice.
	for range 2 {
		repeat(t, 10, producing(cl, "witness", 1))
		testkit.Await(t, stepTimeout, "a compaction", func() bool { return len(readAll(t, b, "witness")) < 9*64 })
	}
	expect.Equal(t, "records of the table", len(readAll(t, b, "table")), calls*64)
}

func TestDiskBudget_is_not_exceeded_by_the_snapshots_of_short_lived_producers(t *testing.T) {
	const producers, budget = 20_000, 64 * mib
	b := proc.Start(t, "--disk-budget", strconv.Itoa(budget))
	cl := client(t, b, kgo.MaxVersions(rawbatch.Versions()))
	testkit.CreateTopic(t, cl, "events", 1, 1)
	repeat(t, producers, func(ctx context.Context, n int) (int, error) {
		produce := rawbatch.Batch{Topic: "events", ProducerID: int64(n), TimestampMillis: time.Now().UnixMilli()}.Request()
		resp, err := produce.RequestWith(ctx, cl.Broker(1))
		if err == nil && resp.Topics[0].Partitions[0].ErrorCode != 0 {
			err = fmt.Errorf("error code %d", resp.Topics[0].Partitions[0].ErrorCode)
		}
		return 0, err
	})
	for range 56 {
		repeat(t, 8, producing(cl, "events", 1))
		time.Sleep(20 * time.Millisecond) // a slower producer, whose segments all get a roll of their own
	}

	size := int64(0)
	testkit.Check(t, filepath.Walk(filepath.Join(b.Dir, "events-0"), func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += info.Size()
		}
		return nil
	}))
	if size > budget {
		t.Errorf("size of the partition's files: got %d MiB, want at most %d", size/mib, budget/mib)
	}
}
