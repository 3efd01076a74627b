package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/cmd/kbroker/version"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/cli/native"
	"github.com/kbroker/kbroker/internal/config"
)

// brokerFunc runs a broker until its context ends.
type brokerFunc func(ctx context.Context, cfg *config.Config, log *slog.Logger) error

// usageError says that the command line is wrong.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// oneLine joins the lines of an error's text into one.
func oneLine(err error) string {
	return strings.Join(strings.Fields(strings.ReplaceAll(err.Error(), "\n", "; ")), " ")
}

// run executes the command line.
func (p program) run(ctx context.Context, args []string) error {
	root := p.root()
	root.SetArgs(args)
	return root.ExecuteContext(ctx)
}

func (p program) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "kbroker",
		Short: "A small, fast broker that speaks Kafka's protocol",
		Long: "A small, fast broker that speaks Kafka's protocol. Without a command it runs the broker.\n\n" +
			"Each of its flags is also an environment variable, KBROKER_ and its name, and every Kafka broker property is " +
			"also KAFKA_ and its name with underscores.\n" +
			"Flags win over the environment, that over --config, and that over the defaults.",
		Args: noArguments, SilenceErrors: true, SilenceUsage: true,
	}
	version := root.Flags().BoolP("version", "v", false, "print the version")
	root.RunE = func(cmd *cobra.Command, _ []string) error {
		if *version {
			return p.printVersion()
		}
		return p.serve(cmd.Context(), cmd)
	}
	root.SetOut(p.out)
	root.SetErr(p.errOut)
	root.SetFlagErrorFunc(flagError)
	ofBroker := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(ofBroker)
	root.Flags().AddFlagSet(ofBroker)
	settings := p.configCommand()
	commands, ofConfig := native.Commands(os.Stdin, p.out)
	settings.AddCommand(ofConfig...)
	root.AddCommand(commands...)
	root.AddCommand(p.versionCommand(), settings, p.healthCommand(), p.adoptCommand(), p.docsCommand(),
		p.manualCommand())
	root.AddCommand(p.logCommand(), p.statusCommand(), p.clusterCommand(), p.followCommand(), p.forTestsCommand(os.Stdin))
	root.AddCommand(p.backupCommand(), p.restoreCommand())
	shareBrokerFlags(root, ofBroker, brokerFlagsOf())
	explainArguments(root)
	return root
}

// serve runs the broker.
func (p program) serve(ctx context.Context, cmd *cobra.Command) error {
	cfg, err := config.Load(cmd.Flags())
	if err != nil {
		return err
	}
	limitMemory()
	cfg.Version = p.version
	return p.runBroker(ctx, cfg, newLogger(cfg, p.errOut))
}

// heapShare is the share of the container's memory, in tenths, that the Go runtime tries not to exceed. The rest is for
// stacks and the page cache.
const heapShare = 9

// limitMemory makes the Go runtime stay below the memory of the container or machine, unless GOMEMLIMIT is set.
func limitMemory() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if limit, _ := config.MachineMemory(); limit > 0 {
		debug.SetMemoryLimit(limit / 10 * heapShare)
	}
}

func newLogger(cfg *config.Config, w io.Writer) *slog.Logger {
	// The broker filters by the configured level, which can change at run time. So this handler lets everything
	// through.
	options := &slog.HandlerOptions{Level: logger.LevelTrace}
	if cfg.LogFormat == config.LogJSON {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

func (p program) printVersion() error {
	_, err := io.WriteString(p.out, version.Line(p.version))
	return err
}

func (p program) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version", Args: noArguments,
		RunE: func(*cobra.Command, []string) error { return p.printVersion() },
	}
}

func (p program) configCommand() *cobra.Command {
	var asJSON, all, running bool
	cmd := &cobra.Command{
		Use: "config", Short: "Print the effective settings and where each comes from", Args: noArguments,
		Long: "Prints the settings that a broker would have with the same flags and variables, and where each comes from." +
			"\nWithout any, it prints those of this machine's service, if the package is installed.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			shown, err := p.settingsToShow(cmd, running, all)
			if err != nil {
				return err
			}
			for _, w := range shown.Warnings {
				fmt.Fprintln(p.errOut, "warning:", text.Printable(w))
			}
			if asJSON {
				encoder := json.NewEncoder(p.out)
				encoder.SetIndent("", "  ")
				return encoder.Encode(shown.Settings)
			}
			return printSettings(p.out, shown.Settings)
		},
	}
	cmd.Flags().BoolVar(&running, "running", false, "ask the broker that runs at --http")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	cmd.Flags().BoolVar(&all, "all", false, "print Kafka's settings that are at their defaults too")
	return cmd
}

func printSettings(out io.Writer, settings []config.EffectiveSetting) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	kafka := false
	fmt.Fprintln(w, "SETTING\tVALUE\tFROM")
	for _, s := range settings {
		if s.Kafka && !kafka {
			kafka = true
			fmt.Fprintln(w, "\t\t")
			fmt.Fprintln(w, "KAFKA PROPERTY\tVALUE\tFROM")
		}
		origin := s.Origin
		if s.Ignored {
			origin += " (has no effect)"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", text.Printable(s.Name), text.Printable(s.Value), text.Printable(origin))
	}
	return w.Flush()
}

func (p program) healthCommand() *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use: "healthcheck [HOST:PORT]", Short: "Exit with 0 if the broker is ready, else with 1", Args: oneAddress,
		Long: "Exits with 0 if the broker is ready whose HTTP is at HOST:PORT or --http, else with 1. Where HTTP is off, " +
			"it asks at --listen.",
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := config.Load(cmd.Flags())
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			if cfg.HTTP == "" && len(args) == 0 && len(cfg.Listeners) > 0 {
				// The Kafka port opens only when the broker is ready.
				return askVersions(ctx, cfg, cfg.Listeners[0])
			}
			address, err := addressToAsk(cfg, args)
			if err != nil {
				return err
			}
			return askReady(ctx, cfg, address, p.out)
		},
	}
	cmd.Flags().DurationVar(&timeout, "timeout", 2*time.Second, "how long to wait for the answer")
	return cmd
}

func (p program) docsCommand() *cobra.Command {
	var out string
	cmd := &cobra.Command{
		Use: "docs", Short: "Write the generated pages of the documentation", Hidden: true, Args: noArguments,
		RunE: func(*cobra.Command, []string) error {
			for name, page := range pages() {
				if err := os.WriteFile(filepath.Join(out, name), []byte(page), 0o644); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&out, "out", "docs/reference", "the directory of the pages")
	return cmd
}
