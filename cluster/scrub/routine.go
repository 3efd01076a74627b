package scrub

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"math"
	"path"
	"slices"
	"sort"
	"strconv"
	"time"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// coverageInterval is how often the Scrubber looks for logs whose routine pass is due, and stores its coverage. The
	// first interval keeps the passes away from the load of a startup.
	coverageInterval = time.Minute
	// saveIntervalPerLog lengthens the time between two writes of a large file.
	saveIntervalPerLog = 10 * time.Millisecond
	// passRetryInterval is how soon a pass returns to the segments that it couldn't verify or compare.
	passRetryInterval = 10 * time.Minute
	// coverageFile is in Config.Dir. Without it, the passes merely start over.
	coverageFile = "kbroker-scrub"
	// maxCoverageBytes allows for the most partitions that a cluster can have.
	maxCoverageBytes = 64 << 20
)

func coverageKey(r Replica) string {
	return storage.FormatID(r.TopicID()) + "/" + strconv.Itoa(int(r.Name().Partition))
}

func (s *Scrubber) replicasByKey() map[string]Replica {
	hosted := map[string]Replica{}
	for r := range s.cfg.Replicas {
		hosted[coverageKey(r)] = r
	}
	return hosted
}

func (s *Scrubber) findUnverified(want wantFunc) {
	hosted, now := s.replicasByKey(), s.cfg.NowMillis()
	s.mu.Lock()
	s.schedule.coverage.track(hosted, now)
	logs := maps.Clone(s.schedule.coverage.Logs)
	s.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(logs)) { // the order breaks ties
		if state := logs[key]; state.due(now) {
			want(hosted[key], state.SinceMillis)
		}
	}
}

// verifyNextSegment is one step of a log's routine pass.
func (s *Scrubber) verifyNextSegment(ctx context.Context, r Replica) outcome {
	l, err := r.Log()
	if err != nil || r.Stopped() {
		return stalled
	}
	key := coverageKey(r)
	s.mu.Lock()
	before := s.schedule.coverage.Logs[key]
	s.mu.Unlock()
	if !before.due(s.cfg.NowMillis()) { // a requested pass has covered the log
		return done
	}
	state := before.started(l.LogEndOffset(), s.cfg.NowMillis())
	segment := restOfSegment(l, max(state.Next, l.LogStartOffset()))
	if !s.verifyAndCompare(ctx, r, l, segment, state.StartedMillis) {
		state = state.failedAtNext()
	}
	state, result := state.advanced(segment.End, s.cfg.NowMillis())
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() == nil && s.schedule.coverage.Logs[key] == before {
		s.schedule.coverage.set(key, state)
	}
	return result
}

// restOfSegment returns the offsets from the given one to the end of its segment. The active segment has no end.
func restOfSegment(l *storage.Log, from int64) storage.OffsetRange {
	active := l.SegmentBaseOf(l.LogEndOffset())
	if from >= active {
		return storage.OffsetRange{Start: from, End: math.MaxInt64}
	}
	length := sort.Search(int(active-from), func(n int) bool { return l.SegmentBaseOf(from+int64(n)) > from })
	return storage.OffsetRange{Start: from, End: from + int64(max(length, 1))}
}

// verifyAndCompare reports whether the state of some offsets is known. Damage and disputes are reported elsewhere.
func (s *Scrubber) verifyAndCompare(
	ctx context.Context, r Replica, l *storage.Log, offsets storage.OffsetRange, sinceMillis int64,
) bool {
	request := storage.VerifyRequest{VerifiedBeforeMillis: sinceMillis, Within: offsets}
	if s.verifyInBackground(ctx, r, l, request, s.background) != nil {
		return false
	}
	err := s.compare(ctx, r, l, offsets, throttleParts(ctx, s.background))
	return err == nil || isDispute(err) || errors.Is(err, ErrUnsupported)
}

// recordVerified lets a requested pass, which started at the given time, count as a routine one.
func (s *Scrubber) recordVerified(r Replica, startedMillis int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.Rate > 0 {
		s.schedule.coverage.set(coverageKey(r), logCoverage{SinceMillis: startedMillis, Verified: true})
	}
}

func (s *Scrubber) loadCoverage() {
	var stored coverage
	b, err := vfs.ReadFile(s.cfg.FS, path.Join(s.cfg.Dir, coverageFile), maxCoverageBytes)
	if err == nil {
		err = json.Unmarshal(b, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.cfg.Logger.Info("cannot read the scrubber's progress; starting over", "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && stored.Logs != nil {
		s.schedule.coverage = stored
	}
}

func (s *Scrubber) saveCoverageIfDue(context.Context, Replica) outcome {
	if !s.cfg.Clock.Now().Before(s.nextSave) {
		s.saveCoverage()
	}
	return done
}

func (s *Scrubber) saveCoverage() {
	s.mu.Lock()
	current := s.schedule.coverage
	current.Logs = maps.Clone(current.Logs)
	s.schedule.coverage.unsaved = false
	s.mu.Unlock()
	if !current.unsaved {
		return
	}
	s.nextSave = s.cfg.Clock.Now().Add(time.Duration(len(current.Logs)) * saveIntervalPerLog)
	b, err := json.Marshal(current)
	if err == nil {
		err = vfs.WriteFile(s.cfg.FS, path.Join(s.cfg.Dir, coverageFile), b, true)
	}
	if err != nil {
		s.cfg.Logger.Warn("cannot store the scrubber's progress", "error", err)
	}
}
