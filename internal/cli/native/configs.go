package native

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// configCommands returns kbroker config describe, set and unset, which work on a running cluster.
func (s *Session) configCommands() []*cobra.Command {
	const resource = "topic NAME|broker [ID]"
	const clusterWide = " To select the cluster-wide broker defaults, omit the broker ID."
	var all bool
	describe := &cobra.Command{Use: "describe " + resource, Aliases: []string{"show"}, Args: cobra.RangeArgs(1, 2),
		Short:   "Show the dynamic configs of a topic or broker",
		Long:    "Show the dynamic configs of a topic or broker." + clusterWide,
		Example: "  kbroker config describe topic orders\n  kbroker config describe broker 1 --all",
		RunE:    s.withClient(func(ctx context.Context, args []string) error { return s.describeConfigs(ctx, args, all) })}
	describe.Flags().BoolVarP(&all, "all", "a", false, "Include static configs and defaults.")
	set := &cobra.Command{Use: "set " + resource + " CONFIG=VALUE...", Args: cobra.MinimumNArgs(2),
		Short: "Set dynamic configs of a topic or broker",
		Long:  "Set dynamic configs of a topic or broker. They persist across restarts." + clusterWide,
		Example: "  kbroker config set topic orders retention.ms=7d\n" +
			"  kbroker config set broker message.max.bytes=2MiB",
		RunE: s.withClient(func(ctx context.Context, args []string) error { return s.alterConfigs(ctx, args, true) })}
	unset := &cobra.Command{Use: "unset " + resource + " CONFIG...", Args: cobra.MinimumNArgs(2),
		Short:   "Delete dynamic configs of a topic or broker",
		Long:    "Delete dynamic configs of a topic or broker, so that the defaults apply again." + clusterWide,
		Example: "  kbroker config unset topic orders retention.ms",
		RunE:    s.withClient(func(ctx context.Context, args []string) error { return s.alterConfigs(ctx, args, false) })}
	return []*cobra.Command{describe, set, unset}
}

// topicOverrides returns the configs that are set on the topic itself.
func (s *Session) topicOverrides(ctx context.Context, topic string) ([]kadm.Config, error) {
	found, err := s.admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return nil, err
	}
	return filterConfigs(found, kmsg.ConfigSourceDynamicTopicConfig, false)
}

// filterConfigs returns the configs that come from the given config source. If all is true, it returns every config.
func filterConfigs(found kadm.ResourceConfigs, source kmsg.ConfigSource, all bool) (configs []kadm.Config, err error) {
	for _, r := range found {
		if r.Err != nil {
			return nil, withMessage(r.Err, r.ErrMessage)
		}
		for _, c := range r.Configs {
			if all || c.Source == source {
				configs = append(configs, c)
			}
		}
	}
	return configs, nil
}

// parseResource parses "topic NAME", "broker ID", or just "broker", which selects the cluster-wide broker defaults. It
// returns the remaining arguments in rest.
func parseResource(args []string) (topic string, brokers []int32, rest []string, err error) {
	switch strings.ToLower(args[0]) {
	case "topic", "topics":
		if len(args) < 2 {
			return "", nil, nil, errors.New("the topic name is missing. Specify it after the word 'topic', as in 'topic orders'")
		}
		return args[1], nil, args[2:], nil
	case "broker", "brokers":
		if len(args) > 1 {
			if id, err := strconv.ParseInt(args[1], 10, 32); err == nil {
				return "", []int32{int32(id)}, args[2:], nil
			}
		}
		return "", nil, args[1:], nil
	}
	return "", nil, nil, fmt.Errorf("invalid resource %q: must be 'topic NAME', 'broker ID', or just 'broker' for the "+
		"cluster-wide defaults", args[0])
}

func (s *Session) describeConfigs(ctx context.Context, args []string, all bool) error {
	topic, brokers, rest, err := parseResource(args)
	if err != nil {
		return err
	}
	if len(rest) > 0 {
		return fmt.Errorf("invalid broker ID %q: must be a number", rest[0])
	}
	var found kadm.ResourceConfigs
	source := kmsg.ConfigSourceDynamicTopicConfig
	if topic != "" {
		found, err = s.admin.DescribeTopicConfigs(ctx, topic)
	} else {
		if all && len(brokers) == 0 {
			return errors.New("--all requires a single broker. Specify its ID, as in 'kbroker config describe broker 1 --all'")
		}
		found, err = s.admin.DescribeBrokerConfigs(ctx, brokers...)
		source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
		if len(brokers) > 0 {
			source = kmsg.ConfigSourceDynamicBrokerConfig
		}
	}
	if err != nil {
		return err
	}
	configs, err := filterConfigs(found, source, all)
	if err != nil {
		return err
	}
	values, rows := map[string]string{}, [][]string{{"SETTING", "VALUE"}}
	for _, c := range configs {
		values[c.Key] = c.MaybeValue()
		rows = append(rows, []string{c.Key, c.MaybeValue()})
	}
	if len(configs) == 0 && !s.asJSON {
		s.printLine("No dynamic configs are set. For a topic or a single broker, --all shows the defaults.")
		return nil
	}
	return s.show(values, rows)
}

func (s *Session) alterConfigs(ctx context.Context, args []string, set bool) error {
	topic, brokers, rest, err := parseResource(args)
	if err != nil {
		return err
	}
	if len(rest) == 0 {
		return errors.New("no configs were specified. List them after the topic or broker: CONFIG=VALUE for set, or CONFIG " +
			"for unset")
	}
	var changes []kadm.AlterConfig
	if set {
		values, err := parseConfigs(rest)
		if err != nil {
			return err
		}
		for name, value := range values {
			changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: value})
		}
	} else {
		for _, name := range rest {
			changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
		}
	}
	var responses kadm.AlterConfigsResponses
	if topic != "" {
		responses, err = s.admin.AlterTopicConfigs(ctx, changes, topic)
	} else {
		responses, err = s.admin.AlterBrokerConfigs(ctx, changes, brokers...)
	}
	if err != nil {
		return err
	}
	for _, a := range responses {
		if a.Err != nil {
			return withMessage(a.Err, a.ErrMessage)
		}
	}
	return nil
}
