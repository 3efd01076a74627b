package httpapi

import (
	"github.com/kbroker/kbroker/internal/httpapi/prom"
)

// Links provides the metrics of cluster links.
type Links struct {
	Topics func() []FollowedTopic
}

// FollowedTopic holds the metrics of a mirror topic.
type FollowedTopic struct {
	Link, Topic string
	// State is empty if another broker exports the topic's state. In that case, Late is not set either. Late means that
	// the source topic received records after the mirror topic was promoted.
	State string
	Late  bool
	// Leads is set if this broker leads partitions of the topic. The remaining fields cover those partitions.
	Leads         bool
	RecordsBehind int64
	SecondsBehind float64
	Cuts          int64
}

func (l *Links) collect(page *prom.Page) {
	metric := func(name, help string, more ...string) *prom.Metric {
		return prom.New("kbroker_follow_"+name, help, append([]string{"link", "topic"}, more...)...)
	}
	state := metric("topic_state", "1 for the current state of a mirror topic.", "state")
	late := metric("late_records", "1 if the source topic received records after the mirror topic was promoted.")
	records := metric("records_behind", "Mirror lag in offsets, summed over the partitions that this broker leads.")
	seconds := metric("seconds_behind", "Time since the partitions that this broker leads were last caught up with the source.")
	cuts := metric("cuts_total", "Truncations of mirror partitions because the source lost records.")
	for _, t := range l.Topics() {
		if t.State != "" {
			page.Gauge(state, 1, t.Link, t.Topic, t.State)
			page.Gauge(late, map[bool]float64{true: 1}[t.Late], t.Link, t.Topic)
		}
		if t.Leads {
			page.Gauge(records, float64(t.RecordsBehind), t.Link, t.Topic)
			page.Gauge(seconds, t.SecondsBehind, t.Link, t.Topic)
			page.Counter(cuts, float64(t.Cuts), t.Link, t.Topic)
		}
	}
}
