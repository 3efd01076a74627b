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

// configCommands are kbroker config show, set and unset. They change a running cluster; kbroker config alone shows the
// settings that a broker would start with.
func (s *Session) configCommands() []*cobra.Command {
	const what = "topic NAME|broker [ID]"
	var all bool
	show := &cobra.Command{Use: "show " + what, Short: "Show the settings of a topic or broker that runs",
		Args: cobra.RangeArgs(1, 2), RunE: s.with(func(ctx context.Context, args []string) error {
			return s.showSettings(ctx, args, all)
		})}
	show.Flags().BoolVarP(&all, "all", "a", false, "Also settings that are at their defaults.")
	set := &cobra.Command{Use: "set " + what + " SETTING=VALUE...", Short: "Change settings while brokers run",
		Args: cobra.MinimumNArgs(2), RunE: s.with(func(ctx context.Context, args []string) error {
			return s.changeSettings(ctx, args, true)
		})}
	unset := &cobra.Command{Use: "unset " + what + " SETTING...", Short: "Remove settings, so that the defaults apply",
		Args: cobra.MinimumNArgs(2), RunE: s.with(func(ctx context.Context, args []string) error {
			return s.changeSettings(ctx, args, false)
		})}
	return []*cobra.Command{show, set, unset}
}

// ownSettings returns the settings of a topic that aren't defaults.
func (s *Session) ownSettings(ctx context.Context, topic string) ([]kadm.Config, error) {
	found, err := s.admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return nil, err
	}
	return own(found, kmsg.ConfigSourceDynamicTopicConfig, false)
}

func own(found kadm.ResourceConfigs, source kmsg.ConfigSource, all bool) (some []kadm.Config, err error) {
	for _, r := range found {
		if r.Err != nil {
			return nil, explain(r.Err, r.ErrMessage)
		}
		for _, c := range r.Configs {
			if all || c.Source == source {
				some = append(some, c)
			}
		}
	}
	return some, nil
}

// target reads topic NAME, broker ID, or broker for all of them. rest are the arguments behind it.
func target(args []string) (topic string, brokers []int32, rest []string, err error) {
	switch strings.ToLower(args[0]) {
	case "topic", "topics":
		if len(args) < 2 {
			return "", nil, nil, errors.New("which topic? (allowed: topic NAME)")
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
	return "", nil, nil, fmt.Errorf("%q has no settings (allowed: topic NAME, broker, broker ID)", args[0])
}

func (s *Session) showSettings(ctx context.Context, args []string, all bool) error {
	topic, brokers, rest, err := target(args)
	if err != nil {
		return err
	}
	if len(rest) > 0 {
		return fmt.Errorf("%q isn't a broker's number", rest[0])
	}
	var found kadm.ResourceConfigs
	source := kmsg.ConfigSourceDynamicTopicConfig
	if topic != "" {
		found, err = s.admin.DescribeTopicConfigs(ctx, topic)
	} else {
		if all && len(brokers) == 0 {
			return errors.New("all: defaults are those of one broker (allowed: broker ID)")
		}
		found, err = s.admin.DescribeBrokerConfigs(ctx, brokers...)
		if source = kmsg.ConfigSourceDynamicDefaultBrokerConfig; len(brokers) > 0 {
			source = kmsg.ConfigSourceDynamicBrokerConfig
		}
	}
	if err != nil {
		return err
	}
	some, err := own(found, source, all)
	if err != nil {
		return err
	}
	values, rows := map[string]string{}, [][]string{{"SETTING", "VALUE"}}
	for _, c := range some {
		values[c.Key] = c.MaybeValue()
		rows = append(rows, []string{c.Key, c.MaybeValue()})
	}
	if len(some) == 0 && !s.asJSON {
		s.say("All settings are at their defaults; --all shows those of a topic or of one broker.")
		return nil
	}
	return s.show(values, rows)
}

func (s *Session) changeSettings(ctx context.Context, args []string, set bool) error {
	topic, brokers, rest, err := target(args)
	if err != nil {
		return err
	}
	if len(rest) == 0 {
		return errors.New("no setting is named")
	}
	var changes []kadm.AlterConfig
	if set {
		values, err := settings(rest)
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
	var answers kadm.AlterConfigsResponses
	if topic != "" {
		answers, err = s.admin.AlterTopicConfigs(ctx, changes, topic)
	} else {
		answers, err = s.admin.AlterBrokerConfigs(ctx, changes, brokers...)
	}
	if err != nil {
		return err
	}
	for _, a := range answers {
		if a.Err != nil {
			return explain(a.Err, a.ErrMessage)
		}
	}
	return nil
}
