package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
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
	"github.com/kbroker/kbroker/internal/config/sources"
)

// brokerFunc runs a broker until its context is canceled.
type brokerFunc func(ctx context.Context, cfg *config.Config, log *slog.Logger) error

// usageError is an error in the command line. The process exits with code 2.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// oneLine returns an error's message as a single line.
func oneLine(err error) string {
	return strings.Join(strings.Fields(strings.ReplaceAll(err.Error(), "\n", "; ")), " ")
}

const rootDescription = "kbroker is a small, fast broker that implements the Kafka protocol. Without a command, it " +
	"runs the broker.\n\nEvery flag and every Kafka broker property can also be set as an environment variable, such as " +
	"KBROKER_DATA_DIR for --data-dir or KAFKA_LOG_RETENTION_MS for log.retention.ms. Flags override environment " +
	"variables, which override the --config file.\n\nKafka's command-line tools and rpk are built in: put the " +
	"tool's name first, as in 'kbroker kafka-topics --help' or 'kbroker rpk topic list'."

const rootExample = `  # Run a broker on localhost:9092, with its data in ./kbroker-data
  kbroker

  # Run an in-memory broker with a topic of three partitions
  kbroker --data-dir memory: --topic orders:3

  # Run a test suite with a temporary broker
  kbroker exec -- mvn test

  # Run with an existing Kafka configuration
  kbroker --profile production --config server.properties

  # Produce a record and consume it
  kbroker produce orders hello
  kbroker consume orders`

// commandFor returns the command tree that is needed to run args. Building the subcommands allocates enough to cause a
// garbage collection during startup, so they are omitted if the command line only runs the broker.
func (p program) commandFor(args []string) *cobra.Command {
	flags := brokerFlags()
	flags.SetOutput(io.Discard)
	onlyBrokerFlags := flags.Parse(args) == nil && flags.NArg() == 0
	if onlyBrokerFlags {
		return p.brokerCommand(brokerFlags())
	}
	return p.root()
}

// brokerCommand returns the root command without subcommands.
func (p program) brokerCommand(ofBroker *pflag.FlagSet) *cobra.Command {
	root := &cobra.Command{
		Use: "kbroker", Short: "A small, fast broker that implements the Kafka protocol", Long: rootDescription,
		Example: rootExample, Args: noArguments, SilenceErrors: true, SilenceUsage: true,
	}
	showVersion := root.Flags().BoolP("version", "v", false, "Print the version.")
	addHelpAll(root)
	root.RunE = func(cmd *cobra.Command, _ []string) error {
		if *showVersion {
			_, err := io.WriteString(p.out, version.Line(p.version))
			return err
		}
		return p.serve(cmd.Context(), cmd)
	}
	root.SetOut(p.out)
	root.SetErr(p.errOut)
	root.SetHelpFunc(printHelp)
	root.SetFlagErrorFunc(flagError)
	root.Flags().AddFlagSet(ofBroker)
	return root
}

// root returns the whole command tree.
func (p program) root() *cobra.Command {
	ofBroker := brokerFlags()
	root := p.brokerCommand(ofBroker)
	clients, ofConfig := native.Commands(os.Stdin, p.out)
	groupConnectionFlags(slices.Concat(clients, ofConfig))
	settings := p.configCommand()
	settings.AddCommand(ofConfig...)
	addCommandGroup(root, "Client commands (for any Kafka cluster)", clients...)
	addCommandGroup(root, "Operations commands", settings, p.statusCommand(), p.healthCommand(), p.clusterCommand(),
		p.logCommand(), p.backupCommand(), p.restoreCommand(), p.tierCommand())
	addCommandGroup(root, "Migration commands", p.adoptCommand(), p.followCommand())
	addCommandGroup(root, "Test commands", p.execCommand(), p.forTestsCommand(os.Stdin))
	root.AddCommand(p.versionCommand(), p.docsCommand(), p.manualCommand())
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	shareBrokerFlags(root, ofBroker, sharedFlagsByCommand())
	explainArguments(root)
	return root
}

// addCommandGroup adds commands to root, in a help section of their own.
func addCommandGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
	}
	root.AddCommand(commands...)
}

// groupConnectionFlags puts the flags that all client commands share into a help section of their own.
func groupConnectionFlags(clients []*cobra.Command) {
	for _, c := range clients {
		c.PersistentFlags().VisitAll(func(f *pflag.Flag) {
			if f.Name != "json" {
				setFlagGroup(f, connectionFlagsTitle)
			}
		})
	}
}

