package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/cmd/kbroker/child"
	"github.com/kbroker/kbroker/cmd/kbroker/execrun"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/scenarios"
)

// The variables that the test packages read. exec has a flag for each.
const (
	scenarioVariable       = "KBROKER_SCENARIO"
	failOnWarningsVariable = "KBROKER_FAIL_ON_WARNINGS"
)

// exitCode is an error that sets the exit code of the process. Its cause has already been printed.
type exitCode int

func (c exitCode) Error() string { return "exit code " + strconv.Itoa(int(c)) }

// errInterrupted is the result of a run that SIGINT has ended. It wraps the exit code that a shell reports for that.
var errInterrupted = fmt.Errorf("interrupted: %w", exitCode(130))

// execOptions holds the flags that exec adds to those of a test broker.
type execOptions struct {
	variables      variableTemplates
	unset          variablePatterns
	scenario       scenarios.Scenario
	failOnWarnings bool
	testcontainers bool
	brokers        int
}

// execBrokers is the broker or the cluster of a run.
type execBrokers interface {
	Control() *control.Control
	// Failed returns a channel that is closed when a broker fails.
	Failed() <-chan struct{}
	AcceptedConnections() uint64
	addresses() execAddresses
	apiUsage() *apiUsage
	// forPackages returns the broker that test packages may borrow, or nil.
	forPackages() execrun.Broker
	// close prepares for the exit of the process. If a broker has failed, it returns the reason.
	close() error
}

func (p program) execCommand() *cobra.Command {
	var o execOptions
	cmd := &cobra.Command{
		Use: "exec [flags] -- COMMAND [ARGUMENT]...", Short: "Run a command, such as a test suite, with a temporary broker",
		Long: "Start an in-memory broker on localhost:9092, run the command without a shell, and exit with the command's " +
			"exit code. If the command fails, print the broker's topics, groups and last requests to standard error.\n\n" +
			"The command gets the broker's address in " + strings.Join(bootstrapVariables, ", ") + ". It gets the schema " +
			"registry's URL in " + strings.Join(registryVariables, ", ") + ", and the URL of the HTTP listener in " +
			"KBROKER_URL. Further SPRING_ variables cover Spring's properties for each kind of client.\n\n" +
			"All broker flags are accepted. Four defaults differ from those of a normal broker: data is kept in " +
			"memory, --http uses a free port if 9644 is taken, --control is on, and --log-level is warn. KAFKA_ and " +
			"KBROKER_ environment variables other than KBROKER_KAFKA_VERSION don't configure the broker.",
		Example: "  kbroker exec --topic orders:3 -- mvn test\n" +
			"  kbroker exec --brokers 3 -- mvn test\n" +
			"  kbroker exec --testcontainers -- mvn verify\n" +
			"  kbroker exec --listen localhost:0 --env APP_BROKERS -- go test -count=1 ./...\n" +
			"  kbroker exec --setup kafka.yaml --scenario redelivery --scenario-group billing -- pytest",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.scenario.Name == "" && o.scenario.Group != "" {
				return usageError{errors.New("--scenario-group needs --scenario")}
			}
			if err := o.checkBrokers(); err != nil {
				return usageError{err}
			}
			return dieIfInterrupted(cmd.Context(), func(ctx context.Context) error {
				if o.testcontainers {
					return p.runWithContainers(ctx, cmd.Flags(), o, args)
				}
				return p.runWithBroker(ctx, cmd.Flags(), o, args)
			})
		},
	}
	o.addFlags(cmd.Flags())
	return cmd
}

func (o *execOptions) addFlags(flags *pflag.FlagSet) {
	flags.SetInterspersed(false) // flags after the command's name are the command's, even without "--"
	flags.IntVar(&o.brokers, brokersFlag, 1, brokersUsage)
	flags.Var(&o.variables, "env", "Also set this variable for the command. The default VALUE is the broker's address. "+
		"VALUE may contain "+strings.Join(addressPlaceholders, ", ")+". Repeatable.")
	flags.Var(&o.unset, "unset", "Leave this variable unset, so that the tests' own configuration applies. NAME is one "+
		"of the variables that exec sets, and may contain *, as in 'SPRING_*'. Repeatable.")
	flags.StringVar(&o.scenario.Name, "scenario", "", "Run the command under the scenario with this `NAME`: redelivery, "+
		"rebalance, offset-gaps, late-partition or rejected-batch.")
	flags.StringVar(&o.scenario.Group, "scenario-group", "", "Apply the scenario only to this consumer `GROUP`.")
	flags.BoolVar(&o.failOnWarnings, "fail-on-warnings", isSwitchedOn(os.Getenv(failOnWarningsVariable)),
		"Exit with code 1 if the command succeeds, but the broker has warnings about its clients, nothing has used the "+
			"broker, or the scenario had no effect. "+failOnWarningsVariable+"=true does the same.")
	flags.BoolVar(&o.testcontainers, testcontainersFlag, false, testcontainersUsage)
	addSecurityFlag(flags)
}

// isSwitchedOn interprets the value of a variable as the test packages do.
func isSwitchedOn(value string) bool {
	return !slices.Contains([]string{"", "0", "f", "false", "no", "off"}, strings.ToLower(strings.TrimSpace(value)))
}

