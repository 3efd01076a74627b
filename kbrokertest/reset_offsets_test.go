package kbrokertest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// offsetRanges returns the start and end offsets of each partition, by topic.
func offsetRanges(t *testing.T, c *kbrokertest.Cluster) map[string]string {
	ranges := map[string]string{}
	for _, topic := range c.Topics(t) {
		for _, p := range topic.Partitions {
			ranges[topic.Name] += fmt.Sprintf("[%d %d]", p.StartOffset, p.EndOffset)
		}
	}
	return ranges
}

func TestReset_KeepOffsets_lets_a_reader_without_a_group_continue(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kbrokertest.StartCluster(t, brokers, kbrokertest.NoPort(), kbrokertest.Topic("rates", 1))
				reader := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial), kgo.ConsumeTopics("rates"),
					kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()))
				for test := range int64(4) {
					c.ProduceText(t, "rates", fmt.Sprint(test))
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					fetches := reader.PollFetches(ctx)
					cancel()
					testkit.Check(t, fetches.Err())
					expect.Equal(t, "the number of records", fetches.NumRecords(), 1)
					expect.Equal(t, "the offset", fetches.Records()[0].Offset, test)
					if test == 2 {
						c.Kill(1)
					}
					c.Reset(t, kbrokertest.KeepOffsets)
				}
			})
		})
	}
}

func TestReset_KeepOffsets_changes_only_empty_partitions_that_no_awaited_group_reads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1),
			kbrokertest.Topic("rates", 2), kbrokertest.Schema("names-value", `"string"`))
		c.Produce(t, "rates", kbrokertest.NewRecord{Partition: new(int32(0))})
		service := startLongLived(t, c)
		c.Baseline(t)
		runTest := func(r kbrokertest.ResetRequest) map[string]string {
			service.expectOnce(t, c, "a book")
			c.Produce(t, "rates", kbrokertest.NewRecord{Partition: new(int32(0))},
				kbrokertest.NewRecord{Partition: new(int32(1))})
			c.ProduceText(t, "undeclared", "x")
			r.Keep = append(r.Keep, kbrokertest.KeepConsumers)
			c.ResetWith(t, r)
			ranges := offsetRanges(t, c)
			delete(ranges, "_schemas")
			return ranges
		}
		keep, billing := []string{kbrokertest.KeepOffsets}, kbrokertest.Comeback{Groups: []string{"billing"}}

		expect.Equal(t, "the offsets", runTest(kbrokertest.ResetRequest{Keep: keep}),
			map[string]string{"orders": "[1 1]", "rates": "[0 1][1 1]"})
		expect.Equal(t, "the offsets if billing is awaited", runTest(kbrokertest.ResetRequest{Keep: keep, Comeback: billing}),
			map[string]string{"orders": "[0 0]", "rates": "[0 1][2 2]"})
		expect.Equal(t, "the offsets by default", runTest(kbrokertest.ResetRequest{Comeback: billing}),
			map[string]string{"orders": "[0 0]", "rates": "[0 1][0 0]"})

		service.expectOnce(t, c, "a book")
		c.Evict(t, "billing", "")
		c.ResetWith(t, kbrokertest.ResetRequest{Keep: keep, Comeback: billing})
		expect.Equal(t, "the offsets if billing is awaited after an eviction", offsetRanges(t, c)["orders"], "[0 0]")
	})
}

// A follower's log moves to the kept offset only after the reset, so the follower can't judge a position.
func TestReset_KeepOffsets_leaves_it_to_the_leader_to_reject_a_position(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 3, kbrokertest.NoPort(), kbrokertest.Topic("rates", 1))
		c.ProduceText(t, "rates", "a")
		c.Reset(t, kbrokertest.KeepOffsets)
		cl := testkit.ClientOf(t, c.Addr(1), kgo.Dialer(c.Dial))
		rates := testkit.Must(kadm.NewClient(cl).ListTopics(t.Context()))["rates"]
		leader := rates.Partitions[0].Leader
		expect.ErrorCode(t, "Fetch from the leader", fetchCode(t, cl, leader, rates, 0, 5), kerr.OffsetOutOfRange)
		expect.ErrorCode(t, "Fetch from a follower", fetchCode(t, cl, leader%3+1, rates, 0, 5), kerr.NotLeaderForPartition)
	})
}

