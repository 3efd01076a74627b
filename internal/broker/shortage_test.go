package broker

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestShortOfResources_once_a_budget_rejects_records(t *testing.T) {
	for budget, settings := range map[string]map[string]string{
		"memory": {"topic": "a:1", "memory-budget": "16MiB"},
		"disk":   {"topic": "a:1", "data-dir": t.TempDir(), "disk-budget": "16MiB", "disk-budget-soft": "100"},
	} {
		t.Run(budget, func(t *testing.T) {
			b, _ := started(t, settings)
			expect.Equal(t, "an empty broker is short of resources", b.shortOfResources(), false)

			cl := testkit.ClientOf(t, b.Addrs()[0], kgo.RecordRetries(0), kgo.DisableIdempotentWrite(),
				kgo.ProducerBatchCompression(kgo.NoCompression()))
			var err error
			for n := 0; err == nil && n < 64; n++ {
				err = cl.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Value: make([]byte, 900<<10)}).FirstErr()
			}
			expect.ErrorIs(t, "producing beyond the budget", err, kerr.KafkaStorageError)
			expect.Equal(t, "a full broker is short of resources", b.shortOfResources(), true)
		})
	}
}

func TestShortOfResources_after_a_connection_has_found_few_descriptors(t *testing.T) {
	b, _ := started(t, nil)
	b.releaseDescriptors()
	expect.Equal(t, "the broker is short of resources", b.shortOfResources(), true)
}
