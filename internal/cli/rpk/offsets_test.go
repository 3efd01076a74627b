package rpk

import (
	"testing"
	"time"
)

func TestParseRange_accepts_times_and_durations(t *testing.T) {
	const day = 24 * time.Hour
	midnight := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	now, open := midnight.Add(10*day), bound{kind: never}
	at := func(sinceMidnight time.Duration) bound { return bound{atTime, midnight.Add(sinceMidnight).UnixMilli()} }
	for s, want := range map[string][2]bound{
		"@-1h":                       {at(10*day - time.Hour), open},
		"@-7d:-1d":                   {at(3 * day), at(9 * day)},
		"@2026-03-01:end":            {at(0), {kind: afterEnd}},
		"@1772323200:1772323201000":  {at(0), at(time.Second)},
		"@2026-03-01T00:00:00.5Z:1h": {at(time.Second / 2), at(time.Hour + time.Second/2)},
		"@2026-03-01T14:00:10m":      {at(14 * time.Hour), at(14*time.Hour + 10*time.Minute)},
		"@2026-03-01T14:00:00+02:00": {at(12 * time.Hour), open},
	} {
		if from, to, err := parseRange(s, now); err != nil || from != want[0] || to != want[1] {
			t.Errorf("parseRange(%q) = %v, %v, %v; want %v", s, from, to, err, want)
		}
	}
	for _, s := range []string{"@soon", "@5", "@2026-02-30", "@1h:2h:3h"} {
		if _, _, err := parseRange(s, now); err == nil {
			t.Errorf("parseRange(%q) succeeds", s)
		}
	}
}
