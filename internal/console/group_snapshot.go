package console

import (
	"context"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/unread"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// snapshotMaxAge is how long the console's lists reuse a groupSnapshot before they request a new one.
	snapshotMaxAge = 1500 * time.Millisecond
	// Lag is sampled every sampleInterval, until watchTimeout has passed since the page's last request. At most maxSamples
	// samples are kept per group.
	sampleInterval = 5 * time.Second
	watchTimeout   = 5 * time.Minute
	maxSamples     = 120
	// A lag of up to maxMarkers offsets may consist only of transaction markers, in which case the group has nothing to
	// read. To find out, the sampler fetches those offsets, in at most maxPeeks partitions per snapshot. Where a group
	// with members hasn't moved for searchAfter, unread.MaxBytes is the limit instead.
	maxMarkers = 8
	maxPeeks   = 50
)

// groupSnapshot is the state of all groups at one moment, with the history from earlier snapshots. It is immutable.
type groupSnapshot struct {
	startedAt time.Time
	groups    []*group
	readers   map[string][]*group // by topic
	problems  []string
	samples   map[string][]sample // by group, oldest first
	stalls    map[groupPartition]stall
	backlogs  map[groupPartition]backlog
	commits   map[groupPartition]lastCommit
}

// lastCommit is a committed offset, and when it was last seen to rise.
type lastCommit struct {
	offset     int64
	advancedAt time.Time
}

// sample is a time in milliseconds and a group's lag at that time.
type sample [2]int64

// groupPartition identifies a partition that a group consumes.
type groupPartition struct {
	group string
	partitionID
}

// groupSampler takes snapshots of all groups: on demand for lists, and periodically for the lag history.
type groupSampler struct {
	kafka *kafka
	woken chan struct{}

	mu       sync.Mutex
	last     *groupSnapshot
	next     chan struct{} // closed when last is replaced
	outdated time.Time     // snapshots started before this time don't reflect the console's last change
	watched  time.Time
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
		began := time.Now()
		groups, problems := s.kafka.allGroups(ctx)
		previous := s.latest()
		s.kafka.addOpenTransactions(ctx, groups, previous)
		snapshot := previous.next(began, groups, s.kafka.prober(ctx))
		snapshot.problems = problems
		s.mu.Lock()
		close(s.next)
		s.last, s.next, again = snapshot, make(chan struct{}), nil
		if time.Since(s.watched) < watchTimeout {
			again = time.After(sampleInterval)
		}
		s.mu.Unlock()
	}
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

// next computes the snapshot that follows s.
func (s *groupSnapshot) next(now time.Time, groups []*group, probe prober) *groupSnapshot {
	// Too much time has passed since the previous snapshot to know what happened in between, so its history isn't used.
	if now.Sub(s.startedAt) > watchTimeout {
		s = &groupSnapshot{}
	}

	snapshot := &groupSnapshot{startedAt: now, groups: groups, readers: map[string][]*group{},
		samples: make(map[string][]sample, len(groups)), stalls: map[groupPartition]stall{},
		backlogs: map[groupPartition]backlog{}, commits: make(map[groupPartition]lastCommit, len(s.commits))}
	peeks := 0
	for _, g := range groups {
		for i, p := range g.Progress {
			if i == 0 || g.Progress[i-1].Topic != p.Topic {
				snapshot.readers[p.Topic] = append(snapshot.readers[p.Topic], g)
			}
			snapshot.commits[groupPartition{g.Name, p.partitionID}] = s.lastCommit(g, p, now)
			if p.Lag <= 0 {
				continue
			}

			w, unmoved := s.stallAt(g, p)
			unmoved = unmoved && p.End >= w.end // or else the log was truncated
			if unmoved {
				w = w.follow(p, now)
			} else {
				w = stall{next: p.Next, end: p.End, firstEnd: p.End, since: now, reachedAt: now,
					search: unread.From(p.Next)}
			}
			// A consumer that has never committed may have started at the log end offset, so its lag may not be real. It counts
			// as stalled only if new records arrive and it still doesn't commit.
			lagUncertain := p.Committed == unknown && p.End == w.firstEnd
			if len(g.Members) == 0 || lagUncertain {
				w.since = now
			}

			mayFetch := len(g.Members) > 0 && now.Sub(w.reachedAt) >= searchAfter
			needsPeek := !mayFetch && p.Lag <= maxMarkers && !w.searched
			if needsPeek && peeks < maxPeeks {
				mayFetch = true
				peeks++
			}
			var fetch func(unread.Fetch) (unread.Fetched, error)
			if mayFetch {
				fetch = func(f unread.Fetch) (unread.Fetched, error) { return probe(p.partitionID, f) }
			}
			w.diagnose(p.oldestOpen, now, fetch)
			snapshot.stalls[groupPartition{g.Name, p.partitionID}] = w
		}
		snapshot.followBacklogs(g, s.backlogs)
		snapshot.markStalled(g, now)

		// Snapshots can share the array behind this slice, because only the sampler appends to it, and only for the latest
		// snapshot.
		samples := s.samples[g.Name]
		lag := g.row(func(string) bool { return true }).Lag
		if n := len(samples); lag != unknown && (n == 0 || now.UnixMilli()-samples[n-1][0] >= sampleInterval.Milliseconds()) {
			samples = append(samples[max(0, n-maxSamples+1):], sample{now.UnixMilli(), lag})
		}
		snapshot.samples[g.Name] = samples
	}
	return snapshot
}

