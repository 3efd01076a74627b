package testcontainers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testcontainers/shell"
)

const (
	// startTimeout is how long a tool or a connection waits for a broker that has yet to start.
	startTimeout = time.Minute
	// socketsFile is where the clients' probes look for ports that listen.
	socketsFile = "/proc/net/tcp"
)

var errNoBroker = errors.New("its command ends without starting a broker")

// run is the time from a container's start until it exits.
type run struct {
	container *container
	ctx       context.Context
	end       context.CancelFunc
	files     *shell.Files
	published *publisher
	// changed tells of new files, open ports and the end of a pause.
	changed *wake.Broadcaster
	// rehearsing is set if the run only shows what the command needs. It has no effect outside its copy of the files.
	rehearsing bool
	// direct is set if the command starts the broker without waiting for anything.
	direct bool
	// launching is set once a start command has been called, ready once the ports are open, and announced once the
	// startup lines have been printed.
	launching, ready, announced atomic.Bool
	// broker is nil until it has started. The container's mutex guards it.
	broker *broker.Broker

	mu sync.Mutex
	// ports has the addresses of the listeners, by the container's port. "" means that nothing is served there.
	ports map[string]string
}

func (c *container) newRun(ctx context.Context, files *shell.Files) *run {
	r := &run{container: c, files: files, changed: wake.NewBroadcaster(), ports: map[string]string{}}
	r.ctx, r.end = context.WithCancel(ctx)
	r.open(nil)
	return r
}

func (r *run) newShell() *shell.Shell {
	return &shell.Shell{Files: r.files, Hostname: r.container.spec.Hostname, Programs: r.program, Probe: r.probe,
		Changed: r.changed.Wait}
}

// execute runs the container's command. The container exits with it.
func (r *run) execute(p shell.Process) {
	code, problem := r.newShell().Run(r.ctx, p)
	if !r.launching.Load() {
		problem = cmp.Or(problem, errNoBroker)
	}
	r.finish(code, problem)
}

// finish makes the container exit, unless the run has ended already. The reason is nil if it isn't kbroker's doing.
func (r *run) finish(exitCode int, reason error) {
	c := r.container
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.run != r {
		return
	}
	if reason != nil {
		_ = c.reject(reason) // the client learns of it from the container's state and log
	}
	c.exit(exitCode)
}

// serve is the end of every start command. It starts the broker, and returns when the command is stopped.
func (r *run) serve(ctx context.Context, p *shell.Process, environment []string) error {
	if r.launching.Swap(true) {
		return shell.Unsupportedf("it starts a second broker")
	}
	cfg, err := r.container.configure(environment, fileReader(r.files, p.Dir))
	err = cmp.Or(err, r.container.checkFiles(r.files, environment, func(string) bool { return false }))
	if r.rehearsing {
		if err != nil {
			return shell.Unsupportedf("%w", err)
		}
		return nil
	}

	var b *broker.Broker
	if err == nil {
		r.await(ctx, func() bool { _, err := r.container.currentRun(); return err == nil }) // it may be paused
		b, err = r.startBroker(ctx, cfg)
	}
	if err == nil {
		r.announce(func() {
			b.PrintStartupLines(p.Stdout, p.Stderr)
			if up := b.ControlledBrokers(); len(up) > 0 && r.container.image.redpanda { // the module for Rust waits for it
				fmt.Fprintln(p.Stderr, "Initialized cluster_id to", up[0].Node().Image().ClusterID)
			}
		})
	} else if ctx.Err() == nil {
		r.finish(exitFailed, err)
	}
	return r.remain(ctx)
}

