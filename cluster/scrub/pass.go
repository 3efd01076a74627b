package scrub

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

// A requested pass has two phases. All brokers verify their logs, and only then compare and repair them. A broker
// therefore never concludes that a log is beyond repair while another one doesn't know its own damage yet. The caller
// drives the pass by repeating a Step, so a broker that restarts simply begins again.

const (
	// maxPasses limits the requested passes that are queued, running or remembered.
	maxPasses = 8
	// passLease is how long a pass goes on after its last Step.
	passLease = 30 * time.Second
	// repairAttempts is how often a pass tries to repair a log. A repair may need another broker's repair to end first.
	repairAttempts = 3
	// PassRate is the default rate of a requested pass. A higher one shows in the producers' latency on small machines.
	PassRate = 16 << 20
	// MinRate is the lowest rate of a requested pass, in bytes per second.
	MinRate = 64 << 10
)

// ErrTooManyPasses is the error for a new pass while maxPasses are running or waiting.
var ErrTooManyPasses = fmt.Errorf("%d scrubs are already running or waiting; retry when one has ended", maxPasses)

var errAbandoned = errors.New("the pass was abandoned")

// Step starts a pass, or keeps it going.
type Step struct {
	// ID identifies the pass. The caller chooses it at random.
	ID string `json:"id"`
	// Rate is the rate of the verification in bytes per second, or 0 for PassRate.
	Rate int64 `json:"rate,omitempty"`
	// Repair allows the second phase.
	Repair bool `json:"repair,omitempty"`
	// AcceptLoss names the partitions whose damaged offsets are given up, if no copy has them.
	AcceptLoss []string `json:"acceptLoss,omitempty"`
}

// Progress is the state of a pass on one broker. Its lists have at most MaxListed elements.
type Progress struct {
	// Verified is true once the first phase has ended, and Done once the second has. Only then is the rest complete.
	Verified bool `json:"verified"`
	Done     bool `json:"done"`
	// Replicas is the number of verified replicas. Bytes is what has been read of about TotalBytes.
	Replicas   int   `json:"replicas"`
	Bytes      int64 `json:"bytes"`
	TotalBytes int64 `json:"totalBytes"`
	// ComparedBytes is how much of TotalBytes the second phase has compared with other replicas.
	ComparedBytes int64 `json:"comparedBytes,omitempty"`
	// Repaired lists the replicas that were repaired, and Lost those whose loss was accepted.
	Repaired []Damage `json:"repaired,omitempty"`
	Lost     []Damage `json:"lost,omitempty"`
	// Damaged lists the replicas that are still damaged, and Unknown those that couldn't be checked.
	Damaged []Damage `json:"damaged,omitempty"`
	Unknown []Damage `json:"unknown,omitempty"`
}

// pass is a requested pass. It is guarded by Scrubber.mu.
type pass struct {
	step     Step
	expires  time.Time
	progress Progress
}

// Advance starts the pass that step identifies, unless it is known, and returns its progress.
func (s *Scrubber) Advance(step Step) (Progress, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.Clock.Now()
	s.passes = slices.DeleteFunc(s.passes, func(p *pass) bool { return now.After(p.expires) })
	i := slices.IndexFunc(s.passes, func(p *pass) bool { return p.step.ID == step.ID })
	if i < 0 {
		if len(s.passes) == maxPasses {
			done := slices.IndexFunc(s.passes, func(p *pass) bool { return p.progress.Done })
			if done < 0 {
				return Progress{}, ErrTooManyPasses
			}
			s.passes = slices.Delete(s.passes, done, done+1)
		}
		i = len(s.passes)
		s.passes = append(s.passes, &pass{})
	}
	p := s.passes[i]
	p.step, p.expires = step, now.Add(passLease)
	wake.Signal(s.passRequested)
	return p.progress, nil // the lists are only ever appended to
}

func (s *Scrubber) runPasses(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.passRequested:
			s.workOnPasses(ctx)
		}
	}
}

// workOnPasses returns once no pass has work to do.
func (s *Scrubber) workOnPasses(ctx context.Context) {
	for ctx.Err() == nil {
		switch p, step, verified := s.nextPass(); {
		case p == nil:
			return
		case verified:
			s.repairPass(ctx, p, step)
		default:
			s.verifyPass(ctx, p, step)
		}
	}
}

// nextPass returns the oldest pass that has work to do, or nil.
func (s *Scrubber) nextPass() (p *pass, step Step, verified bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.passes {
		if !p.progress.Done && (!p.progress.Verified || p.step.Repair) {
			return p, p.step, p.progress.Verified
		}
	}
	return nil, Step{}, false
}

// update changes a pass's progress. If its lease has ended, the pass is dropped instead.
func (s *Scrubber) update(p *pass, change func(*Progress)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.Clock.Now().After(p.expires) {
		s.passes = slices.DeleteFunc(s.passes, func(other *pass) bool { return other == p })
		return errAbandoned
	}
	change(&p.progress)
	return nil
}

func (s *Scrubber) passLimiter(step Step) *limiter {
	if step.Rate > 0 {
		return newLimiter(max(step.Rate, MinRate))
	}
	return newLimiter(max(s.cfg.Rate, PassRate))
}

