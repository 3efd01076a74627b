package quorum_test

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	step = 10 * time.Millisecond
	// patience is enough for several elections, whichever timeouts Raft draws.
	patience = 2 * time.Minute
	// wallOffset is how far the time of day is ahead of the monotonic clock, in milliseconds.
	wallOffset = 1_700_000_000_000
	clusterID  = "AAAAAAAAAAAAAAAAAAAAAQ"
)

// cluster runs Members and their brokers' Lifecycles on one goroutine. Messages and disks take no time.
type cluster struct {
	t      *testing.T
	static *config.Static
	now    int64
	nodes  []*node
	// configure, unless nil, changes the configuration of each Member.
	configure func(*quorum.MemberConfig)
	// votePolicy is that of all brokers.
	votePolicy quorum.VotePolicy
	sent       []message
	processes  uint64
}

type message struct {
	from, to int32
	bytes    []byte
}

type node struct {
	*quorum.Member // nil while the node is down
	c              *cluster
	id             int32
	directory      metadata.DirectoryID
	fs             *vfs.Mem
	process        uint64
	life           *quorum.Lifecycle
	reads          *quorum.ReadIndexQueue
	image          *metadata.Image // nil until it is loaded
	// failure is the error that has stopped the node.
	failure error
	diskJob func()
	// busy is set after an event. Otherwise the Member is left alone until wakeAt.
	busy   bool
	wakeAt int64

	isolated, diskHangs bool
}

func newCluster(t *testing.T) *cluster {
	return &cluster{t: t, static: metadatatest.Static(t), now: 10_000}
}

// form starts nodes 0 to n-1 as the voters, and waits until their brokers are unfenced. Node 0 is the controller.
func (c *cluster) form(n int32) *cluster {
	c.t.Helper()
	var voters []int32
	for id := range n {
		voters = append(voters, id)
	}
	for _, id := range voters {
		c.add(id).start(func(cfg *quorum.MemberConfig) { cfg.Voters = voters })
	}
	c.await("all brokers may lead", 900*time.Millisecond, c.healthy)
	return c
}

func (c *cluster) add(id int32) *node {
	n := &node{c: c, id: id, directory: metadatatest.ID(100 + len(c.nodes)),
		fs: vfs.NewMem(vfs.MemOptions{TrackSync: true})}
	c.nodes = append(c.nodes, n)
	return n
}

func (n *node) open(changes ...func(*quorum.MemberConfig)) error {
	c := n.c
	c.processes++
	n.process, n.image, n.diskJob, n.failure, n.reads = c.processes, nil, nil, nil, quorum.NewReadIndexQueue()
	n.life = quorum.NewLifecycle(n.id, quorum.HeartbeatMillis(c.static), quorum.SessionMillis(c.static))
	n.life.SetVotePolicy(c.votePolicy)
	apply := func(img *metadata.Image) {
		n.image = img
		n.life.MetadataApplied(c.now, img.Index, img.Broker(n.id))
	}
	leader := int32(-1)
	cfg := quorum.MemberConfig{NodeID: n.id, ClusterID: clusterID, Directory: n.directory, FS: n.fs, MetadataDir: "/m",
		Static: c.static, Logger: slog.New(slog.DiscardHandler), Random: rand.NewChaCha8([32]byte{byte(n.process)}),
		NowMillis: func() int64 { return c.now }, WallMillis: func() int64 { return c.now + wallOffset }, Reads: n.reads,
		Send:       func(to int32, b []byte) { c.sent = append(c.sent, message{n.id, to, b}) },
		Background: func(f func()) { f() },
		Disk:       func(f func()) { n.diskJob = f },
		LoadImage:  func(img *metadata.Image) error { apply(img); n.life.SetReady(c.now); return nil },
		Apply: func(change quorum.Committed) {
			apply(change.Image)
			if change.Proposal != nil {
				change.Proposal.Finish(change.Result, nil)
			}
		},
		Changed: func(q quorum.Quorum) {
			if q.LeaderID != leader {
				leader = q.LeaderID
				n.life.ControllerMoved(c.now)
			}
		}}
	for _, change := range append(changes, c.configure) {
		if change != nil {
			change(&cfg)
		}
	}
	var err error
	n.Member, err = quorum.OpenMember(cfg)
	return err
}

func (n *node) start(changes ...func(*quorum.MemberConfig)) {
	n.c.t.Helper()
	testkit.Check(n.c.t, n.open(changes...))
	testkit.Check(n.c.t, n.StartInCluster(n.c.t.Context()))
	n.busy = true
}

// losePower stops the node, and drops what it hasn't synced.
func (n *node) losePower() { n.Member, n.fs = nil, n.fs.Crash(vfs.CrashOptions{}) }

// exit is losePower, with a report to the other nodes.
func (n *node) exit() {
	n.losePower()
	for _, other := range n.c.running() {
		other.Lost(quorum.ProcessExit{Node: n.id, Instance: n.process})
		other.busy = true
	}
}

func (c *cluster) running() []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n.Member == nil })
}

// controller returns the active controller among the nodes that aren't isolated, or nil.
func (c *cluster) controller() *node {
	for _, n := range c.running() {
		if _, err := n.DescribeQuorum(); err == nil && !n.isolated {
			return n
		}
	}
	return nil
}

// controllerID returns the node ID of the controller, or -1.
func (c *cluster) controllerID() int32 {
	if n := c.controller(); n != nil {
		return n.id
	}
	return -1
}

// requireNoController ends the test if a controller has been elected.
func (c *cluster) requireNoController(what string) {
	c.t.Helper()
	if n := c.controller(); n != nil {
		c.t.Fatalf("controller %s: got node %d, want none; the nodes:%s", what, n.id, c.describe())
	}
}

