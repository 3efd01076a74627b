package control

import (
	"strconv"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/control/rest"
)

// position is a place in a log, before it is known which log.
type position struct {
	// number is an offset; if it is negative, it counts from the end.
	number int64
	end    bool
	time   time.Time
}

// parsePosition reads start, end, an offset, a negative one that counts from the end, or a time.
func parsePosition(s string) (position, error) {
	switch s {
	case "", "start":
		return position{}, nil
	case "end":
		return position{end: true}, nil
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return position{number: n}, nil
	}
	if t, err := time.Parse(time.RFC3339, s); err == nil {
		return position{time: t}, nil
	}
	p := rest.Refuse("%q is no place in a topic", s)
	p.Allowed = []string{"start", "end", "an offset such as 17", "-5 for the last five offsets",
		"a time such as 2026-01-31T12:00:00Z"}
	return position{}, p
}

// offset returns the place in a partition, between its first offset and its end.
func (at position) offset(p *replica.Partition) (int64, error) {
	start, end, _ := p.Offsets()
	switch {
	case at.end:
		return end, nil
	case !at.time.IsZero():
		found, err := p.OffsetForTimestamp(at.time.UnixMilli(), replica.ReadCommitted)
		if err != nil {
			return 0, err
		}
		if found.Offset < 0 {
			return end, nil
		}
		return found.Offset, nil
	case at.number < 0:
		return max(start, end+at.number), nil
	}
	return min(max(start, at.number), end), nil
}