// followBacklogs observes the backlogs of a group's members, and notes the result in the stalls of their partitions.
func (s *groupSnapshot) followBacklogs(g *group, previous map[groupPartition]backlog) {
	changes := map[string]lagChange{} // by member ID
	for _, p := range g.Progress {
		if p.ownerID == "" || p.Lag == unknown {
			continue
		}
		at := groupPartition{g.Name, p.partitionID}
		p.Lag = s.visibleLag(g, p)
		b, change := newBacklog(p, s.startedAt), lagNotReduced
		if earlier, known := previous[at]; known {
			b, change = earlier.observe(p, s.startedAt)
		}
		changes[p.ownerID] = max(changes[p.ownerID], change)
		if p.Lag > 0 {
			s.backlogs[at] = b
		}
	}

	for _, p := range g.Progress {
		at := groupPartition{g.Name, p.partitionID}
		if w, known := s.stalls[at]; known {
			w.noteOwner(changes[p.ownerID], s.startedAt)
			s.stalls[at] = w
		}
	}
}

// lastCommit compares a partition's committed offset at a later time with the one in s.
func (s *groupSnapshot) lastCommit(g *group, p progress, now time.Time) lastCommit {
	c, known := s.commits[groupPartition{g.Name, p.partitionID}]
	if known && p.Committed > c.offset {
		c.advancedAt = now
	}
	c.offset = p.Committed
	return c
}

// stallAt returns the stall of a partition, if the group is still at its offset.
func (s *groupSnapshot) stallAt(g *group, p progress) (w stall, ok bool) {
	w, known := s.stalls[groupPartition{g.Name, p.partitionID}]
	return w, known && w.next == p.Next && p.Lag > 0
}

// visibleLag returns a partition's lag, or 0 if that consists only of transaction markers or aborted records.
func (s *groupSnapshot) visibleLag(g *group, p progress) int64 {
	if w, ok := s.stallAt(g, p); ok && w.cause == unread.NoRecords && w.end == p.End {
		return 0
	}
	return p.Lag
}

// markStalled marks the stalled, waiting and advancing partitions of a group, and leaves only the visible lag.
func (s *groupSnapshot) markStalled(g *group, now time.Time) {
	for i := range g.Progress {
		p := &g.Progress[i]
		if w, ok := s.stallAt(g, *p); ok && w.cause != unread.NoRecords && len(g.Members) > 0 {
			w.mark(p, now)
		}
		p.Lag = s.visibleLag(g, *p)
		p.advancing = now.Sub(s.lastCommit(g, *p, now).advancedAt) < stalledAfter
	}
}
