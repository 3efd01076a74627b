package text

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// ParseDuration parses a duration in Go's format (500ms, 2h30m), with days (7d, 1.5d, 1d12h), or in ISO 8601 format
// (PT5S, P1DT12H). It ignores case and spaces. The result may be negative. A number other than 0 needs a unit.
func ParseDuration(s string) (time.Duration, error) {
	d, ok := parseDuration(strings.ToLower(strings.Join(strings.Fields(s), "")))
	if !ok {
		return 0, fmt.Errorf("%.100q is not a duration: use a number with a unit, such as 500ms, 5s, 2h30m, 7d or PT5S", s)
	}
	return d, nil
}

// parseDuration parses a duration that is in lower case and has no spaces.
func parseDuration(s string) (time.Duration, bool) {
	if d, err := time.ParseDuration(s); err == nil {
		return d, true
	}
	s, negative := strings.CutPrefix(s, "-")
	if !negative {
		s = strings.TrimPrefix(s, "+")
	}
	if iso, isISO := strings.CutPrefix(s, "p"); isISO {
		date, clock, _ := strings.Cut(iso, "t")
		if date != "" && !strings.HasSuffix(date, "d") { // months and years have no fixed length
			return 0, false
		}
		s = date + clock
	}
	var days time.Duration
	if count, rest, hasDays := strings.Cut(s, "d"); hasDays {
		n, err := strconv.ParseFloat(count, 64)
		if err != nil || math.Signbit(n) || math.IsNaN(n) || n >= math.MaxInt64/float64(day) {
			return 0, false
		}
		whole, fraction := math.Modf(n)
		days = time.Duration(whole)*day + time.Duration(math.Round(fraction*float64(day)))
		s = cmp.Or(rest, "0")
	}
	d, err := time.ParseDuration(s)
	if err != nil || days < 0 || d > math.MaxInt64-days {
		return 0, false
	}
	if negative {
		return -(days + d), true
	}
	return days + d, true
}

// ParseTime accepts each of timeLayouts, followed by one of zoneLayouts. Go accepts fractional seconds after any
// seconds field.
var (
	timeLayouts = [...]string{"2006-01-02T15:04:05", "2006-01-02T15:04"}
	zoneLayouts = [...]string{"Z07:00", "", "Z0700", "Z07", " Z07:00", " Z0700"}
)

// ParseTime parses an RFC 3339 timestamp, ignoring case. A space may replace the T, and the zone may be written as
// +0100 or +01. The zone, the seconds or the whole time of day may be omitted. A timestamp without a zone is in loc,
// and a date without a time means midnight.
func ParseTime(s string, loc *time.Location) (time.Time, error) {
	normalized := strings.Join(strings.Fields(strings.ToUpper(s)), " ")
	if !strings.Contains(normalized, "T") {
		date, clock, _ := strings.Cut(normalized, " ")
		normalized = date + "T" + cmp.Or(clock, "00:00")
	}
	for _, layout := range timeLayouts {
		for _, zone := range zoneLayouts {
			if t, err := time.ParseInLocation(layout+zone, normalized, loc); err == nil {
				return t, nil
			}
		}
	}
	return time.Time{}, fmt.Errorf("%.100q is not a date or time: use a format such as 2026-03-01T14:30:00Z, "+
		"'2026-03-01 14:30' or 2026-03-01", s)
}

// DurationFlag is a pflag.Value that accepts every format of ParseDuration.
type DurationFlag time.Duration

// NewDurationFlag sets *p to its default and returns the flag value that stores into it:
//
//	flags.Var(text.NewDurationFlag(&timeout, 5*time.Second), "timeout", "...")
func NewDurationFlag(p *time.Duration, defaultValue time.Duration) *DurationFlag {
	*p = defaultValue
	return (*DurationFlag)(p)
}

// Set parses s into the flag.
func (f *DurationFlag) Set(s string) error {
	d, err := ParseDuration(s)
	if err != nil {
		return err
	}
	*f = DurationFlag(d)
	return nil
}

// String returns the value without trailing zero units: 2m, not 2m0s.
func (f *DurationFlag) String() string {
	s := time.Duration(*f).String()
	if s == "0s" {
		return "0" // pflag doesn't print a default of "0" in the help, but would print "0s"
	}
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// Type returns the placeholder that the help shows for the value.
func (*DurationFlag) Type() string { return "duration" }
