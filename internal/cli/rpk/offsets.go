package rpk

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/base/text"
)

// bound is where reading starts or ends in each partition.
type bound struct {
	kind boundKind
	// n is a number of records, an offset, or a timestamp in milliseconds since the epoch.
	n int64
}

type boundKind int

const (
	afterStart boundKind = iota
	afterEnd             // n offsets after the end, or before it if n is negative
	atOffset
	atTime
	never
)

// timeOfDay matches a timestamp with a time of day, whose colons don't separate FROM from TO.
const timeOfDay = `[\d-]+[Tt ]\d\d?:\d\d(?::\d\d(?:\.\d+)?)?(?:[Zz]|[+-]\d\d:\d\d)?`

// parseRange parses --offset: FROM or FROM:TO. If the value starts with @, FROM and TO are times instead of offsets.
func parseRange(s string, now time.Time) (from, to bound, err error) {
	half := `(start|oldest|end|newest|[+-]?\d+)?`
	rest, times := strings.CutPrefix(s, "@")
	if times {
		half = `(end|` + timeOfDay + `|[^:]+)?`
	}
	m := regexp.MustCompile(`^` + half + `(?::` + half + `)?$`).FindStringSubmatch(rest)
	if m == nil {
		return from, to, fmt.Errorf("invalid --offset %q. Examples: start, end, 47, +2, -3, :end, 2:5, @-1h, "+
			"@2026-01-02:end", s)
	}
	to.kind = never
	for i, b := range []*bound{&from, &to} {
		switch word := m[1+i]; {
		case word == "":
		case word == "start" || word == "oldest":
			*b = bound{kind: afterStart}
		case word == "end" || word == "newest":
			*b = bound{kind: afterEnd}
		case times:
			at, absolute, err := parseTime(word, now)
			if err != nil {
				return from, to, fmt.Errorf("invalid --offset %q: %w", s, err)
			}
			*b = bound{atTime, at.UnixMilli()}
			if absolute {
				now = at // if TO is a duration, it counts from this time
			}
		default:
			b.kind = map[byte]boundKind{'+': afterStart, '-': afterEnd}[word[0]]
			if word[0] != '+' && word[0] != '-' {
				b.kind = atOffset
			}
			if b.n, err = strconv.ParseInt(word, 10, 64); err != nil {
				return from, to, fmt.Errorf("invalid --offset: %w", err)
			}
		}
	}
	return from, to, nil
}

// parseTime parses a Unix timestamp in seconds or milliseconds, a date or time, or a duration from now. As in rpk,
// a time without a zone is in UTC.
func parseTime(s string, now time.Time) (at time.Time, absolute bool, err error) {
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && len(s) == 13 {
		return time.UnixMilli(n), true, nil
	} else if err == nil && len(s) == 10 {
		return time.Unix(n, 0), true, nil
	}
	if at, err := text.ParseTime(s, time.UTC); err == nil {
		return at, true, nil
	}
	d, err := text.ParseDuration(s)
	return now.Add(d), false, err
}

// offset converts the bound to a client offset, for a consumer whose partitions are not known in advance.
func (b bound) offset() kgo.Offset {
	switch o := kgo.NewOffset(); b.kind {
	case afterEnd:
		return o.AtEnd().Relative(b.n)
	case atOffset:
		return o.At(b.n)
	case atTime:
		return o.AfterMilli(b.n)
	default:
		return o.AtStart().Relative(b.n)
	}
}

// topicPartition is a partition of a topic.
type topicPartition struct {
	topic     string
	partition int32
}

// span is the offset range that remains to be consumed in a partition.
type span struct{ at, end int64 }

// spans returns the offset range between two bounds for the given partitions of each topic, or for all partitions if
// the list is empty.
func (c *call) spans(topics []string, only []int32, from, to bound, committed bool) (map[topicPartition]*span, error) {
	listEnds := c.admin.ListEndOffsets
	if committed {
		listEnds = c.admin.ListCommittedOffsets
	}
	var problem error
	list := func(lister func(context.Context, ...string) (kadm.ListedOffsets, error)) kadm.ListedOffsets {
		listed, err := lister(c.ctx, topics...)
		problem = cmp.Or(problem, err, listed.Error())
		return listed
	}
	starts, ends := list(c.admin.ListStartOffsets), list(listEnds)
	finder := func(b bound) func(start, end kadm.ListedOffset) int64 {
		var since kadm.ListedOffsets
		if b.kind == atTime {
			since = list(func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
				return c.admin.ListOffsetsAfterMilli(ctx, b.n, topics...)
			})
		}
		return func(start, end kadm.ListedOffset) int64 {
			at := map[boundKind]int64{afterStart: start.Offset + b.n, afterEnd: end.Offset + b.n, atOffset: b.n,
				atTime: since[start.Topic][start.Partition].Offset, never: end.Offset}[b.kind]
			return offsets.Range{Start: start.Offset, End: end.Offset}.Clamp(at)
		}
	}
	first, last := finder(from), finder(to)
	all := map[topicPartition]*span{}
	starts.Each(func(start kadm.ListedOffset) {
		if end := ends[start.Topic][start.Partition]; len(only) == 0 || slices.Contains(only, start.Partition) {
			all[topicPartition{start.Topic, start.Partition}] = &span{first(start, end), last(start, end)}
		}
	})
	if problem == nil && len(all) == 0 {
		problem = fmt.Errorf("the partitions %v do not exist", only)
	}
	return all, problem
}
