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
)

// reportLines is how many groups, partitions of a group, faults and requests a report has, of each.
const reportLines = 20

func (c *Control) reportRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("GET", "/report", "Says how things are, for the output of a test that has failed.", c.Report),
	}
}

// Report is text for a person who wants to know why a test has failed.
type Report struct {
	Text string `json:"text" jsonschema:"brokers that don't run, the groups' lag, the faults since the last reset with their hits, and the last 20 requests"`
}

// Report says how things are. It waits for nothing.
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
	for _, broker := range c.listBrokers() {
		if broker.State != BrokerRuns {
			fmt.Fprintf(&b, "broker %d: %s\n", broker.ID, broker.State)
		}
	}
	groups, _ := c.ListGroups(ctx, rest.Nothing{}) // it has no errors
	section("groups", groupLines(groups))
	section("faults", faultLines(c.cfg.Faults.History()))
	section("last requests, without heartbeats and empty fetches", c.cfg.Journal.Lines(c.journalView(0), reportLines))
	return Report{b.String()}, nil
}

// groupLines describes the groups that have the most left to read.
func groupLines(groups []Group) (lines []string) {
	slices.SortStableFunc(groups, func(a, b Group) int { return cmp.Compare(b.Lag, a.Lag) })
	for _, g := range groups[:min(len(groups), reportLines)] {
		lines = append(lines, fmt.Sprintf("%s: %s, %s, lag %s", g.ID, g.State, text.Counted(len(g.Members), "member"),
			numberOr(g.Lag, "unknown")))
		behind := slices.DeleteFunc(g.Partitions, func(p GroupPartition) bool { return p.Lag == 0 })
		for _, p := range behind[:min(len(behind), reportLines)] {
			lines = append(lines, fmt.Sprintf("  %s-%d: committed %s, end %s", p.Topic, p.Partition,
				numberOr(p.Committed, "nothing"), numberOr(p.EndOffset, "unknown")))
		}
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

// faultLines describes the newest faults.
func faultLines(all []faults.Fault) (lines []string) {
	for _, f := range all[max(0, len(all)-reportLines):] {
		lines = append(lines, fmt.Sprintf("%d: %s has hit %s", f.ID, rest.Brief(f.Rule), text.Counted(f.Hits, "request")))
	}
	return lines
}
