package deadletter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// memoryCluster keeps what is appended, as text.
type memoryCluster struct {
	topic    Topic
	refuses  error // of Topic
	failures []error
	mu       sync.Mutex
	got      []string
}

func (c *memoryCluster) Topic(context.Context, string) (Topic, error) { return c.topic, c.refuses }
func (c *memoryCluster) TopicName([16]byte) string                    { return "orders" }

func (c *memoryCluster) Append(_ context.Context, topic string, partition int32, b []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.failures) > 0 {
		err := c.failures[0]
		c.failures = c.failures[1:]
		return err
	}
	if len(b) > c.topic.MaxBatchBytes {
		return storage.ErrMessageTooLarge
	}
	var records []string
	err := batch.EachRecord(b, 1<<20, func(_ int, r batch.Record) error {
		s := fmt.Sprintf("%s=%.9s", r.Key, r.Value)
		for _, h := range r.Headers {
			s += fmt.Sprintf(" %s:%.12s", strings.TrimPrefix(h.Key, "__dlq.errors."), h.Value)
		}
		records = append(records, s)
		return nil
	})
	c.got = append(c.got, fmt.Sprintf("%s/%d %s", topic, partition, strings.Join(records, ", ")))
	return err
}

// oneBatch is a log with a single batch.
type oneBatch struct {
	share.Log
	raw []byte
}

func (l oneBatch) Read(replica.ReadRequest) (replica.ReadResult, error) {
	return replica.ReadResult{Records: storage.Records{Chunks: []vfs.Chunk{{Bytes: l.raw}}, Bytes: int64(len(l.raw)),
		Release: func() {}}}, nil
}

func TestWriter_SHARE_25(t *testing.T) {
	raw := batch.NewBuilder().SetBaseOffset(4).SetCodec(batch.Gzip, batch.DefaultLevel).
		Append(1, []byte("k4"), []byte("v4")).Append(1, nil, make([]byte, 900)).
		Append(1, []byte("k6"), []byte("v6")).Build()
	about := " topic:orders partition:7 offset:%d group:g delivery.count:2 message:Offset rejec"
	tests := map[string]struct {
		cluster *memoryCluster
		after   time.Duration
		want    []string
	}{
		"without the records": {cluster: &memoryCluster{},
			want: []string{"dlq.g/1 =" + about + ", =" + about + ", =" + about}},
		"with them, but those that are too large": {cluster: &memoryCluster{topic: Topic{CopyRecords: true}},
			want: []string{"dlq.g/1 k4=v4" + about + ", =" + about + ", k6=v6" + about}},
		"in several batches": {cluster: &memoryCluster{topic: Topic{MaxBatchBytes: 600}},
			want: []string{"dlq.g/1 =" + about + ", =" + about, "dlq.g/1 =" + about}},
		"once there is a leader": {cluster: &memoryCluster{failures: []error{ErrTryAgain, ErrTryAgain}},
			after: 3 * time.Second, want: []string{"dlq.g/1 =" + about + ", =" + about + ", =" + about}},
		"never, if there is no leader for long": {cluster: &memoryCluster{failures: slices.Repeat([]error{ErrTryAgain},
			appendAttempts)}, after: 15 * time.Second},
		"never, if the partition refuses them": {cluster: &memoryCluster{failures: []error{errors.New("no")}}},
		"never, if there is no topic":          {cluster: &memoryCluster{refuses: errors.New("no")}},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.cluster.topic.Name, c.cluster.topic.Partitions = "dlq.g", 3
				if c.cluster.topic.MaxBatchBytes == 0 {
					c.cluster.topic.MaxBatchBytes = 1000
				}
				w := New(t.Context(), c.cluster, slog.New(slog.DiscardHandler), time.Now)
				begin, done := time.Now(), make(chan bool)
				w.Write(share.DeadLetters{DeadLetterRange: share.DeadLetterRange{First: 4, Last: 6, Deliveries: 2, Rejected: true},
					Group: "g", Key: share.Key{Partition: 7}, Log: oneBatch{raw: raw}}, func() { close(done) })
				<-done
				var want []string
				offset := 4
				for _, s := range c.want {
					for strings.Contains(s, "%d") {
						s = strings.Replace(s, "%d", fmt.Sprint(offset), 1)
						offset++
					}
					want = append(want, s)
				}
				if took := time.Since(begin); !slices.Equal(c.cluster.got, want) || took != c.after {
					t.Errorf("after %v\n%s\nwant\n%s", took, strings.Join(c.cluster.got, "\n"), strings.Join(want, "\n"))
				}
			})
		})
	}
}