func (s *Scrubber) verifyPass(ctx context.Context, p *pass, step Step) {
	rate := s.passLimiter(step)
	throttle := func(bytes int) error {
		if err := s.update(p, func(progress *Progress) { progress.Bytes += int64(bytes) }); err != nil {
			return err
		}
		return rate.wait(ctx, bytes)
	}
	total := int64(0)
	for _, l := range s.openLogs {
		total += l.Size()
	}
	complete := true
	for _, r := range slices.Collect(s.cfg.Replicas) {
		if s.update(p, func(progress *Progress) { progress.TotalBytes = total }) != nil || ctx.Err() != nil {
			return
		}
		started := s.cfg.NowMillis()
		err := s.verifyWhole(ctx, r, throttle)
		if r.Stopped() {
			continue
		}
		if err == nil {
			s.recordVerified(r, started)
		}
		complete = complete && err == nil
		_ = s.update(p, func(progress *Progress) { // the next update notices an abandoned pass too
			if err == nil {
				progress.Replicas++
			} else {
				progress.Unknown = appendListed(progress.Unknown, Damage{Partition: r.Name().String(), Error: err.Error()})
			}
		})
	}
	if ctx.Err() == nil && s.update(p, func(progress *Progress) { progress.Verified = true }) == nil && complete {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.schedule.coverage.LastPassMillis = s.cfg.NowMillis()
	}
}

// verifyWhole verifies all segments of a replica. An error means that the replica's state is unknown.
func (s *Scrubber) verifyWhole(ctx context.Context, r Replica, throttle func(bytes int) error) error {
	l, err := r.Log()
	if err != nil {
		return err
	}
	startErr := s.verifyStart(ctx, r, l)
	gapErr, err := s.verify(ctx, r, l, storage.VerifyRequest{VerifiedBeforeMillis: math.MaxInt64}, throttle)
	if gapErr != nil {
		gapErr = fmt.Errorf("its log has a gap that couldn't be compared with %w", gapErr)
	}
	return errors.Join(l.Err(), err, gapErr, startErr)
}

// comparePass compares the logs with their peers, and returns those whose comparison has failed.
func (s *Scrubber) comparePass(ctx context.Context, p *pass, step Step) (unknown []Damage) {
	wait := throttleParts(ctx, s.passLimiter(step))
	throttle := func(part storage.Fingerprints) error {
		return errors.Join(s.update(p, func(progress *Progress) { progress.ComparedBytes += part.Bytes }), wait(part))
	}
	for r, l := range s.openLogs {
		err := s.compare(ctx, r, l, wholeLog(), throttle)
		if errors.Is(err, errAbandoned) || ctx.Err() != nil {
			break
		}
		// A dispute is reported as damage.
		if err != nil && !isDispute(err) && !r.Stopped() {
			unknown = appendListed(unknown, Damage{Partition: r.Name().String(), Error: err.Error()})
		}
	}
	return unknown
}

func (s *Scrubber) repairPass(ctx context.Context, p *pass, step Step) {
	uncompared := s.comparePass(ctx, p, step)
	for attempt := 1; attempt <= repairAttempts; attempt++ {
		left := false
		for r, l := range s.openLogs {
			if dispute, _ := s.difference(l); dispute != nil && attempt > 1 { // another broker's repair may have ended it
				_ = s.compare(ctx, r, l, wholeLog(), throttleParts(ctx, s.passLimiter(step))) // an error leaves it open
			}
			if dispute, _ := s.difference(l); dispute != nil {
				left = true
			}
			if l.Integrity().NeedsRepair() && s.repair(ctx, r, l) != nil {
				left = true
			}
		}
		if !left || attempt == repairAttempts || !s.cfg.Clock.Sleep(ctx, minRepairBackoff) {
			break
		}
	}
	for r, l := range s.openLogs {
		if !slices.Contains(step.AcceptLoss, r.Name().String()) {
			continue
		}
		if err := s.acceptLoss(ctx, r, l); err != nil {
			uncompared = appendListed(uncompared, Damage{Partition: r.Name().String(),
				Error: "accepting the loss: " + err.Error()})
		}
	}
	for r, l := range s.openLogs {
		if leadsWithLosses(r, l) { // so that the status is current when the pass ends
			_ = s.reviewLosses(ctx, r, l) // the routine review retries, and logs the error
		}
	}
	if ctx.Err() != nil {
		return // the logs are being closed, so they would look undamaged
	}
	s.repairMu.Lock() // a repair that has just ended must be in the list first
	damaged, _ := s.Damaged()
	s.repairMu.Unlock()
	behind := s.cfg.Behind()
	_ = s.update(p, func(progress *Progress) { // nobody waits for an abandoned pass
		progress.Damaged, progress.Done = damaged, true
		for _, tp := range behind {
			progress.Unknown = appendListed(progress.Unknown, Damage{Partition: tp.String(), Error: "it is not in sync"})
		}
		for _, d := range uncompared {
			if !slices.ContainsFunc(progress.Unknown, func(listed Damage) bool { return listed.Partition == d.Partition }) {
				progress.Unknown = appendListed(progress.Unknown, d)
			}
		}
	})
}
