package rpk

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func (c *call) createCommand() *cobra.Command {
	var partitions int32
	var replicas int16
	var settings []string
	var dry, unlessThere bool
	cmd := &cobra.Command{Use: "create TOPIC...", Short: "Make topics", Args: cobra.MinimumNArgs(1),
		RunE: c.connected(func(names []string) error {
			given, err := pairs(settings)
			if err != nil {
				return err
			}
			values := map[string]*string{}
			for _, pair := range given {
				values[pair[0]] = &pair[1]
			}
			create := c.admin.CreateTopics
			if dry {
				create = c.admin.ValidateCreateTopics
			}
			answers, err := create(c.ctx, partitions, replicas, values, names...)
			if err != nil {
				return err
			}
			var s statuses
			for _, name := range slices.Sorted(maps.Keys(answers)) {
				a := answers[name]
				if unlessThere && errors.Is(a.Err, kerr.TopicAlreadyExists) {
					s.rows.add(a.Topic, "OK (topic already exists)")
				} else {
					s.note(a.Topic, a.Err, a.ErrMessage)
				}
			}
			return c.report(s, "TOPIC", "STATUS")
		})}
	f := cmd.Flags()
	f.Int32VarP(&partitions, "partitions", "p", -1, "How many partitions (default: the cluster's).")
	f.Int16VarP(&replicas, "replicas", "r", -1, "How many replicas (default: the cluster's).")
	f.StringArrayVarP(&settings, "topic-config", "c", nil, "A setting, as NAME=VALUE. Repeatable.")
	f.VarP(f.Lookup("topic-config").Value, "set", "s", "The same.")
	f.BoolVarP(&dry, "dry", "d", false, "Only ask whether they could be made.")
	f.BoolVar(&unlessThere, "if-not-exists", false, "A topic that exists is no error.")
	return cmd
}

// named returns the topics that arguments name, or match if they are expressions. Those that don't exist have an error.
func (c *call) named(args []string, expressions bool) ([]kadm.TopicDetail, error) {
	if !expressions {
		found, err := c.admin.ListTopicsWithInternal(c.ctx, args...)
		return found.Sorted(), err
	}
	wanted, err := regexp.Compile("^(?:" + strings.Join(args, "|") + ")$")
	if err != nil {
		return nil, err
	}
	found, err := c.admin.ListTopics(c.ctx)
	return slices.DeleteFunc(found.Sorted(), func(t kadm.TopicDetail) bool { return !wanted.MatchString(t.Topic) }), err
}

// topicRows returns the table of those topics that exist.
func topicRows(topics []kadm.TopicDetail, internal bool) table {
	rows := table{{"NAME", "PARTITIONS", "REPLICAS"}}
	for _, t := range topics {
		if t.Err == nil && (internal || !t.IsInternal) {
			rows.add(t.Topic, len(t.Partitions), t.Partitions.NumReplicas())
		}
	}
	return rows
}

func (c *call) listCommand() *cobra.Command {
	var internal, expressions bool
	cmd := &cobra.Command{Use: "list [TOPIC]...", Aliases: []string{"ls"}, Short: "List topics",
		RunE: c.connected(func(args []string) error {
			topics, err := c.named(args, expressions)
			if err == nil {
				c.print(topicRows(topics, internal || len(args) > 0))
			}
			return err
		})}
	cmd.Flags().BoolVarP(&internal, "internal", "i", false, "Also internal topics.")
	cmd.Flags().BoolVarP(&expressions, "regex", "r", false, "The arguments are regular expressions.")
	return cmd
}

func (c *call) deleteCommand() *cobra.Command {
	var expressions bool
	cmd := &cobra.Command{Use: "delete TOPIC...", Short: "Delete topics", Args: cobra.MinimumNArgs(1),
		RunE: c.connected(func(names []string) error {
			if expressions {
				topics, err := c.named(names, true)
				if names = nil; err != nil {
					return err
				}
				for _, t := range topics {
					names = append(names, t.Topic)
				}
			}
			answers, err := c.admin.DeleteTopics(c.ctx, names...)
			if err != nil {
				return err
			}
			var s statuses
			for _, name := range slices.Sorted(maps.Keys(answers)) {
				a := answers[name]
				if errors.Is(a.Err, kerr.UnknownTopicOrPartition) {
					s.rows.add(a.Topic, a.Err) // no failure: scripts delete a topic to be sure that it is gone
				} else {
					s.note(a.Topic, a.Err, a.ErrMessage)
				}
			}
			return c.report(s, "TOPIC", "STATUS")
		})}
	cmd.Flags().BoolVarP(&expressions, "regex", "r", false, "The arguments are regular expressions.")
	return cmd
}

func (c *call) describeCommand() *cobra.Command {
	var summary, settings, partitions, all bool
	cmd := &cobra.Command{Use: "describe TOPIC...", Aliases: []string{"info", "show"}, Short: "Show topics",
		Args: cobra.MinimumNArgs(1), RunE: c.connected(func(names []string) error {
			usual := all || !summary && !settings && !partitions
			topics, err := c.named(names, false)
			if err != nil {
				return err
			}
			for _, t := range topics {
				if t.Err != nil {
					return fmt.Errorf("%s: %w", t.Topic, t.Err)
				}
				var sections []section
				for _, part := range []struct {
					wanted bool
					title  string
					rows   func(kadm.TopicDetail) (table, error)
				}{{summary || usual, "SUMMARY", summaryRows}, {settings || usual, "CONFIGS", c.settingRows},
					{partitions || all, "PARTITIONS", c.partitionRows}} {
					if !part.wanted {
						continue
					}
					rows, err := part.rows(t)
					if err != nil {
						return err
					}
					sections = append(sections, section{part.title, rows})
				}
				c.printSections(sections)
			}
			return nil
		})}
	cmd.Flags().BoolVarP(&summary, "print-summary", "s", false, "Show the summary.")
	cmd.Flags().BoolVarP(&settings, "print-configs", "c", false, "Show the settings.")
	cmd.Flags().BoolVarP(&partitions, "print-partitions", "p", false, "Show the partitions.")
	cmd.Flags().BoolVarP(&all, "print-all", "a", false, "Show all three.")
	return cmd
}

