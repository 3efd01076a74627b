package rest

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/text"
)

// AtOnce is the value that an explicit duration of 0 in a request is decoded to. A zero time.Duration can't be used,
// because it means that the field was omitted and the call's default applies.
const AtOnce = time.Nanosecond

// The suffixes of the two fields that accompany each duration in a response.
const (
	MillisSuffix = "Millis"
	ISOSuffix    = "Iso"
)

const day = 24 * time.Hour

// duration parses a duration. The second argument is the field's path, for error messages. A number without a unit is
// rejected as ambiguous, except for 0.
func duration(s, at string) (any, error) {
	d, err := text.ParseDuration(s)
	if err != nil {
		return nil, BadRequest("%s: %v", at, err)
	}
	return int64(cmp.Or(d, AtOnce)), nil
}

// iso formats a duration in ISO 8601, such as P7D or PT1M0.5S.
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
	part(day, "D")
	if d == 0 && strings.HasSuffix(s, "D") {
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
