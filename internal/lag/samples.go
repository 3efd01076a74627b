package lag

import (
	"cmp"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/unread"
)

const (
	// SampleInterval is how often samples should be taken.
	SampleInterval = 5 * time.Second
	// MaxGap is the longest time between two samples after which the first is still used.
	MaxGap = 5 * time.Minute
	// MaxSampled is the number of partitions, of all groups, for which a sample is kept. Each takes about 450 bytes.
	MaxSampled = 30_000

	// Rates cover between one and two rateWindows, so that periodic commits even out. The first cover SampleInterval.
	rateWindow = 15 * time.Second
	// A lag of up to maxMarkers offsets may consist only of transaction markers, in which case the group has nothing to
	// read. To find out, those offsets are fetched, in at most maxPeeks partitions at a time. Where a group with members
	// hasn't moved for searchAfter, unread.MaxBytes is the limit instead.
	maxMarkers = 8
	maxPeeks   = 50
)

// Samples is what has been seen of some groups over time. It is immutable. The zero value has seen nothing.
type Samples struct {
	takenAt time.Time
	groups  map[string]*history
	// Omitted counts the lagging partitions beyond MaxSampled, of groups that are watched or have had members. They get
	// no verdict.
	Omitted int
}

// history is the samples of one group.
type history struct {
	// clock runs only while the group has members. Stalls and backlogs use it, so an empty group pauses their timers.
	clock time.Time
	// hasMembers is from the latest sample. isAttended is set once any sample has had members.
	hasMembers, isAttended bool
	partitions             map[ID]*sample
}

// sample is the history of a group in one partition.
type sample struct {
	committed int64
	// advancedAt is when the committed offset was last seen to rise.
	advancedAt time.Time
	// Rates start at older. newer replaces it once it is rateWindow old.
	older, newer reading
	// stall is nil without lag. backlog is nil without visible lag, or without an owner.
	stall   *stall
	backlog *backlog
}

// reading is a partition's offsets at one moment.
type reading struct {
	at             time.Time
	committed, end int64
}

// prober sends a fetch of an unread.Search.
type prober func(ID, unread.Fetch) (unread.Fetched, error)

// historyOf returns a group's history, or an empty one. Its clock is set for a later time.
func (s *Samples) historyOf(group string, now time.Time) history {
	known := s.groups[group]
	if known == nil || now.Sub(s.takenAt) > MaxGap {
		return history{clock: now}
	}
	h := *known
	// An interval counts by its start, so that a consumer that has just joined is given the full time.
	if h.hasMembers {
		h.clock = h.clock.Add(now.Sub(s.takenAt))
	}
	return h
}

// stallAt returns the stall of a partition, or nil if the group is no longer at its offset.
func (h history) stallAt(p Position) *stall {
	if known := h.partitions[p.ID]; known != nil && known.stall != nil && known.stall.next == p.Next && p.Lag > 0 {
		return known.stall
	}
	return nil
}

// visibleLag returns a partition's lag, or 0 if that consists only of transaction markers or aborted records.
func (h history) visibleLag(p Position) int64 {
	if w := h.stallAt(p); w != nil && w.cause == unread.NoRecords && w.end == p.End {
		return 0
	}
	return p.Lag
}

// advancedAt returns when a partition's committed offset was last seen to rise, given its position at a later time.
func (h history) advancedAt(p Position, now time.Time) time.Time {
	known := h.partitions[p.ID]
	if known == nil {
		return time.Time{}
	}
	if p.Committed > known.committed {
		return now
	}
	return known.advancedAt
}

// unmoved returns the partitions whose last stable offsets the next sample needs.
func (s *Samples) unmoved(all []Group, now time.Time) (ids []ID) {
	listed := map[ID]bool{}
	for _, g := range all {
		h := s.historyOf(g.ID, now)
		if !g.HasMembers && !h.isAttended {
			continue
		}
		for _, p := range g.Positions {
			if h.stallAt(p) != nil && h.visibleLag(p) > 0 && !listed[p.ID] {
				listed[p.ID] = true
				ids = append(ids, p.ID)
			}
		}
	}
	return ids
}

// round is one round of samples in the making.
type round struct {
	now    time.Time
	stable map[ID]int64
	probe  prober
	// allFit is set if every partition can have a sample. Otherwise those without lag get none, unless they are watched.
	allFit                  bool
	sampled, peeks, omitted int
}

// next returns the samples that follow s. stable has the last stable offsets of the unmoved partitions.
func (s *Samples) next(now time.Time, all []Group, stable map[ID]int64, probe prober) *Samples {
	const watched, attended, abandoned = 0, 1, 2
	rank := func(g Group) int {
		if g.Watched {
			return watched
		}
		if g.HasMembers || s.historyOf(g.ID, now).isAttended {
			return attended
		}
		return abandoned
	}
	positions := 0
	for _, g := range all {
		positions += len(g.Positions)
	}

	r := round{now: now, stable: stable, probe: probe, allFit: positions <= MaxSampled}
	next := &Samples{takenAt: now, groups: map[string]*history{}}
	for _, g := range slices.SortedStableFunc(slices.Values(all), func(a, b Group) int { return rank(a) - rank(b) }) {
		if h := r.sampleGroup(g, s.historyOf(g.ID, now)); len(h.partitions) > 0 {
			next.groups[g.ID] = &h
		}
		if rank(g) != abandoned {
			next.Omitted = r.omitted
		}
	}
	return next
}

