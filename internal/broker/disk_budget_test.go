package broker_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func ordersStartOffset(t *testing.T, cl *kgo.Client) int64 {
	t.Helper()
	offsets, err := kadm.NewClient(cl).ListStartOffsets(t.Context(), "orders")
	testkit.Check(t, err)
	testkit.Check(t, offsets.Error())
	return offsets["orders"][0].Offset
}

// The broker starts with 18 MB of records, which is above the soft threshold of the larger budget.
func TestDiskBudget_deletes_unexpired_records_only_if_the_soft_limit_asks_for_it(t *testing.T) {
	for name, c := range map[string]struct {
		budget, soft string
		deletes      bool
	}{
		"near the budget":                  {budget: "19MiB"},
		"above the budget":                 {budget: "16MiB"},
		"above the budget, with 100":       {budget: "16MiB", soft: "100"},
		"near the budget, with 85 percent": {budget: "19MiB", soft: "85", deletes: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				flags := map[string][]string{"data-dir": {t.TempDir()}}
				spec := localcluster.Spec{Brokers: 1, InProcess: true, Flags: flags,
					Settings: map[string]string{"log.retention.ms": "-1"}}
				unlimited, cl := startCluster(t, spec, "segment.bytes=1048576")
				produceBytes(t, cl, 20, 900_000)
				cl.Close()
				testkit.Check(t, unlimited.Close())

				flags["disk-budget"] = []string{c.budget}
				if c.soft != "" {
					flags["disk-budget-soft"] = []string{c.soft}
				}
				limited, err := localcluster.Start(t.Context(), spec)
				testkit.Check(t, err)
				defer limited.Close()
				time.Sleep(time.Minute)
				cl = testkit.Client(t, kgo.SeedBrokers(limited.Addrs()...), kgo.Dialer(limited.Dial))
				expect.Equal(t, "records were deleted", ordersStartOffset(t, cl) > 0, c.deletes)
			})
		})
	}
}

func TestDiskBudget_applies_retention_early_without_a_soft_limit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		flags := map[string][]string{"data-dir": {t.TempDir()}, "disk-budget": {"16MiB"}}
		rarely := map[string]string{"log.retention.check.interval.ms": "86400000"}
		_, cl := startCluster(t, localcluster.Spec{Brokers: 1, Flags: flags, Settings: rarely}, "segment.bytes=1048576",
			"retention.bytes=2000000")
		time.Sleep(time.Minute) // for the first regular check
		produceBytes(t, cl, 12, 900_000)
		time.Sleep(time.Minute)
		expect.Equal(t, "log start offset below the soft threshold", ordersStartOffset(t, cl), 0)
		produceBytes(t, cl, 4, 900_000) // 86 percent
		time.Sleep(time.Minute)
		expect.Equal(t, "records were deleted above it", ordersStartOffset(t, cl) > 0, true)
	})
}

// The unexpired records take a quarter of the budget, but segment.bytes is far above it.
func TestDiskBudget_expired_records_in_an_active_segment_do_not_fill_it(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		flags := map[string][]string{"data-dir": {t.TempDir()}, "disk-budget": {"16MiB"}}
		settings := map[string]string{"log.retention.hours": "1"}
		_, cl := startCluster(t, localcluster.Spec{Brokers: 1, Flags: flags, Settings: settings})
		const records, perHour = 24, 4
		for range records {
			produceBytes(t, cl, 1, 900_000)
			time.Sleep(time.Hour/perHour - time.Second)
		}
		const firstUnexpired = 1 + records - perHour // startCluster has produced one
		if start := ordersStartOffset(t, cl); start == 0 || start > firstUnexpired {
			t.Errorf("log start offset: got %d, want 1 to %d", start, firstUnexpired)
		}
	})
}