// describe returns a line for each node, for failure messages.
func (c *cluster) describe() (lines string) {
	for _, n := range c.nodes {
		if n.Member == nil {
			lines += fmt.Sprintf("\nnode %d: down, error %v", n.id, n.failure)
			continue
		}
		q := n.Quorum()
		lines += fmt.Sprintf("\nnode %d: leader %d, term %d, voters %v, log end offset %d, caught up %v, may lead %v", n.id,
			q.LeaderID, q.LeaderEpoch, q.Voters, q.LogEndOffset, n.CaughtUp(), n.life.MayLead(c.now))
	}
	return lines
}

// healthy reports whether all running brokers may lead.
func (c *cluster) healthy() bool {
	return !slices.ContainsFunc(c.running(), func(n *node) bool { return !n.life.MayLead(c.now) })
}

func (c *cluster) run(d time.Duration) {
	for range d / step {
		c.now += step.Milliseconds()
		for _, n := range c.running() {
			if c.now%quorum.RaftTick.Milliseconds() == 0 {
				n.Tick()
				n.busy = true
			}
			n.runBroker()
		}
		c.settle()
	}
}

// await runs the cluster until a condition holds, and returns how long that took.
func (c *cluster) await(what string, limit time.Duration, holds func() bool) (took time.Duration) {
	c.t.Helper()
	for c.settle(); !holds(); took += step {
		if took >= limit {
			c.t.Fatalf("still waiting after %v until %s; the nodes:%s", limit, what, c.describe())
		}
		c.run(step)
	}
	return took
}

// settle does all work that is possible without time passing.
func (c *cluster) settle() {
	for more := true; more; {
		more = false
		sent := c.sent
		c.sent = nil
		for _, m := range sent {
			lost := slices.ContainsFunc(c.running(), func(n *node) bool {
				return n.isolated && (n.id == m.from || n.id == m.to)
			})
			for _, n := range c.running() {
				if n.id == m.to && !lost {
					n.Receive(m.from, m.bytes)
					n.busy = true
				}
			}
		}
		for _, n := range c.running() {
			more = n.work() || more
		}
	}
}

func (n *node) work() (worked bool) {
	if job := n.diskJob; job != nil && !n.diskHangs {
		n.diskJob, n.busy = nil, true
		job()
		n.DiskJobDone()
	}
	select {
	case stored := <-n.Snapshots():
		testkit.Check(n.c.t, n.SnapshotStored(stored))
	case <-n.reads.Arrived():
	default:
		if !n.busy && n.c.now < n.wakeAt {
			return false
		}
	}
	n.busy = false
	if n.failure = n.Drive(n.c.t.Context()); n.failure == nil {
		n.failure = n.Poll(n.c.t.Context())
	}
	if n.failure != nil {
		n.Member = nil
		return true
	}
	n.TakeSnapshot()
	n.wakeAt = n.c.now + n.UntilWake().Milliseconds()
	return true
}

var errUnreachable = errors.New("the controller is unreachable")

// runBroker sends the broker's registration and heartbeats.
func (n *node) runBroker() {
	if !n.CaughtUp() {
		return
	}
	c, life := n.c, n.life
	next := life.Next(c.now)
	if !next.Register && next.Heartbeat == nil {
		return
	}
	controller := c.controller()
	if n.isolated {
		controller = n
	}
	switch {
	case next.Register && (controller == nil || controller.Busy()):
		life.Registered(c.now, 0, errUnreachable)
	case next.Register:
		p := quorum.NewProposal(c.t.Context(), n.registration())
		controller.Propose(p.Then(func() {
			result, _, err := p.Outcome()
			registration, _ := result.(metadata.BrokerRegistration)
			life.Registered(c.now, registration.Epoch, err)
		}))
		controller.busy = true
		c.settle()
	case controller == nil:
		life.Failed(c.now, next.Sent)
	default:
		answer := controller.Heartbeat(*next.Heartbeat)
		controller.busy = true
		life.OnHeartbeatResponse(c.now, next.Sent, next.Heartbeat.BrokerEpoch, answer)
		n.RecordOverdue(answer.Overdue)
	}
}

func (n *node) registration() metadata.Operation {
	return metadata.RegisterBroker{Broker: metadata.BrokerInfo{ID: n.id, Directory: n.directory,
		Incarnation: quorum.IncarnationOf(n.process)}}
}

func createTopic(name string) metadata.Operation {
	return metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: name, Partitions: 1, ReplicationFactor: 1}}}
}

func (n *node) propose(p *quorum.Proposal) *quorum.Proposal {
	n.c.t.Helper()
	n.c.await("no proposal is in flight", patience, func() bool { return !n.Busy() })
	n.Propose(p)
	n.busy = true
	return p
}

func finished(p *quorum.Proposal) bool {
	select {
	case <-p.Done():
		return true
	default:
		return false
	}
}

// outcome waits for a proposal, and returns its error.
func (c *cluster) outcome(p *quorum.Proposal) error {
	c.t.Helper()
	c.await("the proposal is finished", patience, func() bool { return finished(p) })
	_, _, err := p.Outcome()
	return err
}

func (n *node) do(op metadata.Operation) error {
	n.c.t.Helper()
	return n.c.outcome(n.propose(quorum.NewProposal(n.c.t.Context(), op)))
}

func (n *node) has(topic string) bool { return n.image != nil && n.image.Topic(topic) != nil }

func (n *node) fences(id int32) bool { return n.image.Broker(id).Fenced }
