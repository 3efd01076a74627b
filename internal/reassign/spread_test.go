package reassign

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestSpread_reports_no_change_unless_a_selected_topic_is_moving(t *testing.T) {
	for _, selected := range []bool{false, true} {
		f := newFakeCluster(4, 1)
		f.partitions[0].target = []int32{1, 2, 4}
		s := &spreader{run: f.run(), replicas: 3, minISR: 2}
		s.selected = func(string) bool { return selected }
		testkit.Check(t, s.printTopics(testkit.Must(s.describe(t.Context())), nil, nil))
		if strings.Contains(f.out.String(), "need no change") == selected {
			t.Errorf("with selected=%t, the output is %q", selected, &f.out)
		}
	}
}
