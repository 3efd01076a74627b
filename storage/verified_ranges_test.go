package storage

import (
	"errors"
	"os"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func rangeOf(from, end, firstOffset, endOffset int64) verifiedRange {
	return verifiedRange{byteRange{from, end}, OffsetRange{Start: firstOffset, End: endOffset}}
}

func TestVerifiedRanges_join_only_if_bytes_and_offsets_are_continuous(t *testing.T) {
	for name, c := range map[string]struct {
		middle verifiedRange
		want   bool
	}{
		"adjacent":         {rangeOf(100, 200, 10, 20), true},
		"overlapping":      {rangeOf(50, 250, 5, 25), true},
		"missing bytes":    {rangeOf(101, 200, 10, 20), false},
		"missing offsets":  {rangeOf(100, 200, 11, 20), false},
		"repeated offsets": {rangeOf(100, 200, 9, 20), false},
	} {
		ranges := verifiedRanges{}.with(rangeOf(200, 300, 20, 30)).with(rangeOf(0, 100, 0, 10)).with(c.middle)
		expect.Equal(t, name+": all is covered", ranges.cover(byteRange{0, 300}, 0), c.want)
	}
}

func TestVerifiedRanges_keep_the_largest_at_their_limit(t *testing.T) {
	ranges := verifiedRanges{rangeOf(0, 100, 0, 10)}
	for i := int64(20); i < 100; i += 2 {
		ranges = ranges.with(rangeOf(10*i, 10*i+10, i, i+1))
	}
	expect.Equal(t, "ranges", len(ranges), maxVerifiedRanges)
	expect.Equal(t, "the largest is kept", ranges.cover(byteRange{0, 100}, 0), true)
	expect.Equal(t, "the latest is kept", ranges.cover(byteRange{980, 990}, 98), true)
}

func TestRead_verifies_old_bytes_once_unless_the_segment_is_suspect(t *testing.T) {
	written := openClean(t, testConfig())
	for range 3 {
		written.put(kv{"k", "v"})
	}
	written.newSegment()
	testkit.Check(t, written.Close(testNow))
	l := openTest(t, written.fs, testConfig(), OpenOptions{CleanShutdown: true, RecoveryPoint: 3, VerifyReads: true})
	s := l.segments.current().segments[0]
	findsDamage := func(from, upTo int64) bool {
		r, err := l.Read(from, upTo, 1<<20, true)
		if err == nil {
			r.Release()
		}
		return errors.Is(err, ErrDamaged)
	}
	expect.Equal(t, "damage in intact batches", findsDamage(0, 1) || findsDamage(1, 2), false)

	// Only a read that verifies a batch can notice this.
	f := testkit.Must(l.fs.Open(s.path(suffixLog), os.O_RDWR))
	for i := range int64(3) {
		testkit.Must(f.WriteAt([]byte("x"), (i+1)*l.Size()/3-1))
	}
	testkit.Check(t, f.Close())

	expect.Equal(t, "a second reader verifies", findsDamage(0, 2), false)
	expect.Equal(t, "time of the last scrub", s.integrity().verifiedMillis, 0)
	expect.Equal(t, "a read of other bytes verifies", findsDamage(2, 3), true)
	expect.Equal(t, "a read of the suspect segment verifies", findsDamage(0, 2), true)
}
