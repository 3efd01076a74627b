package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestCleanerPausesLastUntilEveryHolderResumesOrExpires(t *testing.T) {
	var p cleanerPauses
	now := time.Unix(1000, 0)
	p.add("a", now, time.Second)
	expect.RequireEqual(t, "whether the end of a pause that delayed nothing wakes the cleaner", p.remove("a"), false)
	expect.RequireEqual(t, "whether the cleaner is paused after the only holder has resumed", p.active(now), false)

	p.add("a", now, time.Second)
	p.add("b", now, time.Minute)
	expect.RequireEqual(t, "whether the cleaner is paused with two holders", p.active(now), true)
	expect.RequireEqual(t, "whether the end of a pause that delayed the cleaner wakes it", p.remove("b"), true)
	expect.RequireEqual(t, "whether the cleaner is paused after one of two holders has resumed", p.active(now), true)
	expect.RequireEqual(t, "whether the cleaner is paused after the last pause has expired",
		p.active(now.Add(time.Second)), false)

	for i := range maxCleanerPauses + 1 {
		p.add(fmt.Sprint(i), now, time.Second)
	}
	p.add("0", now, time.Minute)
	expect.Equal(t, "pauses at the limit", len(p.expires), maxCleanerPauses)
	expect.Equal(t, "whether a pause that was renewed at the limit is active", p.active(now.Add(time.Second)), true)
}
