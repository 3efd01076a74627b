package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// manualCommand returns the command that generates the man pages for packages, from the same texts as --help.
func (p program) manualCommand() *cobra.Command {
	var out string
	cmd := &cobra.Command{
		Use: "manual", Short: "Generate the man pages", Hidden: true, Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// Use the release date, not the build date, so that builds are reproducible.
			seconds, _ := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
			day := time.Unix(seconds, 0).UTC().Format(time.DateOnly)
			for name, page := range manual(cmd.Root(), day, p.version) {
				if err := os.WriteFile(filepath.Join(out, name), []byte(page), 0o644); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&out, "out", ".", "Write the pages to `DIR`.")
	return cmd
}

// manual returns a man page for a command and each of its subcommands, by file name.
func manual(cmd *cobra.Command, day, version string) map[string]string {
	name := manualName(cmd)
	pages := map[string]string{name + ".1": manualPage(cmd, name, day, version)}
	for _, c := range visibleCommands(cmd) {
		for name, page := range manual(c, day, version) {
			pages[name] = page
		}
	}
	return pages
}

func manualName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

func manualPage(cmd *cobra.Command, name, day, version string) string {
	var b strings.Builder
	fmt.Fprintf(&b, ".TH %s 1 %s %s\n", roff(strings.ToUpper(name)), roff(day), roff(strconv.Quote("kbroker "+version)))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", roff(name), roff(cmd.Short))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n\\fB%s\\fR\n", roff(cmd.UseLine()))
	if commands := visibleCommands(cmd); len(commands) > 0 {
		fmt.Fprintf(&b, ".br\n\\fB%s\\fR \\fICOMMAND\\fR\n", roff(cmd.CommandPath()))
		if cmd.Long != "" {
			fmt.Fprintf(&b, ".SH DESCRIPTION\n%s\n", roff(cmd.Long))
		}
		b.WriteString(".SH COMMANDS\n")
		for _, c := range commands {
			fmt.Fprintf(&b, ".TP\n\\fB%s\\fR(1)\n%s\n", roff(manualName(c)), roff(c.Short))
		}
	} else if cmd.Long != "" {
		fmt.Fprintf(&b, ".SH DESCRIPTION\n%s\n", roff(cmd.Long))
	}
	if cmd.Example != "" {
		fmt.Fprintf(&b, ".SH EXAMPLES\n.nf\n%s\n.fi\n", roff(cmd.Example))
	}
	for i, section := range flagSections(cmd) {
		if i == 0 {
			b.WriteString(".SH OPTIONS\n")
		}
		fmt.Fprintf(&b, ".SS %s\n", roff(section.title))
		for _, e := range section.entries {
			fmt.Fprintf(&b, ".TP\n\\fB%s\\fR\n%s\n", roff(e.name), roff(e.description))
		}
	}
	b.WriteString(".SH EXIT STATUS\n0 on success, 1 on failure, 2 for an invalid command line.\n")
	if cmd.HasParent() {
		fmt.Fprintf(&b, ".SH SEE ALSO\n\\fB%s\\fR(1)\n", roff(manualName(cmd.Parent())))
	}
	return b.String()
}

// roff escapes text for a man page. An empty line starts a new paragraph.
func roff(s string) string {
	lines := strings.Split(strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(s), "\n")
	for i, line := range lines {
		switch {
		case line == "":
			lines[i] = ".PP"
		case line[0] == '.' || line[0] == '\'': // roff would interpret the line as a command
			lines[i] = `\&` + line
		}
	}
	return strings.Join(lines, "\n")
}
