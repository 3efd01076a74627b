package scrub

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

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

// peersFunc returns the replicas with which one is compared, or ErrNotInSync.
type peersFunc func(Replica) ([]Peer, error)

// inSyncPeers returns the peers of a replica that is in sync itself. Other replicas aren't scrubbed until they are.
func (s *Scrubber) inSyncPeers(r Replica) ([]Peer, error) {
	peers, err := s.cfg.Peers(r)
	if len(peers) > 0 && s.cfg.OutOfSync(r) {
		return nil, ErrNotInSync
	}
	return peers, err
}

// compare compares the committed part of the offsets with the peers, and remembers a difference.
func (s *Scrubber) compare(
	ctx context.Context, r Replica, l *storage.Log, offsets storage.OffsetRange,
	throttle func(part storage.Fingerprints) error,
) error {
	return s.compareWith(ctx, s.inSyncPeers, r, l, offsets, throttle)
}

func (s *Scrubber) compareWith(
	ctx context.Context, peersOf peersFunc, r Replica, l *storage.Log, offsets storage.OffsetRange,
	throttle func(part storage.Fingerprints) error,
) error {
	whole := offsets == wholeLog()
	offsets.End = min(offsets.End, r.HighWatermark())
	peers, err := peersOf(r)
	if err != nil {
		return err
	}
	damaged := awaitsRepair(l) // the damaged offsets can't be compared yet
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
	return s.confirmWith(ctx, s.inSyncPeers, r, l, end)
}

func (s *Scrubber) confirmWith(ctx context.Context, peersOf peersFunc, r Replica, l *storage.Log, end int64) error {
	for waited := time.Duration(0); end > r.HighWatermark() && waited < commitWait; waited += commitPoll {
		if !s.cfg.Clock.Sleep(ctx, commitPoll) {
			break
		}
	}
	repairComesFirst := end > 0 && awaitsRepair(l)
	if end > r.HighWatermark() || repairComesFirst {
		return errUnsettled
	}
	var err error
	if end > 0 {
		err = s.compareWith(ctx, peersOf, r, l, storage.OffsetRange{End: end}, throttleParts(ctx, s.urgent))
	}
	switch dispute, differs := s.difference(l); {
	case dispute != nil:
		return dispute
	case differs:
		return errUnsettled
	}
	return err
}

// ConfirmBeforeCompaction compares the records that a replica had at startup with those of the others. Compaction would
// turn a wrong batch into a gap, which no comparison notices, and could let it supersede the right ones. The replica
// needn't be in sync, because it may have no space to catch up before it is compacted.
func (s *Scrubber) ConfirmBeforeCompaction(ctx context.Context, r CompactedReplica, l *storage.Log) error {
	end, compared := r.UncomparedRecords()
	switch err := s.confirmWith(ctx, s.cfg.Peers, r, l, end); {
	case err == nil:
		compared()
	case errors.Is(err, ErrUnsupported), errors.Is(err, ErrNotInSync) && r.Serving() == nil:
	default:
		return fmt.Errorf("comparing it with the other replicas: %w", err)
	}
	return nil
}

// CompactedReplica is a replica that is about to be compacted.
type CompactedReplica interface {
	Replica
	// UncomparedRecords returns the end of the records from before startup, or 0 once compared has been called.
	UncomparedRecords() (end int64, compared func())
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

// findChanged finds the logs that differ, or have files that may have been replaced.
func (s *Scrubber) findChanged(want wantFunc) {
	s.mu.Lock()
	closedSamples, closedDifferences := maps.Clone(s.samples), maps.Clone(s.differing)
	s.mu.Unlock()
	for r, l := range s.openLogs {
		unrecognized := l.Integrity().TakeUnrecognized()
		s.addSamples(l, unrecognized)
		_, differs := closedDifferences[l]
		pending := differs || len(unrecognized)+len(closedSamples[l]) > 0
		if pending && !awaitsRepair(l) {
			want(r, 0)
		}
		delete(closedSamples, l)
		delete(closedDifferences, l)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range closedSamples {
		delete(s.samples, l)
	}
	for l := range closedDifferences {
		delete(s.differing, l)
	}
}

func (s *Scrubber) addSamples(l *storage.Log, offsets []int64) {
	if len(offsets) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	offsets = slices.Concat(s.samples[l], offsets)
	slices.Sort(offsets)
	s.samples[l] = slices.Compact(offsets)
}

func (s *Scrubber) compareChanged(ctx context.Context, r Replica, l *storage.Log) outcome {
	s.mu.Lock()
	samples := s.samples[l]
	delete(s.samples, l)
	s.mu.Unlock()
	throttle := throttleParts(ctx, s.urgent)
	// A high watermark that comes from a checkpoint may not have reached the sample yet.
	for len(samples) > 0 && min(samples[0]+1, l.LogEndOffset()) <= r.HighWatermark() {
		if s.compare(ctx, r, l, storage.OffsetRange{Start: samples[0], End: samples[0] + sampleOffsets}, throttle) != nil {
			break
		}
		samples = samples[1:]
		s.cfg.Clock.Sleep(ctx, samplePause)
	}
	s.addSamples(l, samples)
	dispute, differs := s.difference(l)
	// While a dispute lasts, the log isn't read up to it again and again.
	disputeLasts := dispute != nil && s.compare(ctx, r, l, dispute.Offsets, throttle) != nil
	if differs && !disputeLasts {
		_ = s.compare(ctx, r, l, wholeLog(), throttle) // after an error, the log still counts as differing
	}
	if differs || len(samples) > 0 {
		return stalled
	}
	return done
}
