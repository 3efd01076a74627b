package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/lag"
)

const (
	// In the group list, each row shows at most trendSamples lag samples and rowTopics topics.
	trendSamples = 36
	rowTopics    = 3
	// maxMembers is how many members of a group are shown.
	maxMembers = 500
)

type groupRow struct {
	*group
	MemberCount   int      `json:"memberCount"`
	Topics        []string `json:"topics"`
	TopicCount    int      `json:"topicCount"`
	Lag           int64    `json:"lag"`
	StalledMillis int64    `json:"stalledMillis,omitempty"`
	Samples       []sample `json:"samples,omitempty"`
	// NoCommit is set if the group has members and lag, but no committed offset in any partition.
	NoCommit bool `json:"noCommit,omitempty"`
	// allTopics is set if the row's lag covers all of the group's topics.
	allTopics bool
}

// row summarizes a group's progress in the topics for which counts returns true.
func (g *group) row(counts func(topic string) bool) groupRow {
	row := groupRow{group: g, MemberCount: len(g.Members), Topics: []string{}, allTopics: true}
	counted := false
	for i, p := range g.Progress {
		if i == 0 || g.Progress[i-1].Topic != p.Topic {
			if counted = counts(p.Topic); counted {
				row.Topics = append(row.Topics, p.Topic)
			}
		}
		row.allTopics = row.allTopics && counted
		if counted {
			row.Lag, row.StalledMillis = add(row.Lag, p.Lag), max(row.StalledMillis, g.stalledMillis[p.Topic])
		}
	}
	row.TopicCount = len(row.Topics)
	hasCommit := slices.ContainsFunc(g.Progress, func(p lag.Position) bool { return p.Committed != unknown })
	row.NoCommit = len(g.Members) > 0 && row.Lag > 0 && !hasCommit
	return row
}

func (c *call) canDescribeTopic(name string) bool { return c.canDescribe(onTopic, name) }

func (c *call) listGroups() (any, error) {
	s := c.groups.recent(c.ctx)
	return c.groupList(s, s.groups, c.canDescribeTopic), nil
}

type groupPage struct {
	list[groupRow]
	// Stalled counts the stalled groups, whether or not they match the search.
	Stalled int `json:"still"`
}

func (c *call) groupList(s *groupSnapshot, groups []*group, counts func(topic string) bool) groupPage {
	words, stalled := c.search(), 0
	var rows []groupRow
	for _, g := range groups {
		if !c.canDescribe(onGroup, g.Name) {
			continue
		}
		row, state := g.row(counts), g.State
		if row.StalledMillis > 0 {
			state, stalled = "stalled", stalled+1
		} else if strings.HasSuffix(state, "Rebalance") {
			state = "rebalancing"
		}
		if len(words) == 0 || words.matches(append([]string{g.Name, g.Type, state}, row.Topics...)...) {
			rows = append(rows, row)
		}
	}
	slices.SortStableFunc(rows, func(a, b groupRow) int {
		switch c.query.Get("sort") {
		case "lag":
			return cmp.Compare(b.Lag, a.Lag)
		case "members":
			return b.MemberCount - a.MemberCount
		}
		return 0
	})
	page := pageOf(c, rows)
	for i := range page.Rows {
		row := &page.Rows[i]
		row.Topics = row.Topics[:min(len(row.Topics), rowTopics)]
		// The samples are the lag over all of the group's topics, so they are shown only if no topic was omitted from the
		// row.
		if samples := s.samples[row.Name]; row.allTopics {
			row.Samples = samples[max(0, len(samples)-trendSamples):]
		}
	}
	page.Problems = s.problems
	return groupPage{page, stalled}
}

// group returns the group given by the "group" parameter, if the caller may perform op on it.
func (c *call) group(op kmsg.ACLOperation) (*group, error) {
	name := c.query.Get("group")
	if err := c.authorize(op, onGroup, name); err != nil {
		return nil, err
	}
	return c.oneGroup(c.ctx, name)
}

