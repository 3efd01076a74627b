package quorum

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
)

func TestLogPartitionChanges_names_the_reason_and_summarizes_large_changes(t *testing.T) {
	logged := func(partitions int32) string {
		var delta metadata.Delta
		for i := range partitions {
			delta.Partitions = append(delta.Partitions, metadata.PartitionChange{
				Topic: &metadata.TopicInfo{Name: "t"}, Partition: i,
				Old: &metadata.PartitionInfo{Leader: 1 + i%2, ISR: []int32{1, 2}},
				New: &metadata.PartitionInfo{Leader: 2, ISR: []int32{2}}})
		}
		var out strings.Builder
		logPartitionChanges(slog.New(slog.NewTextHandler(&out, nil)), metadata.FenceBroker{BrokerID: 1}, delta)
		return out.String()
	}

	for _, want := range []string{
		`msg="leader changed" partition=t-0 reason="broker 1 was fenced" leader=2 previous_leader=1`,
		`msg="ISR changed" partition=t-1 reason="broker 1 was fenced"`,
	} {
		if got := logged(2); !strings.Contains(got, want) {
			t.Errorf("log for 2 partitions: got\n%s\nwant it to contain %s", got, want)
		}
	}

	want := `reason="broker 1 was fenced" partitions=5000 leader_changes=2500 without_leader=0 isr_shrinks=5000`
	if got := logged(5000); !strings.Contains(got, want) || strings.Count(got, "\n") != 1 {
		t.Errorf("log for 5000 partitions: got\n%.500s\nwant one line with %s", got, want)
	}
}
