package broker

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/meeting"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// meetingSettleTime is how long the registered brokers must stay the same before one runs alone or founds a cluster,
	// so that those that start at about the same time are included. A rejected broker also stays registered that long, so
	// that the others notice it.
	meetingSettleTime = time.Second
	// meetingPollInterval is how often a starting broker checks its timeouts, and the progress of its new cluster.
	meetingPollInterval = 50 * time.Millisecond
	// duplicateTimeout is how long a broker waits for the one that has its node ID to stop.
	duplicateTimeout = 10 * time.Second
	// redundancyTimeout is how long a new node delays its clients until the cluster can survive the failure of a broker.
	redundancyTimeout = 20 * time.Second
)

// ZooKeeper exchanges the brokers' registrations. *zookeeper.Client implements it.
type ZooKeeper interface {
	Run(ctx context.Context)
	Publish(meeting.Registration)
	Views() <-chan meeting.View
}

// meetingLoop starts and stops the broker as package meeting decides. The goroutine of RunWithZooKeeper owns it. The
// running broker only reads shared and isNew.
type meetingLoop struct {
	cfg     *config.Config
	options Options
	log     *slog.Logger
	zk      ZooKeeper

	self      meeting.Registration
	published meeting.Registration
	view      *meeting.View // nil until the first attempt has ended
	changedAt time.Time     // when the set of registered processes last changed
	// duplicateSince is when this broker found that another one has its node ID. It is zero while none has.
	duplicateSince time.Time
	// stored is the content of meetingFile, or nil if there is none.
	stored *meeting.Cluster
	// isNew is set if the running broker has just founded its cluster, or is joining it.
	isNew  bool
	shared atomic.Pointer[registrations]
}

type registrations struct {
	self   meeting.Registration
	others []meeting.Registration
}

// RunWithZooKeeper is like Run, for a configuration with ZooKeeper. It restarts a standalone broker as a node of a
// cluster when another broker registers, so options.Ready may be called again.
func RunWithZooKeeper(ctx context.Context, cfg *config.Config, log *slog.Logger, options Options, zk ZooKeeper) error {
	m := &meetingLoop{cfg: cfg, options: options, zk: zk,
		log:  logger.New(log.Handler(), cfg.LogLevel).Logger(logger.Root),
		self: meeting.Registration{Name: registrationName(ctx, cfg), Process: rand.Text()}}
	m.options.meeting, m.options.FallbackHTTP = m, cfg.ZooKeeper.FallbackHTTP
	if cfg.InMemory() {
		m.options.Memory = new(Memory)
	}

	// The broker stays registered until it has stopped.
	registered, unregister := context.WithCancel(context.WithoutCancel(ctx))
	var client sync.WaitGroup
	defer client.Wait()
	defer unregister()
	connect := sync.OnceFunc(func() { client.Go(func() { zk.Run(registered) }) })

	for {
		hasData, err := m.inspectData()
		if err != nil {
			return err
		}
		m.publish()
		connect()

		if m.self.State == meeting.Waiting {
			next := m.awaitDecision(ctx, hasData)
			if ctx.Err() != nil {
				m.log.Info("broker stopped during startup")
				return nil
			}
			if hasData, err = m.prepare(ctx, next, hasData); err != nil {
				return err
			}
		}
		if again, err := m.runBroker(ctx, log, hasData); !again {
			return err
		}
	}
}

// publish tells the other brokers and the running one about changes of m.self.
func (m *meetingLoop) publish() {
	next := &registrations{self: m.self}
	if m.view != nil {
		next.others = m.view.Others
	}
	before := m.problem()
	m.shared.Store(next)
	if problem := m.problem(); problem != "" && problem != before {
		m.log.Warn("brokers that share a ZooKeeper are separate clusters", "problem", problem)
	}

	if !reflect.DeepEqual(m.self, m.published) {
		m.published = m.self
		m.zk.Publish(m.self)
	}
}

// receive takes a new view, and acknowledges the registrations in it.
func (m *meetingLoop) receive(view meeting.View) {
	wasRegistered := m.view != nil && m.view.Err == nil
	m.view = &view
	if view.Err != nil {
		return
	}
	if !wasRegistered {
		m.log.Info("registered in ZooKeeper", "name", m.self.Name, "other_brokers", len(view.Others))
	}

	var sees []string
	for _, other := range view.Others {
		sees = append(sees, other.Process)
	}
	if !wasRegistered || !slices.Equal(sees, m.self.Sees) {
		m.self.Sees, m.changedAt = sees, time.Now()
	}
	m.publish()
}

