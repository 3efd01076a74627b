// Package rpk implements the subset of Redpanda's rpk tool that scripts and Docker Compose files use, with the same
// flags, output and exit codes. "rpk topic", "rpk group" and "rpk cluster info" work with any Kafka cluster. The entry
// point is [Call].
package rpk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/cli/machine"
)

// call is one run of rpk.
type call struct {
	in        io.Reader
	out, errs io.Writer
	profile
	ctx    context.Context
	client *kgo.Client
	admin  *kadm.Client // wraps client
	// wrap, if not nil, wraps the connections to brokers.
	wrap func(net.Conn) net.Conn
}

// errReported is a failure that has already been printed.
var errReported = errors.New("already reported")

// unsupportedError is the error for a command or a flag that isn't implemented.
type unsupportedError struct{ error }

// Call runs a command line without the program's name, and returns the exit code.
func Call(ctx context.Context, args []string, in io.Reader, out, errs io.Writer) int {
	return CallIn(ctx, machine.Host{}, args, in, out, errs)
}

// CallIn is like Call, with the files, variables and network of m.
func CallIn(ctx context.Context, m machine.Machine, args []string, in io.Reader, out, errs io.Writer) int {
	c := &call{in: in, out: out, errs: errs, profile: profile{machine: m}, ctx: ctx}
	root := group("rpk", "Run Redpanda's rpk commands for topics, groups and the cluster",
		group("topic", "Manage topics, and produce and consume records", c.createCommand(), c.listCommand(),
			c.describeCommand(), c.deleteCommand(), c.alterCommand(), c.addPartitionsCommand(), c.produceCommand(),
			c.consumeCommand()),
		group("group", "List, describe and delete consumer groups", c.groupCommands()...),
		group("cluster", "Describe and configure the cluster", c.infoCommand(), c.healthCommand(), c.configCommand()),
		c.bootstrapCommand())
	root.SilenceErrors, root.SilenceUsage, root.CompletionOptions.DisableDefaultCmd = true, true, true
	c.addFlags(root.PersistentFlags())
	root.SetGlobalNormalizationFunc(flagAliases)
	root.SetFlagErrorFunc(markUnknownFlag)
	root.SetArgs(append([]string{}, args...))
	root.SetOut(out)
	root.SetErr(errs)
	err := root.ExecuteContext(ctx)
	if c.client != nil {
		c.client.Close()
	}
	if err == nil {
		return 0
	}
	if !errors.Is(err, errReported) {
		fmt.Fprintln(errs, "rpk:", text.Printable(err.Error()))
	}
	if _, isUnsupported := errors.AsType[unsupportedError](err); isUnsupported {
		return machine.UnsupportedCode(m)
	}
	return 1
}

func markUnknownFlag(_ *cobra.Command, err error) error {
	if _, isUnknown := errors.AsType[*pflag.NotExistError](err); isUnknown {
		return unsupportedError{err}
	}
	return err
}

// group returns a command that only has subcommands. It rejects the rpk subcommands that aren't implemented.
func group(name, about string, commands ...*cobra.Command) *cobra.Command {
	var names []string
	for _, c := range commands {
		if !c.Hidden {
			names = append(names, c.Name())
		}
	}
	cmd := &cobra.Command{Use: name, Short: about, Args: cobra.ArbitraryArgs,
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true}, // report the unknown command, not its flags
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cmd.Help()
			}
			return unsupportedError{fmt.Errorf("kbroker doesn't support %s %s. Use one of: %s", cmd.CommandPath(), args[0],
				strings.Join(names, ", "))}
		}}
	cmd.AddCommand(commands...)
	return cmd
}

func (c *call) connect(opts ...kgo.Opt) error {
	settings, err := c.settings()
	if err != nil {
		return err
	}
	settings.Wrap = c.wrap
	settings.Waiting = func(err error) { fmt.Fprintf(c.errs, "waiting for a broker: %v\n", err) }
	client, err := c.machine.Connect(c.ctx, settings, opts...)
	if err != nil {
		return err
	}
	if c.client != nil {
		c.client.Close()
	}
	c.client, c.admin = client, kadm.NewClient(client)
	return nil
}

// connected returns a command function that connects and then calls do.
func (c *call) connected(do func(args []string) error) func(*cobra.Command, []string) error {
	return func(_ *cobra.Command, args []string) error {
		if err := c.connect(); err != nil {
			return err
		}
		return do(args)
	}
}

// table holds the rows of an output table.
type table [][]any

func (t *table) add(cells ...any) { *t = append(*t, cells) }

// columnWidth is the minimum width of a column, including its padding.
const columnWidth = 6

func (c *call) print(t table) {
	w := tabwriter.NewWriter(c.out, columnWidth, 0, 2, ' ', 0)
	for _, row := range t {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = text.Printable(fmt.Sprint(cell))
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	_ = w.Flush() // a closed pipe is not an error
}

// section is a titled part of a command's output.
type section struct {
	title string
	rows  table
}

// printSections prints sections. Titles are printed only if there are several sections.
func (c *call) printSections(sections []section) {
	for _, s := range sections {
		if len(sections) > 1 {
			fmt.Fprintf(c.out, "%s\n%s\n", s.title, strings.Repeat("=", len(s.title)))
		}
		c.print(s.rows)
		if len(sections) > 1 {
			fmt.Fprintln(c.out)
		}
	}
}

// statuses is a table with the result for each name.
type statuses struct {
	rows   table
	failed bool
}

// note adds a row with OK or, on failure, the error name and the broker's message. Scripts search for the error name.
func (s *statuses) note(name string, err error, message string) {
	status := "OK"
	if kafkaErr, ok := errors.AsType[*kerr.Error](err); ok && message != "" {
		status = kafkaErr.Message + ": " + message
	} else if err != nil {
		status = err.Error()
	}
	s.rows.add(name, status)
	s.failed = s.failed || err != nil
}

// report prints statuses under two column headings.
func (c *call) report(s statuses, columns ...any) error {
	c.print(append(table{columns}, s.rows...))
	if s.failed {
		return errReported
	}
	return nil
}

// pairs parses NAME=VALUE or NAME:VALUE, keeping the order. Whitespace around a name or value is dropped.
func pairs(given []string) (all [][2]string, err error) {
	for _, pair := range given {
		i := strings.IndexAny(pair, "=:")
		if i < 1 {
			return nil, fmt.Errorf("%q must have the form NAME=VALUE", pair)
		}
		all = append(all, [2]string{strings.TrimSpace(pair[:i]), strings.TrimSpace(pair[i+1:])})
	}
	return all, nil
}
