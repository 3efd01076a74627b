package groups

import (
	"fmt"
	"strings"
	"testing"
)

func TestComplete(t *testing.T) {
	for _, c := range []struct {
		name, groupType string
		maxUnread       int
		want            string
		wantUnread      int
	}{
		{"adds the unread partitions", Classic, 9, "a-0:-1 a-1:7 a-2:-1:m a-3:-1", 2},
		{"up to a limit", Consumer, 1, "a-0:-1 a-1:7 a-2:-1:m", 1},
		{"but not to a share group", Share, 9, "a-1:7 a-2:-1:m", 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := Group{Type: c.groupType, Members: []Member{{ID: "m", Partitions: map[string][]int32{"a": {2, 4}}}}}
			g.AddOffset("deleted", 0, 3)
			g.AddOffset("a", 1, 7)
			unread := g.Complete(func(topic string) int32 { return map[string]int32{"a": 4}[topic] }, c.maxUnread)
			var rows []string
			for _, p := range g.Partitions {
				row := fmt.Sprintf("%s-%d:%d", p.Topic, p.Partition, p.Committed)
				if p.Owner != nil {
					row += ":" + p.Owner.ID
				}
				rows = append(rows, row)
			}
			if got := strings.Join(rows, " "); got != c.want || unread != c.wantUnread {
				t.Errorf("%s, %d unread", got, unread)
			}
		})
	}
}
