package main

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/config"
)

// commandHints suggest a command to people who type one from Kafka, Redpanda, Docker or kcat that kbroker doesn't have.
var commandHints = []struct {
	words []string
	hint  string
}{
	{[]string{"start", "run", "serve", "server", "broker", "up", "daemon", "redpanda", "kafka", "node", "dev"},
		"kbroker without a command runs the broker"},
	{[]string{"stop", "down", "kill", "shutdown", "restart"}, "a broker stops with Ctrl-C or SIGTERM"},
	{[]string{"info", "nodes", "brokers", "quorum", "members"}, "did you mean kbroker cluster status?"},
	{[]string{"health", "ready", "ping", "check"}, "did you mean kbroker healthcheck?"},
	{[]string{"verify", "fsck"}, "did you mean kbroker log verify?"},
	{[]string{"dump", "cat", "logs"}, "did you mean kbroker log dump?"},
	{[]string{"format", "init", "storage", "setup", "random-uuid"},
		"a data directory needs no formatting; kbroker without a command runs the broker"},
	{[]string{"migrate", "import", "upgrade"}, "did you mean kbroker adopt?"},
	{[]string{"settings", "configs", "env"}, "did you mean kbroker config?"},
	{[]string{"schemas", "subjects", "registry"}, "did you mean kbroker schema?"},
	{[]string{"topics", "metadata"}, "did you mean kbroker topic?"},
	{[]string{"create", "delete", "list", "ls", "describe", "alter"},
		"say what: kbroker topic, group, config and acl have such commands"},
	{[]string{"groups", "consumer-groups", "lag", "offsets"}, "did you mean kbroker group?"},
	{[]string{"producer", "console-producer", "send", "publish"}, "did you mean kbroker produce?"},
	{[]string{"consumer", "console-consumer", "read", "tail", "subscribe"}, "did you mean kbroker consume?"},
}

// noArguments refuses arguments. The error is a usageError and suggests what was probably meant.
func noArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	word, hint := args[0], ""
	cmd.SuggestionsMinimumDistance = 2 // otherwise nothing is suggested
	switch {
	case cmd.HasParent():
		if near := cmd.SuggestionsFor(word); len(near) > 0 {
			hint = fmt.Sprintf("; did you mean %s %s?", cmd.CommandPath(), near[0])
		}
	default:
		hint = rootHint(cmd, word)
	}
	return usageError{fmt.Errorf("unknown command %q for %q%s", word, cmd.CommandPath(), hint)}
}

// explainArguments has a command and those below it say how they are written, when the number of arguments is wrong.
func explainArguments(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		explainArguments(c)
	}
	accepts := cmd.Args
	if accepts == nil {
		return
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		err := accepts(cmd, args)
		if own := (usageError{}); err == nil || errors.As(err, &own) {
			return err
		}
		if cmd.HasAvailableSubCommands() {
			return noArguments(cmd, args)
		}
		return usageError{fmt.Errorf("wrong number of arguments (%d) for %q", len(args), cmd.UseLine())}
	}
}

func rootHint(root *cobra.Command, word string) string {
	for _, h := range commandHints {
		if slices.Contains(h.words, strings.ToLower(word)) {
			return "; " + h.hint
		}
	}
	if near := root.SuggestionsFor(word); len(near) > 0 {
		return fmt.Sprintf("; did you mean kbroker %s?", near[0])
	}
	switch strings.ToLower(filepath.Ext(word)) {
	case ".properties", ".yaml", ".yml", ".conf", ".cfg":
		return "; did you mean --config " + word + "?"
	}
	if _, port, err := net.SplitHostPort(word); err == nil && port != "" {
		return "; did you mean --listen " + word + "?"
	}
	if name, _, ok := strings.Cut(word, "="); ok && config.IsProperty(name) {
		return "; did you mean --set " + word + "?"
	}
	return ""
}

// flagError returns the usageError for a wrong flag. It suggests the flag that was probably meant.
func flagError(cmd *cobra.Command, err error) error {
	if unknown := (*pflag.NotExistError)(nil); errors.As(err, &unknown) {
		if hint := flagHint(cmd, unknown.GetSpecifiedName()); hint != "" {
			err = fmt.Errorf("%w; %s", err, hint)
		}
	}
	return usageError{err}
}

// kafkaTools are the tools of Kafka's that do what a command does.
var kafkaTools = map[string]string{"topic": "kafka-topics", "consume": "kafka-console-consumer",
	"produce": "kafka-console-producer", "group": "kafka-consumer-groups", "config": "kafka-configs",
	"acl": "kafka-acls"}

// flagHint says what is probably meant by a flag that the command doesn't have; "" if that isn't known.
func flagHint(cmd *cobra.Command, name string) string {
	if len(name) == 1 && strings.Contains("CLPQG", name) {
		return fmt.Sprintf("-%s is kcat's; kbroker has the commands topic, produce and consume", name)
	}
	if !cmd.HasParent() {
		return config.FlagHint(name)
	}
	for _, c := range cmd.Commands() {
		if c.Name() == name || c.HasAlias(name) {
			return fmt.Sprintf("did you mean %s?", c.CommandPath())
		}
	}
	var own []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			own = append(own, f.Name)
		}
	})
	tool := kafkaTools[strings.Fields(cmd.CommandPath())[1]]
	switch near := config.Nearest(name, own); {
	case name == "listen" && cmd.Flags().Lookup("broker") != nil:
		return "did you mean --broker?"
	case cmd.Root().Flags().Lookup(name) != nil:
		return "it is the broker's, and would have no effect on " + cmd.CommandPath()
	case kafka.HasOption(tool, name):
		return fmt.Sprintf("it is %s's, and kbroker %s takes it", tool, tool)
	case near != "":
		return fmt.Sprintf("did you mean --%s?", near)
	case cmd.Flags().Lookup("data-dir") != nil: // it has the broker's flags
		return config.FlagHint(name)
	}
	return ""
}
