package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/kbroker/kbroker/internal/config"
)

// Help widths in columns. The default applies if the terminal width is unknown.
const defaultHelpWidth, minHelpWidth, maxHelpWidth = 80, 50, 120

// maxNameColumn is the maximum width of the column with flag or command names. A longer name gets a line of its own.
const maxNameColumn = 32

// groupAnnotation is the key of the flag annotation that holds the title of the flag's help section.
const groupAnnotation = "group"

// defaultInUsageAnnotation marks a flag whose description already explains its default. The help doesn't append
// "Default: VALUE" to such a description.
const defaultInUsageAnnotation = "default-in-usage"

// Titles of flag sections. The titles for the broker's flags come from config.FlagGroups.
const (
	ownFlagsTitle        = "Flags"
	connectionFlagsTitle = "Connection flags"
	targetFlagsTitle     = "Broker flags"
)

// setFlagGroup puts a flag into the help section with this title. It replaces all of the flag's annotations.
func setFlagGroup(f *pflag.Flag, title string) {
	f.Annotations = map[string][]string{groupAnnotation: {title}}
}

// helpEntry is a flag or a command with its description.
type helpEntry struct{ name, description string }

type helpSection struct {
	title   string
	entries []helpEntry
}

// flagSummaries has a short description of each flag that a help lists as common.
var flagSummaries = map[string]string{
	"listen":        "Address for Kafka clients.",
	"advertise":     "Address to advertise to clients.",
	"data-dir":      "Data directory, or memory: for none.",
	"topic":         "Create this topic at startup. Repeatable.",
	"setup":         "Create this file's topics, records, schemas and ACLs.",
	"profile":       "Set of defaults.",
	"config":        "A server.properties or YAML file.",
	"set":           "Set a Kafka broker property. Repeatable.",
	"http":          "Address of the console, health checks and metrics.",
	"user":          "Create a user and require authentication.",
	"tls":           "Encrypt the Kafka listeners.",
	"join":          "Form a cluster with these brokers.",
	"kafka-version": "Kafka release to emulate.",
	"version":       "Print the version.",
	helpAllFlag:     "Print this help with all flags.",
}

const helpAllFlag = "help-all"

// The common flags of a broker, and those of the commands that run a broker for tests.
var (
	commonFlags = []string{"listen", "advertise", "data-dir", "topic", "profile", "config", "set", "http", "user", "tls",
		"join", "kafka-version", "version", helpAllFlag}
	commonTestFlags = []string{"listen", "topic", "setup", "config", "set", "http", "kafka-version", helpAllFlag}
)

// addHelpAll adds --help-all to a command that takes all of the broker's flags, and thereby shortens its --help.
func addHelpAll(cmd *cobra.Command) {
	// Setting --help makes cobra print the help before it checks the arguments.
	cmd.Flags().BoolFunc(helpAllFlag, "Print this help with all of the broker's flags.", func(value string) error {
		return cmd.Flags().Set("help", value)
	})
}

// printHelp prints a command's help.
func printHelp(cmd *cobra.Command, _ []string) {
	flags := flagSections(cmd)
	if all := cmd.Flags().Lookup(helpAllFlag); all != nil && !all.Changed {
		flags = shortFlagSections(cmd)
	}
	out := cmd.OutOrStdout()
	fmt.Fprint(out, helpText(cmd, flags, helpWidth(out)))
}

// shortFlagSections lists a command's own flags, and the common ones of the broker's.
func shortFlagSections(cmd *cobra.Command) []helpSection {
	runsTestBroker := cmd.Flags().Lookup(securityFlag) != nil
	names := commonFlags
	if runsTestBroker {
		names = commonTestFlags
	}

	common := helpSection{title: "Common flags"}
	isCommon := map[string]bool{}
	for _, name := range names {
		f := cmd.Flags().Lookup(name)
		if f == nil || f.Hidden {
			continue
		}
		e := helpEntry{name: flagEntry(f).name, description: flagSummaries[name]}
		if !runsTestBroker { // a test broker has other defaults, which the command's description states
			e.description += defaultNote(f)
		}
		common.entries = append(common.entries, e)
		isCommon[e.name] = true
	}

	var sections []helpSection
	for _, s := range flagSections(cmd) {
		s.entries = slices.DeleteFunc(s.entries, func(e helpEntry) bool { return isCommon[e.name] })
		if s.title == ownFlagsTitle && len(s.entries) > 0 {
			sections = append(sections, s)
		}
	}
	return append(sections, common)
}

// helpWidth returns the width of the terminal that out writes to, or else the value of $COLUMNS.
func helpWidth(out io.Writer) int {
	width, _ := strconv.Atoi(os.Getenv("COLUMNS"))
	if f, ok := out.(*os.File); ok {
		columns, _, _ := term.GetSize(int(f.Fd())) // columns is 0 if f isn't a terminal
		width = cmp.Or(columns, width)
	}
	return min(max(cmp.Or(width, defaultHelpWidth), minHelpWidth), maxHelpWidth)
}

func helpText(cmd *cobra.Command, flags []helpSection, width int) string {
	var b strings.Builder
	for line := range strings.SplitSeq(cmp.Or(cmd.Long, sentence(cmd.Short)), "\n") {
		if !strings.HasPrefix(line, " ") && !strings.HasPrefix(line, "\t") { // indented lines are preformatted
			line = strings.Join(wrap(line, width), "\n")
		}
		b.WriteString(line + "\n")
	}
	b.WriteString("\nUsage:\n")
	if cmd.Runnable() {
		fmt.Fprintf(&b, "  %s\n", strings.Join(wrap(cmd.UseLine(), width-6), "\n      "))
	}
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "  %s COMMAND [flags]\n", cmd.CommandPath())
	}
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(&b, "\nAliases:\n  %s\n", strings.Join(cmd.Aliases, ", "))
	}
	if cmd.HasExample() {
		fmt.Fprintf(&b, "\nExamples:\n%s\n", strings.TrimRight(cmd.Example, "\n"))
	}
	writeSections(&b, commandSections(cmd), width)
	writeSections(&b, flags, width)
	if cmd.HasAvailableSubCommands() {
		hint := fmt.Sprintf("Run '%s COMMAND --help' for the flags of a command.", cmd.CommandPath())
		fmt.Fprintf(&b, "\n%s\n", strings.Join(wrap(hint, width), "\n"))
	}
	return b.String()
}

