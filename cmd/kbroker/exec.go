package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/cmd/kbroker/child"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/scenarios"
)

// exitCode is an error that sets the exit code of the process. Its cause has already been printed.
type exitCode int

func (c exitCode) Error() string { return "exit code " + strconv.Itoa(int(c)) }

// execOptions holds the flags that exec adds to those of a test broker.
type execOptions struct {
	variables      variableTemplates
	scenario       scenarios.Scenario
	failOnWarnings bool
}

func (p program) execCommand() *cobra.Command {
	var o execOptions
	cmd := &cobra.Command{
		Use: "exec [flags] -- COMMAND [ARGUMENT]...", Short: "Run a command, such as a test suite, with a temporary broker",
		Long: "Start an in-memory broker on localhost:9092, run the command without a shell, and exit with the command's " +
			"exit code. If the command fails, print the broker's topics, groups and last requests to standard error.\n\n" +
			"The command gets the broker's address in " + strings.Join(bootstrapVariables, ", ") + ". It gets the schema " +
			"registry's URL in " + strings.Join(registryVariables, ", ") + ", and the URL of the HTTP listener in " +
			"KBROKER_URL.\n\nAll broker flags are accepted. Four defaults differ from those shown below: data is kept in " +
			"memory, --http uses a free port if 9644 is taken, --control is on, and --log-level is warn. KAFKA_ and " +
			"KBROKER_ environment variables other than KBROKER_KAFKA_VERSION don't configure the broker.",
		Example: "  kbroker exec --topic orders:3 -- mvn test\n" +
			"  kbroker exec --listen localhost:0 --env APP_BROKERS -- go test ./...\n" +
			"  kbroker exec --setup kafka.yaml --scenario redelivery -- pytest",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.scenario.Name == "" && o.scenario.Group != "" {
				return usageError{errors.New("--scenario-group needs --scenario")}
			}
			b, err := p.startTestBroker(cmd.Context(), cmd.Flags(), testAddresses{})
			if inUse, ok := errors.AsType[*listen.InUseError](err); ok && strings.Contains(inUse.Setting, "listen") {
				return fmt.Errorf("the command was not run, because another program listens on %s. Stop that program, "+
					"or pass --listen localhost:0 to use a free port", inUse.Address)
			} else if err != nil {
				return err
			}
			err = p.runWithBroker(cmd.Context(), b, o, args)
			if failure := b.close(); failure != nil {
				return fmt.Errorf("the broker failed: %w", failure)
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.SetInterspersed(false) // flags after the command's name are the command's, even without "--"
	flags.Var(&o.variables, "env", "Also set this variable for the command. The default VALUE is the broker's address. "+
		"VALUE may contain "+strings.Join(addressPlaceholders, ", ")+". Repeatable.")
	flags.StringVar(&o.scenario.Name, "scenario", "", "Run the command under the scenario with this `NAME`: redelivery, "+
		"rebalance, offset-gaps, late-partition or rejected-batch.")
	flags.StringVar(&o.scenario.Group, "scenario-group", "", "Apply the scenario only to this consumer `GROUP`.")
	strict, _ := strconv.ParseBool(os.Getenv("KBROKER_FAIL_ON_WARNINGS"))
	flags.BoolVar(&o.failOnWarnings, "fail-on-warnings", strict, "Exit with code 1 if the command succeeds but the "+
		"broker has warnings about its clients. KBROKER_FAIL_ON_WARNINGS=true does the same.")
	addSecurityFlag(flags)
	return cmd
}

// runWithBroker runs the command under its scenario, if any.
func (p program) runWithBroker(ctx context.Context, b *testBroker, o execOptions, args []string) error {
	at := addressesOf(b)
	inherited := os.Environ()
	if o.scenario.Name != "" {
		// Without a test's end to defer it to, a redelivery has to happen during the test.
		o.scenario.Deferred = !strings.EqualFold(o.scenario.Name, scenarios.Redelivery)
		if _, err := b.Control().StartScenario(ctx, o.scenario); err != nil {
			return usageError{fmt.Errorf("--scenario: %s", rest.Explain(err))}
		}
		// A test package would otherwise replace the scenario with that of the variable.
		inherited = slices.DeleteFunc(inherited, func(e string) bool { return strings.HasPrefix(e, "KBROKER_SCENARIO=") })
	}
	code, err := child.Run(ctx, child.Command{Args: args, Env: append(inherited, at.environment(o.variables)...),
		Stdin: os.Stdin, Stdout: p.out, Stderr: p.errOut, Abort: b.Failed()})
	if err != nil {
		p.notef("%v", err)
		return exitCode(code)
	}
	return p.reportRun(ctx, b, o, code)
}

// reportRun prints what the broker has observed, and returns the result of a run whose command exited with code.
func (p program) reportRun(ctx context.Context, b *testBroker, o execOptions, code int) error {
	// None of these calls can fail. Ending the scenario may add warnings.
	_, _ = b.Control().EndScenario(ctx, rest.Nothing{})
	found, _ := b.Control().ListWarnings(ctx, rest.Nothing{})
	if code != 0 {
		report, _ := b.Control().Report(ctx, rest.Nothing{}) // it includes the warnings
		p.notef("the command exited with code %d. The broker's state:", code)
		fmt.Fprint(p.errOut, report.Text)
	} else {
		for _, w := range found.Warnings {
			p.notef("warning: %s: %s. %s.", w.Kind, w.Message, w.Advice)
		}
	}
	if b.AcceptedConnections() == 0 {
		p.notef("no Kafka client connected to %s. If the tests read the address from a variable of their own, name it "+
			"with --env", addressesOf(b).bootstrap)
	}
	if o.scenario.Name != "" {
		states, _ := b.Control().ListScenarios(ctx, rest.Nothing{})
		description, tookEffect := scenarioResult(o.scenario.Name, states)
		p.notef("%s", description)
		p.notef("%d of 1 scenarios took effect, %s", tookEffect, text.Counted(len(found.Warnings), "warning"))
	} else if name := os.Getenv("KBROKER_SCENARIO"); name != "" {
		p.notef("KBROKER_SCENARIO applies only to tests that use a kbroker package. For others, pass --scenario %s", name)
	}
	switch {
	case code != 0:
		return exitCode(code)
	case o.failOnWarnings && len(found.Warnings) > 0:
		return fmt.Errorf("failing because of %s (--fail-on-warnings)", text.Counted(len(found.Warnings), "warning"))
	}
	return nil
}

// scenarioResult describes what the scenario of a run did. tookEffect is 1 or 0.
func scenarioResult(name string, states []scenarios.State) (description string, tookEffect int) {
	i := slices.IndexFunc(states, func(s scenarios.State) bool { return strings.EqualFold(s.Name, name) })
	switch {
	case i < 0:
		return fmt.Sprintf("scenario %s was ended by a reset. For tests that use a kbroker package, set "+
			"KBROKER_SCENARIO=%[1]s instead", name), 0
	case states[i].TookEffect:
		return fmt.Sprintf("scenario %s took effect: %s", name, states[i].Summary), 1
	}
	return fmt.Sprintf("scenario %s had no effect: %s", name, states[i].Summary), 0
}

// notef prints a line to standard error.
func (p program) notef(format string, args ...any) {
	fmt.Fprintf(p.errOut, "kbroker: %s\n", text.Printable(fmt.Sprintf(format, args...)))
}
