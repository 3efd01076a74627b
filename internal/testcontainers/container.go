package testcontainers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/reset"
)

// status is a container's state, in Docker's words.
type status string

const (
	created status = "created"
	running status = "running"
	paused  status = "paused"
	exited  status = "exited"
	removed status = "removing"
)

// The exit codes of a container. Those after a signal are the JVM's.
const (
	exitFailed     = 1
	exitKilled     = 137
	exitTerminated = 143
)

const (
	freeAddress = "127.0.0.1:0"
	// readyLine has the log lines that the modules wait for.
	readyLine = "[KafkaServer id=%d] started: Kafka Server started, Kafka broker started, Transitioning from RECOVERY " +
		"to RUNNING, Started Kafka API server, Successfully started Redpanda!\n"
)

// configDirectories are where the images look for files at each start.
var configDirectories = []string{"/bitnami/", "/docker-entrypoint-initdb.d/", "/etc/", "/mnt/", "/opt/"}

// container is a Kafka container.
type container struct {
	server    *Server
	id, name  string
	spec      spec
	image     image
	creation  request
	createdAt time.Time
	log       containerLog
	// engineID is a string once the container has been passed on. The engine has its name and state from then on.
	engineID atomic.Value

	mu     sync.Mutex
	status status
	// preparations are the requests between the creation and the first start, in case the container is passed on.
	preparations []request
	networks     map[string]endpoint
	files        map[string][]byte
	// copiedBytes counts the archives and the files in them.
	copiedBytes int64
	// hostPorts has the published ports. A restart keeps them, because the start script names them.
	hostPorts             map[string]string
	startedAt, finishedAt time.Time
	exitCode              int
	// run is nil unless the container is running or paused.
	run *run
	// launched is set once a broker has started.
	launched bool
	memory   *broker.Memory
	history  *reset.History
}

// run is the time from a container's start until it exits.
type run struct {
	ctx       context.Context
	end       context.CancelFunc
	published *publisher
	// broker is nil while the container's command waits for a file.
	broker *broker.Broker
	// targets has the broker's addresses, by the container's port.
	targets   map[string]string
	idlePorts []string
}

// String names the container in messages.
func (c *container) String() string { return c.spec.Image + " (" + c.name + ")" }

// plan returns the container's launch, or the reason why kbroker doesn't serve it.
func (c *container) plan() (launch, error) {
	if err := c.spec.checkServable(); err != nil {
		return launch{}, err
	}
	if len(c.networks) > 0 && c.server.engine != nil {
		return launch{}, errors.New("it joins a network, where other containers may need it")
	}
	l, err := planLaunch(&c.spec, c.image, c.files)
	if err != nil {
		return launch{}, err
	}
	for _, file := range l.unreadFiles(c.files) {
		// A file that arrived after the broker's start is usually meant for a tool.
		inConfig := slices.ContainsFunc(configDirectories, func(d string) bool { return strings.HasPrefix(file, d) })
		if !c.launched || inConfig {
			return launch{}, fmt.Errorf("it has the file %s", file)
		}
	}
	return l, nil
}

// start starts the container, here or in the engine.
func (c *container) start(r *http.Request) error {
	l, reason := c.plan()
	switch {
	case reason == nil:
	case c.status == created && c.server.engine != nil:
		if err := c.passOn(r.Context(), reason); err != nil {
			return err
		}
		_, err := c.server.engine.send(r.Context(), request{method: http.MethodPost,
			target: versionOf(r) + "/containers/" + c.idInEngine() + "/start"})
		return err
	default:
		return c.reject(reason)
	}

	ctx, end := context.WithCancel(context.WithoutCancel(r.Context()))
	published, err := publish(ctx, c.hostPorts)
	if err != nil {
		end()
		return err
	}
	c.run = &run{ctx: ctx, end: end, published: published}
	c.status, c.startedAt = running, time.Now()
	c.hostPorts = published.hostPorts()
	c.preparations = nil

	if l.banner != "" {
		fmt.Fprintln(c.log.writer(stdout), l.banner)
	}
	c.advance()
	return nil
}

// passOn creates the container in the engine, as the client has described it so far.
func (c *container) passOn(ctx context.Context, reason error) error {
	s := c.server
	s.noteOnce("passing %s to the Docker engine, because %v", c.spec.Image, reason)
	id, err := s.engine.create(ctx, c.spec.Image, c.creation)
	if err != nil {
		return err
	}
	c.engineID.Store(id)
	s.count(&s.counts.PassedOn)

	preparations := c.preparations
	c.preparations, c.files = nil, nil
	for _, r := range preparations {
		if _, err := s.engine.send(ctx, r.forContainer(id)); err != nil {
			return err
		}
	}
	return nil
}