// writeSections writes sections in two columns that are aligned across all of them.
func writeSections(b *strings.Builder, sections []helpSection, width int) {
	const indent, gap = 2, 2
	column := indent + gap + 4
	for _, s := range sections {
		for _, e := range s.entries {
			if needed := indent + len(e.name) + gap; needed <= min(maxNameColumn, width*2/5) {
				column = max(column, needed)
			}
		}
	}
	for _, s := range sections {
		fmt.Fprintf(b, "\n%s:\n", s.title)
		for _, e := range s.entries {
			left := strings.Repeat(" ", indent) + e.name
			if len(left)+gap > column {
				b.WriteString(left + "\n")
				left = ""
			}
			for _, line := range wrap(e.description, width-column) {
				fmt.Fprintf(b, "%-*s%s\n", column, left, line)
				left = ""
			}
		}
	}
}

// wrap breaks text at spaces into lines of at most width characters. A longer word gets a line of its own.
func wrap(text string, width int) []string {
	lines := []string{""}
	for word := range strings.FieldsSeq(text) {
		switch last := &lines[len(lines)-1]; {
		case *last == "":
			*last = word
		case utf8.RuneCountInString(*last)+1+utf8.RuneCountInString(word) <= width:
			*last += " " + word
		default:
			lines = append(lines, word)
		}
	}
	return lines
}

// commandSections lists the subcommands of cmd by group.
func commandSections(cmd *cobra.Command) (sections []helpSection) {
	ungrouped := &cobra.Group{Title: "Commands"}
	if len(cmd.Groups()) > 0 {
		ungrouped.Title = "Other commands"
	}
	for _, group := range append(slices.Clone(cmd.Groups()), ungrouped) {
		s := helpSection{title: group.Title}
		for _, c := range visibleCommands(cmd) {
			if c.GroupID == group.ID {
				s.entries = append(s.entries, helpEntry{c.Name(), c.Short})
			}
		}
		if len(s.entries) > 0 {
			sections = append(sections, s)
		}
	}
	return sections
}

func visibleCommands(cmd *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(cmd.Commands()), func(c *cobra.Command) bool { return !c.IsAvailableCommand() })
}

// flagSections lists the visible flags of cmd by group. The broker's flags are in the order of config.FlagGroups, the
// others sorted by name.
func flagSections(cmd *cobra.Command) (sections []helpSection) {
	titles, rank := []string{ownFlagsTitle, connectionFlagsTitle, targetFlagsTitle}, map[string]int{}
	for _, g := range config.FlagGroups() {
		titles = append(titles, g.Title)
		for _, name := range g.Flags {
			rank[g.Title+name] = len(rank)
		}
	}
	byTitle := map[string][]*pflag.Flag{}
	add := func(f *pflag.Flag) {
		title := cmp.Or(strings.Join(f.Annotations[groupAnnotation], ""), ownFlagsTitle)
		if !f.Hidden && f.Name != "help" {
			byTitle[title] = append(byTitle[title], f)
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	for _, title := range titles {
		flags := byTitle[title]
		slices.SortFunc(flags, func(a, b *pflag.Flag) int {
			return cmp.Or(cmp.Compare(rank[title+a.Name], rank[title+b.Name]), cmp.Compare(a.Name, b.Name))
		})
		s := helpSection{title: title}
		for _, f := range flags {
			s.entries = append(s.entries, flagEntry(f))
		}
		if len(flags) > 0 {
			sections = append(sections, s)
		}
	}
	return sections
}

// placeholders maps Go type names to help placeholders. pflag returns the type name as the placeholder if a flag's
// description has no word in backquotes.
var placeholders = map[string]string{"string": "TEXT", "strings": "LIST", "stringArray": "TEXT", "int": "N",
	"int16": "N", "int32": "N", "int32Slice": "N,...", "duration": "DURATION"}

func flagEntry(f *pflag.Flag) helpEntry {
	placeholder, usage := pflag.UnquoteUsage(f)
	e := helpEntry{name: "--" + f.Name, description: sentence(usage) + defaultNote(f)}
	if f.Shorthand != "" {
		e.name = "-" + f.Shorthand + ", " + e.name
	}
	if f.NoOptDefVal == "" {
		e.name += " " + cmp.Or(placeholders[placeholder], placeholder)
	}
	return e
}

// defaultNote returns what follows a flag's description to state its default.
func defaultNote(f *pflag.Flag) string {
	// These default values mean "not set", so they aren't shown. The flag's description explains what happens then.
	unset := slices.Contains([]string{"", "false", "0", "0s", "-1", "[]"}, f.DefValue)
	if _, inUsage := f.Annotations[defaultInUsageAnnotation]; unset || inUsage {
		return ""
	}
	return " Default: " + f.DefValue
}

// sentence capitalizes s and ends it with a period.
func sentence(s string) string {
	first, size := utf8.DecodeRuneInString(s)
	if size == 0 || strings.HasPrefix(s, "kbroker") {
		return s
	}
	return string(unicode.ToUpper(first)) + strings.TrimSuffix(s[size:], ".") + "."
}
