package console

import (
	"context"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// freshTime is for how long lists are made from the same survey.
	freshTime = 1500 * time.Millisecond
	// Lag is sampled each sampleTime, until watchTime after the page was last heard of. maxSamples are kept of a group.
	sampleTime = 5 * time.Second
	watchTime  = 5 * time.Minute
	maxSamples = 120
	// stillAfter is how long a group has to stay at a record until it is said to stand still. Clients commit each 5
	// seconds by default.
	stillAfter = 12 * time.Second
	// A lag of up to maxMarkers may be only the markers of transactions. A survey looks into maxPeeks such partitions.
	maxMarkers = 8
	maxPeeks   = 50
)

// survey is all groups at one moment, with what earlier surveys found. It doesn't change.
type survey struct {
	began    time.Time
	groups   []*group
	readers  map[string][]*group // by topic
	problems []string
	samples  map[string][]sample // by group, the oldest first
	waits    map[place]wait
}

// sample is a time in ms, and a group's lag then.
type sample [2]int64

// place is a partition of a group.
type place struct {
	group string
	partitionID
}

// wait is a group's stay before records that it hasn't read.
type wait struct {
	next, end int64
	// firstEnd is the end of the partition when the wait began.
	firstEnd int64
	since    time.Time
	// peeked says that the offsets from next to end were looked at, and nothing that none of them is for consumers.
	peeked, nothing bool
}

// surveyor looks at all groups: for lists, and again and again for the history of their lag.
type surveyor struct {
	kafka *kafka
	woken chan struct{}

	mu       sync.Mutex
	last     *survey
	next     chan struct{} // closed when last is replaced
	outdated time.Time     // surveys that began before don't have the console's last change
	watched  time.Time
}

func newSurveyor(k *kafka) *surveyor {
	return &surveyor{kafka: k, woken: make(chan struct{}, 1), last: &survey{}, next: make(chan struct{})}
}

// run makes surveys until ctx ends.
func (s *surveyor) run(ctx context.Context) {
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
		made := s.latest().followedBy(began, groups, func(id partitionID, unread span) bool {
			r, err := s.kafka.first(ctx, id, unread, func(r *record) bool { return r.transaction != aborted })
			return r == nil && err == nil
		})
		made.problems = problems
		s.mu.Lock()
		close(s.next)
		s.last, s.next, again = made, make(chan struct{}), nil
		if time.Since(s.watched) < watchTime {
			again = time.After(sampleTime)
		}
		s.mu.Unlock()
	}
}

func (s *surveyor) latest() *survey {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// keepWatching says that somebody has the page open.
func (s *surveyor) keepWatching() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.watched) >= watchTime {
		wake.Signal(s.woken)
	}
	s.watched = time.Now()
}

// outdate says that the console has changed something.
func (s *surveyor) outdate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outdated = time.Now()
}

// recent returns a fresh survey, or the last one if ctx ends first.
func (s *surveyor) recent(ctx context.Context) *survey {
	s.mu.Lock()
	oldest := time.Now().Add(-freshTime)
	if s.outdated.After(oldest) {
		oldest = s.outdated
	}
	s.mu.Unlock()
	for {
		s.mu.Lock()
		last, next := s.last, s.next
		s.mu.Unlock()
		if !last.began.Before(oldest) {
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

// followedBy returns the survey after s. nothingIn reports whether offsets have no record that consumers get.
func (s *survey) followedBy(now time.Time, groups []*group, nothingIn func(partitionID, span) bool) *survey {
	if now.Sub(s.began) > watchTime { // nobody knows what happened meanwhile
		s = &survey{}
	}
	made := &survey{began: now, groups: groups, readers: map[string][]*group{},
		samples: make(map[string][]sample, len(groups)), waits: map[place]wait{}}
	peeks := 0
	for _, g := range groups {
		for i, p := range g.Progress {
			if i == 0 || g.Progress[i-1].Topic != p.Topic {
				made.readers[p.Topic] = append(made.readers[p.Topic], g)
			}
			if p.Lag <= 0 {
				continue
			}
			at := place{g.Name, p.partitionID}
			w, known := s.waits[at]
			if !known || w.next != p.Next || w.nothing && w.end != p.End {
				w = wait{next: p.Next, firstEnd: p.End, since: now}
			}
			// A consumer that has never committed may have begun at the end. Only new records tell.
			if len(g.Members) == 0 || p.Committed == unknown && p.End == w.firstEnd {
				w.since = now
			}
			if w.end = p.End; !w.peeked && p.Lag <= maxMarkers && peeks < maxPeeks {
				w.peeked, w.nothing = true, nothingIn(p.partitionID, span{p.Next, p.End})
				peeks++
			}
			made.waits[at] = w
		}
		made.judge(g, now)
		// Only the surveyor appends, and only to the newest survey's samples, so they can share their memory.
		samples := s.samples[g.Name]
		lag := g.row(func(string) bool { return true }).Lag
		if n := len(samples); lag != unknown && (n == 0 || now.UnixMilli()-samples[n-1][0] >= sampleTime.Milliseconds()) {
			samples = append(samples[max(0, n-maxSamples+1):], sample{now.UnixMilli(), lag})
		}
		made.samples[g.Name] = samples
	}
	return made
}

// judge marks where a group stands still, and takes away lag that is no records.
func (s *survey) judge(g *group, now time.Time) {
	for i := range g.Progress {
		p := &g.Progress[i]
		w, known := s.waits[place{g.Name, p.partitionID}]
		switch {
		case !known || w.next != p.Next || p.Lag <= 0:
		case w.nothing:
			if w.end == p.End {
				p.Lag = 0
			}
		case len(g.Members) > 0 && now.Sub(w.since) >= stillAfter:
			p.StillMillis = now.Sub(w.since).Milliseconds()
		}
	}
}
