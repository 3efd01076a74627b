package native

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// completionTime is how long a shell waits for names when someone presses Tab. If no broker answers in that time, there
// are none.
const completionTime = 500 * time.Millisecond

// complete lets the shell complete the names of topics and groups that exist, in a command and in those below it. The
// words of a command's usage say what its arguments are: "move GROUP TOPIC...".
func (s *Session) complete(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		s.complete(c)
	}
	for flag, kind := range map[string]string{"group": "GROUP", "from": "PLACE", "to": "PLACE",
		"schema": "SUBJECT", "key-schema": "SUBJECT"} {
		if f := cmd.Flags().Lookup(flag); f != nil && f.DefValue != "*" { // a rule's --from is an address
			_ = cmd.RegisterFlagCompletionFunc(flag, // it has this flag
				func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
					return s.names(c.Context(), kind), cobra.ShellCompDirectiveNoFileComp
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
		names := s.names(c.Context(), kind)
		return slices.DeleteFunc(names, func(name string) bool {
			return slices.Contains(args, name) || !strings.HasPrefix(name, typed)
		}), cobra.ShellCompDirectiveNoFileComp
	}
}

// argumentKind returns the word that describes the argument behind args. A last word with dots stands for any number of
// them. Commands for settings begin with "topic NAME|broker [ID]".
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

// topicOrBroker is the first word of what config show, set and unset take.
const topicOrBroker = "topic"

// names returns what an argument may be. It asks a broker for the names of topics and groups. An error can't be shown
// while someone types, so there are no names then.
func (s *Session) names(ctx context.Context, kind string) []string {
	switch kind {
	case topicOrBroker:
		return []string{"topic", "broker"}
	case "PLACE":
		return []string{"start", "end"}
	case "TOPIC", "GROUP", "SUBJECT":
	default:
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, completionTime)
	defer cancel()
	if kind == "SUBJECT" {
		registry, err := s.registry(ctx)
		if err != nil {
			return nil
		}
		defer registry.Close()
		subjects, _ := registry.Subjects(ctx)
		return subjects
	}
	if s.connect(ctx) != nil {
		return nil
	}
	defer s.client.Close()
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
