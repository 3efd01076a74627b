package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/scenarios"
	"github.com/kbroker/kbroker/internal/control/warnings"
)

// reportLines is the maximum number of entries in each section of a report.
const reportLines = 20

func (c *Control) reportRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("GET", "/report", "Describes the current state, for the output of a failed test.", c.Report),
	}
}

// Report is a human-readable summary of the cluster's state, for diagnosing a failed test.
type Report struct {
	Text string `json:"text" jsonschema:"errors that clients got, rejected schemas, connections that the broker closed, auto-created topics, members that expired or left, brokers that aren't running, scenarios, warnings, readers that have kept their positions across a reset, topics, consumer lag, faults with their hits, and the last 20 requests"`
}

// Report describes what has gone wrong since the last reset, and the current state. It never waits.
func (c *Control) Report(ctx context.Context, _ rest.Nothing) (Report, error) {
	var b strings.Builder
	section := func(title string, lines []string) {
		if len(lines) == 0 {
			fmt.Fprintf(&b, "%s: none\n", title)
			return
		}
		fmt.Fprintf(&b, "%s:\n", title)
		for _, line := range lines {
			fmt.Fprintf(&b, "  %s\n", text.Printable(line))
		}
	}
	sectionIfAny := func(title string, lines []string) {
		if len(lines) > 0 {
			section(title, lines)
		}
	}

	topics, _ := c.ListTopics(ctx, TopicFilter{}) // neither call can fail
	groups, _ := c.ListGroups(ctx, rest.Nothing{})
	brokers := c.cfg.Brokers()
	for i := range groups {
		_, _, coordinator := describeGroup(brokers, groups[i].ID)
		c.addSubscribedTopics(ctx, &groups[i], brokers, coordinator, countedLag, nil)
	}

	found := c.Incidents().All(c.topicsOf(brokers))
	sectionIfAny("errors that clients got", errorLines(found.Errors))
	sectionIfAny("schemas that the registry rejected", rejectedSchemaLines(found.RejectedSchemas))
	sectionIfAny("connections closed by the broker", closureLines(c.cfg.States.Closures()))
	sectionIfAny("auto-created topics", createdTopicLines(ctx, brokers, found.CreatedTopics))
	sectionIfAny("members that expired or left", departureLines(notableDepartures(found, groups, brokers)))

	for _, broker := range c.listBrokers() {
		if broker.State != BrokerRunning {
			fmt.Fprintf(&b, "broker %d: %s\n", broker.ID, broker.State)
		}
	}
	sectionIfAny("scenarios", scenarioLines(c.scenarios.All()))
	sectionIfAny("warnings", warningLines(c.warnings.All()))
	sectionIfAny("readers without a group", staleReaderLines(c.cfg.States.StaleReaders()))
	if len(brokers) == 0 {
		b.WriteString("topics and groups: unknown, because no broker is running\n")
	} else {
		section("topics", topicLines(topics))
		section("groups", groupLines(ctx, brokers, groups))
	}
	section("faults", faultLines(c.cfg.Faults.History()))
	section("last requests, without heartbeats and empty fetches", c.cfg.Journal.Lines(c.journalView(0), reportLines))
	return Report{b.String()}, nil
}

// scenarioLines describes the scenarios and their evidence.
func scenarioLines(all []scenarios.State) (lines []string) {
	for _, s := range all {
		effect := "took effect"
		if !s.TookEffect {
			effect = "has had no effect"
		}
		lines = append(lines, fmt.Sprintf("%s %s: %s", s.Name, effect, s.Summary))
		for _, e := range s.Evidence {
			lines = append(lines, "  "+e.String())
		}
	}
	return lines
}

// warningLines describes the first reportLines warnings.
func warningLines(list warnings.List) (lines []string) {
	for _, w := range list.Warnings[:min(len(list.Warnings), reportLines)] {
		lines = append(lines, w.Kind+": "+w.Message, "  "+w.Advice+".")
	}
	if more := len(list.Warnings) - reportLines; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	if list.Partial {
		lines = append(lines, "only part of the traffic was examined")
	}
	return lines
}

// staleReaderLines describes the readers that may have skipped records, and the remedy.
func staleReaderLines(all []StaleReader) (lines []string) {
	for _, r := range all {
		reset := "the last reset"
		if r.Earlier {
			reset = "an earlier reset"
		}
		lines = append(lines, fmt.Sprintf("client %q continued at offset %d of %s-%d, which %s had rewound to %d",
			r.ClientID, r.Position, r.Topic, r.Partition, reset, r.EndOffset))
	}
	if len(all) > 0 {
		lines = append(lines, "Unless such a reader seeks, it skips records or stops. Declare its topic, and reset with "+
			"keep: offsets, which each test package has as an option.")
	}
	if slices.ContainsFunc(all, func(r StaleReader) bool { return r.EndOffset > 0 }) {
		lines = append(lines, "That doesn't apply to a partition with setup records: restart its reader for each test.")
	}
	return lines
}

// topicLines describes the first reportLines topics, one per line.
func topicLines(topics []Topic) (lines []string) {
	for _, t := range topics[:min(len(topics), reportLines)] {
		var offsets []string
		for _, p := range t.Partitions[:min(len(t.Partitions), reportLines)] {
			offsets = append(offsets, numberOr(p.StartOffset, "?")+"-"+numberOr(p.EndOffset, "?"))
		}
		if len(t.Partitions) > reportLines {
			offsets = append(offsets, "...")
		}
		lines = append(lines, fmt.Sprintf("%s: %s, offsets %s", t.Name, text.Counted(len(t.Partitions), "partition"),
			strings.Join(offsets, " ")))
	}
	if more := len(topics) - reportLines; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return lines
}

// groupLines describes the groups with the highest lag.
func groupLines(ctx context.Context, brokers []Broker, groups []Group) (lines []string) {
	slices.SortStableFunc(groups, func(a, b Group) int { return cmp.Compare(b.Lag, a.Lag) })
	for _, g := range groups[:min(len(groups), reportLines)] {
		lines = append(lines, fmt.Sprintf("%s: %s, %s, lag %s", g.ID, g.State, text.Counted(len(g.Members), "member"),
			numberOr(g.Lag, "unknown")))
		account := accountLines(ctx, brokers, g)
		behind := slices.DeleteFunc(g.Partitions, func(p GroupPartition) bool { return p.Lag == 0 })
		for _, p := range behind[:min(len(behind), reportLines)] {
			lines = append(lines, fmt.Sprintf("  %s-%d: committed %s, end %s", p.Topic, p.Partition,
				numberOr(p.Committed, "nothing"), numberOr(p.EndOffset, "unknown")))
		}
		lines = append(lines, account...)
	}
	if more := len(groups) - reportLines; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return lines
}

func numberOr(n int64, ifNegative string) string {
	if n < 0 {
		return ifNegative
	}
	return fmt.Sprint(n)
}

// faultLines describes the latest faults.
func faultLines(all []faults.Fault) (lines []string) {
	for _, f := range all[max(0, len(all)-reportLines):] {
		lines = append(lines, fmt.Sprintf("%d: %s has hit %s", f.ID, rest.Brief(f.Rule), text.Counted(f.Hits, "request")))
	}
	return lines
}
