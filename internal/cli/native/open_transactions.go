package native

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/cli/lookup"
)

// announceTransactions prints a notice about the long transactions that block read_committed consumers at these
// positions, and returns them.
func (s *Session) announceTransactions(ctx context.Context, positions []lookup.Position) []lookup.BlockingTransaction {
	blocking := lookup.BlockingTransactions(ctx, s.client, positions)
	if len(blocking) == 0 {
		return nil
	}

	for _, b := range blocking[:min(len(blocking), maxListedPartitions)] {
		name := ""
		if b.ID != "" {
			name = fmt.Sprintf(" It began %s ago, and its transactional ID is %q.", b.Age.Round(time.Second), b.ID)
		}
		s.notice("An open transaction blocks read_committed consumers at offset %d of %s-%d.%s", b.Offset, b.Topic,
			b.Partition, name)
	}
	if more := len(blocking) - maxListedPartitions; more > 0 {
		s.notice("The same holds for %s.", text.Counted(more, "more partition"))
	}
	s.notice("They continue when its producer commits or aborts it, or when it times out. Skipping records doesn't help.")
	return blocking
}

// positions returns where the group is in the partitions in which it lags.
func (g group) positions() (lagging []lookup.Position) {
	for _, r := range g.Rows {
		if r.Lag > 0 {
			lagging = append(lagging, lookup.Position{Topic: r.Topic, Partition: r.Partition, Next: r.next, End: r.End})
		}
	}
	return lagging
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

	var positions []lookup.Position
	r.mu.Lock()
	for p, s := range r.spans {
		end, err := lookup.ListedOffset(ends, p.topic, p.partition)
		last, announced := r.withheldAt[p]
		isOwn := r.group == "" || r.assigned[p]
		isNew := !announced || last != s.at
		if err == nil && isOwn && isNew {
			positions = append(positions, lookup.Position{Topic: p.topic, Partition: p.partition, Next: s.at, End: end})
		}
	}
	r.mu.Unlock()
	slices.SortFunc(positions, func(a, b lookup.Position) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})

	for _, b := range r.announceTransactions(ctx, positions) {
		r.withheldAt[topicPartition{b.Topic, b.Partition}] = b.Next
	}
}