// fetchCode returns the error code of a fetch from one broker.
func fetchCode(t *testing.T, cl *kgo.Client, broker int32, topic kadm.TopicDetail, partition int32,
	offset int64) int16 {
	row := kmsg.NewFetchRequestTopicPartition()
	row.Partition, row.FetchOffset, row.PartitionMaxBytes = partition, offset, 1000
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{row}}}
	return testkit.Must(req.RequestWith(t.Context(), cl.Broker(int(broker)))).Topics[0].Partitions[0].ErrorCode
}

func TestReport_names_a_reader_without_a_group_that_a_reset_has_left_at_its_old_position(t *testing.T) {
	const line = `client "cache" continued at offset 2 of rates-0, which the last reset had rewound to 0`
	declared, member := []kbrokertest.Option{kbrokertest.Topic("rates", 1)}, kgo.ConsumerGroup("billing")
	for name, c := range map[string]struct {
		broker []kbrokertest.Option
		client []kgo.Opt
		keep   []string
		before int // the records of the first test
		want   string
	}{
		"a declared topic":         {broker: declared, before: 2, want: line},
		"an undeclared topic":      {before: 2, want: line},
		"not with KeepOffsets":     {broker: declared, before: 2, keep: []string{kbrokertest.KeepOffsets}},
		"not a member":             {broker: declared, before: 2, client: []kgo.Opt{member, kgo.DisableAutoCommit()}},
		"not a reader at offset 0": {broker: declared},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := kbrokertest.Start(t, append(c.broker, kbrokertest.NoPort())...)
				read := func(cl *kgo.Client, records int) {
					for range records {
						b.ProduceText(t, "rates", "1.1")
					}
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					defer cancel()
					for ctx.Err() == nil {
						cl.PollFetches(ctx)
					}
				}
				reader := testkit.ClientOf(t, b.Addr(), append(c.client, kgo.Dialer(b.Dial), kgo.ClientID("cache"),
					kgo.ConsumeTopics("rates"))...)
				read(reader, c.before)
				b.Reset(t, c.keep...)
				read(reader, 3)

				report := b.Report()
				if c.want == "" {
					expect.Equal(t, "the report names a reader", strings.Contains(report, "readers without"), false)
					return
				}
				if !strings.Contains(report, c.want) || !strings.Contains(report, "keep: offsets") {
					t.Errorf("the report lacks %q or the remedy", c.want)
				}
				expect.Equal(t, "the number of warnings", len(b.Warnings(t)), 0)

				reader.Close()
				b.Reset(t)
				expect.Equal(t, "the next test's report names it", strings.Contains(b.Report(), "an earlier reset"), true)
				time.Sleep(6 * time.Minute)
				b.Reset(t)
				expect.Equal(t, "a much later report names it", strings.Contains(b.Report(), "cache"), false)
			})
		})
	}
}

// librdkafka learns a new leader epoch while its fetch is waiting, and then returns to the position that it validates.
// It would deliver the records of that fetch twice.
func TestReset_a_fetch_with_an_old_epoch_gets_no_records_once_its_client_validates_its_position(t *testing.T) {
	for validates, wantRecords := range map[bool]bool{false: true, true: false} {
		t.Run(fmt.Sprint("validates: ", validates), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := kbrokertest.Start(t, kbrokertest.NoPort(), kbrokertest.Topic("rates", 1))
				conn := testkit.Must(b.Dial(t.Context(), "tcp", b.Addr()))
				defer conn.Close()
				b.ProduceText(t, "rates", "old")
				fetch := testkit.FetchRequest("rates", 1)
				fetch.Topics[0].Partitions[0].CurrentLeaderEpoch = 0
				testkit.Must(testkit.Exchange(conn, fetch))
				b.Reset(t, kbrokertest.KeepOffsets)

				fetch.MinBytes, fetch.MaxWaitMillis = 1, 10_000
				testkit.Must(conn.Write(testkit.Frame("test", fetch, 1)))
				validation := kmsg.NewPtrOffsetForLeaderEpochRequest()
				validation.Version = 4
				if validates {
					testkit.Must(conn.Write(testkit.Frame("test", validation, 2)))
				}
				synctest.Wait()
				b.ProduceText(t, "rates", "new")
				hasRecords := func(r kmsg.Response) bool {
					return len(r.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches) > 0
				}
				response := fetch.ResponseKind()
				testkit.Must(testkit.ReadResponse(conn, response))
				expect.Equal(t, "the waiting fetch has records", hasRecords(response), wantRecords)

				if validates {
					testkit.Must(testkit.ReadResponse(conn, validation.ResponseKind()))
				}
				expect.Equal(t, "the next fetch has records", hasRecords(testkit.Must(testkit.Exchange(conn, fetch))), true)
			})
		})
	}
}
