package tier

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestRecoveredLog_lacks_described_offsets_only_if_objects_were_lost(t *testing.T) {
	l := RecoveredLog{Start: 10, End: 40, Segments: []metadata.RemoteSegment{{Base: 10, End: 20}, {Base: 30, End: 40}}}
	l.Described.Start = 5
	l.Described.End = 45
	expect.Equal(t, "whether a gap counts as lacking although no object was lost", l.Lacks(0, 40), false)

	l.Losses = []string{"objects are missing"}
	for offsets, want := range map[[2]int64]bool{{0, 5}: false, {0, 6}: true, {10, 20}: false, {10, 21}: true,
		{30, 40}: false, {30, 41}: true, {45, 50}: false} {
		expect.Equal(t, fmt.Sprint("whether the log lacks some of the offsets ", offsets), l.Lacks(offsets[0], offsets[1]),
			want)
	}
}
