package scrub

import (
	"context"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// UrgentRate is the rate, in bytes per second, at which suspect segments are verified and damaged ones are rewritten,
	// unless Config.Rate is higher.
	UrgentRate = 64 << 20
	// tick is how often the Scrubber looks for suspect and damaged logs.
	tick = time.Second
)

// Replica is a partition that this broker hosts.
type Replica interface {
	Name() storage.TopicPartition
	TopicID() metadata.TopicID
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
	// DamageChanged reports that damage was found, repaired or given up.
	DamageChanged()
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
	// FS and Dir are where the progress of that verification is stored.
	FS  vfs.FS
	Dir string
	// Replicas iterates over the replicas that this broker hosts.
	Replicas iter.Seq[Replica]
	// Sources returns the other copies of a replica, the preferred one first.
	Sources func(Replica) []Source
	// OutOfSync reports whether a replica is outside the ISR. By default, none is.
	OutOfSync func(Replica) bool
	// Peers returns the other in-sync replicas, or ErrNotInSync if there is none. An only replica has no peers.
	Peers func(Replica) ([]Peer, error)
	// Behind returns the partitions that the metadata assigns to this broker, but that aren't in sync here.
	Behind func() []storage.TopicPartition
	// ChangeLosses changes a partition's losses in the metadata. When it returns, they apply to this broker's log.
	ChangeLosses func(context.Context, Replica, LossChange) error
	// StopsOnLoss reports whether only an operator may record a loss.
	StopsOnLoss func() bool
	// Space returns the limits that apply to a log's size.
	Space func(*storage.Log) []Space
	// MeasureSpace makes Space count all logs that are open by now. It may be nil.
	MeasureSpace func()
	// NowMillis is the clock that the logs use.
	NowMillis func() int64
	// Clock times the retries, leases and pauses. If it is nil, they use the system's clock.
	Clock  Clock
	Logger *slog.Logger
}

// Clock is a monotonic clock.
type Clock interface {
	Now() time.Time
	// Sleep returns false if ctx is done first.
	Sleep(ctx context.Context, d time.Duration) bool
}

type systemClock struct{}

func (systemClock) Now() time.Time                                  { return time.Now() }
func (systemClock) Sleep(ctx context.Context, d time.Duration) bool { return wake.Sleep(ctx, d) }

// Scrubber verifies and repairs the logs of one broker. Its methods are safe for concurrent use.
type Scrubber struct {
	cfg                Config
	background, urgent *limiter
	allJobs            []*job
	// elapsed is the sum of the ticks so far. Only the caller of Run or Step uses it.
	elapsed time.Duration

	verifiedBytes, repaired atomic.Int64
	nextFileCheck           atomic.Pointer[time.Time]
	// nextSave is when the coverage may be stored again. Only the routine worker uses it.
	nextSave time.Time

	// repairMu lets one log be repaired at a time.
	repairMu sync.Mutex
	absent   absentBytes // guarded by repairMu
	offers   *offers

	mu       sync.Mutex
	schedule schedule
	// working shows which workers have a goroutine.
	working [numWorkers]bool
	// samples has the offsets at which each log remains to be compared by a sample.
	samples map[*storage.Log][]int64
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
	if cfg.Clock == nil {
		cfg.Clock = systemClock{}
	}
	if cfg.OutOfSync == nil {
		cfg.OutOfSync = func(Replica) bool { return false }
	}
	s := &Scrubber{cfg: cfg, background: newLimiter(cfg.Rate), urgent: newLimiter(max(cfg.Rate, UrgentRate)),
		failures: map[*storage.Log]repairFailure{}, differing: map[*storage.Log]*DisputeError{},
		samples: map[*storage.Log][]int64{}, schedule: newSchedule(), passRequested: make(chan struct{}, 1),
		offers: newOffers()}
	s.allJobs = s.jobs()
	s.nextFileCheck.Store(new(cfg.Clock.Now().Add(minFileCheckInterval)))
	return s
}

// onlineLog returns a replica's log, or nil unless it is open and online.
func onlineLog(r Replica) *storage.Log {
	if l := r.OpenedLog(); l != nil && l.Err() == nil && !r.Stopped() {
		return l
	}
	return nil
}

// openLogs iterates over the replicas whose logs are open and online.
func (s *Scrubber) openLogs(yield func(Replica, *storage.Log) bool) {
	for r := range s.cfg.Replicas {
		if l := onlineLog(r); l != nil && !yield(r, l) {
			return
		}
	}
}

// Stats are a Scrubber's metrics.
type Stats struct {
	VerifiedBytes int64
	// Repaired counts the logs whose damage was repaired completely.
	Repaired int64
	// LastPassMillis is when the last pass over all logs ended, or 0 if none has.
	LastPassMillis int64
	// Coverage is nil if there is no background verification.
	Coverage *Coverage
}

// Stats returns the metrics. The counters start at 0 in each process.
func (s *Scrubber) Stats() Stats {
	stats := Stats{VerifiedBytes: s.verifiedBytes.Load(), Repaired: s.repaired.Load()}
	var hosted map[string]Replica
	if s.cfg.Rate > 0 {
		hosted = s.replicasByKey()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	stats.LastPassMillis = s.schedule.coverage.LastPassMillis
	if hosted != nil {
		stats.Coverage = new(s.schedule.coverage.summary(hosted, s.cfg.NowMillis()))
	}
	return stats
}
