package status

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestFullDiskRemedy_applies_to_the_largest_topic(t *testing.T) {
	for want, largest := range map[string]cluster.LargestTopic{
		"lower its retention.ms or retention.bytes, or delete it, or add disk space": {Name: "t", Expires: true},
		"delete it, or raise --disk-budget":                                          {Name: "t", InBudget: true},
		"lower its min.compaction.lag.ms, or delete it, or add disk space":           {Name: "t", DelaysCompaction: true},
		"add disk space": {Name: "__consumer_offsets"},
		"check its uploads with kbroker tier check, or lower its retention.ms or retention.bytes, " +
			"or delete it, or add disk space": {Name: "t", Expires: true, AwaitsUploads: true},
	} {
		_, ways, _ := strings.Cut(fullDiskRemedy(largest), "; ")
		expect.Equal(t, "remedy", ways, want)
	}
}
