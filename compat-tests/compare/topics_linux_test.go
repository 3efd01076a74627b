package compare

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/comparison"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	batchBytes = 100_000
	// For read_committed consumers, a partition's records are in this many committed transactions. Each follows an
	// aborted one with abortedRecords.
	transactions, abortedRecords = 5, 5
	// abortedKey is the key of an aborted record. That of any other is its number in its partition, from 0.
	abortedKey = "aborted"
)

func topicOf(w comparison.Workload, consumer int) string { return fmt.Sprint("t", consumer%w.Topics) }

// groupOf returns a consumer's share group. It is the only member, so its work is fixed.
func groupOf(consumer int) string { return fmt.Sprint("g", consumer) }

// prepareTopics writes a workload's records, and returns when they are where the workload wants them.
func prepareTopics(t *testing.T, w comparison.Workload, b brokers) {
	options := []kgo.Opt{kgo.DialTLSConfig(b.tls), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(batchBytes)}
	if w.Consumer == comparison.ReadCommitted {
		options = append(options, kgo.TransactionalID("producer"))
	}
	cl := testkit.ClientOf(t, b.Addrs(), options...)
	defer cl.Close()

	createTopics(t, w, cl)
	if w.Consumer == comparison.Share {
		startGroupsAtEarliest(t, w, cl)
	}
	if w.Brokers > 1 {
		testkit.Check(t, b.AwaitWell(t.Context(), patience))
	}

	produce(t, w, cl)
	if w.Storage == comparison.Tiered {
		testkit.Eventually(t, patience, func() error { return checkTiered(t, w, cl) })
	}
}

func createTopics(t *testing.T, w comparison.Workload, cl *kgo.Client) {
	var configs []string
	if w.Storage == comparison.Tiered {
		// The values alone fill a segment, so the last batches roll it, and only they stay on the disk.
		configs = []string{"remote.storage.enable=true", "local.retention.bytes=0",
			fmt.Sprint("segment.bytes=", w.PartitionBytes)}
	}
	for i := range w.Topics {
		testkit.CreateTopic(t, cl, topicOf(w, i), int32(w.Partitions), int16(w.Brokers), configs...)
	}
}

func startGroupsAtEarliest(t *testing.T, w comparison.Workload, cl *kgo.Client) {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	earliest := []kmsg.IncrementalAlterConfigsRequestResourceConfig{
		{Name: "share.auto.offset.reset", Value: new("earliest")}}
	for i := range w.Steady + w.Paused {
		request.Resources = append(request.Resources, kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: groupOf(i), Configs: earliest})
	}

	response, err := request.RequestWith(testkit.Within(t, patience), cl)
	testkit.Check(t, err)
	for _, r := range response.Resources {
		expect.ErrorCode(t, "setting share.auto.offset.reset of "+r.ResourceName, r.ErrorCode, nil)
	}
}

func produce(t *testing.T, w comparison.Workload, cl *kgo.Client) {
	n := w.PartitionRecords()
	if w.Consumer != comparison.ReadCommitted {
		testkit.Check(t, cl.ProduceSync(testkit.Within(t, patience), records(w, 0, n, strconv.Itoa)...).FirstErr())
		return
	}
	for i := range transactions {
		testkit.Transact(t, cl, kgo.TryAbort, records(w, 0, abortedRecords, func(int) string { return abortedKey })...)
		testkit.Transact(t, cl, kgo.TryCommit, records(w, n*i/transactions, n*(i+1)/transactions, strconv.Itoa)...)
	}
}

// records returns the records with the numbers from first to before end, for each partition.
func records(w comparison.Workload, first, end int, key func(number int) string) (all []*kgo.Record) {
	value := make([]byte, comparison.RecordBytes)
	_, _ = rand.Read(value)
	for i := range w.Topics {
		topic := topicOf(w, i)
		for p := range int32(w.Partitions) {
			for number := first; number < end; number++ {
				all = append(all, &kgo.Record{Topic: topic, Partition: p, Key: []byte(key(number)), Value: value})
			}
		}
	}
	return all
}

// checkTiered returns an error unless every replica has deleted its first segment.
func checkTiered(t *testing.T, w comparison.Workload, cl *kgo.Client) error {
	described, err := kadm.NewClient(cl).DescribeAllLogDirs(t.Context(), nil)
	if err != nil {
		return err
	}

	tiered := 0
	described.Each(func(dir kadm.DescribedLogDir) {
		for i := range w.Topics {
			for _, p := range dir.Topics[topicOf(w, i)] {
				if p.Size < int64(w.PartitionBytes/4) {
					tiered++
				}
			}
		}
	})
	if replicas := w.Topics * w.Partitions * w.Brokers; tiered != replicas {
		return fmt.Errorf("%d of %d replicas have left their records to tiered storage", tiered, replicas)
	}
	return nil
}
