package native

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// place is a place in a partition, as people write it.
type place struct {
	kind placeKind
	// n is the offset, how many records before the end, or the time in ms since 1970.
	n int64
}

type placeKind int

const (
	atStart placeKind = iota
	beforeEnd
	atOffset
	sinceTime
)

// parsePlace reads start, end, an offset, -N for the last N records, a time, or a duration ago.
func parsePlace(s string) (place, error) {
	switch strings.ToLower(s) {
	case "start", "earliest", "beginning", "oldest":
		return place{atStart, 0}, nil
	case "end", "latest", "newest":
		return place{beforeEnd, 0}, nil
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		if n < 0 {
			return place{beforeEnd, -n}, nil
		}
		return place{atOffset, n}, nil
	}
	if d, err := time.ParseDuration(s); err == nil {
		return place{sinceTime, time.Now().Add(-d.Abs()).UnixMilli()}, nil
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02T15:04",
		"2006-01-02 15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, s, time.Local); err == nil {
			return place{sinceTime, t.UnixMilli()}, nil
		}
	}
	return place{}, fmt.Errorf("%q isn't known (allowed: start, end, 42, -10, 10m, 2026-01-02T15:04:05)", s)
}

// in returns the place in a partition that has these offsets. since is the first record at the time, if the place is
// one.
func (p place) in(start, end, since int64) int64 {
	at := start
	switch p.kind {
	case beforeEnd:
		at = end - p.n
	case atOffset:
		at = p.n
	case sinceTime:
		if at = since; at < 0 {
			at = end
		}
	}
	return min(max(at, start), end)
}
