package broker

import (
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestMemory_deleted_topics_free_their_memory_immediately(t *testing.T) {
	b, lines := started(t, map[string]string{"memory-budget": "16MiB", "topic": "a:1 b:1"})
	cl := testkit.ClientOf(t, b.Addrs()[0], kgo.RecordRetries(0), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	value := make([]byte, 900<<10)
	fill := func() (n int, err error) {
		for n = 0; err == nil && n < 64; n++ {
			err = cl.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Value: value}).FirstErr()
		}
		return n, err
	}
	if n, err := fill(); !errors.Is(err, kerr.KafkaStorageError) || n < 8 {
		t.Fatalf("%d records, then %v", n, err)
	}
	for _, path := range []string{"/ready", "/cluster"} {
		w := httptest.NewRecorder()
		b.http.Handler().ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		if !strings.Contains(w.Body.String(), "the memory budget") {
			t.Errorf("%s answers %s", path, w.Body)
		}
	}
	admin := kadm.NewClient(cl)
	if resp, err := admin.CreateTopic(t.Context(), 1, 1, nil, "new"); err != nil {
		t.Errorf("metadata suffer from records: %v, %v", resp, err)
	}
	if resp, err := admin.DeleteTopic(t.Context(), "a"); err != nil {
		t.Fatalf("deleting the topic: %v, %v", resp, err)
	}
	if used := b.current.Load().memory.Used(); used > 8<<20 {
		t.Errorf("%d bytes are still in use", used)
	}
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "b", Value: value}).FirstErr(); err != nil {
		t.Errorf("a produce after the deletion: %v", err)
	}
	if n := strings.Count(lines.String(), "memory budget is exceeded"); n > 1 {
		t.Errorf("said %d times", n)
	}
}

func TestMemory_retention_frees_memory_when_the_budget_is_exhausted(t *testing.T) {
	b, _ := started(t, map[string]string{
		"memory-budget": "16MiB", "topic": "a:1", "kafka:log.segment.bytes": "1048576",
		"kafka:log.retention.bytes": "2097152",
	})
	// The producer retries by itself. Regular retention runs only every five minutes.
	cl := testkit.ClientOf(t, b.Addrs()[0], kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(20*time.Millisecond))
	value := make([]byte, 500<<10)
	ctx := testkit.Within(t, time.Minute)
	for i := range 100 {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "a", Value: value}).FirstErr(); err != nil {
			t.Fatalf("record %d: %v", i, err)
		}
	}
}
