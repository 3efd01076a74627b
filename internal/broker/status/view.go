package status

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/formation"
	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/peers"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// describeQuorumTimeout is the timeout for fetching the controller's view of the quorum. If it expires, the broker
// reports its own view.
const describeQuorumTimeout = time.Second

// View provides the cluster state for the HTTP API, from the latest metadata and from the controller.
type View struct {
	source Source
	cfg    atomic.Pointer[config.Config]
	node   atomic.Pointer[cluster.Node] // nil until the node is created
	// members is nil if there is no cluster, or gossip hasn't started yet.
	members atomic.Pointer[func() []gossip.Member]
	// formation is nil for a standalone broker, and before the cluster bootstrap has started.
	formation atomic.Pointer[formation.Formation]
	// peers is nil for a standalone broker, and before the internal port has its keys.
	peers atomic.Pointer[peers.Peers]
	// separateClusters is nil unless the broker looks for others in ZooKeeper.
	separateClusters func() string
	// coordinators is the metrics' read of the coordinators.
	coordinators sharedRead[coordinatorState]
}

// NewView returns the view of a broker that is about to start. The Set methods add its parts as they start.
func NewView(cfg *config.Config, source Source) *View {
	v := &View{source: source}
	v.cfg.Store(cfg)
	return v
}

// SetConfig replaces the configuration once the cluster has assigned a node ID.
func (v *View) SetConfig(cfg *config.Config) { v.cfg.Store(cfg) }

// SetNode sets the current node.
func (v *View) SetNode(n *cluster.Node) { v.node.Store(n) }

// SetMembers sets the function that returns what the other nodes that are up report about themselves.
func (v *View) SetMembers(members func() []gossip.Member) { v.members.Store(&members) }

// SetFormation sets the cluster bootstrap, which determines this broker's cluster and node ID.
func (v *View) SetFormation(f *formation.Formation) { v.formation.Store(f) }

// SetPeers sets the connections to the other nodes.
func (v *View) SetPeers(p *peers.Peers) { v.peers.Store(p) }

// Waiting returns the cluster condition that keeps this broker from becoming ready, or the zero value.
func (v *View) Waiting() httpapi.Problem {
	if f := v.formation.Load(); f != nil {
		if what := f.Waiting(); what != "" {
			return httpapi.Problem{Kind: httpapi.ProblemJoining, Cause: what}
		}
	}
	if n := v.node.Load(); n != nil && n.Quorum().LeaderID < 0 {
		return httpapi.Problemf(httpapi.ProblemNoController, noController)
	}
	if wait := v.diskStall(); wait > 0 {
		return httpapi.Problemf(httpapi.ProblemStalledDisk, "a disk has been stalled for %s", wait.Round(time.Second))
	}
	if !v.inContact() {
		return httpapi.Problemf(httpapi.ProblemNotServing, "the broker is fenced or cannot reach the controller")
	}
	return httpapi.Problem{}
}

// inContact reports whether the node is a working part of its cluster. A broker without a lease leads no partition, so
// every produce request to it fails. A dedicated controller has no lease, and only needs a quorum.
func (v *View) inContact() bool {
	n := v.node.Load()
	if n == nil {
		return true
	}
	if n.ControllerOnly() {
		return n.Quorum().LeaderID >= 0
	}
	return n.LeaseStatus() == quorum.LeaseCurrent
}

// diskStall returns how long a disk of this node has been stalled, or 0 if none is.
func (v *View) diskStall() time.Duration {
	if n, ok := v.Known(); ok {
		if wait, stalled := n.DiskStall(); stalled {
			return wait
		}
	}
	return 0
}

// CanServe reports whether the broker is in contact with a controller, and has no stalled disk.
func (v *View) CanServe() bool { return v.inContact() && v.diskStall() == 0 }

const noController = "there is no controller"

// Known returns the node. The second result is false until the node has joined its cluster.
func (v *View) Known() (*cluster.Node, bool) {
	n := v.node.Load()
	return n, n != nil && n.Image().ClusterID != ""
}

// Behind returns why this broker has not caught up with its cluster, or "" if it has.
func (v *View) Behind() string {
	n, ok := v.Known()
	if !ok {
		return noController
	}
	reason := statusBuilder{img: n.Image(), quorum: n.Quorum(), self: n.NodeID()}.behind()
	if damaged := n.Scrubber().Repairing(); reason == "" && damaged > 0 {
		return "repairing " + text.Counted(damaged, "partition")
	}
	if delay := n.LeadershipDelay(); reason == "" && delay > 0 {
		seconds := int(math.Ceil(delay.Seconds()))
		return "clients may still have this broker's previous address; --leadership-delay ends in " +
			text.Counted(seconds, "second")
	}
	return reason
}

