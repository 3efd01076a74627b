package control

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/control/incidents"
	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
)

// Incidents returns what has gone wrong since the last reset. The report begins with it.
func (c *Control) Incidents() *incidents.List { return c.cfg.Journal.Incidents() }

// NoteAutoCreated adds a topic that a client has auto-created to the report, unless it is an internal topic.
func (c *Control) NoteAutoCreated(topic, clientID string) {
	if !metadata.IsInternalTopic(topic) {
		c.Incidents().NoteCreatedTopic(incidents.CreatedTopic{Topic: topic, ClientID: clientID})
	}
}

func (c *Control) topicsOf(brokers []Broker) incidents.Topics {
	view := c.journalView(0)
	return incidents.Topics{
		Name:       func(id [16]byte) string { return c.cfg.Journal.TopicName(view, id) },
		Partitions: func(name string) int32 { return partitionsOf(brokers, name) },
	}
}

// partitionsOf returns the number of a topic's partitions, or 0 if no running broker knows the topic.
func partitionsOf(brokers []Broker, topic string) int32 {
	if len(brokers) == 0 {
		return 0
	}
	return trafficTopic(withLatestMetadata(brokers).Node().Image().Topic(topic)).Partitions
}

// incidentLines describes the first reportLines incidents of a kind, one per line.
func incidentLines[T any](all incidents.Counts[T], describe func(incident T, count int) string) (lines []string) {
	more := all.Unlisted
	for i, e := range all.Entries {
		if i < reportLines {
			lines = append(lines, describe(e.Incident, e.Count))
		} else {
			more += e.Count
		}
	}
	if more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return lines
}

func withCount(line string, count int) string {
	return fmt.Sprintf("%s (%s)", line, text.Counted(count, "time"))
}

func clientName(id string) string { return cmp.Or(id, "a client without an ID") }

func errorLines(all incidents.Counts[incidents.Error]) []string {
	return incidentLines(all, func(e incidents.Error, count int) string {
		request := []string{message.APIName(e.API)}
		if e.Group != "" {
			request = append(request, "group "+e.Group)
		}
		if e.TransactionalID != "" {
			request = append(request, "transactional ID "+e.TransactionalID)
		}
		if e.Topic != "" {
			request = append(request, "topic "+e.Topic)
		}
		if e.TopicID != [16]byte{} {
			request = append(request, "topic ID "+base64.RawURLEncoding.EncodeToString(e.TopicID[:]))
		}
		if e.Partition >= 0 {
			request = append(request, fmt.Sprint("partition ", e.Partition))
		}

		line := fmt.Sprintf("%s: %s: %s", clientName(e.ClientID), strings.Join(request, ", "), message.ErrorName(e.Code))
		if e.Injected {
			line += ", injected"
		}
		return withCount(line, count)
	})
}

func rejectedSchemaLines(all incidents.Counts[incidents.RejectedSchema]) []string {
	return incidentLines(all, func(s incidents.RejectedSchema, count int) string {
		return withCount(s.Subject+": "+s.Reason, count)
	})
}

// closureLines describes the connections that the brokers closed most recently. Equal closures on several brokers or
// listeners share a line.
func closureLines(all []wire.Closure) []string {
	slices.SortStableFunc(all, func(a, b wire.Closure) int { return b.Time.Compare(a.Time) })
	var merged incidents.Counts[wire.Closure]
	for _, c := range all {
		i := slices.IndexFunc(merged.Entries, func(e incidents.Counted[wire.Closure]) bool {
			return e.Incident.ClientID == c.ClientID && e.Incident.Reason == c.Reason
		})
		if i >= 0 {
			merged.Entries[i].Count += c.Count
		} else {
			merged.Entries = append(merged.Entries, incidents.Counted[wire.Closure]{Incident: c, Count: c.Count})
		}
	}
	return incidentLines(merged, func(c wire.Closure, count int) string {
		return withCount(fmt.Sprintf("%s %s: %s", c.Time.Format("15:04:05.000"), cmp.Or(c.ClientID, c.Remote), c.Reason),
			count)
	})
}

func createdTopicLines(ctx context.Context, brokers []Broker, all incidents.Counts[incidents.CreatedTopic]) []string {
	return incidentLines(all, func(t incidents.CreatedTopic, _ int) string {
		creator := clientName(t.ClientID)
		if t.ByControlAPI {
			creator = "the control API"
		}
		return fmt.Sprintf("%s: by %s, %s", t.Topic, creator, describeRecordCount(ctx, brokers, t.Topic))
	})
}

// describeRecordCount says how many records a topic has. They are counted like a lag.
func describeRecordCount(ctx context.Context, brokers []Broker, topic string) string {
	const unknown = "number of records unknown"
	if len(brokers) == 0 {
		return unknown
	}
	partitions := partitionsOf(brokers, topic)
	if partitions == 0 {
		return "deleted since"
	}

	var records int64
	for i := range partitions {
		p, err := leaderOf(brokers, topic, i)
		if err != nil {
			return unknown
		}
		start, _, _ := p.Offsets()
		n, err := unread(ctx, p, start, max(0, countedLag-records))
		if err != nil {
			return unknown
		}
		records += n
	}
	return text.Counted(int(records), "record")
}

func departureLines(all incidents.Counts[incidents.Departure]) []string {
	return incidentLines(all, func(d incidents.Departure, count int) string {
		what := "left"
		switch {
		case d.RemovedFor != "":
			what = "was removed: " + d.RemovedFor
		case d.ClientReason != "":
			what = `left: "` + d.ClientReason + `"`
		}
		return withCount(fmt.Sprintf("%s: %s %s", d.Group, clientName(d.ClientID), what), count)
	})
}