// dieIfInterrupted calls run, which cleans up before it returns. If SIGINT has ended the run, this process then dies of
// that signal too.
func dieIfInterrupted(ctx context.Context, run func(context.Context) error) error {
	// Until the command starts, a signal cancels ctx.
	duringStartup := make(chan os.Signal, 1)
	signal.Notify(duringStartup, os.Interrupt)
	defer signal.Stop(duringStartup)

	err := run(ctx)
	if err != nil && len(duringStartup) > 0 {
		err = errInterrupted
	}
	if errors.Is(err, errInterrupted) {
		child.DieOfInterrupt()
	}
	return err
}

// startBrokers starts the n brokers of a run, and returns when they are ready.
func (p program) startBrokers(ctx context.Context, flags *pflag.FlagSet, n int) (execBrokers, error) {
	at := testAddresses{registryPort: true}
	if n > 1 {
		return p.startTestCluster(ctx, flags, at, n)
	}
	return p.startTestBroker(ctx, flags, at)
}

// explainStartFailure replaces the remedies for an address in use with those that apply to a run.
func explainStartFailure(err error) error {
	inUse, ok := errors.AsType[*listen.InUseError](err)
	switch {
	case ok && strings.Contains(inUse.Setting, "listen"):
		return fmt.Errorf("the command was not run, because another program listens on %s. Stop that program, "+
			"or pass --listen localhost:0 to use a free port", inUse.Address)
	case ok && inUse.Setting == "http":
		return fmt.Errorf("the command was not run, because %s is in use, by another program or by one of the run's "+
			"brokers. Pass --http %s to use a free port", inUse.Address, freeAddress)
	}
	return err
}

// runWithBroker starts the brokers, runs the command, and returns the result of the run.
func (p program) runWithBroker(ctx context.Context, flags *pflag.FlagSet, o execOptions, args []string) (err error) {
	b, err := p.startBrokers(ctx, flags, o.brokers)
	if err != nil {
		return explainStartFailure(err)
	}
	defer func() {
		if failure := b.close(); failure != nil {
			err = fmt.Errorf("the broker failed: %w", failure)
		}
	}()

	if err := o.startScenario(ctx, b.Control()); err != nil {
		return err
	}
	packages, forPackages, err := servePackages(ctx, b, flags)
	if err != nil {
		return err
	}
	defer packages.Close()

	at := b.addresses()
	environment := o.environment(append(os.Environ(), forPackages...), at.variables(), at)
	exit, err := p.runChild(ctx, args, environment, b.Failed())
	if err != nil {
		return err
	}

	ofPackages := packages.Findings()
	outcome := p.reportBroker(ctx, b.Control(), o, exit)
	for _, warning := range ofPackages.Warnings {
		p.notef("%s", warning)
	}
	outcome.warnings += len(ofPackages.Warnings)
	outcome.used = wasUsed(b) || packages.HadMembers()
	if o.scenarioOfPackages() != "" {
		outcome.scenarioTookEffect = b.apiUsage().scenarioTookEffect.Load() || ofPackages.ScenarioTookEffect
	}

	if b.AcceptedConnections() == 0 && !packages.HadMembers() && !exit.Interrupted {
		p.notef("no Kafka client connected to %s. %s", at.bootstrap, whyUnused(args, addressAdvice))
	}
	if b.forPackages() == nil && packages.HadMembers() {
		p.notef("the test packages started their own brokers, because they can't use those of --brokers. A service that " +
			"reads its address from the run's variables doesn't see their records")
	}
	p.summarize(o, outcome)
	return o.verdict(exit, outcome)
}

// scenarioOfPackages returns the name of the scenario that test packages start for each test, or "".
func (o execOptions) scenarioOfPackages() string {
	if o.scenario.Name != "" {
		return ""
	}
	return strings.TrimSpace(os.Getenv(scenarioVariable))
}

// startScenario starts the scenario of the run, if it has one.
func (o execOptions) startScenario(ctx context.Context, c *control.Control) error {
	s := o.scenario
	if s.Name == "" {
		return nil
	}

	// Without a test's end to defer it to, a redelivery has to happen during the test.
	s.Deferred = !strings.EqualFold(s.Name, scenarios.Redelivery)
	if _, err := c.StartScenario(ctx, s); err != nil {
		return usageError{fmt.Errorf("--scenario: %s", rest.Explain(err))}
	}
	return nil
}

// runChild runs the command until it exits, or abort is closed. If the command can't be started, the error is the
// result of the run.
func (p program) runChild(ctx context.Context, args, environment []string, abort <-chan struct{}) (child.Exit, error) {
	exit, err := child.Run(ctx, child.Command{Args: args, Env: environment, Stdin: os.Stdin, Stdout: p.out,
		Stderr: p.errOut, Abort: abort})
	if err != nil {
		p.notef("%v", err)
		return exit, exitCode(exit.Code)
	}
	return exit, nil
}

// notef prints a line to standard error.
func (p program) notef(format string, args ...any) {
	fmt.Fprintf(p.errOut, "kbroker: %s\n", text.Printable(fmt.Sprintf(format, args...)))
}
