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

// commandHints holds the hints for users who type a command that Kafka, Redpanda, Docker or kcat has, but kbroker
// doesn't.
var commandHints = []struct {
	words []string
	hint  string
}{
	{[]string{"start", "run", "serve", "server", "broker", "up", "daemon", "redpanda", "kafka", "node", "dev"},
		"run kbroker without a command to start the broker"},
	{[]string{"stop", "down", "kill", "shutdown", "restart"}, "stop a broker with Ctrl-C or SIGTERM"},
	{[]string{"info", "nodes", "brokers", "quorum", "members"}, "did you mean kbroker cluster status?"},
	{[]string{"health", "ready", "ping", "check"}, "did you mean kbroker healthcheck?"},
	{[]string{"verify", "fsck"}, "did you mean kbroker log verify?"},
	{[]string{"dump", "cat", "logs"}, "did you mean kbroker log dump?"},
	{[]string{"format", "init", "storage", "setup", "random-uuid"},
		"data directories need no formatting; run kbroker without a command to start the broker"},
	{[]string{"migrate", "import", "upgrade"}, "did you mean kbroker adopt?"},
	{[]string{"settings", "configs", "env"}, "did you mean kbroker config?"},
	{[]string{"schemas", "subjects", "registry"}, "did you mean kbroker schema?"},
	{[]string{"users", "scram", "passwd", "useradd"}, "did you mean kbroker user?"},
	{[]string{"topics", "metadata"}, "did you mean kbroker topic?"},
	{[]string{"create", "delete", "list", "ls", "describe", "alter"},
		"specify the resource type first: kbroker topic, group, config or acl"},
	{[]string{"groups", "consumer-groups", "lag", "offsets"}, "did you mean kbroker group?"},
	{[]string{"producer", "console-producer", "send", "publish"}, "did you mean kbroker produce?"},
	{[]string{"consumer", "console-consumer", "read", "tail", "subscribe"}, "did you mean kbroker consume?"},
}

// noArguments rejects arguments. The error is a usageError and suggests what was probably meant.
func noArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	word, hint := args[0], ""
	// Unless this distance is set, cobra suggests no similar commands.
	cmd.SuggestionsMinimumDistance = 2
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

// explainArguments makes a command and its subcommands show their usage if the number of arguments is wrong.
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

// flagError returns the usageError for an invalid flag. It suggests the flag that was probably meant.
func flagError(cmd *cobra.Command, err error) error {
	if unknown := (*pflag.NotExistError)(nil); errors.As(err, &unknown) {
		if hint := flagHint(cmd, unknown.GetSpecifiedName()); hint != "" {
			err = fmt.Errorf("%w; %s", err, hint)
		}
	}
	return usageError{err}
}

// kafkaTools maps commands to the corresponding Kafka tools.
var kafkaTools = map[string]string{"topic": "kafka-topics", "consume": "kafka-console-consumer",
	"produce": "kafka-console-producer", "group": "kafka-consumer-groups", "config": "kafka-configs",
	"acl": "kafka-acls", "user": "kafka-configs"}

// flagHint returns a suggestion for a flag that the command doesn't have, or "" if there is none.
func flagHint(cmd *cobra.Command, name string) string {
	if len(name) == 1 && strings.Contains("CLPQG", name) {
		return fmt.Sprintf("-%s is a kcat flag; use kbroker topic, produce or consume", name)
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
	usesOnlyHTTP := slices.Contains(own, "http") && cmd.Flag("broker") == nil
	switch near := config.Nearest(name, own); {
	case usesOnlyHTTP && slices.Contains([]string{"b", "broker", "brokers", "bootstrap-server"}, name):
		return "this command connects to the broker's HTTP port, 9644 by default, so use --http HOST:PORT"
	case slices.Contains(own, clientFlagFor[name]):
		return fmt.Sprintf("this flag configures the broker; did you mean --%s?", clientFlagFor[name])
	case cmd.Root().Flags().Lookup(name) != nil:
		return "this flag configures the broker and has no effect on " + cmd.CommandPath()
	case kafka.HasOption(tool, name):
		return fmt.Sprintf("it is a flag of %s, so use kbroker %s", tool, tool)
	case near != "":
		return fmt.Sprintf("did you mean --%s?", near)
	case cmd.Flags().Lookup("data-dir") != nil && cmd.Flag("broker") == nil: // it reads the broker's flags
		return config.FlagHint(name)
	}
	return ""
}

// clientFlagFor maps a broker's flag to the client commands' flag that was probably meant.
var clientFlagFor = map[string]string{"listen": "broker", "config": "client-config", "registry": "registry-url"}
