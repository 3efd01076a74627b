package httpapi

import (
	"net/http"

	"github.com/kbroker/kbroker/internal/httpapi/prom"
)

// Links are the calls and metrics of the links that follow other clusters.
type Links struct {
	// Handler answers /follow and the paths below it. It asks for the login itself.
	Handler http.Handler
	Topics  func() []FollowedTopic
}

// FollowedTopic holds the metrics of a topic of a link.
type FollowedTopic struct {
	Link, Topic string
	// State is empty where another broker exports it. Late goes with it.
	State string
	Late  bool
	// Leads says that this broker leads partitions of the topic, which the other fields count.
	Leads         bool
	RecordsBehind int64
	SecondsBehind float64
	Cuts          int64
}

func (l *Links) collect(page *prom.Page) {
	metric := func(name, help string, more ...string) *prom.Metric {
		return prom.New("kbroker_follow_"+name, help, append([]string{"link", "topic"}, more...)...)
	}
	state := metric("topic_state", "1 for the state of a topic of a link.", "state")
	late := metric("late_records", "1 where the source has got records after the topic's promotion.")
	records := metric("records_behind", "Offsets that the source has more, in the partitions that this broker leads.")
	seconds := metric("seconds_behind", "Time since the partitions that this broker leads had all of the source's records.")
	cuts := metric("cuts_total", "Times that a copy was cut back because the source had lost records.")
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
