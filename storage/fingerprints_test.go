package storage

import (
	"errors"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// supersededHistory has two closed segments. Offset 3 in the second supersedes offset 1 in the first.
func supersededHistory(t *testing.T) *cleanLog {
	cfg := cleanConfig()
	l := openClean(t, cfg)
	for _, segment := range [][]kv{{{"a", "1"}, {"b", "1"}, {"c", "1"}}, {{"b", "2"}}} {
		for _, record := range segment {
			l.put(record)
		}
		l.newSegment()
	}
	cfg.SegmentBytes = 1 // compaction doesn't merge the segments
	l.SetConfig(cfg)
	return l
}

func TestFirstCompacted_finds_the_gap_of_an_interrupted_compaction_after_the_policy_has_changed(t *testing.T) {
	l, interrupted := supersededHistory(t), errors.New("interrupted")
	first := l.segments.current().segments[0]
	_, err := l.Clean(CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1<<20, 0.9), Throttle: func(int) (bool, error) {
		if l.segments.current().segments[0] != first {
			return false, interrupted
		}
		return false, nil
	}})
	expect.ErrorIs(t, "the compaction", err, interrupted)
	l.setCompacted(false)

	expect.Equal(t, "FirstCompacted(3)", l.FirstCompacted(3), 1)
	l.reopen(false)
	expect.Equal(t, "FirstCompacted(3) after a crash", l.FirstCompacted(3), 1)
}

func TestFirstCompacted_does_not_take_lost_offsets_for_compacted_ones(t *testing.T) {
	whole, l := supersededHistory(t), openClean(t, cleanConfig())
	l.setCompacted(false)
	for _, offset := range []int64{0, 2, 3} {
		found := testkit.Must(whole.ReadIntact(OffsetRange{Start: offset, End: offset + 1}, 1<<20))
		testkit.Must(l.AppendAsFollower(l.now, found.Records))
	}

	l.Integrity().SetLosses([]Loss{{OffsetRange: OffsetRange{Start: 1, End: 2}}})
	expect.Equal(t, "FirstCompacted(3)", l.FirstCompacted(3), 3)
}
