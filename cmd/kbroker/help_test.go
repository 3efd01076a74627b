package main

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// eachCommand calls fn for cmd and all visible commands below it.
func eachCommand(cmd *cobra.Command, fn func(*cobra.Command)) {
	fn(cmd)
	for _, c := range visibleCommands(cmd) {
		eachCommand(c, fn)
	}
}

func newRoot() *cobra.Command { return program{out: io.Discard, errOut: io.Discard}.root() }

func TestHelp_wraps_to_the_width_and_lists_every_flag_once(t *testing.T) {
	eachCommand(newRoot(), func(cmd *cobra.Command) {
		for _, width := range []int{60, 80, 120} {
			help := helpText(cmd, flagSections(cmd), width)
			for line := range strings.Lines(help) {
				preformatted := line[0] <= ' ' && strings.Contains(cmd.Long+"\n"+cmd.Example+"\n", line)
				if len([]rune(line)) > width+1 && len(strings.Fields(line)) > 1 && !preformatted {
					t.Errorf("the help of %s has a line beyond %d columns: %q", cmd.CommandPath(), width, line)
				}
			}
			cmd.Flags().VisitAll(func(f *pflag.Flag) {
				entry := regexp.MustCompile(`(?m)^  (-., )?--` + regexp.QuoteMeta(f.Name) + `\s`)
				if n := len(entry.FindAllString(help, -1)); !f.Hidden && n != 1 {
					t.Errorf("%s lists --%s %d times, want once", cmd.CommandPath(), f.Name, n)
				}
			})
		}
	})
}

func TestHelp_uses_COLUMNS(t *testing.T) {
	for columns, want := range map[string]int{"": 80, "100": 100, "10": minHelpWidth, "500": maxHelpWidth, "x": 80} {
		t.Setenv("COLUMNS", columns)
		longest := 0
		for line := range strings.SplitSeq(execute(t, nil, "version", "--help").out, "\n") {
			longest = max(longest, len(line))
		}
		if longest > want || longest < want-15 {
			t.Errorf("with COLUMNS=%s, the longest line has %d characters, want about %d", columns, longest, want)
		}
	}
}

func TestHelp_groups_the_flags_of_the_broker(t *testing.T) {
	titles := map[string]string{}
	for _, s := range flagSections(newRoot()) {
		for _, e := range s.entries {
			titles[strings.Fields(e.name)[0]] = s.title
		}
	}
	for flag, want := range map[string]string{"--listen": "Listeners", "--disk-budget": "Storage", "--user": "Security",
		"--join": "Cluster", "--follow": "Migration from Kafka"} {
		if titles[flag] != want {
			t.Errorf("%s is under %q, want %q", flag, titles[flag], want)
		}
	}
}

func TestHelp_appends_the_default_unless_the_description_explains_it(t *testing.T) {
	root := newRoot()
	if got := flagEntry(root.Flag("log-level")).description; !strings.HasSuffix(got, " Default: info") {
		t.Errorf("the help of --log-level: got %q, want the default info appended", got)
	}
	if got := flagEntry(root.Flag("node-id")).description; strings.Contains(got, "Default:") {
		t.Errorf("the help of --node-id: got %q, want no default appended", got)
	}
	// A command that replaces the description gets the default appended again.
	adopt, _, err := root.Find([]string{"adopt"})
	if err != nil {
		t.Fatal(err)
	}
	if got := flagEntry(adopt.Flag("node-id")).description; !strings.HasSuffix(got, " Default: 1") {
		t.Errorf("the help of adopt --node-id: got %q, want the default 1 appended", got)
	}
	restore, _, err := root.Find([]string{"restore"})
	if err != nil {
		t.Fatal(err)
	}
	if got := flagEntry(restore.Flag("node-id")).description; strings.Contains(got, "Default:") {
		t.Errorf("the help of restore --node-id: got %q, want no default appended", got)
	}
}

func TestHelp_of_a_client_does_not_describe_flags_as_the_server_does(t *testing.T) {
	server := brokerFlags()
	eachCommand(newRoot(), func(cmd *cobra.Command) {
		if slices.Contains([]string{"kbroker", "kbroker config", "kbroker exec", "kbroker for-tests"}, cmd.CommandPath()) {
			return
		}
		for _, name := range []string{"user", "http", "data-dir", "tls", "listen", "config"} {
			if f := cmd.Flags().Lookup(name); f != nil && !f.Hidden && f.Usage == server.Lookup(name).Usage {
				t.Errorf("the help of %s --%s: got the server's text %q, want the client's own", cmd.CommandPath(), name,
					f.Usage)
			}
		}
	})
}

func TestHelp_examples_use_commands_and_flags_that_exist(t *testing.T) {
	root := newRoot()
	invocation := regexp.MustCompile(`(?m)(?:^ +|\| )kbroker\b([^|#>\n]*)`)
	eachCommand(root, func(cmd *cobra.Command) {
		for _, match := range invocation.FindAllStringSubmatch(cmd.Example, -1) {
			args := strings.Fields(match[1])
			found, _, err := root.Find(args)
			if err != nil || found == root && len(args) > 0 && args[0][0] != '-' {
				t.Errorf("%s: no such command: %v", match[0], err)
				continue
			}
			for _, arg := range args {
				if arg == "--" { // the rest belongs to the command of exec
					break
				}
				name, isFlag := strings.CutPrefix(arg, "--")
				name, _, _ = strings.Cut(name, "=")
				if isFlag && found.Flag(name) == nil {
					t.Errorf("%s: no such flag: %s", match[0], arg)
				}
			}
		}
	})
}

func TestHelp_is_short_and_help_all_has_every_flag(t *testing.T) {
	t.Setenv("COLUMNS", "80")
	short := execute(t, nil, "--help").out
	if lines := strings.Count(short, "\n"); lines > 90 || strings.Contains(short, "--internal-ca") {
		t.Errorf("--help has %d lines, want at most 90 and no --internal-ca:\n%s", lines, short)
	}
	for _, want := range []string{"--data-dir", "--help-all", "consume", "kafka-topics", "rpk"} {
		if !strings.Contains(short, want) {
			t.Errorf("--help doesn't mention %s", want)
		}
	}
	all := execute(t, nil, "--help-all")
	if all.code != 0 || all.ran != nil || !strings.Contains(all.out, "--internal-ca") ||
		!strings.Contains(all.out, "Client commands") {
		t.Errorf("--help-all: got %+v, want exit code 0, all flags and commands, and no broker started", all)
	}
}

func TestHelp_of_a_command_with_the_brokers_flags_shows_only_its_own_and_the_common_ones(t *testing.T) {
	t.Setenv("COLUMNS", "80")
	for command, own := range map[string]string{"exec": "--scenario", "for-tests": "--security-protocol",
		"config": "--running"} {
		short, all := execute(t, nil, command, "--help"), execute(t, nil, command, "--help-all")
		if lines := strings.Count(short.out, "\n"); lines > 90 || strings.Contains(short.out, "--internal-ca") {
			t.Errorf("%s --help has %d lines, want at most 90 and no --internal-ca:\n%s", command, lines, short.out)
		}
		for _, flag := range []string{own, "--topic", "--help-all"} {
			if !strings.Contains(short.out, "\n  "+flag) || !strings.Contains(all.out, "\n  "+flag) {
				t.Errorf("%s: %s is missing from --help or --help-all", command, flag)
			}
		}
		if all.code != 0 || !strings.Contains(all.out, "--internal-ca") {
			t.Errorf("%s --help-all: got exit code %d, want 0 and all flags:\n%s%s", command, all.code, all.out, all.errOut)
		}
	}
}