// remain returns when a server's command is stopped.
func (r *run) remain(ctx context.Context) error {
	if r.rehearsing {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

func (r *run) startBroker(ctx context.Context, cfg *config.Config) (*broker.Broker, error) {
	c := r.container
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}

	cfg.AllowAdvertisedChanges()
	ports := map[string]string{}
	deps := broker.Deps{Memory: c.memory, History: c.history, Listen: func(_, address string) (net.Listener, error) {
		listener, err := listen.TCP(r.ctx, freeAddress)
		if err == nil {
			_, port, _ := net.SplitHostPort(address)
			ports[port] = listener.Addr().String()
		}
		return listener, err
	}}
	b, err := c.server.Brokers.Start(r.ctx, cfg, c.log.writer(stderr), deps)
	if err != nil {
		return nil, fmt.Errorf("its broker didn't start: %w", err)
	}
	if registry, err := url.Parse(b.RegistryURL()); err == nil && c.image.redpanda {
		ports[registryPort], ports[adminPort], ports[httpProxyPort] = registry.Host, b.HTTPAddr().String(), ""
	}

	r.broker = b
	if err := r.setQueuedUsers(r.ctx); err != nil {
		return nil, err
	}
	r.becomeReady(ports)
	go func() {
		select {
		case <-r.ctx.Done():
		case <-b.Failed():
			r.finish(exitFailed, nil)
		}
	}()
	return b, nil
}

// announce prints the startup lines. That may block, so the caller must hold no mutex.
func (r *run) announce(printLines func()) {
	printLines()
	r.announced.Store(true)
	r.changed.Broadcast()
}

// becomeReady opens the ports of the container's server. The caller holds the container's mutex.
func (r *run) becomeReady(ports map[string]string) {
	if c := r.container; !c.launched {
		c.launched = true
		c.server.count(&c.server.counts.Served)
	}
	r.open(ports)
	r.ready.Store(true)
	r.changed.Broadcast()
}

// open adds ports that listen.
func (r *run) open(ports map[string]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.Copy(r.ports, ports)
	table := []byte("sl local_address rem_address st\n")
	for i, port := range slices.Sorted(maps.Keys(r.ports)) {
		number, _ := strconv.Atoi(port)
		table = fmt.Appendf(table, "%d: 00000000:%04X 00000000:0000 0A\n", i, number)
	}
	// If the files are at their limit, the probes have other ways.
	_ = r.files.Add(map[string]shell.File{socketsFile: {Content: table, Mode: 0o444, Used: true}})
	r.changed.Broadcast()
}

// await waits until a condition holds or ctx ends.
func (r *run) await(ctx context.Context, condition func() bool) {
	for changed := r.changed.Wait(); !condition() && ctx.Err() == nil; changed = r.changed.Wait() {
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// awaitFor is like await, with a timeout.
func (r *run) awaitFor(ctx context.Context, timeout time.Duration, condition func() bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r.await(ctx, condition)
}

// target returns the address of the listener for a port of the container, or "". It waits until the broker runs.
func (r *run) target(ctx context.Context, port string) string {
	r.awaitFor(ctx, startTimeout, r.ready.Load)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ports[port]
}

// probe returns an error unless the container listens on an address now.
func (r *run) probe(address string) error {
	if r.rehearsing {
		return nil
	}
	host, port, _ := net.SplitHostPort(address)
	if !r.container.isOwnHost(host) {
		return fmt.Errorf("%s isn't this container. In a container that kbroker serves, tools reach only its own broker",
			address)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, listens := r.ports[port]; !listens {
		return fmt.Errorf("nothing listens on %s in the container", address)
	}
	return nil
}

// resolve returns the address of the listener that has this address inside the container.
func (r *run) resolve(ctx context.Context, address string) (string, error) {
	if r.rehearsing {
		return "", errNoBroker
	}
	_, port, _ := net.SplitHostPort(address)
	target := r.target(ctx, port)
	if err := r.probe(address); err != nil {
		return "", err
	}
	if target == "" {
		return "", fmt.Errorf("nothing is served on %s in the container", address)
	}
	return target, nil
}

// isOwnHost reports whether a host means the container itself, inside it.
func (c *container) isOwnHost(host string) bool {
	return slices.Contains([]string{"", "localhost", "127.0.0.1", "0.0.0.0", "::1"}, host) || c.hasHostname(host)
}

// hasHostname reports whether the container has a name in its networks.
func (c *container) hasHostname(host string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := []string{c.spec.Hostname, c.name}
	for _, network := range c.networks {
		names = append(names, network.Aliases...)
	}
	return slices.Contains(names, host)
}
