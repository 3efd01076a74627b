package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/clusterlink"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

func (p program) followCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "follow", Short: "Copy the topics of a running Kafka at their offsets, and take them over",
		Long: "Steers the links of the broker that answers at --http. A link copies another Kafka while it runs: records at " +
			"their offsets, settings, groups' offsets, ACLs and quotas.",
		Args: noArguments, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(p.followStartCommand(), p.followStatusCommand(), p.followPromoteCommand(),
		p.linkCommand("pause", "Stop asking the source; the copies can still be read", http.MethodPost, "/pause", nil),
		p.linkCommand("resume", "Go on after a pause, and try stopped topics again", http.MethodPost, "/resume", nil),
		p.linkCommand("stop", "End a link; its topics keep what they have, and take writes", http.MethodDelete, "", nil))
	return cmd
}

func (p program) followStartCommand() *cobra.Command {
	var a clusterlink.Start
	var file string
	cmd := p.linkCommand("start", "Start a link", http.MethodPut, "", func() (_ any, err error) {
		if file != "" {
			a.Properties, err = kafkaclient.ReadProperties(file)
		} else if len(a.From) == 0 {
			err = errors.New("--from is missing: the address of the Kafka to follow")
		}
		return a, err
	})
	cmd.Example = "  kbroker follow start prod --from kafka-1:9092 --from-config prod.properties --topic 'orders.*'"
	f := cmd.Flags()
	f.StringSliceVar(&a.From, "from", nil, "the source's brokers, as `HOST:PORT`")
	f.StringVar(&file, "from-config", "", "a `FILE` with the properties of a Java client for the source: TLS and login")
	f.StringArrayVar(&a.Topics, "topic", nil, "a `REGEXP` for topics to copy; by default all that don't begin with _")
	f.StringArrayVar(&a.Exclude, "exclude", nil, "a `REGEXP` for topics to leave out")
	f.StringVar(&a.Since, "since", "", "the age of the first records as a `TIME`, such as 24h or 7d; by default all")
	f.StringVar(&a.Rate, "rate", "", "the most that is copied in a second, as a `SIZE` such as 50MiB")
	f.StringVar(&a.Interval, "interval", clusterlink.DefaultInterval.String(),
		"the `TIME` between two looks at topics, settings, groups and rights")
	f.BoolVar(&a.NoGroups, "no-groups", false, "copy no offsets of groups")
	f.BoolVar(&a.NoRights, "no-rights", false, "copy no ACLs and quotas")
	f.BoolVar(&a.Forward, "forward", false, "send what is produced here on to the source")
	f.BoolVar(&a.Writable, "writable", false, "stop following a topic at the first write here")
	return cmd
}

func (p program) followPromoteCommand() *cobra.Command {
	var a clusterlink.Promote
	cmd := p.linkCommand("promote", "Wait for the source's end, then make the topics writable here", http.MethodPost,
		"/promote", func() (any, error) { return a, nil })
	cmd.Long = "Waits until nobody writes at the source any more and the copies have everything, then makes them this " +
		"cluster's own. Meanwhile producers that come here keep their records and try again.\n\n" +
		"If that isn't reached in time, the topics are followed as before, and the exit code is 1."
	f := cmd.Flags()
	f.StringSliceVar(&a.Topics, "topic", nil, "the `NAME` of a topic to promote; by default all")
	f.StringVar(&a.Wait, "wait", clusterlink.DefaultWait.String(), "the `TIME` after which it is given up")
	f.StringVar(&a.Quiet, "quiet", "", "the `TIME` for which nobody may have written at the source (default "+
		clusterlink.DefaultQuiet.String()+"; 1s if the link forwards)")
	f.BoolVar(&a.Force, "force", false, "take what is here, for a source that is gone; it says what lacks")
	return cmd
}

