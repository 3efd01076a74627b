package testcontainers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testcontainers/shell"
)

// configDirectories are where the images look for settings, scripts and plug-ins at each start.
var configDirectories = []string{"/bitnami/", "/docker-entrypoint-initdb.d/", "/etc/", "/mnt/", "/opt/", "/usr/share/"}

// checkSpec returns the reason why kbroker doesn't serve the container, if its creation shows one.
func (c *container) checkSpec() error {
	if c.server.engine == nil {
		withoutSecrets := c.spec
		_, withoutSecrets.Env = splitSecrets(c.spec.Env)
		return withoutSecrets.checkServable()
	}
	if err := c.spec.checkServable(); err != nil { // secrets too, since the tools in the container may need them
		return err
	}
	if len(c.networks) > 0 {
		return errors.New("it joins a network, where other containers may need it")
	}
	// A start script may yet correct the variables, so without an engine they get that chance.
	cfg, err := c.configure(c.mainProcess().Env, fileReader(c.files, c.spec.WorkingDir))
	if err == nil && slices.ContainsFunc(cfg.Listeners, func(l config.Listener) bool { return l.Protocol.TLS() }) {
		return errors.New("it has a TLS listener, which its tools couldn't use")
	}
	return err
}

// rehearsal is what a container's command has done with a copy of its files.
type rehearsal struct {
	shell.Outcome
	files    *shell.Files
	launches bool
}

// rehearse runs the container's command without effect. The caller must not hold the container's mutex.
func (c *container) rehearse(ctx context.Context) rehearsal {
	c.mu.Lock()
	tree := c.files.Tree("/")
	c.mu.Unlock()
	files := new(shell.Files)
	if err := files.Add(tree); err != nil {
		return rehearsal{Outcome: shell.Outcome{Problem: err}}
	}

	r := c.newRun(ctx, files)
	defer r.end()
	r.rehearsing = true
	outcome := r.newShell().Rehearse(ctx, c.mainProcess())
	if outcome.Finished && !r.launching.Load() {
		outcome.Problem = cmp.Or(outcome.Problem, errNoBroker)
	}
	return rehearsal{outcome, files, r.launching.Load()}
}

// checkStart is like checkSpec, and also judges the rehearsal with the files that had arrived. It reports whether the
// command starts the broker without waiting for anything.
func (c *container) checkStart(outcome rehearsal) (direct bool, _ error) {
	if err := c.checkSpec(); err != nil {
		return false, err
	}

	// What follows a wait is uncertain, and only the engine is sure to get it right.
	canPassOn := c.status == created && c.server.engine != nil
	if outcome.Problem != nil && (canPassOn || !outcome.Waited) {
		return false, outcome.Problem
	}
	// A copied file may also be meant for a program that only the image has.
	needsEngine := func(name string) bool { _, err := c.files.Read(name); return canPassOn && err == nil }
	return outcome.launches && !outcome.Waited, c.checkFiles(outcome.files, c.spec.Env, needsEngine)
}

// checkFiles returns an error for a file that nothing has used, if it may configure the broker or matters otherwise.
func (c *container) checkFiles(files *shell.Files, environment []string, matters func(name string) bool) error {
	secrets, _ := splitSecrets(environment)
	tree := files.Tree("/")
	if c.image.redpanda {
		if _, err := clusterVariables(files, nil); err != nil {
			return err
		}
		delete(tree, nodeConfigFile)
		delete(tree, bootstrapConfigFile)
	}
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		isConfig := slices.ContainsFunc(configDirectories, func(d string) bool { return strings.HasPrefix(name, d) })
		isIgnored := isConfig && !secrets.include(name)
		if !tree[name].Used && (isIgnored || matters(name)) {
			return fmt.Errorf("it has the file %s", name)
		}
	}
	return nil
}

// configure returns the configuration of the container's broker for the variables of its start command.
func (c *container) configure(environment []string, read func(name string) ([]byte, error)) (*config.Config, error) {
	secrets, others := splitSecrets(environment)
	variables, err := brokerVariables(others)
	if err != nil {
		return nil, err
	}
	security, err := secrets.withPasswords(read)
	if err != nil {
		return nil, err
	}

	cfg, err := c.server.Brokers.Configure(slices.Concat(c.ownVariables(), variables, security))
	if err != nil {
		return nil, fmt.Errorf("its settings are invalid: %w", err)
	}
	return cfg, confine(cfg, read)
}
