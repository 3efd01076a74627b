package jsontree

import (
	"regexp"
	"strings"
	"sync"
)

// typedTime matches an optional date, an optional time of day, and an optional zone.
var typedTime = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?i)(\d{4}-\d\d-\d\d)?(?:[T ]?(\d\d?:\d\d)(?:(:\d\d)(?:[.,](\d+))?)?` +
		` ?(?:(Z|UTC|GMT)|([+-]\d\d)(?::?(\d\d))?)?)?$`)
})

// NormalizeTime rewrites a date, time or timestamp in a common informal or SQL format, such as "2026-03-04 10:11 +01",
// in the syntax of RFC 3339. It adds missing seconds but no other component, and preserves all digits. Any other text
// is returned unchanged.
func NormalizeTime(text string) string {
	m := typedTime().FindStringSubmatch(text)
	if m == nil || m[2] == "" {
		return text
	}
	date, clock, seconds, fraction, utc, offset := m[1], m[2], m[3], strings.TrimRight(m[4], "0"), m[5], m[6]
	if date != "" {
		date += "T"
	}
	if len(clock) < len("00:00") {
		clock = "0" + clock
	}
	if seconds == "" {
		seconds = ":00"
	}
	if fraction != "" {
		fraction = "." + fraction
	}
	switch {
	case utc != "":
		offset = "Z"
	case offset != "":
		offset += ":" + (m[7] + "00")[:2]
	}
	return date + clock + seconds + fraction + offset
}

// ExceedsNanoseconds reports whether a normalized time has more digits than time.Parse keeps.
func ExceedsNanoseconds(text string) bool {
	_, fraction, _ := strings.Cut(text, ".")
	return len(fraction)-len(strings.TrimLeft(fraction, "0123456789")) > 9
}
