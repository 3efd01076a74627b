package program

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A group consumes and commits while a producer writes to many more partitions than the broker can have files open.
func TestDescriptors_many_partitions_work_with_few(t *testing.T) {
	t.Parallel()
	files, partitions, rounds := 256, 10_000, 3
	if testing.Short() {
		files, partitions, rounds = 512, 1500, 2
	}
	args := []string{"--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--data-dir", t.TempDir()}
	p := invocation{args: args, files: files}.start(t)
	ctx := testkit.Within(t, 5*time.Minute)
	producer := testkit.ClientOf(t, p.addrs[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testkit.CreateTopic(t, producer, "t", int32(partitions), 1)

	produceRound := func(round int) error {
		records := make([]*kgo.Record, partitions)
		for i := range records {
			records[i] = &kgo.Record{Topic: "t", Partition: int32(i), Value: []byte(strconv.Itoa(round))}
		}
		return producer.ProduceSync(ctx, records...).FirstErr()
	}
	testkit.Check(t, produceRound(0)) // so that the first fetch returns records of all partitions
	produced := make(chan error, 1)
	go func() {
		var err error
		for round := 1; round < rounds && err == nil; round++ {
			err = produceRound(round)
		}
		produced <- err
	}()

	consumer := testkit.ClientOf(t, p.addrs[0], kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	next := make([]int, partitions)
	for missing := partitions * rounds; missing > 0; {
		fetches := consumer.PollFetches(ctx)
		testkit.Check(t, fetches.Err())
		for _, r := range fetches.Records() {
			if want := strconv.Itoa(next[r.Partition]); string(r.Value) != want {
				t.Fatalf("partition %d, offset %d: got %q, want %q", r.Partition, r.Offset, r.Value, want)
			}
			next[r.Partition]++
			missing--
		}
		testkit.Check(t, consumer.CommitUncommittedOffsets(testkit.Within(t, time.Minute)))
	}
	testkit.Check(t, <-produced)

	for _, symptom := range []string{"too many open files", "offline"} {
		if strings.Contains(p.log.String(), symptom) {
			t.Errorf("the broker has logged %q", symptom)
		}
	}
}
