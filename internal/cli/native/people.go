// Package native has the commands with which people look into a Kafka and change it: kbroker topic, produce, consume,
// group, config, acl and schema. They work with any Kafka and any schema registry. Tables are for people, --json is for
// scripts.
package native

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
)

// Session is one run of a command.
type Session struct {
	In  io.Reader
	Out io.Writer
	// Err is for remarks that aren't part of the output.
	Err io.Writer
	// access and asJSON are flags of all commands.
	access
	asJSON bool
	client *kgo.Client
	admin  *kadm.Client
}

// Commands returns the commands. Those of config are added to the program's own config command.
func Commands(in io.Reader, out io.Writer) (commands []*cobra.Command, ofConfig []*cobra.Command) {
	s := &Session{In: in, Out: out}
	commands = []*cobra.Command{s.topicCommand(), s.produceCommand(), s.consumeCommand(), s.groupCommand(), s.aclCommand()}
	ofConfig = s.configCommands()
	for _, c := range slices.Concat(commands, ofConfig) {
		s.access.addFlags(c.PersistentFlags())
	}
	commands = append(commands, s.schemaCommand())
	for _, c := range slices.Concat(commands, ofConfig) {
		c.PersistentFlags().BoolVar(&s.asJSON, "json", false, "Print JSON.")
		c.PersistentPreRun = func(cmd *cobra.Command, _ []string) { s.Err = cmd.ErrOrStderr() }
		understandKafka(c)
		s.complete(c)
	}
	return commands, ofConfig
}

// with connects, does something and disconnects.
func (s *Session) with(do func(ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		if err := s.connect(cmd.Context()); err != nil {
			return err
		}
		defer s.client.Close()
		return do(cmd.Context(), args)
	}
}

// show prints a table, or value as JSON. The first row has the names of the columns.
func (s *Session) show(value any, rows [][]string) error {
	if s.asJSON {
		return s.printJSON(value)
	}
	w := tabwriter.NewWriter(s.Out, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for i, cell := range row {
			row[i] = text.Printable(cell)
		}
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	return w.Flush()
}

// unknown is the value of an offset, a lag or a record count that is unavailable.
const unknown = -1

// addCounts returns a + b, or unknown if either is unknown.
func addCounts(a, b int64) int64 {
	if a == unknown || b == unknown {
		return unknown
	}
	return a + b
}

func formatCount(n int64) string {
	if n == unknown {
		return "unknown"
	}
	return strconv.FormatInt(n, 10)
}

func (s *Session) printJSON(value any) error {
	document, err := json.Marshal(value)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(s.Out, string(document))
	return err
}

// say prints a line for people; with --json it prints nothing.
func (s *Session) say(format string, args ...any) {
	if !s.asJSON {
		fmt.Fprintln(s.Out, text.Printable(fmt.Sprintf(format, args...)))
	}
}

// remark tells people something beside the output.
func (s *Session) remark(format string, args ...any) {
	fmt.Fprintln(s.Err, text.Printable(fmt.Sprintf(format, args...)))
}

// report prints the names of what was made or deleted as JSON, where that is asked for.
func (s *Session) report(what string, names []string) error {
	if !s.asJSON {
		return nil
	}
	return s.printJSON(map[string][]string{what: append([]string{}, names...)})
}

// missing returns the error for a topic, group or subject that isn't there, with the name that was probably meant.
func missing(kind, name string, there []string, lister string) error {
	near := config.Nearest(name, there)
	if i := slices.IndexFunc(there, func(other string) bool { return strings.EqualFold(other, name) }); i >= 0 {
		near = there[i]
	}
	if near != "" {
		return fmt.Errorf("there is no %s %s; did you mean %s?", kind, name, near)
	}
	return fmt.Errorf("there is no %s %s; kbroker %s lists them", kind, name, lister)
}

// explain returns a broker's own explanation of an error, if there is one.
func explain(err error, message string) error {
	if err != nil && message != "" {
		return errors.New(message)
	}
	return err
}

// settings reads NAME=VALUE.
func settings(given []string) (map[string]*string, error) {
	all := map[string]*string{}
	for _, s := range given {
		name, value, ok := strings.Cut(s, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("%q isn't NAME=VALUE", s)
		}
		all[strings.TrimSpace(name)] = &value
	}
	return all, nil
}
