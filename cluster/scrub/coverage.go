package scrub

import (
	"maps"
	"time"
)

// passInterval is the time from the start of a log's routine pass to that of the next, if the rate allows it.
const passInterval = 24 * time.Hour

// coverage is how far the routine passes have come. It has no clock, and is stored as JSON.
type coverage struct {
	// Logs is keyed by topic ID and partition.
	Logs map[string]logCoverage `json:"logs"`
	// LastPassMillis is when every log had last been verified once more, or 0.
	LastPassMillis int64 `json:"lastPassMillis,omitempty"`

	unsaved bool
}

// logCoverage is the state of one log's passes. A pass verifies and compares one segment after the other.
type logCoverage struct {
	// SinceMillis is when the last complete pass started if Verified is true, and otherwise when the log was first seen.
	SinceMillis int64 `json:"sinceMillis"`
	Verified    bool  `json:"verified,omitempty"`
	// StartedMillis is when the current pass started, or 0. It continues at offset Next, and ends at End.
	StartedMillis int64 `json:"startedMillis,omitempty"`
	Next          int64 `json:"next,omitempty"`
	End           int64 `json:"end,omitempty"`
	// Failed is true if the pass has continued past an error. It will return to offset RetryFrom.
	Failed    bool  `json:"failed,omitempty"`
	RetryFrom int64 `json:"retryFrom,omitempty"`
}

// due reports whether a pass is to start or continue. A time in the future comes from a wrong clock.
func (c logCoverage) due(nowMillis int64) bool {
	age := nowMillis - c.SinceMillis
	return !c.Verified || age < 0 || age >= passInterval.Milliseconds()
}

// started returns the state with a pass up to the given offset, unless one is in progress.
func (c logCoverage) started(end, nowMillis int64) logCoverage {
	if c.StartedMillis == 0 {
		c.StartedMillis, c.Next, c.End = nowMillis, 0, end
	}
	return c
}

// failedAtNext returns the state after an error in the segment at offset Next.
func (c logCoverage) failedAtNext() logCoverage {
	if !c.Failed {
		c.Failed, c.RetryFrom = true, c.Next
	}
	return c
}

// advanced returns the state once the pass has reached an offset.
func (c logCoverage) advanced(to, nowMillis int64) (logCoverage, outcome) {
	switch {
	case to < c.End:
		c.Next = to
		return c, unfinished
	case !c.Failed:
		return logCoverage{SinceMillis: c.StartedMillis, Verified: true}, done
	case nowMillis-c.StartedMillis >= passInterval.Milliseconds(): // the other segments are due again
		return logCoverage{SinceMillis: c.SinceMillis, Verified: c.Verified}, stalled
	}
	c.Next, c.Failed, c.RetryFrom = c.RetryFrom, false, 0
	return c, stalled
}

func (c *coverage) set(key string, state logCoverage) {
	c.Logs[key] = state
	c.unsaved = true
}

// track adds and removes logs, so that the given ones remain, and notices when all have been verified once more.
func (c *coverage) track(hosted map[string]Replica, nowMillis int64) {
	maps.DeleteFunc(c.Logs, func(key string, _ logCoverage) bool { return hosted[key] == nil })
	complete := len(hosted) > 0 || nowMillis-c.LastPassMillis >= passInterval.Milliseconds()
	for key := range hosted {
		state, known := c.Logs[key]
		if !known {
			c.set(key, logCoverage{SinceMillis: nowMillis})
		}
		complete = complete && state.Verified && state.SinceMillis > c.LastPassMillis
	}
	if complete || c.LastPassMillis > nowMillis {
		c.LastPassMillis, c.unsaved = nowMillis, true
	}
}

// Coverage summarizes the routine passes.
type Coverage struct {
	// OldestUnverifiedMillis is the longest time that a segment may have gone without verification. For a replica that
	// has never been verified, it counts from when the Scrubber first saw the replica.
	OldestUnverifiedMillis int64 `json:"oldestUnverifiedMillis"`
	// NeverVerified counts the replicas whose first pass hasn't ended.
	NeverVerified int `json:"neverVerified"`
}

func (c *coverage) summary(hosted map[string]Replica, nowMillis int64) (sum Coverage) {
	for key := range hosted {
		state, known := c.Logs[key]
		if known {
			sum.OldestUnverifiedMillis = max(sum.OldestUnverifiedMillis, nowMillis-state.SinceMillis)
		}
		if !state.Verified {
			sum.NeverVerified++
		}
	}
	return sum
}
