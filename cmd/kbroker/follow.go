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

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/clusterlink"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

func (p program) followCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "follow", Short: "Manage cluster links, which mirror topics from a running Kafka cluster",
		Long: "Manage the cluster links of the broker at --http. A cluster link continuously mirrors a source Kafka " +
			"cluster. It copies records (preserving offsets), topic configs, consumer group offsets, ACLs, quotas and schemas.",
		Example: "  kbroker follow start prod --from kafka-1:9092 --forward\n  kbroker follow status prod\n" +
			"  kbroker follow promote prod",
		Args: noArguments, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(p.followStartCommand(), p.followUpdateCommand(), p.followStatusCommand(), p.followPromoteCommand(),
		p.linkCommand("pause", "Pause mirroring; mirror topics remain readable", http.MethodPost, "/pause", nil),
		p.linkCommand("resume", "Resume a paused link and retry its failed topics, or start a link without topics over",
			http.MethodPost, "/resume", nil),
		p.linkCommand("recover", "Copy late records (written to the source after promotion) into the promoted "+
			"topics", http.MethodPost, "/recover",
			nil),
		p.followStopCommand())
	return cmd
}

func (p program) followStopCommand() *cobra.Command {
	var a clusterlink.Stop
	cmd := p.linkCommand("stop", "Remove a link; its mirror topics keep their records and become writable",
		http.MethodDelete, "",
		func() (any, error) { return a, nil })
	cmd.Flags().BoolVar(&a.AcceptLoss, "accept-loss", false, "Remove the link even if selected records are only at the "+
		"source, or if the source can't be checked.")
	return cmd
}

// linkFlags are the flags of follow start and follow update.
type linkFlags struct {
	clusterlink.Start
	file string
}

func (a *linkFlags) register(cmd *cobra.Command, interval string) {
	f := cmd.Flags()
	f.StringSliceVar(&a.From, "from", nil, "Bootstrap servers of the source cluster, as `HOST:PORT`.")
	f.StringVar(&a.file, "from-config", "", "Java client properties `FILE` with the TLS and SASL settings for the source.")
	f.StringVar(&a.Registry, "from-registry", "",
		"Import schemas from the source's schema registry at this `URL`. Use this flag if the link can't read the source's "+
			"_schemas topic.")
	f.StringArrayVar(&a.Topics, "topic", nil,
		"Mirror topics whose whole name matches `REGEXP`. The default is all topics whose names do not start with an "+
			"underscore. _schemas is always mirrored, unless --exclude matches it. Repeatable.")
	f.StringArrayVar(&a.Exclude, "exclude", nil, "Do not mirror topics whose whole name matches `REGEXP`. Repeatable.")
	f.StringVar(&a.Since, "since", "", "Skip records older than `DURATION`, such as 24h or 7d; by default none are skipped.")
	f.StringVar(&a.Rate, "rate", "", "Mirror at most `SIZE` per second, such as 50MiB; 0 for no limit.")
	f.StringVar(&a.Interval, "interval", interval, "Synchronize topics, configs, group offsets and ACLs every `DURATION`.")
	f.BoolVar(&a.NoGroups, "no-groups", false, "Do not copy consumer group offsets.")
	f.BoolVar(&a.NoACLs, "no-acls", false, "Do not copy ACLs or quotas, and accept that this cluster has no authorizer.")
	f.BoolVar(&a.Forward, "forward", false, "Forward produce requests for mirror topics to the source cluster until the "+
		"topics are promoted.")
	f.BoolVar(&a.Writable, "writable", false, "Allow writes to mirror topics. Mirroring of a topic stops when a client "+
		"first produces to it.")
}

func (a *linkFlags) readProperties() (err error) {
	if a.file != "" {
		a.Properties, err = kafkaclient.ReadProperties(a.file)
	}
	return err
}

func (p program) followStartCommand() *cobra.Command {
	var a linkFlags
	cmd := p.linkCommand("start", "Start a cluster link", http.MethodPut, "", func() (any, error) {
		if a.file == "" && len(a.From) == 0 {
			return nil, errors.New("--from is missing. Pass the HOST:PORT of the Kafka cluster to mirror")
		}
		return &a.Start, a.readProperties()
	})
	cmd.Example = "  kbroker follow start prod --from kafka-1:9092 --from-config prod.properties --topic 'orders.*'"
	a.register(cmd, clusterlink.DefaultInterval.String())
	return cmd
}

// ifChanged returns value if the flag was given, otherwise nil.
func ifChanged[T any](cmd *cobra.Command, flag string, value *T) *T {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	return value
}

