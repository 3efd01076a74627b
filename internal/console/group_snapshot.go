package console

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/lag"
)

const (
	// snapshotMaxAge is how long the console's lists reuse a groupSnapshot before they request a new one.
	snapshotMaxAge = 1500 * time.Millisecond
	// Lag is sampled until watchTimeout has passed since the page's last request. A group's chart keeps maxSamples.
	watchTimeout = 5 * time.Minute
	maxSamples   = 120
	// maxOpenedGroups is how many of the groups whose pages were shown last are sampled before all others.
	maxOpenedGroups = 10
)

// groupSnapshot is the state of all groups at one moment, with the history from earlier snapshots. It is immutable.
type groupSnapshot struct {
	startedAt time.Time
	groups    []*group
	readers   map[string][]*group // by topic
	problems  []string
	samples   map[string][]sample // by group, oldest first
	// partitions has the samples of single partitions.
	partitions lag.Samples
}

// sample is a time in milliseconds and a group's lag at that time.
type sample [2]int64

// groupSampler takes snapshots of all groups: on demand for lists, and periodically for the lag history.
type groupSampler struct {
	kafka *kafka
	woken chan struct{}

	mu       sync.Mutex
	last     *groupSnapshot
	next     chan struct{} // closed when last is replaced
	outdated time.Time     // snapshots started before this time don't reflect the console's last change
	watched  time.Time
	opened   []string // groups, the latest last
}

func newGroupSampler(k *kafka) *groupSampler {
	return &groupSampler{kafka: k, woken: make(chan struct{}, 1), last: &groupSnapshot{}, next: make(chan struct{})}
}

// run takes snapshots until ctx is done.
func (s *groupSampler) run(ctx context.Context) {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.woken:
		case <-again:
		}
		snapshot := s.take(ctx)
		s.mu.Lock()
		close(s.next)
		s.last, s.next, again = snapshot, make(chan struct{}), nil
		if time.Since(s.watched) < watchTimeout {
			again = time.After(lag.SampleInterval)
		}
		s.mu.Unlock()
	}
}

func (s *groupSampler) take(ctx context.Context) *groupSnapshot {
	began := time.Now()
	groups, problems := s.kafka.allGroups(ctx)

	s.mu.Lock()
	previous := s.last
	observed := make([]lag.Group, len(groups))
	for i, g := range groups {
		observed[i] = g.asLagGroup()
		observed[i].Watched = slices.Contains(s.opened, g.Name)
	}
	s.mu.Unlock()

	sampled := previous.partitions.Take(ctx, s.kafka.lagSource(), observed, began, statsTimeout)
	if sampled.Omitted > 0 {
		problems = append(problems, fmt.Sprintf("Stalls may be missing: the console samples at most %d partitions, and "+
			"%d more have lag. Open a group to sample it first.", lag.MaxSampled, sampled.Omitted))
	}
	snapshot := previous.next(began, groups, sampled)
	snapshot.problems = problems
	return snapshot
}

// noteOpened records that a group's page is shown.
func (s *groupSampler) noteOpened(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	others := slices.DeleteFunc(s.opened, func(other string) bool { return other == name })
	s.opened = append(others[max(0, len(others)-maxOpenedGroups+1):], name)
}

func (s *groupSampler) latest() *groupSnapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// keepWatching records that the page is open, and restarts periodic sampling if it had stopped.
func (s *groupSampler) keepWatching() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.watched) >= watchTimeout {
		wake.Signal(s.woken)
	}
	s.watched = time.Now()
}

// invalidate marks the current snapshot as outdated. It is called after each change that the console makes.
func (s *groupSampler) invalidate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outdated = time.Now()
}

// recent returns a fresh snapshot, or the last one if ctx is done first.
func (s *groupSampler) recent(ctx context.Context) *groupSnapshot {
	s.mu.Lock()
	oldest := time.Now().Add(-snapshotMaxAge)
	if s.outdated.After(oldest) {
		oldest = s.outdated
	}
	s.mu.Unlock()
	for {
		s.mu.Lock()
		last, next := s.last, s.next
		s.mu.Unlock()
		if !last.startedAt.Before(oldest) {
			return last
		}
		wake.Signal(s.woken)
		select {
		case <-next:
		case <-ctx.Done():
			return last
		case <-s.kafka.Context().Done():
			return last
		}
	}
}

// next computes the snapshot that follows s. sampled must include these groups.
func (s *groupSnapshot) next(now time.Time, groups []*group, sampled *lag.Samples) *groupSnapshot {
	// Too much time has passed since the previous snapshot to know what happened in between, so its history isn't used.
	if now.Sub(s.startedAt) > lag.MaxGap {
		s = &groupSnapshot{}
	}

	snapshot := &groupSnapshot{startedAt: now, groups: groups, readers: map[string][]*group{},
		samples: make(map[string][]sample, len(groups)), partitions: *sampled}
	for _, g := range groups {
		for i, p := range g.Progress {
			if i == 0 || g.Progress[i-1].Topic != p.Topic {
				snapshot.readers[p.Topic] = append(snapshot.readers[p.Topic], g)
			}
		}
		if sampled.Has(g.Name) {
			g.noteRows(sampled.Rows(g.asLagGroup(), now))
		}

		// Snapshots can share the array behind this slice, because only the sampler appends to it, and only for the latest
		// snapshot.
		samples := s.samples[g.Name]
		n, total := len(samples), g.row(func(string) bool { return true }).Lag
		if total != unknown && (n == 0 || now.UnixMilli()-samples[n-1][0] >= lag.SampleInterval.Milliseconds()) {
			samples = append(samples[max(0, n-maxSamples+1):], sample{now.UnixMilli(), total})
		}
		snapshot.samples[g.Name] = samples
	}
	return snapshot
}