func (r *round) sampleGroup(g Group, before history) history {
	h := history{clock: before.clock, hasMembers: g.HasMembers, isAttended: before.isAttended || g.HasMembers,
		partitions: map[ID]*sample{}}
	for _, p := range g.Positions {
		advancedAt := before.advancedAt(p, r.now)
		isIdle := p.Lag <= 0 && r.now.Sub(advancedAt) >= stalledAfter
		if isIdle && !r.allFit && !g.Watched {
			continue
		}
		if r.sampled == MaxSampled {
			if p.Lag > 0 {
				r.omitted++
			}
			continue
		}

		r.sampled++
		next := &sample{committed: p.Committed, advancedAt: advancedAt}
		next.older, next.newer = before.partitions[p.ID].readings(p, r.now)
		if p.Lag > 0 {
			next.stall = r.followStall(p, before)
		}
		h.partitions[p.ID] = next
	}
	h.followBacklogs(g, before)
	return h
}

// followStall returns the stall of a partition that has lag.
func (r *round) followStall(p Position, before history) *stall {
	w := newStall(p, before.clock)
	if earlier := before.stallAt(p); earlier != nil && p.End >= earlier.end { // or else the log was truncated
		w = earlier.follow(p, before.clock)
	}
	// A consumer that has never committed may have started at the log end offset, so its lag may not be real. It counts
	// as stalled only if new records arrive and it still doesn't commit.
	if p.Committed == groups.Unknown && p.End == w.firstEnd {
		w.since = before.clock
	}

	mayFetch := before.clock.Sub(w.reachedAt) >= searchAfter
	needsPeek := !mayFetch && p.Lag <= maxMarkers && !w.searched
	if needsPeek && r.peeks < maxPeeks {
		mayFetch = true
		r.peeks++
	}
	log := unread.Log{LastStable: p.End, End: p.End}
	if stable, known := r.stable[p.ID]; known {
		log.LastStable = min(stable, p.End)
	}
	if mayFetch {
		w.continueSearch(log, r.now, func(f unread.Fetch) (unread.Fetched, error) { return r.probe(p.ID, f) })
	}
	w.diagnose(log, before.clock)
	return &w
}

// followBacklogs observes the backlogs of a group's members, and notes the result in the stalls of their partitions.
func (h history) followBacklogs(g Group, before history) {
	changes := map[string]lagChange{} // by member ID; members may share a client ID
	for _, p := range g.Positions {
		current := h.partitions[p.ID]
		if current == nil || p.Owner == nil || p.Lag == groups.Unknown {
			continue
		}
		b, change := newBacklog(p, h.clock), lagNotReduced
		if earlier := before.partitions[p.ID]; earlier != nil && earlier.backlog != nil {
			b, change = earlier.backlog.observe(p, h.clock)
		}
		changes[p.Owner.ID] = max(changes[p.Owner.ID], change)
		if h.visibleLag(p) > 0 {
			current.backlog = &b
		}
	}

	for _, p := range g.Positions {
		if w := h.stallAt(p); w != nil && p.Owner != nil {
			w.noteOwner(changes[p.Owner.ID], h.clock)
		}
	}
}

// leadsTo reports whether both offsets are known to have moved only forward from r to p.
func (r reading) leadsTo(p Position) bool {
	// Without a first committed offset, it is unknown where the consumer has started.
	isFirstCommit := r.committed == groups.Unknown && p.Committed != groups.Unknown
	return r.end != groups.Unknown && p.End >= r.end && p.Committed >= r.committed && !isFirstCommit
}

// readings returns the readings that follow those of s, which may be nil.
func (s *sample) readings(p Position, now time.Time) (older, newer reading) {
	current := reading{now, p.Committed, p.End}
	switch {
	case s == nil || !s.newer.leadsTo(p) || p.Committed < s.committed:
		return current, current
	case now.Sub(s.newer.at) >= rateWindow:
		return s.newer, current
	}
	return s.older, s.newer
}

// rates returns a partition's rates up to a later position, or nil if they are unknown. s may be nil.
func (s *sample) rates(p Position, now time.Time) *Rates {
	older, _ := s.readings(p, now)
	elapsed := now.Sub(older.at)
	if elapsed < SampleInterval {
		return nil
	}
	return &Rates{Arriving: float64(p.End-older.end) / elapsed.Seconds(),
		Committed: float64(p.Committed-older.committed) / elapsed.Seconds(), OverMillis: elapsed.Milliseconds()}
}

// Has reports whether any of a group's partitions has a sample.
func (s *Samples) Has(group string) bool { return s.groups[group] != nil }

// Rows returns what the samples show about a group, as it is at the time of the latest sample or later.
func (s *Samples) Rows(g Group, now time.Time) []Row {
	h := s.historyOf(g.ID, now)
	rows := make([]Row, len(g.Positions))
	for i, p := range g.Positions {
		row := Row{Position: p, Rates: h.partitions[p.ID].rates(p, now), search: unread.From(p.Next),
			advancing: now.Sub(h.advancedAt(p, now)) < stalledAfter}
		row.Lag = h.visibleLag(p)
		if w := h.stallAt(p); w != nil && p.End >= w.end {
			row.search = w.search
			if w.cause != unread.NoRecords {
				row.cause = w.cause
				w.mark(&row, h.clock)
			}
		}
		row.Waiting = row.Waiting && g.HasMembers
		rows[i] = row
	}
	return rows
}

// byLag returns the rows that have lag, the largest first.
func byLag(rows []Row) (lagging []*Row) {
	for i := range rows {
		if rows[i].Lag > 0 {
			lagging = append(lagging, &rows[i])
		}
	}
	slices.SortStableFunc(lagging, func(a, b *Row) int { return cmp.Compare(b.Lag, a.Lag) })
	return lagging
}