func (p program) followUpdateCommand() *cobra.Command {
	var a linkFlags
	var cmd *cobra.Command
	cmd = p.linkCommand("update", "Change a link's settings without re-creating its mirror topics", http.MethodPatch, "",
		func() (any, error) {
			a.Properties = map[string]string{} // an empty --from-config removes the properties
			return clusterlink.Update{
				From: ifChanged(cmd, "from", &a.From), Properties: ifChanged(cmd, "from-config", &a.Properties),
				Registry: ifChanged(cmd, "from-registry", &a.Registry), Topics: ifChanged(cmd, "topic", &a.Topics),
				Exclude: ifChanged(cmd, "exclude", &a.Exclude), Since: ifChanged(cmd, "since", &a.Since),
				Rate: ifChanged(cmd, "rate", &a.Rate), Interval: ifChanged(cmd, "interval", &a.Interval),
				NoGroups: ifChanged(cmd, "no-groups", &a.NoGroups), NoACLs: ifChanged(cmd, "no-acls", &a.NoACLs),
				Writable: ifChanged(cmd, "writable", &a.Writable), Forward: ifChanged(cmd, "forward", &a.Forward),
			}, a.readProperties()
		})
	cmd.Long = "Change the specified settings of a link and keep the others. New addresses and credentials are " +
		"validated before the change is applied. --topic and --exclude replace the link's existing patterns. To reset a " +
		"setting to its default, pass an empty value. To disable a boolean option, pass =false, as in --forward=false. " +
		"--since applies only to mirror partitions that are still empty."
	cmd.Example = "  kbroker follow update prod --from-config new-password.properties\n" +
		"  kbroker follow update prod --rate 200MiB"
	a.register(cmd, "")
	return cmd
}

func (p program) followPromoteCommand() *cobra.Command {
	var a clusterlink.Promote
	cmd := p.linkCommand("promote", "Catch up with the source, then make the mirror topics writable", http.MethodPost,
		"/promote", func() (any, error) { return a, nil })
	cmd.Long = "Wait until writes to the source have stopped and the mirror topics have caught up. Then compare topics, " +
		"configs, group offsets, ACLs and schemas with the source, and make the topics writable.\n\nOn a link with " +
		"--forward, producers may already be writing to this cluster. Their requests are held during the promotion, " +
		"usually for about a second. A request that is held for more than 5s fails with a retriable error.\n\nIf the wait " +
		"times out, or if the comparison finds differences between the clusters, nothing is promoted and the exit code is 1."
	f := cmd.Flags()
	f.StringSliceVar(&a.Topics, "topic", nil, "Promote only the topic `NAME`. Repeatable.")
	f.StringVar(&a.Wait, "wait", clusterlink.DefaultWait.String(), "Give up after `DURATION`.")
	f.StringVar(&a.Quiet, "quiet", "", "Quiet period: promote only after the topics have received no writes on the "+
		"source cluster for `DURATION`. The default is "+clusterlink.DefaultQuiet.String()+". On a link with --forward, "+
		"only writes made directly to the source restart the default quiet period, and forwarding is paused only for "+
		"its last second. If you pass --quiet explicitly, forwarding is paused for the whole period.")
	f.BoolVar(&a.Force, "force", false, "Promote without waiting to catch up, for example if the source is down, "+
		"and list the data that is missing.")
	f.BoolVar(&a.AcceptLoss, "accept-loss", false, "Promote even if this cluster differs from the source, and list "+
		"the differences.")
	return cmd
}

// linkCommand returns a command that sends one request about a link and prints the link's status. body may be nil.
func (p program) linkCommand(name, short, method, path string, body func() (any, error)) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: name + " LINK", Short: short, Example: "  kbroker follow " + name + " prod",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usageError{fmt.Errorf("the link name is missing. Pass it as in 'kbroker follow %s prod'", name)}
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
				err = printStopped(p.out, args[0], raw)
			default:
				err = printLink(p.out, s)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "Print JSON.")
	return cmd
}

func (p program) followStatusCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "status [LINK]", Short: "Show the state and lag of cluster links (exit code 1 if any is unhealthy)",
		Example: "  kbroker follow status prod",
		Args:    func(cmd *cobra.Command, args []string) error { return noArguments(cmd, args[min(len(args), 1):]) },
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
				out.WriteString("There are no cluster links. Create one with 'kbroker follow start'.\n")
			}
			for i, s := range all {
				if i > 0 {
					out.WriteString("\n")
				}
				_ = printLink(&out, s) // writing to a buffer cannot fail
				if !s.Healthy {
					err = fmt.Errorf("cluster link %s is not healthy", s.Name)
				}
			}
			if !asJSON {
				raw = out.Bytes()
			}
			_, written := p.out.Write(raw)
			return cmp.Or(written, err)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "Print JSON.")
	return cmd
}

