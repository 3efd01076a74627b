package offsets

import (
	"math"
	"strings"
	"testing"
	"time"
)

func TestLag(t *testing.T) {
	for name, c := range map[string]struct {
		partition       Range
		committed, want int64
	}{
		"behind":                    {Range{10, 20}, 15, 5},
		"caught up":                 {Range{10, 20}, 20, 0},
		"no committed offset":       {Range{10, 20}, -1, 10},
		"records were deleted":      {Range{10, 20}, 3, 10},
		"the topic was emptied":     {Range{20, 20}, 19, 0},
		"committed beyond the end":  {Range{10, 20}, 25, 0},
		"start listed after an end": {Range{22, 20}, 5, 0},
	} {
		if got := c.partition.Lag(c.committed); got != c.want {
			t.Errorf("%s: lag %d, want %d", name, got, c.want)
		}
	}
}

func TestShift(t *testing.T) {
	for delta, want := range map[int64]int64{0: 15, 2: 17, -2: 13, 6: 20, -6: 10, math.MaxInt64: 20, math.MinInt64: 10} {
		if got := (Range{10, 20}).Shift(15, delta); got != want {
			t.Errorf("15 shifted by %d is %d, want %d", delta, got, want)
		}
	}
}

func TestPosition_resolves_within_the_range(t *testing.T) {
	for s, want := range map[string]int64{"start": 10, " Earliest ": 10, "END": 20, "latest": 20, "0": 10, "12": 12,
		"99": 20, "-3": 17, "-99": 10, "-9223372036854775808": 10} {
		p, err := ParseRelativePosition(s, time.Now())
		if _, isTime := p.Timestamp(); err != nil || isTime || p.Resolve(Range{10, 20}, -1) != want {
			t.Errorf("%q is %+v, %v; want offset %d", s, p, err, want)
		}
	}
	p := atTime(time.UnixMilli(5))
	for found, want := range map[int64]int64{-1: 20, 3: 10, 15: 15, 25: 20} {
		if got := p.Resolve(Range{10, 20}, found); got != want {
			t.Errorf("a timestamp at offset %d resolves to %d, want %d", found, got, want)
		}
	}
}

func TestPosition_with_a_plus_sign_is_rejected(t *testing.T) {
	for _, s := range []string{"+1", "+0", " +0", "+1h"} {
		p, err := ParseRelativePosition(s, time.Now())
		if err == nil || !strings.Contains(err.Error(), "an offset such as") {
			t.Errorf("%q: got %+v and %v, want an error that lists the positions", s, p, err)
		}
	}
}

func TestPosition_times(t *testing.T) {
	now := time.Date(1970, 1, 9, 1, 0, 0, 0, time.FixedZone("", 3600))
	const day = 86_400_000
	for s, want := range map[string]int64{"7d": day, "-24h": 7 * day, "1970-01-03 01:00": 2 * day,
		"1970-01-01T00:00:01Z": 1000, "1969-12-31T23:59:59.998Z": 0, "30d": 0} {
		p, err := ParseRelativePosition(s, now)
		if got, isTime := p.Timestamp(); err != nil || !isTime || got != want {
			t.Errorf("%q is %+v, %v; want timestamp %d", s, p, err, want)
		}
	}
	if _, err := ParsePosition("10m", time.UTC); err == nil {
		t.Error("a duration is accepted without a current time")
	}
	if _, err := ParseRelativePosition("yesterday", now); err == nil || !strings.Contains(err.Error(), "10m") {
		t.Errorf("error %v", err)
	}
}
