package scrub

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/kbroker/kbroker/storage"
)

const (
	// minFileCheckInterval is the shortest time between two checks of all files. With many files, the time grows so that
	// the checks take at most one part in fileCheckShare.
	minFileCheckInterval = 5 * time.Second
	fileCheckShare       = 200
	// readInterval is how long the verification of a segment that is being read stays valid. readTick is how often the
	// Scrubber looks for such segments.
	readInterval = time.Hour
	readTick     = 10 * time.Second
)

func (s *Scrubber) findFileCheck(want wantFunc) {
	if !s.cfg.Clock.Now().Before(*s.nextFileCheck.Load()) {
		want(nil, 0)
	}
}

// checkFiles notices the files that another program has removed or changed.
func (s *Scrubber) checkFiles(context.Context, Replica) outcome {
	started := s.cfg.Clock.Now()
	for _, l := range s.openLogs {
		l.CheckFiles()
	}
	ended := s.cfg.Clock.Now()
	s.nextFileCheck.Store(new(ended.Add(max(minFileCheckInterval, ended.Sub(started)*fileCheckShare))))
	return done
}

func hasSuspects(_ Replica, l *storage.Log) bool { return l.Integrity().HasSuspects() }

func (s *Scrubber) verifySuspects(ctx context.Context, r Replica, l *storage.Log) error {
	return s.verifyInBackground(ctx, r, l, storage.VerifyRequest{}, s.urgent)
}

func becomesLastCopy(r Replica, _ *storage.Log) bool { return r.AwaitsScrub() != nil }

// verifyLastCopy lets a reassignment continue once the log has been verified, and no other replica is known to have
// other records.
func (s *Scrubber) verifyLastCopy(ctx context.Context, r Replica, l *storage.Log) outcome {
	verified := r.AwaitsScrub()
	if _, differs := s.difference(l); differs || verified == nil {
		return done // compareChanged notices when a difference ends
	}
	if s.verifyInBackground(ctx, r, l, storage.VerifyRequest{VerifiedBeforeMillis: math.MaxInt64}, s.urgent) != nil {
		return stalled
	}
	err := s.compare(ctx, r, l, wholeLog(), throttleParts(ctx, s.urgent))
	// A reassignment must be able to remove replicas that are dead or full.
	compared := err == nil || errors.Is(err, ErrNotInSync) || errors.Is(err, ErrUnsupported)
	if _, differs := s.difference(l); differs || !compared {
		return stalled
	}
	verified()
	return done
}

// verifyRead verifies the segments that are being read. Fetches don't verify checksums, so these are the segments in
// which corruption does harm.
func (s *Scrubber) verifyRead(ctx context.Context, _ Replica) outcome {
	request := storage.VerifyRequest{ReadVerifiedBeforeMillis: s.cfg.NowMillis() - readInterval.Milliseconds()}
	result := done
	for r, l := range s.openLogs {
		if s.verifyInBackground(ctx, r, l, request, s.background) != nil {
			result = stalled
		}
	}
	return result
}

// verifyInBackground is verify at a given rate. It logs the error that it returns.
func (s *Scrubber) verifyInBackground(
	ctx context.Context, r Replica, l *storage.Log, request storage.VerifyRequest, rate *limiter,
) error {
	_, err := s.verify(ctx, r, l, request, func(bytes int) error { return rate.wait(ctx, bytes) })
	if err != nil && ctx.Err() == nil && !errors.Is(err, storage.ErrClosed) {
		s.cfg.Logger.Warn("cannot verify a log", "partition", r.Name().String(), "error", err)
	}
	return err
}

// verify verifies a log. Where compaction may not explain a gap, it asks the other copies whether they have records
// there. gapErr is set if one of them didn't respond.
func (s *Scrubber) verify(
	ctx context.Context, r Replica, l *storage.Log, request storage.VerifyRequest, throttle func(bytes int) error,
) (gapErr, err error) {
	request.NowMillis = s.cfg.NowMillis()
	request.Throttle = func(bytes int) error {
		s.verifiedBytes.Add(int64(bytes))
		return throttle(bytes)
	}
	request.IsMissing = func(gap storage.OffsetRange) (missing bool) {
		if gapErr == nil {
			missing, gapErr = IsMissing(ctx, s.cfg.Sources(r), gap)
		}
		return missing
	}
	request.IsRestored = func(lost storage.OffsetRange) bool {
		restored, err := IsRestored(ctx, s.cfg.Sources(r), lost)
		gapErr = cmp.Or(gapErr, err)
		return restored
	}
	err = l.Verify(request)
	return gapErr, err
}

// IsMissing reports whether an in-sync copy has records in a gap, and none has been compacted there. The error is that
// of a copy that didn't respond.
func IsMissing(ctx context.Context, sources []Source, gap storage.OffsetRange) (missing bool, failure error) {
	for _, source := range sources {
		switch found, err := source.Read(ctx, gap); {
		case err != nil:
			failure = sourceError(source, err)
		case !source.InSync:
		case found.CompactedBelow > gap.Start:
			return false, nil
		case len(found.Records) > 0:
			missing = true
		}
	}
	return missing, failure
}