// progressRow is a row of a group's partitions.
type progressRow struct {
	lag.Row
	// ClientID is that of a member that is assigned the partition.
	ClientID *string `json:"owner,omitempty"`
}

// showGroup returns a group's current state, with the partitions first in which it makes no progress.
func (c *call) showGroup() (any, error) {
	g, err := c.group(kmsg.ACLOperationDescribe)
	if err != nil {
		return nil, err
	}
	c.groups.noteOpened(g.Name)
	listed := g.row(c.canDescribeTopic)
	g.Progress = slices.DeleteFunc(g.Progress, func(p lag.Position) bool {
		_, isVisible := slices.BinarySearch(listed.Topics, p.Topic)
		return !isVisible
	})

	s := c.groups.latest()
	account := c.accountOf(g, s)
	g.noteRows(account.Rows)
	row := g.row(func(string) bool { return true })
	row.NoCommit = listed.NoCommit && row.Lag > 0
	if listed.allTopics {
		row.Samples = s.samples[g.Name]
	}
	members := append([]*member{}, g.Members[:min(len(g.Members), maxMembers)]...)
	for _, m := range members {
		maps.DeleteFunc(m.Partitions, func(topic string, _ []int32) bool { return !c.canDescribeTopic(topic) })
	}

	var stalled, blocked, others []progressRow
	for _, r := range account.Rows {
		p := progressRow{Row: r}
		if r.Owner != nil {
			p.ClientID = &r.Owner.ClientID
		}
		switch {
		case p.StalledMillis > 0, row.NoCommit && p.Lag > 0:
			stalled = append(stalled, p)
		case p.BlockedBy != nil:
			blocked = append(blocked, p)
		default:
			others = append(others, p)
		}
	}
	if len(account.Rows) > pageRows { // a hot partition must not be hidden on a later page
		slices.SortStableFunc(others, func(a, b progressRow) int { return cmp.Compare(b.Lag, a.Lag) })
	}
	failing, err := c.failingCommits(g, stalled)
	return struct {
		groupRow
		lag.Account
		Members        []*member         `json:"members"`
		List           list[progressRow] `json:"list"`
		FailingCommits []failingCommit   `json:"failingCommits,omitempty"`
	}{row, account, members, pageOf(c, slices.Concat(stalled, blocked, others)), failing}, err
}

// accountOf returns a group's account, without what the caller may not see.
func (c *call) accountOf(g *group, s *groupSnapshot) lag.Account {
	ctx, cancel := context.WithTimeout(c.ctx, statsTimeout)
	defer cancel()
	a := lag.Look(ctx, c.lagSource(), g.asLagGroup(), &s.partitions, time.Now())

	hideID := func(t *lag.Transaction) {
		if t.ID != "" && !c.canDescribe(kmsg.ACLResourceTypeTransactionalId, t.ID) {
			t.ID = ""
		}
	}
	for i, r := range a.Rows {
		if r.AgeMillis != nil && !c.caller.May(kmsg.ACLOperationRead, onTopic, r.Topic) {
			a.Rows[i].AgeMillis = nil
		}
		if r.BlockedBy != nil {
			hideID(r.BlockedBy)
		}
	}
	if a.Held != nil {
		for i := range a.Held.Transactions {
			hideID(&a.Held.Transactions[i])
		}
	}
	return a
}

func (c *call) deleteGroup() (any, error) {
	g, err := c.group(kmsg.ACLOperationDelete)
	if err != nil {
		return nil, err
	}
	resp, err := sendRequest[*kmsg.DeleteGroupsResponse](c.ctx, c.kafka, g.Node, 2,
		&kmsg.DeleteGroupsRequest{Groups: []string{g.Name}})
	if err != nil {
		return nil, err
	}
	return done{}, brokerError(resp.Groups[0].ErrorCode, nil)
}
