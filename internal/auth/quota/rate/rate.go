// Package rate measures rates with Apache Kafka's algorithm, so that clients get the same throttle times. It has no
// clock: the caller passes times relative to an arbitrary origin.
package rate

import (
	"math"
	"time"
)

// Windows defines the period over which a rate is measured, as a number of equally sized sample windows.
type Windows struct {
	Number int           // quota.window.num
	Size   time.Duration // quota.window.size.seconds
}

// maxWindows is the maximum number of windows. If more are configured, fewer and larger windows are used instead.
const maxWindows = 60

// Normal returns normalized windows: zero values are replaced by Kafka's defaults, and if there are more than
// maxWindows windows, they are replaced by fewer, larger ones.
func (w Windows) Normal() Windows {
	if w.Number <= 0 {
		w.Number = 11
	}
	w.Size = max(w.Size, time.Second)
	if w.Number > maxWindows {
		merged := (w.Number + maxWindows - 1) / maxWindows
		w.Number, w.Size = (w.Number+merged-1)/merged, w.Size*time.Duration(merged)
	}
	return w
}

// All returns the total duration of all windows.
func (w Windows) All() time.Duration { return time.Duration(w.Number) * w.Size }

// Usage tracks recent usage, like Kafka's Rate. A new window starts with the first use after the previous window has
// ended. A window expires once the total duration of all windows has passed since its last use. The zero value is ready
// to use.
type Usage struct {
	windows []window
	current int
}

type window struct {
	start, last time.Duration
	sum         float64
}

// Add records an amount, which may be negative.
func (u *Usage) Add(w Windows, amount float64, now time.Duration) {
	if len(u.windows) == 0 {
		u.windows = append(u.windows, window{start: now})
	}
	if now-u.windows[u.current].start >= w.Size {
		// Keep one more window than configured, since the oldest one may only partly overlap the period.
		u.current = (u.current + 1) % (w.Number + 1)
		if u.current >= len(u.windows) {
			u.current = len(u.windows)
			u.windows = append(u.windows, window{})
		}
		u.windows[u.current] = window{start: now}
	}
	c := &u.windows[u.current]
	c.sum += amount
	c.last = now
}

// Wait returns how long it takes, without further usage, for the average rate to drop to perSecond.
func (u *Usage) Wait(w Windows, perSecond float64, now time.Duration) time.Duration {
	total, since := 0.0, now
	for i := range u.windows {
		c := &u.windows[i]
		if now-c.last >= w.All() {
			*c = window{start: now, last: now}
		}
		total += c.sum
		since = min(since, c.start)
	}
	elapsed := now - since
	// Measure over at least w.Number-1 windows; otherwise the rate of a new client would be far too high. As in Kafka, a
	// shorter elapsed time is padded by adding whole windows.
	if full := int(elapsed / w.Size); full < w.Number-1 {
		elapsed += time.Duration(w.Number-1-full) * w.Size
	}
	elapsed = max(elapsed, time.Millisecond)
	return max(0, Seconds(total/perSecond)-elapsed)
}

// Seconds converts s seconds to a duration, rounded to milliseconds and capped at the largest throttle time that a
// response can hold.
func Seconds(s float64) time.Duration {
	return time.Duration(math.Round(min(s*1000, math.MaxInt32))) * time.Millisecond
}
