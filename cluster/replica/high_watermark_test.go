package replica

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

func TestTheHighWatermarkChecksItsTransitions(t *testing.T) {
	const start = 10 // of an empty log
	for name, c := range map[string]struct {
		change func(*highWatermark, *storage.Log)
		panics bool
		want   int64
	}{
		"advance to itself":      {func(h *highWatermark, l *storage.Log) { h.advance(l, start) }, false, start},
		"advance backwards":      {func(h *highWatermark, l *storage.Log) { h.advance(l, start-1) }, true, start},
		"advance beyond the end": {func(h *highWatermark, l *storage.Log) { h.advance(l, start+1) }, true, start},
		"lower":                  {func(h *highWatermark, l *storage.Log) { h.lowerTo(l, 3) }, false, 3},
		"lower to a later one":   {func(h *highWatermark, l *storage.Log) { h.lowerTo(l, start+1) }, false, start},
	} {
		t.Run(name, func(t *testing.T) {
			p, l := singleReplicaLeader(t)
			testkit.Check(t, p.SkipTo(start))
			p.mu.Lock()
			defer func() {
				p.mu.Unlock()
				expect.Equal(t, "panics", recover() != nil, c.panics)
				expect.Equal(t, "the partition's", p.HighWatermark(), c.want)
				expect.Equal(t, "the log's", l.HighWatermark(), c.want)
			}()
			c.change(&p.highWatermark, l)
		})
	}
}
