// Package rpk has the commands of Redpanda's rpk that scripts and compose files call, with its flags, output and exit
// codes: topic, group and cluster info. They work with any Kafka. Call runs one.
package rpk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// call is one run of rpk.
type call struct {
	in        io.Reader
	out, errs io.Writer
	profile
	ctx    context.Context
	client *kgo.Client
	admin  *kadm.Client // uses client
}

// errSaid is a failure that the output has shown.
var errSaid = errors.New("said")

// Call runs a command line without the program's name, and returns the exit code.
func Call(ctx context.Context, args []string, in io.Reader, out, errs io.Writer) int {
	c := &call{in: in, out: out, errs: errs, ctx: ctx}
	root := group("rpk", "Redpanda's commands for topics and groups, as scripts call them",
		group("topic", "Make, show and change topics, and write and read records", c.createCommand(), c.listCommand(),
			c.describeCommand(), c.deleteCommand(), c.alterCommand(), c.growCommand(), c.produceCommand(), c.consumeCommand()),
		group("group", "List, show and delete consumer groups", c.groupCommands()...),
		group("cluster", "Show the cluster", c.infoCommand(), c.healthCommand(), c.configCommand()),
		c.bootstrapCommand())
	root.SilenceErrors, root.SilenceUsage, root.CompletionOptions.DisableDefaultCmd = true, true, true
	c.addFlags(root.PersistentFlags())
	root.SetGlobalNormalizationFunc(otherNames)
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
	if !errors.Is(err, errSaid) {
		fmt.Fprintln(errs, "rpk:", text.Printable(err.Error()))
	}
	return 1
}

// group returns a command that only has others below it. It refuses those of rpk's that aren't there.
func group(name, about string, commands ...*cobra.Command) *cobra.Command {
	var names []string
	for _, c := range commands {
		if !c.Hidden {
			names = append(names, c.Name())
		}
	}
	cmd := &cobra.Command{Use: name, Short: about, Args: cobra.ArbitraryArgs,
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true}, // the missing command is the better error
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cmd.Help()
			}
			return fmt.Errorf("kbroker doesn't have %s %s (allowed: %s)", cmd.CommandPath(), args[0], strings.Join(names, ", "))
		}}
	cmd.AddCommand(commands...)
	return cmd
}

func (c *call) connect(opts ...kgo.Opt) error {
	settings, err := c.settings()
	if err != nil {
		return err
	}
	settings.Waiting = func(err error) { fmt.Fprintf(c.errs, "waiting for a broker: %v\n", err) }
	client, err := kafkaclient.New(c.ctx, settings, opts...)
	if err != nil {
		return err
	}
	if c.client != nil {
		c.client.Close()
	}
	c.client, c.admin = client, kadm.NewClient(client)
	return nil
}

// connected connects, and then does something with the arguments.
func (c *call) connected(do func(args []string) error) func(*cobra.Command, []string) error {
	return func(_ *cobra.Command, args []string) error {
		if err := c.connect(); err != nil {
			return err
		}
		return do(args)
	}
}

// table is rows of cells.
type table [][]any

func (t *table) add(cells ...any) { *t = append(*t, cells) }

// columnWidth is the least width of a column, with the space behind it.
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
	_ = w.Flush() // a reader that has gone is no failure
}

// section is a part of an output.
type section struct {
	title string
	rows  table
}

// printSections prints parts of an output, with their titles if there are several.
func (c *call) printSections(sections []section) {
	for _, s := range sections {
		if len(sections) > 1 {
			fmt.Fprintf(c.out, "%s\n%s\n", s.title, strings.Repeat("=", len(s.title)))
		}
		if c.print(s.rows); len(sections) > 1 {
			fmt.Fprintln(c.out)
		}
	}
}

// statuses is a table that says how something went for each name.
type statuses struct {
	rows   table
	failed bool
}

// note adds a row: OK, or the name of the error, which scripts look for, with the broker's words.
func (s *statuses) note(name string, err error, message string) {
	status := "OK"
	if refusal, ok := errors.AsType[*kerr.Error](err); ok && message != "" {
		status = refusal.Message + ": " + message
	} else if err != nil {
		status = err.Error()
	}
	s.rows.add(name, status)
	s.failed = s.failed || err != nil
}

// report prints statuses below the names of their two columns.
func (c *call) report(s statuses, columns ...any) error {
	if c.print(append(table{columns}, s.rows...)); s.failed {
		return errSaid
	}
	return nil
}

// pairs reads NAME=VALUE or NAME:VALUE, in their order.
func pairs(given []string) (all [][2]string, err error) {
	for _, pair := range given {
		i := strings.IndexAny(pair, "=:")
		if i < 1 {
			return nil, fmt.Errorf("%q isn't NAME=VALUE", pair)
		}
		all = append(all, [2]string{strings.TrimSpace(pair[:i]), pair[i+1:]})
	}
	return all, nil
}
