package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/cmd/kbroker/child"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/testcontainers"
)

const (
	testcontainersFlag  = "testcontainers"
	testcontainersUsage = "Serve the Kafka and Redpanda containers that the command starts with Testcontainers, each as " +
		"an in-memory broker, and pass other containers to Docker. No broker listens on port 9092, and no address " +
		"variables are set."
	// maxBrokerReports limits the reports that are kept of stopped brokers. The earliest are dropped.
	maxBrokerReports = 200
)

// flagsForContainers are the flags that work with --testcontainers. A container has its own addresses and security.
var flagsForContainers = []string{"topic", "setup", "kafka-version", "set", "memory-budget", "log-level", "log-format",
	"scenario", "scenario-group", "fail-on-warnings"}

// runWithContainers runs the command with a Docker socket that serves its Kafka containers, and returns the result.
func (p program) runWithContainers(ctx context.Context, flags *pflag.FlagSet, o execOptions, args []string) error {
	if err := checkContainerFlags(flags); err != nil {
		return usageError{err}
	}
	limitMemory()
	brokers := &containerBrokers{program: p, flags: flags, options: o}
	if err := brokers.try(ctx); err != nil {
		return err
	}
	server, err := testcontainers.Start(ctx, testcontainers.Options{Brokers: brokers, Environment: os.Environ(),
		IgnoreTags: flags.Changed("kafka-version") || chosenRelease() != "", Version: p.version, Notef: p.notef})
	if err != nil {
		return fmt.Errorf("the command was not run: %w", err)
	}

	exit, err := p.runChild(ctx, args, o.environment(server.CommandEnvironment(), nil, execAddresses{}), nil)
	var counts testcontainers.Counts
	if abandoned := child.CleanUp(exit, func() {
		var err error
		if counts, err = server.Close(); err != nil {
			p.notef("%v", err)
		}
	}); abandoned != nil {
		p.notef("exiting although the containers haven't stopped")
		return o.verdict(*abandoned, runOutcome{})
	}
	if err != nil {
		return err
	}

	brokers.printReports(exit)
	switch {
	case exit.Interrupted: // that explains why nothing was used
	case counts == testcontainers.Counts{}:
		p.notef("the command started no container. %s", whyUnused(args, "The tests must see the variable DOCKER_HOST"))
	case counts.Served > 0 && !brokers.outcome.used:
		p.notef("no Kafka client connected to a container's broker")
	}
	p.summarize(o, brokers.outcome)
	p.notef("%s", describeCounts(counts, server.Rejections()))
	if brokers.failure != nil {
		return brokers.failure
	}
	return o.verdict(exit, brokers.outcome)
}

func checkContainerFlags(flags *pflag.FlagSet) (err error) {
	if runtime.GOOS == "windows" {
		return errors.New("--testcontainers isn't available on Windows. Give the image kbroker:kafka the name that your " +
			"tests use instead")
	}
	flags.Visit(func(f *pflag.Flag) {
		choosesBrokers := f.Name == testcontainersFlag || f.Name == brokersFlag // checkBrokers allows only one broker
		if !choosesBrokers && !slices.Contains(flagsForContainers, f.Name) {
			err = fmt.Errorf("--%s doesn't apply to containers. With --testcontainers, the flags are --%s", f.Name,
				strings.Join(flagsForContainers, ", --"))
		}
	})
	return err
}

// chosenRelease returns the Kafka release that the user's environment selects, or "".
func chosenRelease() string { return os.Getenv(config.Environment("kafka-version")) }

func describeCounts(counts testcontainers.Counts, rejections []string) string {
	line := fmt.Sprintf("served %s, passed %d to Docker", text.Counted(counts.Served, "container"), counts.PassedOn)
	if counts.Rejected > 0 {
		line += fmt.Sprintf(", rejected %d: %s", counts.Rejected, strings.Join(rejections, "; "))
		line = strings.Join(strings.Fields(line), " ") // a reason may quote several lines of a script
	}
	return line
}

// containerBrokers starts the brokers of containers, and keeps what each has observed when it stops.
type containerBrokers struct {
	program
	flags   *pflag.FlagSet
	options execOptions

	mu      sync.Mutex
	reports []brokerReport
	dropped int // the number of earlier reports
	outcome runOutcome
	failure error // of the first broker that failed
}

