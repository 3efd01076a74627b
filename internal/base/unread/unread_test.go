package unread_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/base/unread"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// partition has one letter for each offset: r is a record, a an aborted record, m a marker, and o a record of an open
// transaction. Each offset takes a MiB, and a fetch returns one.
type partition string

const offsetBytes = 1 << 20

func (p partition) log() unread.Log {
	stable, _, _ := strings.Cut(string(p), "o")
	return unread.Log{LastStable: int64(len(stable)), End: int64(len(p))}
}

func (p partition) fetch(f unread.Fetch) (unread.Fetched, error) {
	kind := p[f.Offset]
	if kind == 'm' || kind == 'a' && f.ReadCommitted {
		return unread.Fetched{Next: f.Offset + 1, Bytes: offsetBytes}, nil
	}
	return unread.Fetched{Next: f.Offset, HasRecord: true, Bytes: offsetBytes}, nil
}

func (p partition) cause(t *testing.T, s *unread.Search) unread.Cause {
	testkit.Check(t, s.Continue(p.log(), p.fetch))
	return s.Cause(p.log())
}

var upToTheLimit = partition(strings.Repeat("a", unread.MaxBytes/offsetBytes))

func TestSearch_finds_the_cause(t *testing.T) {
	for _, c := range []struct {
		partition partition
		from      int64
		want      unread.Cause
	}{
		{"rm", 2, unread.NoRecords},
		{"rm", 1, unread.NoRecords},
		{"rmaaaaaaaaaaam", 1, unread.NoRecords},
		{"rmo", 0, unread.Record},
		{"aamro", 0, unread.Record},
		{"rmo", 2, unread.OpenTransaction},
		{"rmaaaaaaaaaaamor", 1, unread.OpenTransaction},
		{"ormr", 2, unread.OpenTransaction},
		{"orm", 2, unread.NoRecords},
		{upToTheLimit + "o", 0, unread.OpenTransaction},
		{upToTheLimit + "mo", 0, unread.Unknown},
		{upToTheLimit + "m", 0, unread.Unknown},
	} {
		expect.Equal(t, "cause in "+string(c.partition), c.partition.cause(t, new(unread.From(c.from))), c.want)
	}
}

func TestSearch_follows_a_log_that_changes(t *testing.T) {
	for name, c := range map[string]struct {
		from          int64
		before, after partition
		want          unread.Cause
	}{
		"a commit":                  {0, "o", "rm", unread.Record},
		"an abort":                  {0, "o", "am", unread.NoRecords},
		"an abort behind the start": {1, "oo", "aam", unread.NoRecords},
		"a new record":              {0, "m", "mr", unread.Record},
		"more aborted records":      {0, upToTheLimit, upToTheLimit + upToTheLimit, unread.NoRecords},
	} {
		s := unread.From(c.from)
		c.before.cause(t, &s)
		expect.Equal(t, "cause after "+name, c.after.cause(t, &s), c.want)
	}
}

func TestSearch_concludes_nothing_from_a_failed_or_empty_fetch(t *testing.T) {
	const p = partition("mo")
	for _, failure := range []error{nil, errors.New("no leader")} {
		s := unread.From(0)
		err := s.Continue(p.log(), func(unread.Fetch) (unread.Fetched, error) { return unread.Fetched{}, failure })
		expect.Equal(t, "the fetch's error is returned", errors.Is(err, failure), true)
		expect.Equal(t, "cause", s.Cause(p.log()), unread.Unknown)
		expect.Equal(t, "cause at the next attempt", p.cause(t, &s), unread.OpenTransaction)
	}
}
