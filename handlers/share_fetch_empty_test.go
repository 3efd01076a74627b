package handlers

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestShareFetch_SHARE_09_delivers_compacted_batches_only_with_records(t *testing.T) {
	for _, c := range []struct{ name, layout, want string }{
		{"more emptied segments than record locks", strings.Repeat("e ", 20) + "r/r", "0:[20] 20-20*1"},
		{"a marker", "e am e/r", "0:[4] 4-4*1"},
		{"around a record", "eamre/r", "0:[0 1 2 3 4] 0-4*1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			sharing(t, func(t *testing.T, b *shareBroker) {
				b.settings.MaxInFlight = 10
				b.compactInto(t, c.layout)
				req := b.asks("m", 0, 0)
				req.MaxWaitMillis = 0
				b.fetches(2, req, c.want)
			})
		})
	}
}

func TestShareFetch_stores_the_start_offset_behind_a_skipped_marker(t *testing.T) {
	sharing(t, func(t *testing.T, b *shareBroker) {
		testkit.Check(t, b.compactInto(t, "r am/r").TruncateTo(3))
		b.fetches(2, b.asks("m", 0, 0), "0:[0] 0-0*1")
		b.acked(2, b.acknowledges("m", 1, 0, 0, share.Accept), nil)

		failWrites := func(code int16) {
			b.states.mu.Lock()
			defer b.states.mu.Unlock()
			b.states.refuse = code
		}
		failWrites(kerr.CoordinatorNotAvailable.Code)
		b.fetches(2, b.asks("m", 2), "")
		failWrites(0)
		time.Sleep(10 * time.Second)
		b.fetches(2, b.asks("m", 3), "")
		synctest.Wait()

		expect.Equal(t, "stored start offset", b.states.states[share.Key{Topic: b.topic}].start, 3)
		expect.Equal(t, "writes for the acknowledgement, the marker and one retry", b.states.writes, 3)
	})
}
