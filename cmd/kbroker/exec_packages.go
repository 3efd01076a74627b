package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/cmd/kbroker/execrun"
	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
)

// The variables through which test packages and kbroker's own commands recognize a run of exec.
const (
	// execURLVariable has the value that exec gave to KBROKER_URL. If the two differ, the user has chosen another broker.
	execURLVariable = connection.ExecURLVariable
	// execRunVariable holds the run's invitation for "kbroker for-tests".
	execRunVariable = "KBROKER_EXEC_RUN"
	// binaryVariable names the binary that test packages start.
	binaryVariable = "KBROKER_BIN"
)

const (
	joinExecFlag     = "join-exec"
	kafkaVersionFlag = "kafka-version"
)

// servePackages lets the test packages below exec join its run. It returns the variables that they need for that.
func servePackages(ctx context.Context, b execBrokers, flags *pflag.FlagSet) (*execrun.Run, []string, error) {
	given := givenFlags(flags)
	run, err := execrun.Listen(ctx, given, b.forPackages())
	if err != nil {
		return nil, nil, fmt.Errorf("failed to listen for test packages: %w", err)
	}

	variables := []string{execRunVariable + "=" + run.Invitation()}
	if self, err := os.Executable(); err == nil { // otherwise, a package finds a binary as it does outside a run
		variables = append(variables, binaryVariable+"="+self)
	}
	// The variable also reaches the clusters that tests start, and @EmbeddedKafka.
	for _, version := range given[kafkaVersionFlag] {
		variables = append(variables, config.Environment(kafkaVersionFlag)+"="+version)
	}
	return run, variables, nil
}

// forPackages implements execBrokers.
func (b *testBroker) forPackages() execrun.Broker { return b }

// Findings implements execrun.Broker.
func (b *testBroker) Findings(ctx context.Context) execrun.Findings {
	findings := execrun.Findings{ScenarioTookEffect: b.usage.scenarioTookEffect.Load()}
	found, _ := b.Control().ListWarnings(ctx, rest.Nothing{}) // this call can't fail
	for _, w := range found.Warnings {
		findings.Warnings = append(findings.Warnings, describeWarning(w))
	}
	return findings
}

// Lend implements execrun.Broker.
func (b *testBroker) Lend(ctx context.Context, topics []string, wasLent bool) (json.RawMessage, error) {
	info := b.info()
	info.Bootstrap = b.addresses().bootstrap
	info.Used = !wasLent && wasUsed(b)

	// The first borrower may rely on what the command has prepared. No borrower expects the data of the previous one.
	if wasLent {
		if _, err := b.Control().Reset(ctx, control.ResetRequest{Keep: []string{control.KeepConsumers}}); err != nil {
			return nil, err
		}
	}

	for _, text := range topics {
		seed, err := config.ParseTopic(text)
		if err != nil {
			return nil, err
		}
		topic := control.NewTopic{Name: seed.Name, Partitions: seed.Partitions, Replicas: seed.Replicas}
		if seed.Cleanup != "" {
			topic.Config = map[string]string{"cleanup.policy": seed.Cleanup}
		}
		info.Topics = append(info.Topics, topic)
	}
	if _, err := b.Control().CreateTopics(ctx, info.Topics); err != nil {
		return nil, err
	}
	return json.Marshal(info)
}

// joinExec makes "kbroker for-tests" a member of the run of exec that it was started in. With --join-exec, it asks for
// the run's broker, and adds the flags that it inherits. It returns nil outside a run.
func (p program) joinExec(ctx context.Context, flags *pflag.FlagSet) (*execrun.Member, error) {
	invitation := os.Getenv(execRunVariable)
	if invitation == "" {
		return nil, nil
	}

	if borrows, _ := flags.GetBool(joinExecFlag); !borrows {
		// This only tells the run that a broker was used, so it doesn't matter if a daemon has outlived the run.
		member, _ := execrun.Join(ctx, invitation, nil)
		return member, nil
	}

	member, err := execrun.Borrow(ctx, invitation, givenFlags(flags))
	if err != nil {
		p.notef("can't reach the run of kbroker exec, so the tests get a broker without its flags: %v", err)
		return nil, nil
	}
	for name, values := range member.Inherited {
		for _, value := range values {
			if err := flags.Set(name, value); err != nil {
				member.Leave(execrun.Findings{})
				return nil, err
			}
		}
	}
	return member, nil
}

// givenFlags returns the flags that configure a test broker, in a form that doesn't depend on the working directory or
// the environment.
func givenFlags(flags *pflag.FlagSet) execrun.Flags {
	given := execrun.Flags{}
	if version := strings.TrimSpace(os.Getenv(config.Environment(kafkaVersionFlag))); version != "" {
		given[kafkaVersionFlag] = []string{version}
	}
	flags.Visit(func(f *pflag.Flag) {
		if f.Name == securityFlag {
			given[f.Name] = []string{f.Value.String()}
		} else if values := config.FlagValues(f); len(values) > 0 {
			given[f.Name] = values
		}
	})

	for i, file := range given["setup"] {
		given["setup"][i] = absolutePath(file)
	}
	return given
}

// absolutePath resolves a path as a flag would. It leaves an invalid path unchanged, for the broker to reject.
func absolutePath(typed string) string {
	path, err := config.Path(typed)
	if err != nil || path == "" {
		return typed
	}
	if path, err = filepath.Abs(path); err != nil {
		return typed
	}
	return path
}
