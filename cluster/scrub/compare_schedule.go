package scrub

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

// Each pass compares whole logs. In between, a file that may have been replaced is compared by a sample, because every
// restart leaves such a file in each log. A log that differs is compared as a whole, until it no longer does.

const (
	// sampleOffsets is the length of a sample.
	sampleOffsets = 256
	// samplePause follows each sampled log, so that the samples don't slow down a broker that has just started.
	samplePause = 5 * time.Millisecond
	// commitWait is how long Confirm waits for a high watermark that comes from a checkpoint, and commitPoll how often it
	// looks.
	commitWait = time.Second
	commitPoll = 20 * time.Millisecond
)

// ErrNotInSync means that a replica can't be compared now, because it is out of sync or all others are.
var ErrNotInSync = errors.New("too few replicas are in sync for a comparison")

// wholeLog is the range of all offsets.
func wholeLog() storage.OffsetRange { return storage.OffsetRange{End: math.MaxInt64} }

// compare compares the committed part of the offsets with the peers, and remembers a difference.
func (s *Scrubber) compare(
	ctx context.Context, r Replica, l *storage.Log, offsets storage.OffsetRange,
	throttle func(part storage.Fingerprints) error,
) error {
	whole := offsets == wholeLog()
	offsets.End = min(offsets.End, r.HighWatermark())
	peers, err := s.cfg.Peers(r)
	if err != nil {
		return err
	}
	damaged := l.NeedsRepair() // the damaged offsets can't be compared yet
	comparison := Comparison{Log: l, Peers: peers, NowMillis: s.cfg.NowMillis(), Throttle: throttle}
	rejected, err := comparison.Run(ctx, offsets)
	dispute, disputed := errors.AsType[*DisputeError](err)

	s.mu.Lock()
	defer s.mu.Unlock()
	if disputed && s.differing[l] == nil {
		s.cfg.Logger.Error("replicas have different records", "partition", r.Name().String(),
			"offsets", dispute.Offsets.String(), "other", dispute.Peer)
	}
	if rejected || disputed {
		s.differing[l] = dispute
	} else if err == nil && whole && !damaged {
		delete(s.differing, l)
	}
	return err
}

// Dispute compares some offsets with the other replicas now, and returns a difference that no majority settles. Batches
// that are outvoted become damage. Replicas that can't be asked are no error.
func (s *Scrubber) Dispute(ctx context.Context, r Replica, l *storage.Log, offsets storage.OffsetRange) error {
	if dispute, ok := errors.AsType[*DisputeError](s.compare(ctx, r, l, offsets, nil)); ok {
		return dispute
	}
	return nil
}

// errUnsettled means that a log's comparison has to wait for a repair, or for its high watermark.
var errUnsettled = errors.New("the log is being repaired, or its records aren't known to be committed yet")

// Confirm returns nil if the other replicas contradict no batch below end, and none that was compared earlier.
func (s *Scrubber) Confirm(ctx context.Context, r Replica, l *storage.Log, end int64) error {
	for waited := time.Duration(0); end > r.HighWatermark() && waited < commitWait && wake.Sleep(ctx, commitPoll); {
		waited += commitPoll
	}
	if end > r.HighWatermark() || end > 0 && l.NeedsRepair() {
		return errUnsettled
	}
	var err error
	if end > 0 {
		err = s.compare(ctx, r, l, storage.OffsetRange{End: end}, throttleParts(ctx, s.urgent))
	}
	switch dispute, differs := s.difference(l); {
	case dispute != nil:
		return dispute
	case differs:
		return errUnsettled
	}
	return err
}

// throttleParts returns a Comparison.Throttle. Each read counts twice, because this broker serves as many to its peers.
func throttleParts(ctx context.Context, rate *limiter) func(storage.Fingerprints) error {
	return func(part storage.Fingerprints) error { return rate.wait(ctx, 2*part.ReadBytes) }
}

// difference reports whether a log differed from its peers when it was last compared, and returns the open dispute.
func (s *Scrubber) difference(l *storage.Log) (dispute *DisputeError, differs bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dispute, differs = s.differing[l]
	return dispute, differs
}

// pendingComparison is what remains to be compared of one log.
type pendingComparison struct {
	// samples are the offsets at which the samples start.
	samples []int64
	backoff time.Duration
	retryAt time.Time
}

func (s *Scrubber) compareChanged(ctx context.Context) {
	var pending map[*storage.Log]pendingComparison
	for wake.Sleep(ctx, tick) {
		left := map[*storage.Log]pendingComparison{}
		for r, l := range s.openLogs {
			p := pending[l]
			p.samples = append(p.samples, l.TakeUnrecognized()...)
			if _, differs := s.difference(l); !differs && len(p.samples) == 0 {
				continue
			}
			slices.Sort(p.samples)
			p.samples = slices.Compact(p.samples)
			if !time.Now().Before(p.retryAt) && !l.NeedsRepair() && ctx.Err() == nil {
				s.comparePending(ctx, r, l, &p)
			}
			left[l] = p
		}
		pending = left
		s.dropClosedDifferences()
	}
}

func (s *Scrubber) comparePending(ctx context.Context, r Replica, l *storage.Log, p *pendingComparison) {
	throttle := throttleParts(ctx, s.urgent)
	// A high watermark that comes from a checkpoint may not have reached the sample yet.
	for len(p.samples) > 0 && min(p.samples[0]+1, l.LogEndOffset()) <= r.HighWatermark() {
		sample := storage.OffsetRange{Start: p.samples[0], End: p.samples[0] + sampleOffsets}
		if s.compare(ctx, r, l, sample, throttle) != nil {
			break
		}
		p.samples = p.samples[1:]
		wake.Sleep(ctx, samplePause)
	}
	// While a dispute lasts, the log isn't read up to it again and again.
	dispute, differs := s.difference(l)
	if differs && (dispute == nil || s.compare(ctx, r, l, dispute.Offsets, throttle) == nil) {
		_ = s.compare(ctx, r, l, wholeLog(), throttle) // after an error, the log still counts as differing
	}
	p.backoff = nextBackoff(p.backoff)
	p.retryAt = time.Now().Add(p.backoff)
}

func (s *Scrubber) dropClosedDifferences() {
	s.mu.Lock()
	closed := maps.Clone(s.differing)
	s.mu.Unlock()
	if len(closed) == 0 {
		return
	}
	for _, l := range s.openLogs {
		delete(closed, l)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range closed {
		delete(s.differing, l)
	}
}
