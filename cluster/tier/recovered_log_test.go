package tier

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
)

func TestRecoveredLog_lacks_described_offsets_only_if_objects_were_lost(t *testing.T) {
	l := RecoveredLog{Start: 10, End: 40, Segments: []metadata.RemoteSegment{{Base: 10, End: 20}, {Base: 30, End: 40}}}
	l.Described.Start = 5
	l.Described.End = 45
	if l.Lacks(0, 40) {
		t.Error("a gap counts although no object was lost")
	}
	l.Losses = []string{"objects are missing"}
	for offsets, want := range map[[2]int64]bool{{0, 5}: false, {0, 6}: true, {10, 20}: false, {10, 21}: true,
		{30, 40}: false, {30, 41}: true, {45, 50}: false} {
		if got := l.Lacks(offsets[0], offsets[1]); got != want {
			t.Errorf("offsets %v: got %v", offsets, got)
		}
	}
}
