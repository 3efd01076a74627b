package scrub

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

const (
	// minRepairBackoff and maxRepairBackoff bound the time between attempts to repair a log. It doubles with each attempt
	// that changes nothing.
	minRepairBackoff = time.Second
	maxRepairBackoff = 30 * time.Second
	// MaxListed limits the partitions in each list of a response, and maxListedRanges the offset ranges of each.
	MaxListed       = 1000
	maxListedRanges = 16
)

// errNoCopy means that every other copy has responded, and that none has the records.
var errNoCopy = errors.New("no other copy has these records")

// ErrUnsupported is the error of a Source on a broker that hasn't been upgraded yet.
var ErrUnsupported = errors.New("it runs a version without a scrubber")

// repairFailure is the result of an attempt that left damage.
type repairFailure struct {
	err     error
	backoff time.Duration
	retryAt time.Time
}

// Damage describes a damaged replica.
type Damage struct {
	Partition string `json:"partition"`
	// Offsets are the first of the damaged ranges. It is empty if only the transaction index has to be rebuilt.
	Offsets []storage.OffsetRange `json:"offsets"`
	// Error is why the last repair failed. It is empty before the first attempt has ended.
	Error string `json:"error,omitempty"`
	// Disputed is true if the records are readable, but another replica has different ones.
	Disputed bool `json:"disputed,omitempty"`
}

// Damaged lists the first MaxListed damaged replicas, sorted by name, and returns how many there are in all.
func (s *Scrubber) Damaged() (listed []Damage, total int) {
	for r, l := range s.openLogs {
		if dispute, _ := s.difference(l); dispute == nil && !l.NeedsRepair() {
			continue
		}
		if total++; total <= MaxListed {
			listed = append(listed, s.damageOf(r, l))
		}
	}
	slices.SortFunc(listed, func(a, b Damage) int { return strings.Compare(a.Partition, b.Partition) })
	return listed, total
}

// Repairing returns the number of damaged replicas, without those whose records no other copy has, and those whose
// repair needs another broker to be upgraded first.
func (s *Scrubber) Repairing() (n int) {
	for _, l := range s.openLogs {
		if !l.NeedsRepair() {
			continue
		}
		s.mu.Lock()
		if err := s.failures[l].err; !errors.Is(err, errNoCopy) && !errors.Is(err, ErrUnsupported) {
			n++
		}
		s.mu.Unlock()
	}
	return n
}

func (s *Scrubber) damageOf(r Replica, l *storage.Log) Damage {
	ranges := l.Damaged()
	d := Damage{Partition: r.Name().String(), Offsets: ranges[:min(len(ranges), maxListedRanges)]}
	s.mu.Lock()
	defer s.mu.Unlock()
	if f, failed := s.failures[l]; failed {
		d.Error = f.err.Error()
	}
	if dispute := s.differing[l]; dispute != nil && len(ranges) == 0 {
		d.Offsets = []storage.OffsetRange{dispute.Offsets}
		d.Error = dispute.Error()
		d.Disputed = true
	}
	return d
}

func (s *Scrubber) repairDamaged(ctx context.Context) {
	for wake.Sleep(ctx, tick) {
		damaged := map[*storage.Log]bool{}
		for r, l := range s.openLogs {
			if !l.NeedsRepair() {
				continue
			}
			damaged[l] = true
			s.mu.Lock()
			due := !time.Now().Before(s.failures[l].retryAt)
			s.mu.Unlock()
			if due {
				_ = s.repair(ctx, r, l) // the error is logged, and is part of the status
			}
		}
		s.mu.Lock()
		maps.DeleteFunc(s.failures, func(l *storage.Log, _ repairFailure) bool { return !damaged[l] })
		s.mu.Unlock()
	}
}

// repair tries each copy in turn, until the log needs no repair. It returns why damage is left.
func (s *Scrubber) repair(ctx context.Context, r Replica, l *storage.Log) error {
	s.repairMu.Lock()
	defer s.repairMu.Unlock()
	if !l.NeedsRepair() {
		return nil
	}
	name, before := r.Name().String(), l.Damaged()
	err := s.repairFromSources(ctx, r, l)
	r.WakeAll() // a marker that was missing may have advanced the last stable offset
	if ctx.Err() != nil {
		return ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		delete(s.failures, l)
		s.repaired.Add(1)
		for _, p := range s.passes {
			p.progress.Repaired = appendListed(p.progress.Repaired, Damage{Partition: name,
				Offsets: before[:min(len(before), maxListedRanges)]})
		}
		s.cfg.Logger.Info("repaired a damaged log", "partition", name, "offsets", fmt.Sprint(before))
		return nil
	}
	last, repeated := s.failures[l]
	if !repeated || last.err.Error() != err.Error() {
		s.cfg.Logger.Error("cannot repair a damaged log; retrying", "partition", name, "offsets", fmt.Sprint(l.Damaged()),
			"error", err)
	}
	if !slices.Equal(before, l.Damaged()) { // a repair may reveal the next damaged segment
		last.backoff = 0
	}
	backoff := nextBackoff(last.backoff)
	s.failures[l] = repairFailure{err: err, backoff: backoff, retryAt: time.Now().Add(backoff)}
	return err
}

func (s *Scrubber) repairFromSources(ctx context.Context, r Replica, l *storage.Log) error {
	request := storage.RepairRequest{NowMillis: s.cfg.NowMillis(),
		Throttle: func(bytes int) error { return s.urgent.wait(ctx, bytes) }}
	if len(l.Damaged()) == 0 {
		if err := l.Repair(request); err != nil || !l.NeedsRepair() {
			return err
		}
	}
	failure := errNoCopy
	for _, source := range s.cfg.Sources(r) {
		err := repairFrom(ctx, l, source, request)
		if !l.NeedsRepair() {
			return nil
		}
		if err != nil {
			failure = sourceError(source, err)
		}
	}
	return failure
}

// repairFrom repairs a log from one copy. If that turns out to be compacted, its gaps count in a second attempt.
func repairFrom(ctx context.Context, l *storage.Log, source Source, request storage.RepairRequest) error {
	compactedBelow := int64(0)
	request.InSync = source.InSync
	request.Fetch = func(wanted storage.OffsetRange) (storage.IntactRecords, error) {
		found, err := source.Read(ctx, wanted)
		compactedBelow = max(compactedBelow, found.CompactedBelow)
		return found, err
	}
	err := l.Repair(request)
	if left := l.Damaged(); err != nil || !source.InSync || len(left) == 0 || left[0].Start >= compactedBelow {
		return err
	}
	request.CompactedBelow = compactedBelow
	return l.Repair(request)
}

func nextBackoff(last time.Duration) time.Duration {
	return min(max(2*last, minRepairBackoff), maxRepairBackoff)
}

func sourceError(source Source, err error) error { return fmt.Errorf("%s: %w", source.Name, err) }

// appendListed appends to a list that has at most MaxListed elements.
func appendListed[T any](list []T, element T) []T {
	if len(list) >= MaxListed {
		return list
	}
	return append(list, element)
}
