package rpk

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
)

func (c *call) infoCommand() *cobra.Command {
	var cluster, brokers, topics, internal bool
	cmd := &cobra.Command{Use: "info [TOPIC]...", Aliases: []string{"metadata", "status"},
		Short: "Show the cluster ID, brokers and topics", RunE: c.connected(func(names []string) error {
			m, err := c.admin.Metadata(c.ctx, names...)
			if err != nil {
				return err
			}
			topics = topics || internal || len(names) > 0
			all := !cluster && !brokers && !topics
			var sections []section
			if cluster || all {
				sections = append(sections, section{"CLUSTER", table{{m.Cluster}}})
			}
			if brokers || all {
				sections = append(sections, section{"BROKERS", brokerRows(m)})
			}
			rows, err := topicRows(m.Topics.Sorted(), internal || all)
			if err != nil && (topics || all) {
				return err
			}
			hasTopics := len(rows) > 1 // the first row is the header
			if topics || (all && hasTopics) {
				sections = append(sections, section{"TOPICS", rows})
			}
			c.printSections(sections)
			return nil
		})}
	cmd.Flags().BoolVarP(&cluster, "print-cluster", "c", false, "Show the cluster ID.")
	cmd.Flags().BoolVarP(&brokers, "print-brokers", "b", false, "Show the brokers.")
	cmd.Flags().BoolVarP(&topics, "print-topics", "t", false, "Show the topics.")
	cmd.Flags().BoolVarP(&internal, "print-internal-topics", "i", false, "Show the topics, including internal ones.")
	return cmd
}

// brokerRows returns the table of brokers. The controller is marked with an asterisk.
func brokerRows(m kadm.Metadata) table {
	rows := table{{"ID", "HOST", "PORT"}}
	if slices.ContainsFunc(m.Brokers, func(b kadm.BrokerDetail) bool { return b.Rack != nil }) {
		rows[0] = append(rows[0], "RACK")
	}
	for _, b := range m.Brokers {
		row := []any{b.NodeID, b.Host, b.Port}
		if b.NodeID == m.Controller {
			row[0] = fmt.Sprint(b.NodeID, "*")
		}
		if b.Rack != nil {
			row = append(row, *b.Rack)
		}
		rows.add(row...)
	}
	return rows
}

func (c *call) groupCommands() []*cobra.Command {
	list := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List consumer groups", Args: cobra.NoArgs,
		RunE: c.connected(func([]string) error {
			groups, err := c.admin.ListGroups(c.ctx)
			if err != nil {
				return err
			}
			rows := table{{"BROKER", "GROUP", "STATE"}}
			for _, g := range groups.Sorted() {
				rows.add(g.Coordinator, g.Group, g.State)
			}
			c.print(rows)
			return nil
		})}
	describe := &cobra.Command{Use: "describe GROUP...", Short: "Show the members, offsets and lag of groups",
		Args: cobra.MinimumNArgs(1), RunE: c.connected(c.describeGroups)}
	remove := &cobra.Command{Use: "delete GROUP...", Short: "Delete inactive groups", Args: cobra.MinimumNArgs(1),
		RunE: c.connected(func(names []string) error {
			responses, err := c.admin.DeleteGroups(c.ctx, names...)
			if err != nil {
				return err
			}
			var s statuses
			for _, a := range responses.Sorted() {
				s.note(a.Group, a.Err, "")
			}
			return c.report(s, "GROUP", "STATUS")
		})}
	return []*cobra.Command{list, describe, remove}
}

func (c *call) describeGroups(names []string) error {
	groups, err := c.admin.Lag(c.ctx, names...)
	if err != nil {
		return err
	}
	for i, g := range groups.Sorted() {
		if err := g.Error(); err != nil {
			return fmt.Errorf("%s: %w", g.Group, err)
		}
		if i > 0 {
			fmt.Fprintln(c.out)
		}
		c.print(table{{"GROUP", g.Group}, {"COORDINATOR", g.Coordinator.NodeID}, {"STATE", g.State},
			{"BALANCER", g.Protocol}, {"MEMBERS", len(g.Members)}, {"TOTAL-LAG", g.Lag.Total()}})
		rows := table{{"TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-START-OFFSET", "LOG-END-OFFSET", "LAG", "MEMBER-ID",
			"CLIENT-ID", "HOST"}}
		lags := g.Lag.Sorted()
		if slices.ContainsFunc(lags, func(l kadm.GroupMemberLag) bool { return l.Err != nil }) {
			rows[0] = append(rows[0], "ERROR")
		}
		for _, l := range lags {
			committed := any("-")
			if l.Commit.At >= 0 {
				committed = l.Commit.At
			}
			m := cmp.Or(l.Member, &kadm.DescribedGroupMember{})
			row := []any{l.Topic, l.Partition, committed, l.Start.Offset, l.End.Offset, l.Lag, m.MemberID, m.ClientID,
				m.ClientHost}
			if l.Err != nil {
				row = append(row, l.Err)
			}
			rows.add(row...)
		}
		if len(rows) > 1 {
			fmt.Fprintln(c.out)
			c.print(rows)
		}
	}
	return nil
}
