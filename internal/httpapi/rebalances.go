package httpapi

import (
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/histogram"
	"github.com/kbroker/kbroker/internal/httpapi/prom"
)

// rebalanceBounds are the upper bounds of the histogram's buckets. The last ones are above the default session timeout
// and rebalance timeout.
var rebalanceBounds = []time.Duration{
	100 * time.Millisecond, 500 * time.Millisecond, time.Second, 2500 * time.Millisecond, 5 * time.Second,
	10 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute, 10 * time.Minute,
}

// rebalanceStats measures the rebalances of groups. It has an entry for each of the few group types and results.
type rebalanceStats struct {
	mu     sync.Mutex
	byKind map[rebalanceKind]*histogram.Durations
}

type rebalanceKind struct{ groupType, result string }

// ObserveRebalance counts a rebalance that has ended. It is safe for concurrent use.
func (s *Server) ObserveRebalance(groupType, result string, took time.Duration) {
	stats, kind := &s.rebalances, rebalanceKind{groupType, result}
	stats.mu.Lock()
	defer stats.mu.Unlock()
	if stats.byKind[kind] == nil {
		stats.byKind[kind] = histogram.New(rebalanceBounds)
	}
	stats.byKind[kind].Observe(took)
}

func (s *rebalanceStats) collect(page *prom.Page) {
	duration := prom.New("kbroker_group_rebalance_duration_seconds",
		"Duration of the rebalances of the groups that this broker coordinates, by group type and result: stable, empty "+
			"or interrupted. Its count is the number of rebalances.", "type", "result")
	s.mu.Lock()
	defer s.mu.Unlock()
	for kind, h := range s.byKind {
		addHistogram(page, duration, h, kind.groupType, kind.result)
	}
}