// awaitDecision returns how a Waiting broker starts, unless ctx is done first.
func (m *meetingLoop) awaitDecision(ctx context.Context, hasData bool) meeting.Decision {
	ticker := time.NewTicker(meetingPollInterval)
	defer ticker.Stop()
	deadline := time.Now().Add(m.cfg.ZooKeeper.Wait)
	logged := ""
	for {
		select {
		case <-ctx.Done():
			return meeting.Decision{}
		case view := <-m.zk.Views():
			m.receive(view)
		case <-ticker.C:
		}

		next := m.decideStart(deadline, hasData)
		if next.Action != meeting.Continue {
			return next
		}
		if next.Reason != "" && next.Reason != logged {
			logged = next.Reason
			m.logWait(next.Reason)
		}
	}
}

func (m *meetingLoop) logWait(reason string) {
	if reason == m.cfg.ZooKeeper.NeedsCluster { // no timeout ends this wait
		m.log.Warn("waiting to start", "reason", reason, "error", m.view.Err)
		return
	}
	m.log.Info("waiting to start", "reason", reason)
}

// decideStart adds the timeouts to the decision of a Waiting broker.
func (m *meetingLoop) decideStart(deadline time.Time, hasData bool) meeting.Decision {
	switch {
	case m.view == nil:
		return meeting.Decision{}
	case m.view.Err == nil:
		next := m.delayDuplicate(meeting.Decide(m.self, m.view.Others))
		dependsOnAll := next.Action == meeting.RunAlone || next.Action == meeting.Found
		if dependsOnAll && time.Since(m.changedAt) < meetingSettleTime {
			return meeting.Decision{}
		}
		return next
	case len(m.self.Sees) > 0:
		return meeting.Decision{Reason: "ZooKeeper is unavailable, and other brokers were registered there; start it again"}
	case !hasData && m.cfg.ZooKeeper.NeedsCluster != "": // each such broker would become a healthy cluster of its own
		return meeting.Decision{Reason: m.cfg.ZooKeeper.NeedsCluster}
	case !m.view.Absent && time.Now().Before(deadline):
		return meeting.Decision{Reason: fmt.Sprintf("ZooKeeper doesn't respond yet; after %s "+
			"(zookeeper.connection.timeout.ms), this broker starts standalone", m.cfg.ZooKeeper.Wait)}
	}
	m.log.Warn("ZooKeeper is unavailable, so this broker starts standalone, and keeps looking for other brokers there",
		"error", m.view.Err)
	return meeting.Decision{Action: meeting.RunAlone}
}

// delayDuplicate turns the rejection of a duplicate into waiting, until duplicateTimeout has passed.
func (m *meetingLoop) delayDuplicate(next meeting.Decision) meeting.Decision {
	if next.Action != meeting.RejectDuplicate {
		m.duplicateSince = time.Time{}
		return next
	}
	if m.duplicateSince.IsZero() {
		m.duplicateSince = time.Now()
	}
	if time.Since(m.duplicateSince) < duplicateTimeout {
		return meeting.Decision{Reason: fmt.Sprintf("%s within %s", next.Reason, duplicateTimeout)}
	}
	return next
}

// prepare changes the data and the registration of a Waiting broker as decided. It reports whether data remains.
func (m *meetingLoop) prepare(ctx context.Context, next meeting.Decision, hasData bool) (bool, error) {
	switch next.Action {
	case meeting.RunAlone:
		m.self.State = meeting.Standalone
		m.self.Served = true
		m.self.NodeID = new(m.cfg.NodeID)
	case meeting.Found:
		m.self.State = meeting.Member
		m.self.Cluster = meeting.Cluster{Key: rand.Text(), FoundedMillis: time.Now().UnixMilli()}
		m.log.Info("founding a cluster with the brokers in ZooKeeper", "other_brokers", len(m.self.Sees))
	case meeting.Join:
		m.self.State, m.self.Cluster = meeting.Joining, next.Cluster
		if !m.self.FixedID {
			m.self.NodeID = nil // the cluster assigns one
		}
		if hasData {
			return false, m.replaceData()
		}
	default:
		return false, m.reject(ctx, next)
	}
	return hasData, m.storeCluster()
}

