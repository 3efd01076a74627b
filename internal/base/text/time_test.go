package text

import (
	"strings"
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	for s, want := range map[string]time.Duration{
		"0": 0, "500ms": 500 * time.Millisecond, "2h30m": 150 * time.Minute, "-10m": -10 * time.Minute,
		"7d": 7 * day, "7 D": 7 * day, "1.5d": 36 * time.Hour, "0.1d": 144 * time.Minute, "1d12h": 36 * time.Hour,
		"-1d12h": -36 * time.Hour, "+1d": day, " 1H\t30M ": 90 * time.Minute, "1µs": time.Microsecond,
		"PT5S": 5 * time.Second, "P7D": 7 * day, "p1dt1m0.5s": day + time.Minute + 500*time.Millisecond,
		"-P1D": -day, "-PT1M": -time.Minute, "106751d": 106751 * day,
	} {
		if got, err := ParseDuration(s); err != nil || got != want {
			t.Errorf("ParseDuration(%q) = %v, %v; want %v", s, got, err, want)
		}
	}
	for _, s := range []string{"", " ", "5", "d", "P", "PT", "P1M", "P1Y", "1w", "1h1d", "1d1d", "--1d", "nand", "infd",
		"106752d", "106751d24h", "1e30d", "soon"} {
		if got, err := ParseDuration(s); err == nil || !strings.Contains(err.Error(), "7d") {
			t.Errorf("ParseDuration(%q) = %v, %v; want an error with examples", s, got, err)
		}
	}
}

func TestParseTime(t *testing.T) {
	east := time.FixedZone("", 2*60*60)
	for s, want := range map[string]string{
		"2026-03-01T14:30:00Z":      "2026-03-01T14:30:00Z",
		"2026-03-01t14:30:00.25z":   "2026-03-01T14:30:00.25Z",
		"2026-03-01T14:30:00-05:00": "2026-03-01T19:30:00Z",
		"2026-03-01 14:30Z":         "2026-03-01T14:30:00Z",
		" 2026-03-01  14:30:15 ":    "2026-03-01T12:30:15Z",
		"2026-03-01T14:30":          "2026-03-01T12:30:00Z",
		"2026-03-01":                "2026-02-28T22:00:00Z",
	} {
		got, err := ParseTime(s, east)
		if err != nil || got.UTC().Format(time.RFC3339Nano) != want {
			t.Errorf("ParseTime(%q) = %v, %v; want %s", s, got, err, want)
		}
	}
	for _, s := range []string{"", "14:30", "2026-02-30", "2026-03-01T25:00", "01/03/2026", "1767225600000"} {
		if got, err := ParseTime(s, east); err == nil {
			t.Errorf("ParseTime(%q) = %v; want an error", s, got)
		}
	}
}

func TestDurationFlag(t *testing.T) {
	var d time.Duration
	f := NewDurationFlag(&d, 2*time.Minute)
	if d != 2*time.Minute || f.String() != "2m" {
		t.Errorf("the default is %v, shown as %s", d, f)
	}
	if err := f.Set("soon"); err == nil || d != 2*time.Minute {
		t.Errorf("an invalid value gives %v and sets %v", err, d)
	}
	for s, shown := range map[string]string{"7d": "168h", "90m": "1h30m", "10s": "10s", "1h10s": "1h0m10s", "0": "0"} {
		want, _ := ParseDuration(s)
		if err := f.Set(s); err != nil || d != want || f.String() != shown {
			t.Errorf("Set(%q) = %v and sets %v, shown as %s", s, err, d, f)
		}
	}
}

func TestParseTime_accepts_the_zones_that_other_programs_write(t *testing.T) {
	want := time.Date(2026, 3, 1, 14, 30, 0, 0, time.UTC)
	for _, s := range []string{"2026-03-01T14:30:00.000+0000", "2026-03-01 15:30:00 +0100", "2026-03-01 09:30:00-05",
		"2026-03-01T20:00 +05:30"} {
		if got, err := ParseTime(s, time.FixedZone("", 7200)); err != nil || !got.Equal(want) {
			t.Errorf("ParseTime(%q): got %v, %v, want %v", s, got, err, want)
		}
	}
}
