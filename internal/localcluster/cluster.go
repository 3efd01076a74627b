package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/formation"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/internal/testutil/memnet"
	"github.com/kbroker/kbroker/storage/dirs"
)

// Cluster is a cluster of one or more brokers in this process. Its methods are safe for concurrent use. Calls that
// stop, start, pause or disconnect a broker are idempotent, and are serialized per broker.
type Cluster struct {
	id            string
	members       []*member
	clients       memnet.Network // in-memory network for in-process clients
	brokers       memnet.Network // the inter-broker network
	initialVoters []formation.InitialVoter
	control       *control.Control
	clock         *clock.Clock // shared by all brokers
	history       reset.History
	tier          objectstore.Store // shared by all brokers; nil without tiered storage
	initialTopics []control.NewTopic
	schemas       []Schema
	registry      registryPort
	security      *Security
	log           *slog.Logger
	// lastStopped is the broker that was stopped or killed last, or nil.
	lastStopped atomic.Pointer[broker.Broker]
	// failed is canceled by fail, with the first failure as its cause.
	failed context.Context
	fail   context.CancelCauseFunc
}

// member is one of the brokers, running or not.
type member struct {
	cluster   *Cluster
	id        int
	cfg       *config.Config
	spec      *Spec
	memory    broker.Memory
	listeners clientListeners
	// forClients and forBrokers control the broker's client and inter-broker connections.
	forClients, forBrokers gate

	lifecycleMu sync.Mutex // held while the broker starts or stops
	// links holds this broker's inter-broker listener. The listeners of all brokers are opened before the first broker
	// starts, because that broker connects to the others immediately.
	links   broker.Cluster
	mu      sync.Mutex // guards the fields below
	running *broker.Broker
	// stopping holds the broker during its controlled shutdown, while it still participates in the cluster.
	stopping *broker.Broker
	// startup is the latest startup by Cluster.Start, or nil if the broker was stopped since.
	startup *startup
	// quorum is what the broker knew of the metadata quorum when it last stopped.
	quorum  quorum.Quorum
	address string // the client address; empty before the first start
}

// Start starts a cluster, and returns when all its brokers are ready. If a broker fails to start, the others are
// stopped.
func Start(ctx context.Context, spec Spec) (*Cluster, error) { return StartWithStore(ctx, spec, nil) }