func (m *meetingLoop) reject(ctx context.Context, d meeting.Decision) error {
	wake.Sleep(ctx, meetingSettleTime)
	return fmt.Errorf("zookeeper.connect: %s", d.Reason)
}

// runBroker runs the broker in the state of m.self. It reports whether the broker has stopped in order to start again.
func (m *meetingLoop) runBroker(ctx context.Context, log *slog.Logger, hasData bool) (again bool, err error) {
	cfg, options := m.cfg, m.options
	if m.self.Cluster != (meeting.Cluster{}) {
		bootstrapExpect := 0
		if m.self.State == meeting.Member && !hasData {
			bootstrapExpect = 1
		}
		host := m.clusterHost(ctx)
		if cfg, err = cfg.InZooKeeperCluster(m.self.Cluster.Key, host, bootstrapExpect); err != nil {
			return false, err
		}
		_, port, _ := net.SplitHostPort(cfg.Cluster.Gossip)
		m.self.Gossip = net.JoinHostPort(host, port)
	}
	m.publish()

	ready := make(chan struct{}, 1)
	options.Ready = func(b *Broker) {
		wake.Signal(ready)
		if m.options.Ready != nil {
			m.options.Ready(b)
		}
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- Run(running, cfg, log, options) }()

	var next meeting.Decision
	for next.Action == meeting.Continue {
		select {
		case err := <-stopped:
			return false, err
		case <-ready:
			m.noteReady()
		case view := <-m.zk.Views():
			if m.receive(view); view.Err == nil {
				next = meeting.Decide(m.self, view.Others)
			}
		}
	}

	m.log.Info("stopping because of the brokers in ZooKeeper", "reason", next.Reason)
	stop()
	if err := <-stopped; err != nil || ctx.Err() != nil {
		return false, err
	}
	if next.Action == meeting.Reject {
		return false, m.reject(ctx, next)
	}
	return true, nil
}

func (m *meetingLoop) noteReady() {
	m.self.Ready = true
	if m.self.State == meeting.Joining {
		m.self.State = meeting.Member
	}
	m.publish()

	if m.self.State == meeting.Standalone && m.stored == nil { // it has imported Kafka's data, and holds the lock
		s, err := m.locateDirs()
		if err == nil {
			err = m.writeCluster(s)
		}
		if err != nil {
			m.log.Warn("failed to mark the imported data; this broker will stay standalone", "error", err)
		}
	}
}

// problem describes the brokers that are separate clusters, or returns "".
func (m *meetingLoop) problem() string {
	if r := m.shared.Load(); r != nil {
		return meeting.Problem(r.self, r.others)
	}
	return ""
}

// peers returns the gossip addresses of the cluster's registered members. m may be nil.
func (m *meetingLoop) peers() (peers []gossip.Peer) {
	if m == nil {
		return nil
	}
	r := m.shared.Load()
	for _, other := range r.others {
		if r.self.CanJoinThrough(other) {
			peers = append(peers, gossip.Peer{NodeID: -1, Address: other.Gossip})
		}
	}
	return peers
}

// awaitRedundancy delays a new node until all registered brokers have joined, the quorum has its voters, and the topics
// have their replicas. Once the brokers are ready, any one of three can then fail. m may be nil.
func (m *meetingLoop) awaitRedundancy(ctx context.Context, s *state) {
	if m == nil || s.membership == nil || !m.isNew {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, redundancyTimeout)
	defer cancel()
	for !m.isRedundant(s) && wake.Sleep(ctx, meetingPollInterval) {
	}
}

func (m *meetingLoop) isRedundant(s *state) bool {
	r, img := m.shared.Load(), s.node.Image()
	expected := meeting.ExpectedBrokers(r.self, r.others)
	var active []int32
	for _, b := range img.Brokers() {
		if b.Active() {
			active = append(active, b.ID)
		}
	}
	return len(active) >= expected && len(s.node.Quorum().Voters) >= quorum.WantedVotersOf(img, active) &&
		!metadata.TopicsGrowing(img, s.broker.cfg.Static)
}