// linkCommand makes a command that sends one call about a link, and prints the link's status. body may be nil.
func (p program) linkCommand(name, short, method, path string, body func() (any, error)) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: name + " LINK", Short: short,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usageError{fmt.Errorf("the link's name is missing, as in kbroker follow %s prod", name)}
			}
			return noArguments(cmd, args[1:])
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var argument any
			if body != nil {
				if argument, err = body(); err != nil {
					return usageError{err}
				}
			}
			var s clusterlink.Status
			raw, err := callFollow(cmd, method, "/"+url.PathEscape(args[0])+path, argument, &s)
			switch {
			case err != nil:
			case asJSON:
				_, err = p.out.Write(raw)
			case method == http.MethodDelete:
				_, err = fmt.Fprintf(p.out, "The link %s has ended. Its topics take writes.\n", text.Printable(args[0]))
			default:
				err = printLink(p.out, s)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func (p program) followStatusCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "status [LINK]", Short: "Show how far links are; exit with 0 if all is well, else with 1",
		Args: func(cmd *cobra.Command, args []string) error { return noArguments(cmd, args[min(len(args), 1):]) },
		RunE: func(cmd *cobra.Command, args []string) error {
			all := make([]clusterlink.Status, 1)
			path, into := "", any(&all)
			if len(args) > 0 {
				path, into = "/"+url.PathEscape(args[0]), &all[0]
			}
			raw, err := callFollow(cmd, http.MethodGet, path, nil, into)
			if err != nil {
				return err
			}
			var out bytes.Buffer
			if len(all) == 0 {
				out.WriteString("There is no link. kbroker follow start makes one.\n")
			}
			for i, s := range all {
				if i > 0 {
					out.WriteString("\n")
				}
				if _ = printLink(&out, s); !s.Healthy {
					err = fmt.Errorf("the link %s isn't well", s.Name)
				}
			}
			if !asJSON {
				raw = out.Bytes()
			}
			_, written := p.out.Write(raw)
			return cmp.Or(written, err)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// callFollow sends a call to the broker at --http, as the first user of --user. It also returns the answer's JSON.
func callFollow(cmd *cobra.Command, method, path string, argument, result any) ([]byte, error) {
	cfg, err := config.Load(cmd.Flags())
	if err != nil {
		return nil, err
	}
	broker, err := addressToAsk(cfg, nil)
	if err != nil {
		return nil, err
	}
	body, err := json.Marshal(argument)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(cmd.Context(), method, broker+"/follow"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if user, password := cfg.FirstUser(); user != "" {
		request.SetBasicAuth(user, string(password))
	}
	status, raw, err := send(cfg, request, maxStatusBytes)
	if err != nil {
		return nil, err
	}
	var problem clusterlink.Problem
	switch {
	case status == http.StatusUnauthorized:
		return nil, errors.New("this needs one of the broker's users: --user NAME:PASSWORD, or --user-file")
	case status != http.StatusOK && json.Unmarshal(raw, &problem) == nil:
		return nil, errors.New(problem.Error)
	case status != http.StatusOK:
		return nil, fmt.Errorf("%s answers %d: %.200s", request.URL, status, strings.TrimSpace(string(raw)))
	}
	return text.PrintableJSON(raw), json.Unmarshal(raw, result)
}

// printLink prints a link's status as text.
func printLink(out io.Writer, s clusterlink.Status) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	line := func(cells ...string) {
		for i := range cells {
			cells[i] = text.Printable(cells[i])
		}
		fmt.Fprintln(w, strings.TrimRight(strings.Join(cells, "\t"), "\t"))
	}
	writes := map[bool]string{true: ", forwards writes"}[s.Forward] + map[bool]string{true: ", writable"}[s.Writable]
	line("link", s.Name+", from "+strings.Join(s.From, ",")+", "+s.State+writes)
	for _, part := range []string{"topics", "settings", "groups", "acls", "quotas", "users"} {
		if part == "users" && s.UsersWithoutPassword != "" {
			line(part, "need a password here: "+s.UsersWithoutPassword)
		} else if outcome, told := s.Parts[part]; told {
			line(part, outcome)
		}
	}
	line()
	if len(s.Topics)+len(s.NotCopied) == 0 {
		line("No topic is copied yet.")
		return w.Flush()
	}
	line("TOPIC", "STATE", "PARTITIONS", "RECORDS BEHIND", "SECONDS BEHIND", "NOTE")
	for _, t := range s.Topics {
		records, seconds := "-", "-"
		if t.RecordsBehind != nil && t.SecondsBehind != nil {
			records, seconds = strconv.FormatInt(*t.RecordsBehind, 10), strconv.FormatFloat(*t.SecondsBehind, 'f', -1, 64)
		}
		line(t.Name, t.State, strconv.Itoa(t.Partitions), records, seconds, cmp.Or(t.Trouble, t.Note, "-"))
	}
	for _, name := range slices.Sorted(maps.Keys(s.NotCopied)) {
		line(name, "not copied", "-", "-", "-", s.NotCopied[name])
	}
	return w.Flush()
}