// HasPeers reports whether more than one broker is registered.
func (v *View) HasPeers() bool {
	n, ok := v.Known()
	return ok && n.Image().NumBrokers() > 1
}

// builder returns a statusBuilder for the node's current metadata. The caller reads the quorum's state first, so that
// the metadata is at least as recent.
func (v *View) builder(n *cluster.Node, q quorum.Quorum) statusBuilder {
	s := statusBuilder{
		img:          n.Image(),
		quorum:       q,
		static:       v.cfg.Load().Static,
		self:         n.NodeID(),
		notServing:   !v.source.Started() || !v.inContact(),
		deletedEarly: map[int32]int64{},
	}
	if members := v.members.Load(); members != nil {
		s.setMembers((*members)())
	}
	return s
}

// describeQuorum returns the controller's view of the quorum, or this node's if the controller doesn't respond.
func describeQuorum(ctx context.Context, n *cluster.Node) quorum.Quorum {
	own := n.Quorum()
	if own.LeaderID < 0 {
		return own
	}
	ctx, cancel := context.WithTimeout(ctx, describeQuorumTimeout)
	defer cancel()
	if q, err := n.DescribeQuorum(ctx); err == nil {
		return q
	}
	return n.Quorum()
}

// Status returns the response of GET /cluster. At most the given number of unhealthy partitions are listed.
func (v *View) Status(ctx context.Context, most int) (httpapi.ClusterStatus, bool) {
	n, ok := v.Known()
	if !ok {
		return httpapi.ClusterStatus{}, false
	}
	s := v.builder(n, describeQuorum(ctx, n))
	s.maxListed = most
	if s.versions == nil && s.quorum.LeaderID < 0 { // neither gossip nor a controller notices a lost broker
		s.silent = silentBrokers(ctx, n)
	}

	disk := n.DiskStats()
	s.full = disk.Full
	s.memoryExhausted = v.source.MemoryExhausted()
	s.deletedEarly[s.self] = disk.EarlyDroppedBytes
	if n.SyncStats().DiskTooSlow() {
		s.slowDisks = append(s.slowDisks, s.self)
	}
	// Report a stall of this broker's own disk even if the quorum state doesn't list it, as on a standalone broker.
	if v.diskStall() > 0 && !slices.Contains(s.quorum.StalledDisks, s.self) {
		s.quorum.StalledDisks = append(slices.Clone(s.quorum.StalledDisks), s.self)
	}

	status := s.status()
	s.explainFullDisks(ctx, n, &status)
	v.explainOffline(ctx, n, &status)
	addLogProblems(ctx, n, s.availability(), &status)
	v.addSeparateClusters(&status)
	v.addSchemasTopicWarnings(ctx, &status)
	for i := range status.Nodes {
		if status.Nodes[i].ID == n.NodeID() {
			status.Nodes[i].Version = v.cfg.Load().Version
		}
	}
	return status, true
}

// Stats returns the values of the cluster metrics.
func (v *View) Stats(ctx context.Context) (httpapi.ClusterStats, bool) {
	n, ok := v.Known()
	if !ok {
		return httpapi.ClusterStats{}, false
	}
	q := n.Quorum()
	if q.LeaderID == n.NodeID() { // only the controller knows the progress of the others
		q = describeQuorum(ctx, n)
	}
	stats := v.builder(n, q).stats()
	c := n.ControllerCounts()
	stats.ISRShrinks, stats.ISRExpands, stats.Elections, stats.UncleanElections = c.ISRShrinks, c.ISRExpands,
		c.LeaderElections, c.UncleanElections
	stats.ControllerElections, stats.DiskStall = c.ControllerElections, v.diskStall()
	stats.Lag = map[int32]httpapi.FollowerLag{}
	n.Partitions(func(p *replica.Partition) bool {
		addLags(stats.Lag, p.FollowerLags())
		return true
	})
	return stats, true
}

// addLags adds the lag of each follower of a partition to the per-broker totals in the map.
func addLags(all map[int32]httpapi.FollowerLag, of []replica.FollowerLag) {
	for _, f := range of {
		lag := all[f.ID]
		lag.OutOfSync += countIf(!f.InSync)
		if f.Records >= 0 {
			lag.Max, lag.Sum = max(lag.Max, f.Records), lag.Sum+f.Records
		}
		all[f.ID] = lag
	}
}
