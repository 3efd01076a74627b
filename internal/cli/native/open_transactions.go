package native

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/lag"
)

// announceTransactions prints a notice about the long transactions that block read_committed consumers at these
// positions, and returns them.
func (s *Session) announceTransactions(ctx context.Context, positions []lag.Position) []lag.Row {
	lagging := slices.DeleteFunc(positions, func(p lag.Position) bool { return p.Lag <= 0 })
	blocked := lookup.BlockingTransactions(ctx, s.client, lagging)
	for _, line := range lag.BlockedSentences(blocked) {
		s.notice("%s", line)
	}
	return blocked
}

// withheldInterval is how often consume --follow looks for transactions that block it.
const withheldInterval = 5 * time.Second

// watchWithheld calls announceWithheld periodically with --follow, until stop is called. It has its own goroutine, so
// that its requests never delay a record.
func (r *consumeRun) watchWithheld(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	if r.follow && r.committed {
		watching.Go(func() {
			for wait := idleTime; wake.Sleep(ctx, wait); wait = withheldInterval {
				r.announceWithheld(ctx)
			}
		})
	}
	return func() {
		cancel()
		watching.Wait()
	}
}

// announceWithheld prints which transactions withhold records from this run, once for each position.
func (r *consumeRun) announceWithheld(ctx context.Context) {
	if !r.committed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	ends, _ := r.admin.ListEndOffsets(ctx, r.topics...) // a partition with an error gets no notice

	var positions []lag.Position
	r.mu.Lock()
	for p, s := range r.spans {
		end, err := lookup.ListedOffset(ends, p.topic, p.partition)
		last, announced := r.withheldAt[p]
		isOwn := r.group == "" || r.assigned[p]
		isNew := !announced || last != s.at
		if err == nil && isOwn && isNew {
			positions = append(positions, lag.Position{ID: lag.ID{Topic: p.topic, Partition: p.partition}, Committed: s.at,
				Next: s.at, End: end, Lag: end - s.at})
		}
	}
	r.mu.Unlock()
	slices.SortFunc(positions, func(a, b lag.Position) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})

	for _, b := range r.announceTransactions(ctx, positions) {
		r.withheldAt[topicPartition{b.Topic, b.Partition}] = b.Next
	}
}
