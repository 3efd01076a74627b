package brokers

import (
	"context"
	"io"
	"log/slog"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/vfs"
)

// member wraps a node's quorum member and broker lifecycle for the simulation. Its inputs are messages and the time;
// its outputs are messages, metadata images and the broker's requests to the controller. An error stops the node, as it
// would stop a real process.
type member struct {
	cfg   memberConfig
	q     *quorum.Member
	life  *quorum.Lifecycle
	reads *quorum.ReadIndexQueue
	ctx   context.Context
	// leader is the controller, as the quorum has last reported it.
	leader int32

	// background is the work that a node does concurrently, in the order in which it was started.
	background []backgroundWork
	turns      int // how many times turn has been called
}

type memberConfig struct {
	nodeID         int32
	voters         []int32
	joinedExisting bool
	fs             vfs.FS
	fsync          bool
	static         *config.Static
	logger         *slog.Logger
	random         io.Reader
	// monotonic is a monotonic clock. wall is the wall clock, which may jump.
	monotonic, wall func() int64
	send            func(to int32, message []byte)
	// disk runs I/O on the metadata log.
	disk func(job func())
	// replayDeletion, load and apply are as in quorum.MemberConfig. load gets the image's FullDelta.
	replayDeletion func(metadata.TopicID)
	load, apply    func(metadata.Delta, *metadata.Image)
}

const (
	// Snapshots are taken often, so that they matter in a short simulation.
	snapshotEntries, keptEntries = 15, 5
	// backgroundTurns is how many calls of turn it takes to finish work in the background, such as storing a snapshot.
	backgroundTurns = 3
)

// startMember opens the metadata log and starts the node.
func startMember(cfg memberConfig) (*member, error) {
	// This context is cancelled, so that the node does not wait for space on a full disk.
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	m := &member{cfg: cfg, ctx: ctx, leader: -1, reads: quorum.NewReadIndexQueue(),
		life: quorum.NewLifecycle(cfg.nodeID, quorum.HeartbeatMillis(cfg.static), quorum.SessionMillis(cfg.static))}
	var err error
	m.q, err = quorum.OpenMember(quorum.MemberConfig{
		NodeID: cfg.nodeID, ClusterID: "sim", Voters: cfg.voters, JoinedExisting: cfg.joinedExisting, FS: cfg.fs,
		MetadataDir: dataDir,
		Sync:        cfg.fsync, Static: cfg.static, Logger: cfg.logger, Random: cfg.random,
		NowMillis: cfg.monotonic, WallMillis: cfg.wall, Send: cfg.send, Reads: m.reads,
		Changed:        func(q quorum.Quorum) { m.leader = q.LeaderID },
		ReplayDeletion: cfg.replayDeletion,
		LoadImage: func(img *metadata.Image) error {
			cfg.load(img.FullDelta(), img)
			m.applied(img)
			return nil
		},
		Apply: func(c quorum.Committed) {
			cfg.apply(c.Delta, c.Image)
			m.applied(c.Image)
			if c.Proposal != nil {
				c.Proposal.Finish(c.Result, nil)
			}
		},
		Disk:            cfg.disk,
		Background:      func(f func()) { m.background = append(m.background, backgroundWork{f, m.turns + backgroundTurns}) },
		SnapshotEntries: snapshotEntries, KeptEntries: keptEntries,
	})
	if err != nil {
		return nil, err
	}
	return m, m.q.StartInCluster(ctx)
}

func (m *member) applied(img *metadata.Image) {
	m.life.MetadataApplied(m.cfg.monotonic(), img.Index, img.Broker(m.cfg.nodeID))
}

// close finishes pending work and closes the metadata log. A crash doesn't call it.
func (m *member) close() error {
	m.turns += backgroundTurns
	m.doBackground()
	return m.q.Close(replica.ErrShuttingDown)
}

// backgroundWork is a task that runs once member.turns has reached its turn field.
type backgroundWork struct {
	do   func()
	turn int
}

func (m *member) doBackground() {
	for len(m.background) > 0 && m.background[0].turn <= m.turns {
		w := m.background[0]
		m.background = m.background[1:]
		w.do()
	}
}

// turn does all work that is due, and returns the maximum number of milliseconds until it must be called again. It must
// also be called after each of the other methods.
func (m *member) turn() (withinMillis int64, err error) {
	before := m.leader
	if err := m.q.Drive(m.ctx); err != nil {
		return 0, err
	}
	m.turns++
	m.doBackground()
	select {
	case s := <-m.q.Snapshots():
		if err := m.q.SnapshotStored(s); err != nil {
			return 0, err
		}
	default:
	}
	m.q.TakeSnapshot()
	if err := m.q.Poll(m.ctx); err != nil {
		return 0, err
	}
	if m.leader != before {
		m.life.ControllerMoved(m.cfg.monotonic())
	}
	return m.q.UntilWake().Milliseconds(), nil
}

// propose submits an operation to this node as the controller. done is called once with the outcome, possibly before
// propose returns. quorum.ErrNotController means that the operation had no effect. index is a metadata log index at
// which the operation has been applied.
func (m *member) propose(op metadata.Operation, done func(result any, index uint64, err error)) {
	p := quorum.NewProposal(context.Background(), op)
	p.Then(func() { done(p.Outcome()) })
	if m.q.Busy() {
		p.Finish(nil, quorum.ErrNotController) // another operation is in flight: the caller retries
		return
	}
	m.q.Propose(p)
}

// join takes the next step to admit another node to the cluster. The caller repeats it on the current controller until
// the result "in" is true. The other node can then start with the response.
func (m *member) join(r quorum.JoinRequest) (a quorum.JoinResponse, in bool, err error) {
	if m.q.Busy() {
		return a, false, quorum.ErrNotController
	}
	change, a, err := m.q.JoinStep(r)
	if err != nil || change == nil {
		return a, err == nil, err
	}
	m.q.Propose(quorum.NewChange(context.Background(), change))
	return a, false, nil
}

// lifeStep is what the broker has to do now: register, or send a heartbeat.
type lifeStep struct {
	register  bool
	heartbeat *quorum.Heartbeat
	sent      int64
	// withinMillis is the maximum time until nextStep must be called again.
	withinMillis  int64
	timeoutMillis int64 // the heartbeat's timeout
}

func (m *member) nextStep() lifeStep {
	now := m.now()
	s := m.life.Next(now)
	return lifeStep{register: s.Register, heartbeat: s.Heartbeat, sent: s.Sent, timeoutMillis: s.TimeoutMillis,
		withinMillis: max(1, s.WakeAt-now)}
}

// now is the clock of the broker's lifecycle, which starts at 1.
func (m *member) now() int64 { return m.cfg.monotonic() + 1 }

// onHeartbeatResponse handles the response to a heartbeat; nil if there was none.
func (m *member) onHeartbeatResponse(step lifeStep, a *quorum.HeartbeatResponse) {
	if a == nil {
		m.life.Failed(m.now(), step.sent)
		return
	}
	if a.Status == quorum.HeartbeatAccepted {
		m.q.RecordOverdue(a.Overdue)
	}
	m.life.OnHeartbeatResponse(m.now(), step.sent, step.heartbeat.BrokerEpoch, *a)
}
