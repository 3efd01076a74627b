package control

import (
	"context"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/traffic"
	"github.com/kbroker/kbroker/internal/control/warnings"
	"github.com/kbroker/kbroker/internal/ingest"
)

func (c *Control) warningRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("GET", "/warnings", "Lists probable mistakes of the clients since the last reset, and what to change.",
			c.ListWarnings),
	}
}

// ListWarnings lists the warnings since the last reset, oldest first.
func (c *Control) ListWarnings(context.Context, rest.Nothing) (warnings.List, error) {
	return c.warnings.All(), nil
}

// NoteExpired lets the warnings watch a record that had expired before it was written.
func (c *Control) NoteExpired(r warnings.ExpiredRecord) { c.warnings.NoteExpired(r) }

// noteIfExpired calls NoteExpired if the oldest of the records that were written to a partition has expired.
func (c *Control) noteIfExpired(t *metadata.TopicInfo, to traffic.Partition, records []ingest.Record, offsets []int64) {
	oldest := 0
	for i, r := range records {
		if r.TimestampMillis < records[oldest].TimestampMillis {
			oldest = i
		}
	}
	timestampMillis := records[oldest].TimestampMillis
	if (clusterAccess{c}).HasExpired(to, timestampMillis) {
		c.NoteExpired(warnings.ExpiredRecord{Partition: to, TopicID: t.ID, Offset: offsets[oldest],
			TimestampMillis: timestampMillis})
	}
}

// explainLag is called when a wait has timed out. It returns a hint for the error message if a group is behind because
// its commits are off by one, and "" otherwise.
func (c *Control) explainLag(conditions []Condition, groups []Group) string {
	for _, m := range conditions {
		for _, g := range groups {
			if m.Lag == nil || m.Group != g.ID {
				continue
			}
			lagging := traffic.Offsets{}
			for _, p := range g.Partitions {
				if p.Lag > 0 && m.covers(p) {
					lagging[traffic.Partition{Topic: p.Topic, Index: p.Partition}] = p.Committed
				}
			}
			if w := c.warnings.CheckCommits(g.ID, lagging); w != nil {
				return "; " + w.Message + ". " + w.Advice
			}
		}
	}
	return ""
}
