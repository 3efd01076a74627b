package clusterlink

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
)

func TestGroupView_CommitsAndStateAtEachBoundary(t *testing.T) {
	const none = -1
	open, sealed := mirroredRange{2, 4, 8, false}, mirroredRange{2, 4, 8, true}
	for name, c := range map[string]struct {
		r             mirroredRange
		source, local int64
		renew         bool
		baseline      metadata.Baseline
		commit        int64
		state         metadata.GroupState
	}{
		"at the mirror's start":         {open, 4, none, false, nil, 4, groupSynced},
		"before the mirror's start":     {open, 3, none, false, nil, 3, groupUnread},
		"deleted at the source, too":    {mirroredRange{4, 4, 8, false}, 0, none, false, nil, 0, groupSynced},
		"at the mirror's end":           {open, 8, 7, false, nil, 8, groupSynced},
		"beyond the mirror's end":       {open, 9, 7, false, nil, 8, groupBehind},
		"beyond a sealed mirror's end":  {sealed, 9, 8, false, nil, none, groupSynced},
		"unchanged":                     {open, 6, 6, false, nil, none, groupSynced},
		"unchanged, and renewed":        {open, 6, 6, true, nil, 6, groupSynced},
		"rewound at the source":         {open, 6, 7, false, nil, 6, groupSynced},
		"rewound after the promotion":   {sealed, 6, 7, true, nil, 6, groupSynced},
		"beyond a truncated mirror":     {open, 9, 9, true, nil, none, groupBehind},
		"moved":                         {open, 6, 7, true, metadata.Baseline{"t": 6}, none, groupMoved},
		"moved, and used at the source": {open, 7, 6, true, metadata.Baseline{"t": 6}, none, groupConflict},
		"moved, and late records read":  {sealed, 9, 8, true, metadata.Baseline{"t": 8}, none, groupMoved},
	} {
		tp, stopped := partition{Topic: "t"}, partition{Topic: "stopped"}
		v := groupView{source: groupOffsets{tp: {offset: c.source}, stopped: {offset: 99}}, local: groupOffsets{},
			ranges: map[partition]mirroredRange{tp: c.r}, moved: c.baseline != nil, baseline: c.baseline}
		if c.local != none {
			v.local[tp] = committed{offset: c.local}
		}
		commits := v.offsetsToCommit(c.renew)
		if o, ok := commits[tp]; ok != (c.commit != none) || ok && o.offset != c.commit || len(commits) > 1 {
			t.Errorf("%s: it commits %v, want %d", name, commits, c.commit)
		}
		problem := c.state == groupUnread || c.state == groupAhead || c.state == groupConflict
		if got := v.status(); got.State != c.state || got.State.IsProblem() != problem {
			t.Errorf("%s: the group is %s, want %s", name, got, c.state)
		}
		if got := v.currentBaseline(); len(got) != 1 || got["t"] != min(c.source, c.r.end) {
			t.Errorf("%s: the baseline is %v", name, got)
		}
	}
}