// callFollow sends a cluster link request. It also returns the raw JSON response.
func callFollow(cmd *cobra.Command, method, path string, argument, result any) ([]byte, error) {
	client, err := newAdminClient(cmd, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.call(cmd.Context(), method, "/follow"+path, argument, maxStatusBytes)
	if err := cmp.Or(err, response.problem()); err != nil {
		return nil, err
	}
	return text.PrintableJSON(response.body), json.Unmarshal(response.body, result)
}

// printStopped prints the result of follow stop.
func printStopped(out io.Writer, link string, response []byte) error {
	var stopped clusterlink.Stopped
	if err := json.Unmarshal(response, &stopped); err != nil {
		return err
	}
	message := fmt.Sprintf("Removed link %s. Its topics accept writes.\n", text.Printable(link))
	if len(stopped.NotCompared) > 0 {
		message += "These topics had not been promoted, and may be missing records: " +
			text.Printable(strings.Join(stopped.NotCompared, ", ")) + "\n"
	}
	for _, missing := range stopped.Missing {
		message += "Left behind: " + text.Printable(missing) + "\n"
	}
	for _, late := range stopped.Late {
		message += "Not recovered: " + text.Printable(late) + "\n"
	}
	if stopped.LateProblem != "" {
		message += "The source could not be checked, so any records that it got after the promotion are missing here: " +
			text.Printable(stopped.LateProblem) + "\n"
	}
	if stopped.OffsetsProblem != "" {
		message += "The groups' last offsets could not be copied, so consumers may repeat records: " +
			text.Printable(stopped.OffsetsProblem) + "\n"
	}
	if len(stopped.ActiveGroups) > 0 {
		message += "These groups still have members at the source, whose further progress is not copied: " +
			text.Printable(strings.Join(stopped.ActiveGroups, ", ")) + "\n"
	}
	_, err := io.WriteString(out, message)
	return err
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
	link := []string{s.Name, "from " + strings.Join(s.From, ","), s.State}
	if s.Forward {
		link = append(link, "forwards writes")
	}
	if s.Writable {
		link = append(link, "writable")
	}
	if rate := s.Settings.BytesPerSecond; rate > 0 {
		link = append(link, "at most "+progress.Bytes(rate)+"/s")
	}
	line("link", strings.Join(link, ", "))
	for _, part := range []string{"topics", "settings", "groups", "acls", "quotas", "users", "schemas"} {
		if part == "users" && s.UsersWithoutPassword != "" {
			line(part, "need a password on this cluster: "+s.UsersWithoutPassword)
		} else if result, ok := s.Parts[part]; ok {
			if part == "acls" && s.ACLWarning != "" {
				result += "; " + s.ACLWarning
			}
			line(part, result)
		}
	}
	for _, note := range s.Notes {
		line("note", note)
	}
	line()
	if len(s.Topics)+len(s.NotCopied) == 0 {
		line("No topic is mirrored yet.")
	} else {
		line("TOPIC", "STATE", "PARTITIONS", "RECORDS BEHIND", "SECONDS BEHIND", "NOTE")
	}
	for _, t := range s.Topics {
		records, seconds := "-", "-"
		if t.RecordsBehind != nil {
			records = strconv.FormatInt(*t.RecordsBehind, 10)
		}
		if t.SecondsBehind != nil {
			seconds = strconv.FormatFloat(*t.SecondsBehind, 'f', -1, 64)
		}
		line(t.Name, t.State, strconv.Itoa(t.Partitions), records, seconds, cmp.Or(t.Problem, t.Note, "-"))
	}
	for _, name := range slices.Sorted(maps.Keys(s.NotCopied)) {
		line(name, "not copied", "-", "-", "-", s.NotCopied[name])
	}
	if len(s.Groups) > 0 {
		line()
		line("GROUP", "STATE", "NOTE")
	}
	for _, g := range s.Groups {
		line(g.Name, string(g.State), cmp.Or(g.Detail, "-"))
	}
	if len(s.Accepted) > 0 {
		line()
		line("Promoted despite these differences:")
	}
	for _, difference := range s.Accepted {
		line("- " + difference)
	}
	return w.Flush()
}
