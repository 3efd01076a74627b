package histogram

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestDurations_have_cumulative_buckets_with_inclusive_bounds(t *testing.T) {
	h := New([]time.Duration{10, 20})
	for _, d := range []time.Duration{10, 11, 20, 21} {
		h.Observe(d)
	}
	buckets := map[time.Duration]uint64{}
	count, sum := h.Read(func(bound time.Duration, count uint64) { buckets[bound] = count })

	expect.Equal(t, "buckets", buckets, map[time.Duration]uint64{10: 1, 20: 3})
	expect.Equal(t, "count", count, 4)
	expect.Equal(t, "sum", sum, 62)
}
