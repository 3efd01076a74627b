package rest

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"time"
)

// AtOnce is what a given duration of 0 becomes. In Go, 0 stands for a call's default.
const AtOnce = time.Nanosecond

// The endings of the two fields that stand beside each duration of an answer.
const (
	MillisSuffix = "Millis"
	ISOSuffix    = "Iso"
)

const day = 24 * time.Hour

// duration reads text such as 5s, 7d or PT5S. A bare number would be ambiguous, but 0 isn't.
func duration(s, at string) (any, error) {
	d, ok := parseDuration(strings.ReplaceAll(s, " ", ""))
	if !ok {
		return nil, Refuse("%s: %v isn't a duration (allowed: such as 500ms, 5s, 2h30m, 7d, PT5S)", at, s)
	}
	return int64(cmp.Or(d, AtOnce)), nil
}

func parseDuration(s string) (time.Duration, bool) {
	if iso, is := strings.CutPrefix(strings.ToLower(s), "p"); is {
		date, clock, _ := strings.Cut(iso, "t")
		if date != "" && !strings.HasSuffix(date, "d") { // months and years have no fixed length
			return 0, false
		}
		s = date + clock
	}
	days := time.Duration(0)
	if before, after, found := strings.Cut(s, "d"); found { // ParseDuration knows no days
		if n, err := strconv.ParseUint(before, 10, 16); err == nil {
			days, s = time.Duration(n)*day, cmp.Or(after, "0")
		}
	}
	d, err := time.ParseDuration(s)
	return days + d, err == nil && d <= math.MaxInt64-days
}

// iso writes a duration as ISO 8601 does, such as P7D or PT1M0.5S.
func iso(d time.Duration) string {
	s := "P"
	if d < 0 {
		s, d = "-P", -d
	}
	part := func(unit time.Duration, letter string) {
		if d >= unit {
			s, d = s+strconv.FormatInt(int64(d/unit), 10)+letter, d%unit
		}
	}
	if part(day, "D"); d == 0 && strings.HasSuffix(s, "D") {
		return s
	}
	s += "T"
	part(time.Hour, "H")
	part(time.Minute, "M")
	if d > 0 || strings.HasSuffix(s, "T") {
		s += strconv.FormatFloat(float64(d)/float64(time.Second), 'f', -1, 64) + "S"
	}
	return s
}