// reject says why the container can't be served, in its log and to the user, and returns that as an error.
func (c *container) reject(reason error) error {
	s := c.server
	remedy := "Run this test without --testcontainers"
	if s.engine == nil && c.status == created {
		remedy = fmt.Sprintf("That needs a Docker engine, and %v", s.noEngine)
	}
	message := fmt.Sprintf("can't serve %s, because %v. %s", c.spec.Image, reason, remedy)
	fmt.Fprintln(c.log.writer(stderr), "kbroker:", message)
	s.noteOnce("%s", message)
	s.count(&s.counts.Rejected)
	return unsupported("%s", message)
}

// advance starts the broker of a running container, once its command has the files that it waits for.
func (c *container) advance() {
	if c.status != running || c.run.broker != nil {
		return
	}
	l, err := c.plan()
	if err == nil && !l.waiting {
		err = c.startBroker(l)
	}
	if err != nil {
		_ = c.reject(err) // the client learns of it from the container's state and log
		c.exit(exitFailed)
	}
}

func (c *container) startBroker(l launch) error {
	s, run := c.server, c.run
	cfg, err := s.Brokers.Configure(slices.Concat(c.ownVariables(), l.variables))
	if err != nil {
		return fmt.Errorf("its settings are invalid: %w", err)
	}
	if err := confine(cfg); err != nil {
		return err
	}

	targets := map[string]string{}
	deps := broker.Deps{Memory: c.memory, History: c.history, Listen: func(_, address string) (net.Listener, error) {
		listener, err := new(net.ListenConfig).Listen(run.ctx, "tcp", freeAddress)
		if err == nil {
			_, port, _ := net.SplitHostPort(address)
			targets[port] = listener.Addr().String()
		}
		return listener, err
	}}
	b, err := s.Brokers.Start(run.ctx, cfg, c.log.writer(stderr), deps)
	if err != nil {
		return fmt.Errorf("its broker didn't start: %w", err)
	}
	if registry, err := url.Parse(b.RegistryURL()); err == nil && c.image.redpanda {
		targets[registryPort], targets[adminPort] = registry.Host, b.HTTPAddr().String()
	}

	run.broker, run.targets, run.idlePorts = b, targets, l.idlePorts
	run.published.setTargets(targets)
	if !c.launched {
		c.launched = true
		s.count(&s.counts.Served)
	}
	fmt.Fprintf(c.log.writer(stdout), readyLine, cfg.NodeID)
	go c.exitOnFailure(run, b)
	return nil
}

// ownVariables returns kbroker's own settings for the container's broker.
func (c *container) ownVariables() (variables []string) {
	flags := map[string]string{"listen": "0.0.0.0:" + defaultPort, "data-dir": config.MemoryDataDir, "control": "on",
		"http": "off"}
	if c.image.redpanda {
		flags["http"], flags["registry"] = freeAddress, freeAddress
	}
	if !c.server.IgnoreTags {
		release, exact := c.image.kafkaVersion()
		flags["kafka-version"] = release.String()
		if !exact {
			c.server.noteOnce("%s runs as Kafka %s, the nearest release that --kafka-version has", c.spec.Image, release)
		}
	}
	for _, flag := range slices.Sorted(maps.Keys(flags)) {
		variables = append(variables, config.Environment(flag)+"="+flags[flag])
	}
	return variables
}

// exitOnFailure ends a run if its broker fails.
func (c *container) exitOnFailure(run *run, b *broker.Broker) {
	select {
	case <-run.ctx.Done():
	case <-b.Failed():
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.run == run {
			c.exit(exitFailed)
		}
	}
}

// exit ends the container's run, if it has one. Only exitTerminated is a graceful shutdown.
func (c *container) exit(code int) {
	run := c.run
	if run == nil {
		return
	}
	run.published.close()
	if b := run.broker; b != nil {
		stop := b.Kill
		if code == exitTerminated {
			c.setPaused(false)
			stop = b.Stop
		}
		c.server.Brokers.Stop(c.String(), b, stop)
	}
	c.run, c.status = nil, exited
	c.exitCode, c.finishedAt = code, time.Now()
	run.end()
}

// setPaused pauses or resumes a container that has a run.
func (c *container) setPaused(pause bool) {
	if b := c.run.broker; b != nil {
		b.Disturb(broker.Disturbance{Paused: pause}) // tools don't use the published ports
	}
	if pause {
		c.status = paused
		c.run.published.pause()
	} else {
		c.status = running
		c.run.published.resume()
	}
}

// remove kills the container, and discards its data.
func (c *container) remove() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked()
}

func (c *container) removeLocked() {
	c.exit(exitKilled)
	c.status = removed
	c.memory.Clear()
	c.files = nil

	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	delete(c.server.containers, c.id)
}
