package offsets

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/text"
)

// Position is a user-specified position in a partition. The zero value is the log start offset.
type Position struct {
	kind positionKind
	// value depends on the kind of position: it is an offset, a negative distance from the end offset, or a timestamp in
	// milliseconds.
	value int64
}

type positionKind int

const (
	atOffset positionKind = iota
	fromEnd
	atTimestamp
)

// ParsePosition parses start (or earliest), end (or latest), an offset, -N for the last N offsets, or a time. A time
// without a zone is in loc.
func ParsePosition(s string, loc *time.Location) (Position, error) {
	s = strings.TrimSpace(s)
	switch strings.ToLower(s) {
	case "start", "earliest", "beginning", "oldest":
		return Position{}, nil
	case "end", "latest", "newest":
		return Position{kind: fromEnd}, nil
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && !pointsAhead(s) {
		if n < 0 {
			return Position{fromEnd, n}, nil
		}
		return Position{atOffset, n}, nil
	}
	if t, err := text.ParseTime(s, loc); err == nil {
		return atTime(t), nil
	}
	return Position{}, fmt.Errorf("%.100q is not a position in a topic: use start, end, an offset such as 42, -10 for "+
		"the last ten offsets, or a time such as 2026-03-01T14:30:00Z", s)
}

// ParseRelativePosition is like ParsePosition, but also accepts a duration such as 10m, which it subtracts from now. A
// time without a zone is interpreted in now.Location().
func ParseRelativePosition(s string, now time.Time) (Position, error) {
	p, err := ParsePosition(s, now.Location())
	if err == nil {
		return p, nil
	}
	if ago, err := text.ParseDuration(s); err == nil && !pointsAhead(s) {
		return atTime(now.Add(-ago.Abs())), nil
	}
	return Position{}, fmt.Errorf("%w, or a duration before now such as 10m or 7d", err)
}

// pointsAhead reports whether a position has a plus sign. +1 would be offset 1 and +1h an hour ago, although whoever
// writes them wants to skip records.
func pointsAhead(s string) bool { return strings.HasPrefix(strings.TrimSpace(s), "+") }

// atTime clamps t to 1970 or later, because ListOffsets gives negative timestamps special meanings.
func atTime(t time.Time) Position { return Position{atTimestamp, max(0, t.UnixMilli())} }

// Timestamp reports whether the position is a time, and returns that time in milliseconds. For such a position, the
// caller must look up the offset for the timestamp and pass it to Resolve.
func (p Position) Timestamp() (millis int64, ok bool) { return p.value, p.kind == atTimestamp }

// Resolve returns the position's offset in a partition, clamped to the partition's range. timestampOffset is the offset
// of the first record at or after Timestamp, or -1 if all records are older. It is ignored unless the position is a
// time.
func (p Position) Resolve(r Range, timestampOffset int64) int64 {
	switch {
	case p.kind == atOffset:
		return r.Clamp(p.value)
	case p.kind == fromEnd:
		return r.Shift(r.End, p.value)
	case timestampOffset < 0:
		return r.End
	}
	return r.Clamp(timestampOffset)
}