// serve loads the configuration from the flags, the environment and the files, and runs the broker until ctx is done.
// In the program, p.runBroker calls broker.Run.
func (p program) serve(ctx context.Context, cmd *cobra.Command) error {
	cfg, err := sources.Load(cmd.Flags())
	if err != nil {
		return err
	}
	limitMemory()
	cfg.Version = p.version
	return p.runBroker(ctx, cfg, newLogger(cfg, p.errOut))
}

// limitMemory sets the Go runtime's memory limit based on the memory of the container or machine, unless GOMEMLIMIT is
// set.
func limitMemory() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if limit := config.DefaultHeapLimit(); limit > 0 {
		debug.SetMemoryLimit(limit)
	}
}

func newLogger(cfg *config.Config, w io.Writer) *slog.Logger {
	// The broker's own loggers apply the log level, because it can change at run time. The handler therefore accepts all
	// levels.
	options := &slog.HandlerOptions{Level: logger.LevelTrace}
	if cfg.LogFormat == config.LogJSON {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

func (p program) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the kbroker version and its data format version", Args: noArguments,
		Long: "Print the kbroker version and, at the end of the line, the format version. The format version identifies " +
			"the format of the data on disk and of the messages between brokers. The upgrade steps in the documentation " +
			"are listed by format version. 'kbroker --version' omits it.",
		RunE: func(*cobra.Command, []string) error {
			_, err := io.WriteString(p.out, version.Report(p.version))
			return err
		},
	}
}

func (p program) configCommand() *cobra.Command {
	var asJSON, all, running bool
	cmd := &cobra.Command{
		Use: "config", Short: "Print the effective configuration, or manage dynamic configs", Args: noArguments,
		Long: "Print the configuration that a broker would use if you started it with the same flags and environment " +
			"variables as this command. Each value is shown with its source. If kbroker was installed from a deb or rpm " +
			"package and no flags or environment variables are set, print the configuration of its systemd service.\n\nTo " +
			"view or change the dynamic configuration of a running cluster, use the subcommands.",
		Example: "  kbroker config --config server.properties\n  kbroker config --running --all\n" +
			"  kbroker config set topic orders retention.ms=3600000",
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
	addClientFlags(cmd)
	cmd.Flags().BoolVar(&running, "running", false, "Print the configuration of the running broker at --http.")
	cmd.Flags().BoolVar(&asJSON, "json", false, "Print JSON.")
	cmd.Flags().BoolVar(&all, "all", false, "Include Kafka properties that have their default value.")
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
	var timeout, wait time.Duration
	cmd := &cobra.Command{
		Use: "healthcheck [HOST:PORT]", Short: "Check whether a broker is ready", Args: oneAddress,
		Long: "Exit with code 0 if the broker is ready, and with code 1 otherwise. The command queries the broker's HTTP " +
			"listener at HOST:PORT or --http. If HTTP is disabled, it sends a Kafka request to --listen.",
		Example: "  kbroker healthcheck\n  kbroker healthcheck localhost:9644 --wait 30s",
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := newTarget(cmd, args)
			if err != nil {
				return err
			}
			if t.usesConfiguredHTTP() && t.cfg.HTTP == "" && len(t.cfg.Listeners) > 0 {
				// The Kafka port opens only when the broker is ready, so a response on that port proves readiness.
				listener, err := newListenerCheck(t)
				if err != nil {
					return err
				}
				return awaitHealthy(cmd.Context(), wait, timeout, listener.check)
			}
			if _, err := t.httpPort(); err != nil && !errors.Is(err, errNoHTTPPortYet) {
				return err
			}
			return awaitHealthy(cmd.Context(), wait, timeout, func(ctx context.Context) error {
				port, err := t.brokerPort(ctx)
				if err != nil {
					return err
				}
				return checkReady(ctx, port, p.out)
			})
		},
	}
	cmd.Flags().Var(text.NewDurationFlag(&timeout, 2*time.Second), "timeout", "How long to wait for a response.")
	cmd.Flags().Var(text.NewDurationFlag(&wait, 0), "wait", "Retry for this long until the broker is ready.")
	return cmd
}

func (p program) docsCommand() *cobra.Command {
	var out string
	cmd := &cobra.Command{
		Use: "docs", Short: "Generate the reference pages", Hidden: true, Args: noArguments,
		RunE: func(*cobra.Command, []string) error {
			for name, page := range pages() {
				if err := os.WriteFile(filepath.Join(out, name), []byte(page), 0o644); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&out, "out", "docs/reference", "Write the pages to `DIR`.")
	return cmd
}
