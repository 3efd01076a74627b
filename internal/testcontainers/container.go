package testcontainers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/auth/firstusers"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/internal/testcontainers/shell"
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
	// directStartTimeout limits awaitDirectStart, for a command that waits after all.
	directStartTimeout = 5 * time.Second
)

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
	// users are the IDs of the processes that have sent requests for it. Server.mu guards them.
	users []int

	mu     sync.Mutex
	status status
	// preparations are the requests between the creation and the first start, in case the container is passed on.
	preparations  []request
	preparedBytes int
	networks      map[string]endpoint
	files         *shell.Files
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
	// queuedUsers are the SCRAM users that the broker gets before its ports open.
	queuedUsers []firstusers.User
}

// String names the container in messages.
func (c *container) String() string { return c.spec.Image + " (" + c.name + ")" }

// start starts the container, here or in the engine.
func (c *container) start(r *http.Request, outcome rehearsal) error {
	direct, reason := c.checkStart(outcome)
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

	run := c.newRun(context.WithoutCancel(r.Context()), c.files)
	run.direct = direct
	var err error
	if run.published, err = publish(run.ctx, c.hostPorts, run.target); err != nil {
		run.end()
		return err
	}
	c.run, c.status, c.startedAt = run, running, time.Now()
	c.hostPorts = run.published.hostPorts()
	c.preparations = nil
	go run.execute(c.mainProcess())
	return nil
}

// awaitDirectStart holds back the response to a start until the broker runs, unless its command waits for the client.
// The client's next requests then don't race with the broker's start.
func (c *container) awaitDirectStart() {
	if run, err := c.currentRun(); err == nil && run.direct {
		run.awaitFor(run.ctx, directStartTimeout, run.ready.Load)
	}
}

// passOn creates the container in the engine, as the client has described it so far.
func (c *container) passOn(ctx context.Context, reason error) error {
	s := c.server
	s.noteOnce("passing %s to the Docker engine, because %v", c.spec.Image, reason)
	id, err := s.engine.create(ctx, c.spec.Image, c.creation.withReason(c.labels(), reason))
	if err != nil {
		return err
	}
	c.engineID.Store(id)
	s.count(&s.counts.PassedOn)

	preparations := c.preparations
	c.preparations, c.files = nil, new(shell.Files)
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
	switch {
	case errors.Is(reason, errNoBroker):
		remedy = "Check its command and its log"
	case s.engine == nil && c.status == created:
		remedy = fmt.Sprintf("That needs a Docker engine, and %v", s.noEngine)
	}
	message := fmt.Sprintf("can't serve %s, because %v. %s", c.spec.Image, reason, remedy)
	fmt.Fprintln(c.log.writer(stderr), "kbroker:", message)
	s.noteOnce("%s", message)
	s.countRejection(c.spec.Image, reason)
	return unsupported("%s", message)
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
		c.run.changed.Broadcast()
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
	c.files = new(shell.Files)

	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	delete(c.server.containers, c.id)
}