func summaryRows(t kadm.TopicDetail) (table, error) {
	return table{{"NAME", t.Topic}, {"PARTITIONS", len(t.Partitions)}, {"REPLICAS", t.Partitions.NumReplicas()}}, nil
}

func (c *call) settingRows(t kadm.TopicDetail) (table, error) {
	found, err := c.admin.DescribeTopicConfigs(c.ctx, t.Topic)
	if err != nil {
		return nil, err
	}
	own, err := found.On(t.Topic, nil)
	slices.SortFunc(own.Configs, func(a, b kadm.Config) int { return strings.Compare(a.Key, b.Key) })
	rows := table{{"KEY", "VALUE", "SOURCE"}}
	for _, s := range own.Configs {
		rows.add(s.Key, s.MaybeValue(), s.Source)
	}
	return rows, cmp.Or(err, own.Err)
}

func (c *call) partitionRows(t kadm.TopicDetail) (table, error) {
	// A partition that doesn't say its offsets shows that in its row.
	starts, _ := c.admin.ListStartOffsets(c.ctx, t.Topic)
	ends, _ := c.admin.ListEndOffsets(c.ctx, t.Topic)
	offset := func(listed kadm.ListedOffsets, p int32) any {
		if o, ok := listed.Lookup(t.Topic, p); ok && o.Err == nil {
			return o.Offset
		}
		return "-"
	}
	rows := table{{"PARTITION", "LEADER", "EPOCH", "REPLICAS", "LOG-START-OFFSET", "HIGH-WATERMARK"}}
	for _, p := range t.Partitions.Sorted() {
		rows.add(p.Partition, p.Leader, p.LeaderEpoch, slices.Sorted(slices.Values(p.Replicas)), offset(starts, p.Partition),
			offset(ends, p.Partition))
	}
	return rows, nil
}

func (c *call) alterCommand() *cobra.Command {
	var set, remove, add, subtract []string
	var dry bool
	cmd := &cobra.Command{Use: "alter-config TOPIC...", Short: "Change the settings of topics",
		Args: cobra.MinimumNArgs(1), RunE: c.connected(func(names []string) error {
			var changes []kadm.AlterConfig
			for op, given := range map[kadm.IncrementalOp][]string{kadm.SetConfig: set, kadm.AppendConfig: add,
				kadm.SubtractConfig: subtract} {
				values, err := pairs(given)
				if err != nil {
					return err
				}
				for _, pair := range values {
					changes = append(changes, kadm.AlterConfig{Op: op, Name: pair[0], Value: &pair[1]})
				}
			}
			for _, name := range remove {
				changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
			}
			if len(changes) == 0 {
				return errors.New("no setting is named (allowed: --set, --delete, --append, --subtract)")
			}
			alter := c.admin.AlterTopicConfigs
			if dry {
				alter = c.admin.ValidateAlterTopicConfigs
			}
			answers, err := alter(c.ctx, changes, names...)
			if err != nil {
				return err
			}
			slices.SortFunc(answers, func(a, b kadm.AlterConfigsResponse) int { return strings.Compare(a.Name, b.Name) })
			var s statuses
			for _, a := range answers {
				s.note(a.Name, a.Err, a.ErrMessage)
			}
			return c.report(s, "TOPIC", "STATUS")
		})}
	f := cmd.Flags()
	f.StringArrayVarP(&set, "set", "s", nil, "A setting, as NAME=VALUE. Repeatable.")
	f.StringArrayVarP(&remove, "delete", "d", nil, "A setting to remove. Repeatable.")
	f.StringArrayVar(&add, "append", nil, "What to add to a list, as NAME=VALUE. Repeatable.")
	f.StringArrayVar(&subtract, "subtract", nil, "What to take from a list, as NAME=VALUE. Repeatable.")
	f.BoolVar(&dry, "dry", false, "Only ask whether they could be changed.")
	f.Bool("no-confirm", false, "Has no effect here: nothing is asked.")
	return cmd
}

func (c *call) growCommand() *cobra.Command {
	var more int
	cmd := &cobra.Command{Use: "add-partitions TOPIC...", Short: "Add partitions", Args: cobra.MinimumNArgs(1),
		RunE: c.connected(func(names []string) error {
			if more < 1 {
				return errors.New("--num says how many partitions are added (allowed: 1 or more)")
			}
			answers, err := c.admin.CreatePartitions(c.ctx, more, names...)
			if err != nil {
				return err
			}
			var s statuses
			for _, name := range slices.Sorted(maps.Keys(answers)) {
				a := answers[name]
				s.note(a.Topic, a.Err, a.ErrMessage)
			}
			return c.report(s, "TOPIC", "ERROR")
		})}
	cmd.Flags().IntVarP(&more, "num", "n", 0, "How many.")
	return cmd
}