// StartWithStore is like Start, but uses store for tiered storage. If store is nil, the tiered-storage flag applies.
func StartWithStore(ctx context.Context, spec Spec, store objectstore.Store) (*Cluster, error) {
	n := max(spec.Brokers, len(spec.Configs), 1)
	if spec.Brokers < 0 || n > MaxBrokers {
		return nil, fmt.Errorf("invalid number of brokers %d: it must be 1 to %d", spec.Brokers, MaxBrokers)
	}
	c := &Cluster{id: formation.NewClusterID(), clock: clock.New(), initialTopics: spec.Filled, schemas: spec.Schemas,
		log: spec.clusterLogger()}
	c.failed, c.fail = context.WithCancelCause(context.Background())
	c.control = control.New(control.Config{Brokers: c.controlledBrokers, States: c, Operator: c,
		Clusters: spec.Clusters, Logger: c.log})
	var err error
	if c.security, err = spec.secure(n); err != nil {
		return nil, err
	}
	for i := range n {
		id := spec.firstID() + i
		m := &member{cluster: c, id: id, spec: &spec}
		if m.cfg, err = spec.config(id, n); err != nil {
			return nil, errors.Join(err, c.security.Close())
		}
		m.listeners = clientListeners{network: &c.clients, private: spec.InProcess}
		if !spec.Plain {
			m.listeners.gate = &m.forClients
		}
		c.members = append(c.members, m)
		c.initialVoters = append(c.initialVoters, formation.InitialVoter{NodeID: int32(id), Internal: m.internalAddress(),
			Directory: formation.DirectoryText(dirs.NewDirectoryID())})
	}
	if c.tier, err = broker.OpenTieredStore(c.members[0].cfg); err != nil {
		return nil, errors.Join(err, c.security.Close())
	}
	if store != nil {
		c.tier = store
	}
	if err := c.startAll(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	if err := c.fill(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// fill registers Spec.Schemas, and creates the topics of Spec.Filled.
func (c *Cluster) fill(ctx context.Context) error {
	if err := c.fillSchemas(ctx, c.schemas); err != nil {
		return err
	}
	if len(c.initialTopics) == 0 {
		return nil
	}
	_, err := c.control.CreateTopics(ctx, c.initialTopics)
	return err
}

// startAll starts all brokers. No broker may be running when it is called.
func (c *Cluster) startAll(ctx context.Context) error {
	if err := c.each(c.members, (*member).listen); err != nil {
		return err
	}

	// If one broker can't start, the others would wait for it, so they are canceled.
	all, ctx := errgroup.WithContext(ctx)
	for _, m := range c.members {
		all.Go(func() error { return m.named(m.start(ctx)) })
	}
	return all.Wait()
}

// each calls do for the members concurrently.
func (c *Cluster) each(members []*member, do func(*member) error) error {
	errs := make([]error, len(members))
	var all sync.WaitGroup
	for i, m := range members {
		all.Go(func() { errs[i] = m.named(do(m)) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// named adds the broker's ID to an error, if the cluster has several brokers.
func (m *member) named(err error) error {
	if err == nil || len(m.cluster.members) == 1 {
		return err
	}
	return fmt.Errorf("broker %d: %w", m.id, err)
}

// Close stops all brokers immediately, like Kill, and discards their in-memory data. It returns an error if a component
// of a broker had failed earlier.
func (c *Cluster) Close() error {
	c.CloseRegistry()
	// Disconnect all brokers first, so that stopping one of them doesn't trigger leader elections.
	for _, m := range c.members {
		m.forBrokers.close()
	}
	err := c.each(c.members, func(m *member) error {
		m.lifecycleMu.Lock()
		defer m.lifecycleMu.Unlock()
		err := m.kill()
		m.memory.Clear()
		return err
	})
	return errors.Join(err, c.security.Close())
}

// Security returns the security settings for clients, or nil for PLAINTEXT.
func (c *Cluster) Security() *control.Security { return c.security.ForClients(c.members[0].cfg) }

// Control returns the control API of the running brokers.
func (c *Cluster) Control() *control.Control { return c.control }

func (c *Cluster) controlledBrokers() (all []control.Broker) {
	for _, m := range c.members {
		if b := c.Broker(m.id); b != nil {
			all = append(all, b.ControlledBrokers()...)
		}
	}
	return all
}

// States returns the state of each broker, ordered by ID.
func (c *Cluster) States() []control.BrokerState {
	all := make([]control.BrokerState, 0, len(c.members))
	for _, m := range c.members {
		s := control.BrokerState{ID: m.id, Address: c.Addr(m.id), State: control.BrokerRunning}
		switch {
		case m.isStarting():
			s.State = control.BrokerStarting
		case c.Broker(m.id) == nil:
			s.State = control.BrokerStopped
		case m.forBrokers.paused.Load():
			s.State = control.BrokerPaused
		case m.forBrokers.isCut() || m.forClients.isCut():
			s.State = control.BrokerCutOff
		}
		all = append(all, s)
	}
	return all
}

// Len returns the number of brokers, including stopped ones.
func (c *Cluster) Len() int { return len(c.members) }

func (c *Cluster) member(id int) (*member, error) {
	first, last := c.members[0].id, c.members[len(c.members)-1].id
	if id < first || id > last {
		return nil, fmt.Errorf("there is no broker %d; the IDs are %d to %d", id, first, last)
	}
	return c.members[id-first], nil
}

// Broker returns a broker, or nil if it isn't running.
func (c *Cluster) Broker(id int) *broker.Broker {
	m, err := c.member(id)
	if err != nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.running
}

// Addr returns a broker's client address as HOST:PORT, even if the broker is stopped.
func (c *Cluster) Addr(id int) string {
	m, err := c.member(id)
	if err != nil {
		return ""
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.address
}

// Addrs returns the addresses of all brokers.
func (c *Cluster) Addrs() []string {
	addrs := make([]string, 0, len(c.members))
	for _, m := range c.members {
		addrs = append(addrs, c.Addr(m.id))
	}
	return addrs
}

// AcceptedConnections returns how many client connections the brokers have had, including those that are stopped.
func (c *Cluster) AcceptedConnections() (n uint64) {
	for _, m := range c.members {
		n += m.listeners.accepted.Load()
	}
	return n
}

// Dial connects to a broker's address in memory, even if no TCP port is bound to that address. Pass it to a client as
// its dial function, for example with kgo.Dialer.
func (c *Cluster) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return c.clients.DialContext(ctx, network, address)
}

// listedTimeout is the timeout of awaitListed, which could otherwise block forever if a broker is paused or
// disconnected during the wait.
const listedTimeout = 5 * time.Second

// awaitListed waits until a newly started broker appears in the Metadata responses of all reachable brokers. The wait
// is needed because other brokers may apply the metadata record that unfences the broker later than the broker itself.
func (c *Cluster) awaitListed(ctx context.Context, id int) {
	ctx, cancel := context.WithTimeout(ctx, listedTimeout)
	defer cancel()
	started := c.Broker(id)
	if started == nil {
		return
	}
	var index uint64
	for _, b := range started.ControlledBrokers() {
		index = b.Node().Image().Index
	}
	for _, s := range c.States() {
		other := c.Broker(s.ID)
		if other == nil || s.State != control.BrokerRunning {
			continue
		}
		for _, b := range other.ControlledBrokers() {
			// An error means that this broker was stopped, paused or disconnected during the wait.
			_ = b.Node().AwaitImage(ctx, func(img *metadata.Image) bool { return img.Index >= index })
		}
	}
}

// listen opens the inter-broker listener. Connections from other brokers are queued until this broker has started.
func (m *member) listen() error {
	if len(m.cluster.members) == 1 {
		return nil
	}
	l, err := m.cluster.brokers.Listen(m.internalAddress())
	if err != nil {
		return err
	}
	m.links = broker.Cluster{ID: m.cluster.id, InitialVoters: m.cluster.initialVoters, Dial: m.dialBroker,
		Listener: gatedListener{l, &m.forBrokers}}
	return nil
}

func (m *member) start(ctx context.Context) error { return m.startServingAfter(ctx, nil) }

// startServingAfter starts the broker. If turn is not nil, its clients wait until turn is closed.
func (m *member) startServingAfter(ctx context.Context, turn <-chan struct{}) error {
	options := broker.Options{Clock: m.cluster.clock, Deps: broker.Deps{
		Listen: m.listeners.listen, Memory: &m.memory, History: &m.cluster.history, Control: m.cluster.control,
		TieredStore: m.cluster.tier, DelayFailedFetches: m.spec.InProcess, WrapAPI: m.spec.WrapAPI,
		SharedHTTPPorts: len(m.spec.Configs) > 0, ServeAfter: turn}}
	if len(m.cluster.members) > 1 {
		options.Cluster = &m.links
	}
	b, err := broker.StartWith(ctx, m.cfg, m.spec.logger(m.id, len(m.cluster.members)), options)
	if err != nil {
		if options.Cluster != nil {
			// Close the listener, because a broker that fails early in its startup doesn't close it.
			_ = m.links.Listener.Close()
		}
		return err
	}
	m.mu.Lock()
	m.running, m.address = b, b.Addrs()[0]
	m.mu.Unlock()
	go m.watch(b)
	m.applyGateState()
	m.cluster.control.BrokersChanged()
	return nil
}

// Stop performs a controlled shutdown, like SIGTERM: leadership moves to other brokers first. If too few brokers are
// running to elect a controller, Stop behaves like Kill.
func (c *Cluster) Stop(id int) error {
	m, err := c.member(id)
	if err != nil {
		return err
	}
	m.lifecycleMu.Lock()
	defer m.lifecycleMu.Unlock()
	m.abortStartup()
	if c.hasNoQuorum() {
		return m.kill()
	}
	m.forClients.resume()
	m.forBrokers.resume()
	m.applyGateState()
	b := m.markStopping()
	if b == nil {
		return nil
	}
	defer m.setStopping(nil)
	return b.Stop()
}

func (m *member) setStopping(b *broker.Broker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopping = b
}

// hasNoQuorum reports whether several brokers are running, but too few to elect a controller. Leadership can't be
// transferred then, so a controlled shutdown would block until its timeout.
func (c *Cluster) hasNoQuorum() bool {
	var running []*member
	for _, m := range c.members {
		m.mu.Lock()
		b := cmp.Or(m.running, m.stopping)
		m.mu.Unlock()
		if b != nil {
			running = append(running, m)
		}
	}
	return len(running) > 1 && !c.isMajority(running)
}

// Kill stops a broker abruptly, like kill -9: it transfers no leadership, sends no more responses and flushes nothing.
// Acknowledged records survive the restart.
func (c *Cluster) Kill(id int) error {
	m, err := c.member(id)
	if err != nil {
		return err
	}
	m.lifecycleMu.Lock()
	defer m.lifecycleMu.Unlock()
	return m.kill()
}

func (m *member) kill() error {
	m.abortStartup()
	b := m.markStopping()
	if b == nil {
		return nil
	}
	cut := [2]bool{m.forClients.isCut(), m.forBrokers.isCut()}
	for _, g := range []*gate{&m.forClients, &m.forBrokers} {
		// Close the connections before ending a pause, so that no suspended read or write completes.
		g.close()
		g.resume()
	}
	err := b.Kill()
	m.setStopping(nil)
	if !cut[0] {
		m.forClients.open()
	}
	if !cut[1] {
		m.forBrokers.open()
	}
	return err
}

// markStopping returns the running broker, which is about to stop, and marks it as stopping.
func (m *member) markStopping() *broker.Broker {
	m.mu.Lock()
	b := m.running
	if b != nil && len(m.spec.Configs) > 0 { // only the HTTP ports need it, and it holds the broker's memory
		m.cluster.lastStopped.Store(b)
	}
	m.quorum = m.knownQuorum()
	m.running, m.stopping = nil, b
	m.mu.Unlock()
	m.cluster.control.BrokerDisconnected()
	m.cluster.control.BrokersChanged()
	return b
}

// internalAddress returns the broker's address in the inter-broker network. The port is its position in the cluster,
// from 1.
func (m *member) internalAddress() string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(m.id-m.spec.firstID()+1))
}

// dialBroker connects this broker to another one.
func (m *member) dialBroker(ctx context.Context, network, address string) (net.Conn, error) {
	m.forBrokers.awaitResume()
	for _, other := range m.cluster.members {
		isCut := m.forBrokers.isCut() || other.forBrokers.isCut()
		if other.internalAddress() == address && isCut {
			return nil, &net.OpError{Op: "dial", Net: network, Err: errCut}
		}
	}
	nc, err := m.cluster.brokers.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if through := m.forBrokers.wrap(nc); through != nil {
		return through, nil
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: errCut}
}

// Pause suspends a broker, like SIGSTOP: it doesn't respond, and connections stay open. Its partitions get new leaders
// when its broker session expires.
func (c *Cluster) Pause(id int) error {
	return c.change(id, func(m *member) {
		m.forClients.pause()
		m.forBrokers.pause()
	})
}

// Resume ends a pause. Requests that arrived during the pause are then handled.
func (c *Cluster) Resume(id int) error {
	return c.change(id, func(m *member) {
		m.forClients.resume()
		m.forBrokers.resume()
	})
}

// CutOff simulates a network partition: it closes a broker's connections to clients, to other brokers or to both, and
// rejects new ones. The broker keeps running.
func (c *Cluster) CutOff(id int, from control.Side) error {
	return c.change(id, func(m *member) {
		if from != control.FromBrokers {
			c.control.BrokerDisconnected()
			m.forClients.close()
		}
		if from != control.FromClients {
			m.forBrokers.close()
		}
	})
}

// Connect undoes CutOff.
func (c *Cluster) Connect(id int) error {
	return c.change(id, func(m *member) {
		m.forClients.open()
		m.forBrokers.open()
	})
}

func (c *Cluster) change(id int, do func(*member)) error {
	m, err := c.member(id)
	if err != nil {
		return err
	}
	m.lifecycleMu.Lock()
	defer m.lifecycleMu.Unlock()
	do(m)
	m.applyGateState()
	c.control.BrokersChanged()
	return nil
}
