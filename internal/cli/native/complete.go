package native

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// completionTimeout is how long shell completion waits for a broker. After the timeout, no names are suggested.
var completionTimeout = 500 * time.Millisecond

// complete registers shell completion of topic, group and subject names for a command and its subcommands. The
// placeholders in a command's usage line determine what is completed for each argument, as in "reset-offsets GROUP
// TOPIC...".
func (s *Session) complete(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		s.complete(c)
	}
	for flag, kind := range map[string]string{"group": "GROUP", "from": "POSITION", "to": "POSITION",
		"schema": "SUBJECT", "key-schema": "SUBJECT"} {
		// Skip the --from flag of the ACL commands, which takes an IP address and has the default "*".
		if f := cmd.Flags().Lookup(flag); f != nil && f.DefValue != "*" {
			_ = cmd.RegisterFlagCompletionFunc(flag, // it fails only for an unknown flag
				func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
					return s.names(c, kind), cobra.ShellCompDirectiveNoFileComp
				})
		}
	}
	kinds := strings.Fields(cmd.Use)[1:]
	if len(kinds) == 0 || cmd.Name() == "create" {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
		return
	}
	cmd.ValidArgsFunction = func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		kind := strings.Trim(argumentKind(kinds, args), "[]")
		if kind == "FILE" {
			return nil, cobra.ShellCompDirectiveDefault
		}
		names := s.names(c, kind)
		return slices.DeleteFunc(names, func(name string) bool {
			return slices.Contains(args, name) || !strings.HasPrefix(name, typed)
		}), cobra.ShellCompDirectiveNoFileComp
	}
}

// argumentKind returns the usage placeholder of the argument that follows args. A last placeholder that ends with "..."
// also applies to all further arguments. In the config commands, whose usage starts with "topic NAME|broker [ID]", the
// argument after the word "topic" is a TOPIC.
func argumentKind(kinds, args []string) string {
	i, last := len(args), kinds[len(kinds)-1]
	switch {
	case kinds[0] == topicOrBroker && i == 1 && args[0] == "topic":
		return "TOPIC"
	case i < len(kinds):
		return strings.TrimSuffix(kinds[i], "...")
	case strings.HasSuffix(last, "..."):
		return strings.TrimSuffix(last, "...")
	}
	return ""
}

// topicOrBroker is the first word in the usage of config describe, set and unset.
const topicOrBroker = "topic"

// names returns the candidates for an argument of this kind. Errors can't be shown during completion, so they result in
// no candidates.
func (s *Session) names(cmd *cobra.Command, kind string) []string {
	switch kind {
	case topicOrBroker:
		return []string{"topic", "broker"}
	case "POSITION":
		return []string{"start", "end"}
	case "TOPIC", "GROUP", "SUBJECT":
	default:
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	if usesBrokers := cmd.Flag("broker") != nil; usesBrokers {
		if s.connect(ctx) != nil {
			return nil
		}
		defer s.client.Close()
	}

	if kind == "SUBJECT" {
		registry, err := s.registry(ctx)
		if err != nil {
			return nil
		}
		defer registry.Close()
		subjects, _ := registry.Subjects(ctx)
		return subjects
	}
	if kind == "TOPIC" {
		found, err := s.admin.ListTopics(ctx)
		if err != nil {
			return nil
		}
		return found.Names()
	}
	found, err := s.admin.ListGroups(ctx)
	if err != nil {
		return nil
	}
	return found.Groups()
}
