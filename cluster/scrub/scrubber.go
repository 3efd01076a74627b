package scrub

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

const (
	// UrgentRate is the rate, in bytes per second, at which suspect segments are verified and damaged ones are rewritten,
	// unless Config.Rate is higher.
	UrgentRate = 64 << 20
	// tick is how often the Scrubber looks for suspect and damaged logs.
	tick = time.Second
	// minFileCheckInterval is the shortest time between two checks of all files. With many files, the time grows so that
	// the checks take at most one part in fileCheckShare.
	minFileCheckInterval = 5 * time.Second
	fileCheckShare       = 200
	// readInterval is how long the verification of a segment that is being read stays valid. readTick is how often the
	// Scrubber looks for such segments.
	readInterval = time.Hour
	readTick     = 10 * time.Second
)

// Replica is a partition that this broker hosts.
type Replica interface {
	Name() storage.TopicPartition
	// OpenedLog returns the log, or nil if it isn't open. Log opens it first, which may take minutes.
	OpenedLog() *storage.Log
	Log() (*storage.Log, error)
	// Stopped reports whether the replica was deleted, or the broker is shutting down.
	Stopped() bool
	// Serving returns nil if this broker leads the partition.
	Serving() error
	HighWatermark() int64
	// LogRange returns the partition's offsets, including those in tiered storage.
	LogRange() (start, end int64, err error)
	// AwaitsScrub returns nil unless a reassignment waits for the log's verification. The result reports its end.
	AwaitsScrub() (done func())
	// DoubtfulOffsets returns the offsets in front of the log that it may have lost, if no fetch would show that.
	DoubtfulOffsets() storage.OffsetRange
	// WakeAll makes the waiting fetches read again.
	WakeAll()
	// LossAccepted reports that the log has given up damaged offsets, of which lostFrom is the first.
	LossAccepted(lostFrom int64)
}

// Source is another copy of a partition.
type Source struct {
	// Name identifies the copy in messages, as in "broker 2".
	Name string
	// InSync is true if the copy can't have diverged from the committed log.
	InSync bool
	// Read returns committed records, like storage.Log.ReadIntact.
	Read func(ctx context.Context, wanted storage.OffsetRange) (storage.IntactRecords, error)
}

// Config configures a Scrubber.
type Config struct {
	// Rate limits the background verification, in bytes per second. If it is 0, there is none.
	Rate int64
	// Replicas iterates over the replicas that this broker hosts.
	Replicas iter.Seq[Replica]
	// Sources returns the other copies of a replica, the preferred one first.
	Sources func(Replica) []Source
	// Peers returns the other in-sync replicas of an in-sync replica, or ErrNotInSync. An only replica has none.
	Peers func(Replica) ([]Peer, error)
	// Behind returns the partitions that the metadata assigns to this broker, but that aren't in sync here.
	Behind func() []storage.TopicPartition
	// ChangeLosses changes a partition's losses in the metadata. When it returns, they apply to this broker's log.
	ChangeLosses func(context.Context, Replica, LossChange) error
	// StopsOnLoss reports whether only an operator may record a loss.
	StopsOnLoss func() bool
	// Space returns the limits that apply to a log's size.
	Space func(*storage.Log) []Space
	// NowMillis is the clock that the logs use.
	NowMillis func() int64
	Logger    *slog.Logger
}

// Scrubber verifies and repairs the logs of one broker. Its methods are safe for concurrent use.
type Scrubber struct {
	cfg                Config
	background, urgent *limiter

	verifiedBytes, repaired atomic.Int64
	// absentBytes is the latest result of countAbsentBytes.
	absentBytes atomic.Int64
	// lastPassMillis is when the last complete pass ended.
	lastPassMillis atomic.Int64

	// repairMu lets one log be repaired at a time.
	repairMu sync.Mutex

	mu sync.Mutex
	// failures has the logs whose last repair left damage.
	failures map[*storage.Log]repairFailure
	// differing has the logs that differed from their peers, each with its dispute if the peers didn't decide.
	differing map[*storage.Log]*DisputeError
	passes    []*pass
	// passRequested is signaled when a pass has work to do.
	passRequested chan struct{}
}

// New creates a Scrubber without starting it.
func New(cfg Config) *Scrubber {
	return &Scrubber{cfg: cfg, background: newLimiter(cfg.Rate), urgent: newLimiter(max(cfg.Rate, UrgentRate)),
		failures: map[*storage.Log]repairFailure{}, differing: map[*storage.Log]*DisputeError{},
		passRequested: make(chan struct{}, 1)}
}

// Run runs the Scrubber until ctx is done.
func (s *Scrubber) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { s.verifySuspects(ctx) })
	loops.Go(func() { s.verifyStarts(ctx) })
	loops.Go(func() { s.repairDamaged(ctx) })
	loops.Go(func() { s.compareChanged(ctx) })
	loops.Go(func() { s.verifyLastCopies(ctx) })
	loops.Go(func() { s.runPasses(ctx) })
	if s.cfg.Rate > 0 {
		loops.Go(func() { s.verifyDaily(ctx) })
		loops.Go(func() { s.verifyRead(ctx) })
	}
	loops.Wait()
}

