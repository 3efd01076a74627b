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

	"github.com/kbroker/kbroker/internal/cli/lookup"
)

// schemasTopic holds the schema registry's data. Brokers don't mark it as internal.
const schemasTopic = "_schemas"

// fixedPartitionTopics are the topics whose data can't be found after their partition count has changed.
var fixedPartitionTopics = []string{schemasTopic, "__consumer_offsets", "__transaction_state"}

// configValues parses configs. If a name is repeated, its last value wins. Like the original, it rejects an empty
// value: that is usually an unset variable, and an empty cleanup.policy turns retention off.
func configValues(given []string) (map[string]*string, error) {
	all, err := pairs(given)
	values := map[string]*string{}
	for _, pair := range all {
		if pair[1] == "" {
			return nil, fmt.Errorf("the value of %s is empty. To reset it, pass --delete to rpk topic alter-config", pair[0])
		}
		values[pair[0]] = &pair[1]
	}
	return values, err
}

func (c *call) createCommand() *cobra.Command {
	var partitions int32
	var replicas int16
	var settings []string
	var dry, ifNotExists bool
	cmd := &cobra.Command{Use: "create TOPIC...", Short: "Create topics", Args: cobra.MinimumNArgs(1),
		RunE: c.connected(func(names []string) error {
			values, err := configValues(settings)
			if err != nil {
				return err
			}
			create := c.admin.CreateTopics
			if dry {
				create = c.admin.ValidateCreateTopics
			}
			responses, err := create(c.ctx, partitions, replicas, values, names...)
			if err != nil {
				return err
			}
			var s statuses
			for _, name := range slices.Sorted(maps.Keys(responses)) {
				a := responses[name]
				if ifNotExists && errors.Is(a.Err, kerr.TopicAlreadyExists) {
					s.rows.add(a.Topic, "OK (topic already exists)")
				} else {
					s.note(a.Topic, a.Err, a.ErrMessage)
				}
			}
			return c.report(s, "TOPIC", "STATUS")
		})}
	f := cmd.Flags()
	f.Int32VarP(&partitions, "partitions", "p", -1, "Number of partitions; -1 uses the cluster's default.")
	f.Int16VarP(&replicas, "replicas", "r", -1, "Replication factor; -1 uses the cluster's default.")
	f.StringArrayVarP(&settings, "topic-config", "c", nil, "Topic config as NAME=VALUE. Repeatable.")
	f.VarP(f.Lookup("topic-config").Value, "set", "s", "Alias of --topic-config.")
	f.BoolVarP(&dry, "dry", "d", false, "Validate the request without creating the topics.")
	f.BoolVar(&ifNotExists, "if-not-exists", false, "Succeed if a topic already exists.")
	return cmd
}

// matchingTopics returns the topics specified by the arguments, which are names or regular expressions. The entry of a
// topic that doesn't exist has an error.
func (c *call) matchingTopics(args []string, expressions bool) ([]kadm.TopicDetail, error) {
	if !expressions {
		found, err := c.admin.ListTopicsWithInternal(c.ctx, args...)
		return found.Sorted(), err
	}
	var patterns []*regexp.Regexp
	for _, arg := range args {
		// Each expression is compiled alone, so that its flags and parentheses can't widen the selection.
		e, err := regexp.Compile(arg)
		if err != nil {
			return nil, err
		}
		e.Longest()
		patterns = append(patterns, e)
	}
	found, err := c.admin.ListTopics(c.ctx)
	return slices.DeleteFunc(found.Sorted(), func(t kadm.TopicDetail) bool {
		return !slices.ContainsFunc(patterns, func(e *regexp.Regexp) bool { return e.FindString(t.Topic) == t.Topic })
	}), err
}

// topicRows returns the table of those topics that exist.
func topicRows(topics []kadm.TopicDetail, internal bool) (table, error) {
	rows := table{{"NAME", "PARTITIONS", "REPLICAS"}}
	for _, t := range topics {
		isHidden := t.IsInternal && !internal
		cannotExist := errors.Is(t.Err, kerr.UnknownTopicOrPartition) || errors.Is(t.Err, kerr.InvalidTopicException)
		if isHidden || cannotExist {
			continue
		}
		if err := lookup.TopicError(t); err != nil {
			return nil, err
		}
		rows.add(t.Topic, len(t.Partitions), t.Partitions.NumReplicas())
	}
	return rows, nil
}

func (c *call) listCommand() *cobra.Command {
	var internal, expressions bool
	cmd := &cobra.Command{Use: "list [TOPIC]...", Aliases: []string{"ls"}, Short: "List topics",
		RunE: c.connected(func(args []string) error {
			topics, err := c.matchingTopics(args, expressions)
			if err != nil {
				return err
			}
			rows, err := topicRows(topics, internal || len(args) > 0)
			if err == nil {
				c.print(rows)
			}
			return err
		})}
	cmd.Flags().BoolVarP(&internal, "internal", "i", false, "Include internal topics.")
	cmd.Flags().BoolVarP(&expressions, "regex", "r", false, "Treat the arguments as regular expressions.")
	return cmd
}

