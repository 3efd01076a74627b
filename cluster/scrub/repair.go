package scrub

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/storage"
)

const (
	// minRepairBackoff and maxRepairBackoff bound the time between attempts to repair a log. It doubles with each attempt
	// that changes nothing.
	minRepairBackoff = time.Second
	maxRepairBackoff = 30 * time.Second
	// handOverWait is how long a leader defers a repair, so that an intact replica can take over. If none does, consumers
	// need the records here.
	handOverWait = 5 * time.Second
)

// ErrUnsupported is the error of a Source on a broker that hasn't been upgraded yet.
var ErrUnsupported = errors.New("it runs an older version")

// repairFailure is the result of an attempt that left damage.
type repairFailure struct {
	err error
	// since is when the first attempt failed.
	since time.Time
}

// failure returns why the last repair of a log has left damage.
func (s *Scrubber) failure(l *storage.Log) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures[l].err
}

func (s *Scrubber) findDamaged(want wantFunc) {
	damaged := map[*storage.Log]bool{}
	for r, l := range s.openLogs {
		if l.Integrity().NeedsRepair() {
			damaged[l] = true
			want(r, 0)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.failures, func(l *storage.Log, _ repairFailure) bool { return !damaged[l] })
}

func (s *Scrubber) repairInBackground(ctx context.Context, r Replica, l *storage.Log) outcome {
	before := l.Integrity().Damaged()
	switch {
	case s.repair(ctx, r, l) == nil: // an error is logged, and is part of the status
		return done
	case slices.Equal(before, l.Integrity().Damaged()):
		return stalled
	}
	return progressed // a repair may reveal the next damaged segment
}

// repair tries each copy in turn, until the log needs no repair. It returns why damage is left.
func (s *Scrubber) repair(ctx context.Context, r Replica, l *storage.Log) error {
	s.repairMu.Lock()
	defer s.repairMu.Unlock()
	if !l.Integrity().NeedsRepair() {
		return nil
	}
	before := l.Integrity().Damaged()
	s.mu.Lock()
	last, repeated := s.failures[l]
	s.mu.Unlock()
	if !repeated {
		last.since = s.cfg.Clock.Now()
	}
	r.DamageChanged() // until the repair has ended, no consumer must be sent here for these offsets
	mayDefer := r.Serving() != nil || s.cfg.Clock.Now().Sub(last.since) < handOverWait
	attempt := Attempt{Log: l, Sources: s.cfg.Sources(r), NowMillis: s.cfg.NowMillis(),
		Deferred: mayDefer && s.wouldRefill(l), Throttle: func(bytes int) error { return s.urgent.wait(ctx, bytes) }}
	err := attempt.Run(ctx)
	switch {
	case err == nil:
		s.reportRepaired(r, before)
	case errors.Is(err, ErrNoCopy):
		err = s.continueWithout(ctx, r, attempt, before)
	}
	var withoutCopy storage.OffsetSet
	if errors.Is(err, ErrNoCopy) {
		withoutCopy = before
	}
	l.Integrity().SetWithoutCopy(withoutCopy)
	r.DamageChanged() // a marker that was missing may have advanced the last stable offset
	if ctx.Err() != nil {
		return ctx.Err()
	}
	s.mu.Lock()
	delete(s.failures, l)
	if err != nil {
		s.failures[l] = repairFailure{err: err, since: last.since}
	}
	s.mu.Unlock()
	if d := s.damageOf(r, l); err != nil && !d.Skipped && fmt.Sprint(last.err) != err.Error() {
		level := slog.LevelError
		if errors.Is(err, errDeferred) {
			level = slog.LevelWarn
		}
		s.cfg.Logger.Log(ctx, level, "cannot repair a damaged log", "partition", d.Partition,
			"offsets", fmt.Sprint(d.Offsets), "cause", err, "remedy", d.Remedy)
	}
	return err
}

func (s *Scrubber) reportRepaired(r Replica, offsets storage.OffsetSet) {
	name := r.Name().String()
	s.cfg.Logger.Info("repaired a damaged log", "partition", name, "offsets", fmt.Sprint(offsets))
	s.repaired.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.passes {
		p.progress.Repaired = appendListed(p.progress.Repaired, Damage{Partition: name, Offsets: listedRanges(offsets)})
	}
}