// openLogs iterates over the replicas whose logs are open and online.
func (s *Scrubber) openLogs(yield func(Replica, *storage.Log) bool) {
	for r := range s.cfg.Replicas {
		if l := r.OpenedLog(); l != nil && l.Err() == nil && !r.Stopped() && !yield(r, l) {
			return
		}
	}
}

func (s *Scrubber) verifySuspects(ctx context.Context) {
	nextFileCheck := time.Now().Add(minFileCheckInterval)
	for wake.Sleep(ctx, tick) {
		if began := time.Now(); !began.Before(nextFileCheck) {
			for _, l := range s.openLogs {
				l.CheckFiles()
			}
			nextFileCheck = time.Now().Add(max(minFileCheckInterval, time.Since(began)*fileCheckShare))
		}
		for r, l := range s.openLogs {
			if l.HasSuspects() {
				s.verifyInBackground(ctx, r, l, storage.VerifyRequest{}, s.urgent)
			}
		}
	}
}

func (s *Scrubber) verifyLastCopies(ctx context.Context) {
	for wake.Sleep(ctx, tick) {
		for r, l := range s.openLogs {
			if done := r.AwaitsScrub(); done != nil && s.verifyLastCopy(ctx, r, l) {
				done()
			}
		}
	}
}

// verifyLastCopy reports whether a log has been verified, and no other replica is known to have other records.
func (s *Scrubber) verifyLastCopy(ctx context.Context, r Replica, l *storage.Log) bool {
	if _, differs := s.difference(l); differs {
		return false // compareChanged notices when that ends
	}
	if !s.verifyInBackground(ctx, r, l, storage.VerifyRequest{VerifiedBeforeMillis: math.MaxInt64}, s.urgent) {
		return false
	}
	err := s.compare(ctx, r, l, wholeLog(), throttleParts(ctx, s.urgent))
	_, differs := s.difference(l)
	// A reassignment must be able to remove replicas that are dead or full.
	return !differs && (err == nil || errors.Is(err, ErrNotInSync) || errors.Is(err, ErrUnsupported))
}

// verifyRead verifies the segments that are being read. Fetches don't verify checksums, so these are the segments in
// which corruption does harm.
func (s *Scrubber) verifyRead(ctx context.Context) {
	for wake.Sleep(ctx, readTick) {
		request := storage.VerifyRequest{ReadVerifiedBeforeMillis: s.cfg.NowMillis() - readInterval.Milliseconds()}
		for r, l := range s.openLogs {
			s.verifyInBackground(ctx, r, l, request, s.background)
		}
	}
}

// verifyInBackground is verify for a caller that has no use for an error. It reports whether the log was verified.
func (s *Scrubber) verifyInBackground(
	ctx context.Context, r Replica, l *storage.Log, request storage.VerifyRequest, rate *limiter,
) bool {
	_, err := s.verify(ctx, r, l, request, func(bytes int) error { return rate.wait(ctx, bytes) })
	if err != nil && ctx.Err() == nil && !errors.Is(err, storage.ErrClosed) {
		s.cfg.Logger.Warn("cannot verify a log", "partition", r.Name().String(), "error", err)
		wake.Sleep(ctx, minRepairBackoff)
	}
	return err == nil
}

// verify verifies a log. Where a log that isn't compacted has a gap, it asks the other copies whether they have records
// there. gapErr is set if one of them didn't respond.
func (s *Scrubber) verify(
	ctx context.Context, r Replica, l *storage.Log, request storage.VerifyRequest, throttle func(bytes int) error,
) (gapErr, err error) {
	request.NowMillis = s.cfg.NowMillis()
	request.Throttle = func(bytes int) error {
		s.verifiedBytes.Add(int64(bytes))
		return throttle(bytes)
	}
	request.IsMissing = func(gap storage.OffsetRange) bool {
		return gapErr == nil && slices.ContainsFunc(s.cfg.Sources(r), func(source Source) bool {
			found, err := source.Read(ctx, gap)
			if err != nil {
				gapErr = sourceError(source, err)
			}
			return source.InSync && len(found.Records) > 0
		})
	}
	err = l.Verify(request)
	return gapErr, err
}

// Stats are a Scrubber's metrics.
type Stats struct {
	VerifiedBytes int64
	// Repaired counts the logs whose damage was repaired completely.
	Repaired int64
	// LastPassMillis is when the last pass over all logs ended, or 0 if none has.
	LastPassMillis int64
}

// Stats returns the metrics since the start of the process.
func (s *Scrubber) Stats() Stats {
	return Stats{VerifiedBytes: s.verifiedBytes.Load(), Repaired: s.repaired.Load(),
		LastPassMillis: s.lastPassMillis.Load()}
}
