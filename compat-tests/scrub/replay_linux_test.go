package scrub

import (
	"os"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestShortenedSegment_is_replayed_once_for_all_read_committed_consumers(t *testing.T) {
	t.Parallel()
	// The batches are small, so that a replay reads all of the file.
	const segmentBytes, valueBytes, consumers, fetchBytes = 40 << 20, 5000, 50, 16 << 10
	b := proc.Start(t)
	cl := client(t, b.Addr, kgo.ProducerBatchMaxBytes(valueBytes+200))
	testkit.CreateTopic(t, cl, "t", 1, 1)
	all := make([]*kgo.Record, segmentBytes/valueBytes)
	for i := range all {
		all[i] = &kgo.Record{Topic: "t", Value: make([]byte, valueBytes)}
	}
	testkit.Produce(t, cl, all...)

	b.Stop()
	testkit.Check(t, os.Truncate(logFiles(b)[0], segmentBytes))
	b.Restart(t)
	testkit.Eventually(t, timeout, func() error { return run(t, b, false, "status", "lost records in t-0") })

	before := b.ReadBytes(t)
	var polls sync.WaitGroup
	for range consumers {
		consumer := client(t, b.Addr, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.FetchMaxPartitionBytes(fetchBytes))
		polls.Go(func() {
			if fetches := consumer.PollFetches(testkit.Within(t, timeout)); fetches.NumRecords() == 0 {
				t.Errorf("a consumer got no records, and the error %v", fetches.Err())
			}
		})
	}
	polls.Wait()

	// The scrubber may also verify the segment meanwhile.
	read := b.ReadBytes(t) - before
	t.Logf("the broker has read %d MB for the consumers, and %d MB before", read/1e6, before/1e6)
	if limit := int64(4 * segmentBytes); read > limit {
		t.Errorf("the broker has read %d bytes for %d consumers, want at most %d", read, consumers, limit)
	}
}
