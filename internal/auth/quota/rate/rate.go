// Package rate measures how much is used per second as Apache Kafka does, so that clients have to wait as long as
// there. It has no clock: times are since a fixed moment of the caller's.
package rate

import (
	"math"
	"time"
)

// Windows say over which time a rate is measured: so many windows of one size.
type Windows struct {
	Number int           // quota.window.num
	Size   time.Duration // quota.window.size.seconds
}

// maxWindows is how many windows a Usage has at most. If the settings want more, they get larger ones.
const maxWindows = 60

// Normal returns windows that can be used: zero values become Kafka's defaults, and too many windows fewer and larger
// ones.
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

// All returns how long all windows take together.
func (w Windows) All() time.Duration { return time.Duration(w.Number) * w.Size }

// Usage is what was used lately, as Kafka's Rate counts it. A window begins with the first use after the last one has
// ended, and counts until all windows have passed since its last use. The zero Usage is ready to use.
type Usage struct {
	windows []window
	current int
}

type window struct {
	start, last time.Duration
	sum         float64
}

// Add counts an amount, which may be negative.
func (u *Usage) Add(w Windows, amount float64, now time.Duration) {
	if len(u.windows) == 0 {
		u.windows = append(u.windows, window{start: now})
	}
	if now-u.windows[u.current].start >= w.Size {
		// One more than the settings say, since the oldest one may count only in part.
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

// Wait returns after which time the average rate is no higher than perSecond, if nothing is used meanwhile.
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
	// Else the rate of a client that has just begun would be far too high. Only the fraction of a window counts in
	// addition, as in Kafka: so at the end of a window the time seems to go back.
	if full := int(elapsed / w.Size); full < w.Number-1 {
		elapsed += time.Duration(w.Number-1-full) * w.Size
	}
	elapsed = max(elapsed, time.Millisecond)
	return max(0, Seconds(total/perSecond)-elapsed)
}

// Seconds returns s seconds in whole milliseconds, no more than an answer can say.
func Seconds(s float64) time.Duration {
	return time.Duration(math.Round(min(s*1000, math.MaxInt32))) * time.Millisecond
}