// brokerReport is what a container's broker had observed when it stopped.
type brokerReport struct {
	container string
	state     string
	warnings  []string
}

// try starts a broker and stops it again, so that a mistake in the flags or the setup file shows before the tests run.
func (c *containerBrokers) try(ctx context.Context) error {
	cfg, err := c.Configure(asVariables(map[string]string{"listen": freeAddress, "http": "off", "control": "on",
		"data-dir": config.MemoryDataDir}, nil))
	if err != nil {
		return err
	}
	if !cfg.InMemory() || cfg.Cluster != nil {
		return errors.New("a container's broker must be standalone and in memory. Remove that --set")
	}
	b, err := c.Start(ctx, cfg, io.Discard, broker.Deps{})
	if err != nil {
		return err
	}
	return b.Kill()
}

// Configure implements testcontainers.Brokers.
func (c *containerBrokers) Configure(variables []string) (*config.Config, error) {
	variables = append(variables, config.Environment("log-level")+"=warn")
	if release := chosenRelease(); release != "" {
		variables = append(variables, config.Environment("kafka-version")+"="+release)
	}
	return sources.LoadForTests(c.flags, variables)
}

// Start implements testcontainers.Brokers.
func (c *containerBrokers) Start(ctx context.Context, cfg *config.Config, containerLog io.Writer, deps broker.Deps,
) (*broker.Broker, error) {
	cfg.Version = c.version
	terminal := newLogger(cfg, c.errOut).Handler()
	if !c.flags.Changed("log-level") {
		terminal = quietHandler{terminal}
	}
	log := slog.New(slog.NewMultiHandler(terminal, newLogger(cfg, containerLog).Handler()))
	b, err := broker.StartWith(ctx, cfg, log, broker.Options{Deps: deps})
	if err != nil {
		return nil, err
	}
	if err := c.options.startScenario(ctx, b.Control()); err != nil {
		return nil, errors.Join(err, b.Kill())
	}
	return b, nil
}

// Stop implements testcontainers.Brokers.
func (c *containerBrokers) Stop(container string, b *broker.Broker, stop func() error) {
	// None of these calls can fail. Ending the scenario may add warnings.
	ctx := context.Background()
	_, _ = b.Control().EndScenario(ctx, rest.Nothing{})
	found, _ := b.Control().ListWarnings(ctx, rest.Nothing{})
	states, _ := b.Control().ListScenarios(ctx, rest.Nothing{})
	state, _ := b.Control().Report(ctx, rest.Nothing{})
	report := brokerReport{container: container, state: state.Text}
	for _, w := range found.Warnings {
		report.warnings = append(report.warnings, fmt.Sprintf("%s: %s. %s.", w.Kind, w.Message, w.Advice))
	}
	used := b.AcceptedConnections() > 0
	err := stop()

	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.reports) == maxBrokerReports {
		c.reports, c.dropped = c.reports[1:], c.dropped+1
	}
	c.reports = append(c.reports, report)
	c.outcome.used = c.outcome.used || used
	c.outcome.warnings += len(report.warnings)
	if !c.outcome.scenarioTookEffect {
		c.outcome.scenarioSummary, c.outcome.scenarioTookEffect = scenarioResult(c.options.scenario.Name, states)
	}
	if err != nil && c.failure == nil {
		c.failure = fmt.Errorf("the broker of %s failed: %w", container, err)
	}
}

// printReports prints the warnings of all brokers, or their whole states if the command has failed. All brokers must
// have stopped.
func (c *containerBrokers) printReports(exit child.Exit) {
	if len(c.reports) == 0 {
		c.outcome.scenarioSummary = "scenario " + c.options.scenario.Name + " had no effect: no broker was started"
	}
	if c.dropped > 0 {
		c.notef("the reports of the first %s were not kept", text.Counted(c.dropped, "broker"))
	}
	for _, r := range c.reports {
		if exit.Code != 0 {
			c.notef("the command exited with code %d. The last state of %s:", exit.Code, r.container)
			fmt.Fprint(c.errOut, r.state) // it includes the warnings
			continue
		}
		for _, warning := range r.warnings {
			c.notef("warning: %s: %s", r.container, warning)
		}
	}
}