func (c *call) deleteCommand() *cobra.Command {
	var expressions bool
	cmd := &cobra.Command{Use: "delete TOPIC...", Short: "Delete topics", Args: cobra.MinimumNArgs(1),
		RunE: c.connected(func(names []string) error {
			if expressions {
				topics, err := c.matchingTopics(names, true)
				if err != nil {
					return err
				}
				names = nil
				for _, t := range topics {
					if t.Topic != schemasTopic {
						names = append(names, t.Topic)
					}
				}
			}
			responses, err := c.admin.DeleteTopics(c.ctx, names...)
			if err != nil {
				return err
			}
			var s statuses
			for _, name := range slices.Sorted(maps.Keys(responses)) {
				a := responses[name]
				if errors.Is(a.Err, kerr.UnknownTopicOrPartition) {
					s.rows.add(a.Topic, a.Err) // not a failure: scripts delete a topic to make sure that it is gone
				} else {
					s.note(a.Topic, a.Err, a.ErrMessage)
				}
			}
			return c.report(s, "TOPIC", "STATUS")
		})}
	cmd.Flags().BoolVarP(&expressions, "regex", "r", false,
		"Treat the arguments as regular expressions, which never select internal topics or _schemas.")
	return cmd
}

func (c *call) describeCommand() *cobra.Command {
	var summary, settings, partitions, all bool
	cmd := &cobra.Command{Use: "describe TOPIC...", Aliases: []string{"info", "show"}, Short: "Describe topics",
		Args: cobra.MinimumNArgs(1), RunE: c.connected(func(names []string) error {
			noneChosen := !summary && !settings && !partitions
			byDefault := all || noneChosen
			topics, err := c.matchingTopics(names, false)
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
				}{{summary || byDefault, "SUMMARY", summaryRows}, {settings || byDefault, "CONFIGS", c.configRows},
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
	cmd.Flags().BoolVarP(&settings, "print-configs", "c", false, "Show the configs.")
	cmd.Flags().BoolVarP(&partitions, "print-partitions", "p", false, "Show the partitions.")
	cmd.Flags().BoolVarP(&all, "print-all", "a", false, "Show the summary, configs and partitions.")
	return cmd
}

func summaryRows(t kadm.TopicDetail) (table, error) {
	return table{{"NAME", t.Topic}, {"PARTITIONS", len(t.Partitions)}, {"REPLICAS", t.Partitions.NumReplicas()}}, nil
}

func (c *call) configRows(t kadm.TopicDetail) (table, error) {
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
	// A partition whose offsets can't be listed shows a dash.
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
	cmd := &cobra.Command{Use: "alter-config TOPIC...", Short: "Change the configs of topics",
		Args: cobra.MinimumNArgs(1), RunE: c.connected(func(names []string) error {
			var changes []kadm.AlterConfig
			for op, given := range map[kadm.IncrementalOp][]string{kadm.SetConfig: set, kadm.AppendConfig: add,
				kadm.SubtractConfig: subtract} {
				values, err := configValues(given)
				if err != nil {
					return err
				}
				for name, value := range values {
					changes = append(changes, kadm.AlterConfig{Op: op, Name: name, Value: value})
				}
			}
			for _, name := range remove {
				changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
			}
			if len(changes) == 0 {
				return errors.New("nothing to change. Pass --set, --delete, --append or --subtract")
			}
			alter := c.admin.AlterTopicConfigs
			if dry {
				alter = c.admin.ValidateAlterTopicConfigs
			}
			responses, err := alter(c.ctx, changes, names...)
			if err != nil {
				return err
			}
			slices.SortFunc(responses, func(a, b kadm.AlterConfigsResponse) int { return strings.Compare(a.Name, b.Name) })
			var s statuses
			for _, a := range responses {
				s.note(a.Name, a.Err, a.ErrMessage)
			}
			return c.report(s, "TOPIC", "STATUS")
		})}
	f := cmd.Flags()
	f.StringArrayVarP(&set, "set", "s", nil, "Topic config as NAME=VALUE. Repeatable.")
	f.StringArrayVarP(&remove, "delete", "d", nil, "Config to delete. Repeatable.")
	f.StringArrayVar(&add, "append", nil, "Value to append to a list, as NAME=VALUE. Repeatable.")
	f.StringArrayVar(&subtract, "subtract", nil, "Value to remove from a list, as NAME=VALUE. Repeatable.")
	f.BoolVar(&dry, "dry", false, "Validate the request without changing anything.")
	f.Bool("no-confirm", false, "Has no effect: there is no prompt.")
	return cmd
}

func (c *call) addPartitionsCommand() *cobra.Command {
	var more int
	var force bool
	cmd := &cobra.Command{Use: "add-partitions TOPIC...", Short: "Add partitions", Args: cobra.MinimumNArgs(1),
		RunE: c.connected(func(names []string) error {
			if more < 1 {
				return errors.New("--num, the number of partitions to add, must be at least 1")
			}
			for _, name := range names {
				if slices.Contains(fixedPartitionTopics, name) && !force {
					return fmt.Errorf("more partitions can make the data in %s unreadable. Pass --force to add them anyway", name)
				}
			}
			responses, err := c.admin.CreatePartitions(c.ctx, more, names...)
			if err != nil {
				return err
			}
			var s statuses
			for _, name := range slices.Sorted(maps.Keys(responses)) {
				a := responses[name]
				s.note(a.Topic, a.Err, a.ErrMessage)
			}
			return c.report(s, "TOPIC", "ERROR")
		})}
	cmd.Flags().IntVarP(&more, "num", "n", 0, "Number of partitions to add.")
	cmd.Flags().BoolVarP(&force, "force", "f", false,
		"Also add partitions to _schemas, __consumer_offsets or __transaction_state.")
	return cmd
}
