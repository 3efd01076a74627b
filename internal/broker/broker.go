package broker

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/internal/auth/audit"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/broker/security"
	"github.com/kbroker/kbroker/internal/broker/status"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/setup"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/wire"
)

const (
	// drainTimeout is how long Stop waits for slow clients to receive their responses.
	drainTimeout = 5 * time.Second
	// commitTimeout is the part of drainTimeout in which Stop waits for appended records to be committed.
	commitTimeout = 2 * time.Second
	// clusterStopCommitTimeout replaces commitTimeout when the whole cluster shuts down.
	clusterStopCommitTimeout = 100 * time.Millisecond
)

// Broker is a running broker. It directly owns the resources that last as long as the process: addresses, connections,
// TLS keys and the HTTP server. Data, metadata and coordinators belong to its current [state], which the control API
// replaces when a test resets the broker.
type Broker struct {
	cfg           *config.Config
	options       Options
	loggers       *logger.Set
	log           *slog.Logger
	endpoints     *listen.Endpoints
	server        *wire.Server
	http          *httpapi.Server
	reserved      listen.Reserved // bound, but not listening until the Kafka port opens
	listeners     []wire.Listener
	saslServers   map[string]*sasl.Server // by listener name; only for SASL listeners
	encryption    *security.Encryption
	httpPorts     listen.HTTPPorts
	registry      schemaRegistry
	appliedLimits []string
	view          *status.View
	control       *control.Control
	operator      *operator // nil unless the broker is standalone and has its own Control
	current       atomic.Pointer[state]
	// handler handles client requests. Normally it is the current state's handler. During a reset, it is a handler that
	// makes requests wait.
	handler atomic.Pointer[func(*wire.Request)]
	// stateLock is held while the state is being replaced or stopped.
	stateLock chan struct{}
	up        atomic.Bool // set once all components exist, so that metrics may read them
	ready     atomic.Bool
	setup     *setup.File // nil without --setup
	settingUp atomic.Bool // set until the setup file has been applied at startup
	// fewDescriptorsAt is when a new connection has last found few file descriptors free, or nil.
	fewDescriptorsAt atomic.Pointer[time.Time]

	clients clients.Table // who is connected; it outlasts a reset, like the connections

	// These limit the log lines that clients can cause. Neither uses up the other's limit.
	denials        *audit.Denials
	rebalanceLines *logger.Limiter

	startErr   error           // why Start failed
	components *errgroup.Group // all running components
	failed     context.Context // canceled when the first component fails
	stopWire   context.CancelFunc
	stopHTTP   context.CancelFunc
	stopOnce   sync.Once
	stopErr    error
}

// Options are for programs that embed the broker. The zero value is for a broker in its own process.
type Options struct {
	// Resolver resolves the host names of this broker and the others. nil means the system's resolver.
	Resolver gossip.Resolver
	// Clock provides the time for sessions, retention, expiration and timestamps. The brokers of an in-process cluster
	// share it. If it is nil, the broker creates its own clock, which follows the system time until a test advances it.
	Clock *clock.Clock
	// Ready, if set, is called once when clients can connect and produce. It must not block.
	Ready func(*Broker)
	// FallbackHTTP, if set, is the address of the HTTP server if the configured one is unavailable.
	FallbackHTTP string
	// HTTPBound, if set, is called with the address of the HTTP server before that serves requests.
	HTTPBound func(net.Addr)
	Deps

	meeting *meetingLoop // nil unless the broker runs under RunWithZooKeeper
}

// componentLoggers lists the loggers other than root: one per component, named after its package.
var componentLoggers = []string{
	"broker", "cluster", "groupcoord", "handlers", "httpapi", "peers", "sharecoord", "storage", "txncoord", "wire",
}

// Run runs a broker until ctx is done or a component fails. Cancellation isn't an error, even during startup. The log
// argument must have all levels enabled, because the broker does its own filtering, with a level that can change at run
// time.
func Run(ctx context.Context, cfg *config.Config, log *slog.Logger, options Options) error {
	b, err := StartWith(ctx, cfg, log, options)
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		logger.New(log.Handler(), cfg.LogLevel).Logger(logger.Root).Info("broker stopped during startup")
		return nil
	}
	if err != nil {
		return err
	}

	select {
	case <-ctx.Done():
		b.log.Info("stopping")
	case <-b.failed.Done(): // Stop returns the component's error
	}

	if err := b.Stop(); err != nil {
		return err
	}
	b.log.Info("stopped")
	return nil
}

// live returns the broker's current [state], or nil while that state's components are still being created.
func (b *Broker) live() *state {
	if !b.up.Load() {
		return nil
	}
	return b.current.Load()
}

// handle handles a client request.
func (b *Broker) handle(r *wire.Request) { (*b.handler.Load())(r) }

// use routes client requests to s.
func (b *Broker) use(s *state) {
	b.current.Store(s)
	handler := s.requestHandler()
	b.handler.Store(&handler)
}

// admit applies the per-IP connection rate quota. It returns how long to wait before closing the connection, or 0 to
// accept it.
func (b *Broker) admit(address netip.Addr) time.Duration {
	return b.current.Load().handlers.Admit(address)
}

// watchNode applies the node's dynamic config changes from now on, and starts the control API's request log.
func (b *Broker) watchNode(node *cluster.Node) {
	node.Settings().OnChange(b.applySettings)
	node.Subscribe((&minISRWarnings{log: b.log, static: b.cfg.Static, nodeID: b.cfg.NodeID}).update)
	b.recordRequests(node)
}

// applySettings applies broker configs to the components that survive a reset: connection limits, TLS keys and
// advertised addresses.
func (b *Broker) applySettings(l config.Layers) {
	b.changeLimits(l)
	b.encryption.ApplyConfigs(l)
	b.endpoints.ApplyConfigs(l)
}

// Addrs lists the addresses of the Kafka listeners.
func (b *Broker) Addrs() []string {
	var addrs []string
	for _, l := range b.listeners {
		addrs = append(addrs, l.Net.Addr().String())
	}
	return addrs
}

// HTTPAddr returns the address of the HTTP server, or nil if HTTP is disabled.
func (b *Broker) HTTPAddr() net.Addr { return b.httpPorts.Addr() }

// AcceptedConnections returns how many connections the Kafka listeners have accepted.
func (b *Broker) AcceptedConnections() uint64 { return b.server.Stats().ConnectionsTotal }

// Failed returns a channel that is closed when a component fails at run time. Stop then returns the reason.
func (b *Broker) Failed() <-chan struct{} { return b.failed.Done() }

// Failure returns the error of the component that has failed first, once Failed is closed.
func (b *Broker) Failure() error { return context.Cause(b.failed) }
