package config

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

var durationPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\+?[Pp](?:(\+?[0-9]+)[Dd])?` +
		`(?:[Tt](?:(\+?[0-9]+)[Hh])?(?:(\+?[0-9]+)[Mm])?(?:(\+?[0-9]+(?:[.,][0-9]{0,9})?)[Ss])?)?$`)
})

// ISODuration parses an ISO 8601 duration such as "P1DT2H3M4.5S". It accepts exactly the syntax that Java accepts,
// because it is used for values that Kafka validates. A duration that overflows is capped. ok is false if s is invalid
// or negative.
func ISODuration(s string) (d time.Duration, ok bool) {
	m := durationPattern().FindStringSubmatch(s)
	if m == nil || strings.ContainsAny(s[len(s)-1:], "PpTt") {
		return 0, false
	}
	seconds := 0.0
	for i, length := range []float64{86400, 3600, 60, 1} {
		if n := m[i+1]; n != "" {
			v, _ := strconv.ParseFloat(strings.Replace(n, ",", ".", 1), 64) // an overflow returns infinity
			seconds += v * length
		}
	}
	if seconds >= math.MaxInt64/float64(time.Second) {
		return math.MaxInt64, true
	}
	return time.Duration(seconds * float64(time.Second)), true
}
