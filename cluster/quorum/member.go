package quorum

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// RaftTick is one tick of Raft's clock. A leader sends a heartbeat every heartbeatTicks. For the election timeout see
	// electionClock.
	RaftTick = 100 * time.Millisecond
	// supervisorBackoff is how long the supervisor pauses after one of its operations has failed.
	supervisorBackoff = 100 * time.Millisecond
	// readIndexRetry is how long a ReadIndex request waits for a response before it is sent again.
	readIndexRetry = 200 * time.Millisecond
	// snapshotTimeout is the time without a response after which a snapshot sent to a follower counts as lost.
	snapshotTimeout = 10 * time.Second
)

// Member is one node in the metadata quorum. It runs Raft, the metadata log, and, while this node is the controller,
// the supervision of the brokers. Its owner (a cluster.Node or a simulation) passes it messages, proposals and the
// time, and calls Drive after each of them. It is not safe for concurrent use, except for MemberConfig.Reads. An error
// from any method is fatal for the node.
type Member struct {
	cfg  MemberConfig
	core *controller
	log  *MetadataLog
	env  metadata.Env
	// current is the proposal in flight, or nil. result is the value that the proposal returns once it is committed.
	current *Proposal
	result  any
	// failed is a fatal error for the next call of Drive to return.
	failed error
	// stopped is set once Drive has returned an error. Nothing more is written then.
	stopped bool
	disk    diskQueue
	// replaying is set while the node starts. Committed changes then update only the image, not the partitions.
	replaying bool

	// snapshotting is set while a snapshot is being stored; snapshots receives the outcome.
	snapshotting bool
	snapshots    chan StoredSnapshot

	clusterState
}

// MemberConfig configures a Member.
type MemberConfig struct {
	NodeID int32
	// ClusterID is the ID of a new cluster, or the expected ID of an existing one. If it is empty, any cluster ID is
	// accepted.
	ClusterID string
	// Voters are the initial voters of a new metadata log. If it is nil, this node is the only voter.
	Voters []int32
	// JoinedExisting is set if the node has joined an existing cluster. Such a node does not vote until it has caught up.
	JoinedExisting bool
	// Directory is the ID of the node's metadata directory. Internal is the address at which other nodes reach it.
	Directory metadata.DirectoryID
	Internal  string
	// FoldsCase is metadata.Env.FoldsCase.
	FoldsCase bool
	// FS and MetadataDir locate the metadata log.
	FS          vfs.FS
	MetadataDir string
	// Sync makes a standalone node fsync its metadata log. In a cluster, the log is always fsynced, because a voter must
	// not lose its votes or the entries that it has acknowledged.
	Sync   bool
	Static *config.Static
	Logger *slog.Logger
	// Random is the source of randomness for UUIDs.
	Random io.Reader
	// Former is the metadata that clients may still have cached from before a test cluster was reset, or nil.
	Former *metadata.Former
	// SimultaneousStart is set if all voters start at the same moment, so that none will find an existing leader.
	SimultaneousStart bool
	// NowMillis is a monotonic clock. WallMillis is the wall-clock time in Unix milliseconds.
	NowMillis, WallMillis func() int64
	// Send sends a Raft message to another node without blocking; nil for a standalone node.
	Send func(to int32, message []byte)
	// ReplayDeletion, if set, is called for each committed record that deletes a topic, until the node has caught up.
	ReplayDeletion func(metadata.TopicID)
	// LoadImage receives the first image, once the node has caught up. Apply receives each later change, in order.
	LoadImage func(*metadata.Image) error
	Apply     func(Committed)
	// Changed is called with the quorum's state whenever it may have changed.
	Changed func(Quorum)
	// Background runs a function concurrently with the Member's owner.
	Background func(func())
	// Disk runs an I/O function concurrently with the owner. When the function has returned, the owner calls DiskJobDone
	// and Drive. Only a node in a cluster needs it.
	Disk  func(func())
	Reads *ReadIndexQueue
	// SnapshotEntries is the number of entries between metadata snapshots; 0 selects the default. KeptEntries is the
	// number of entries before a snapshot that stay in the log. KeptEntries applies only if SnapshotEntries is set.
	SnapshotEntries, KeptEntries int
}

// Committed is a committed change that the node has to apply.
type Committed struct {
	Delta metadata.Delta
	Image *metadata.Image
	// Proposal must be finished with Result once the change is applied. It is nil if the change wasn't proposed on this
	// node.
	Proposal *Proposal
	Result   any
}

// clusterState is the part of a Member's state that a standalone node does not need. Times are on the monotonic clock.
type clusterState struct {
	sup    *supervisor // nil unless this node is the controller
	wakeAt int64       // when to call the supervisor next, at the latest
	// supervised is the supervisor's last proposal, until its outcome has been checked.
	supervised      *Proposal
	pausedTo        int64 // the supervisor isn't called before this time
	readIndexSentAt int64 // when a starting node last requested the commit index
	// heard holds the time of each node's last message.
	heard       map[int32]int64
	snapshotsTo map[uint64]int64 // when a snapshot was sent, by Raft ID
	// peers tracks the other nodes, so that a new controller can be elected without delay.
	peers *peerTracker
	// fastElectionAt is when to call peers.Due next; 0 if no fast election is in progress.
	fastElectionAt int64
	// leader is the quorum leader, or -1 if it is unknown.
	leader    int32
	readIndex readIndexRequest
	clock     electionClock
	// seenTerm is the term at the last check for failed elections.
	seenTerm uint64
	// contestedTerm is the last term in which another node requested a vote or denied one.
	contestedTerm uint64
	sessions      *sessionBackoff
	// diskStalled is set while the node reports a stalled disk. stallMillis is how long one disk operation must hang for
	// the disk to count as stalled.
	diskStalled bool
	stallMillis int64
	// resignAgainAt is the earliest time for the next attempt to transfer leadership because of a stalled disk.
	resignAgainAt int64
	// warnOfOriginAt is the earliest time of the next warning about a node of another lineage or formation.
	warnOfOriginAt int64
	// assignedIDs holds the node IDs assigned to joining nodes, by metadata directory. If an ID was assigned twice, only
	// the latest assignment is kept.
	assignedIDs map[metadata.DirectoryID]assignedID
	// knewController is set once this process has known an active controller, on any node.
	knewController bool
	// readmissions holds the nodes that have lost entries, while this node is the controller. See lost_entries.go.
	readmissions map[int32]readmission
}

// StoredSnapshot is the outcome of storing a snapshot.
type StoredSnapshot struct {
	point snapshotPoint
	err   error
}

// OpenMember opens the metadata log. Continue with StartStandalone or StartInCluster.
func OpenMember(cfg MemberConfig) (*Member, error) {
	m := &Member{cfg: cfg, snapshots: make(chan StoredSnapshot, 1), replaying: true,
		env: metadata.Env{NodeID: cfg.NodeID, NewUUID: metadata.RandomUUIDs(cfg.Random), Static: cfg.Static,
			Former: cfg.Former, FoldsCase: cfg.FoldsCase}}
	m.clusterState = clusterState{heard: map[int32]int64{}, snapshotsTo: map[uint64]int64{},
		peers: newPeerTracker(cfg.NodeID), readmissions: map[int32]readmission{},
		leader: -1, assignedIDs: map[metadata.DirectoryID]assignedID{}, readIndexSentAt: -readIndexRetry.Milliseconds()}

	var voters []uint64
	for _, v := range cfg.Voters {
		voters = append(voters, raftID(v))
	}
	log, state, err := openOrReplaceLog(cfg, voters)
	if err != nil {
		return nil, err
	}
	if m.core, err = newController(cfg.NodeID, state, electionTicksOf(cfg.Static), cfg.Logger); err != nil {
		return nil, errors.Join(err, log.Close())
	}

	if cfg.SnapshotEntries > 0 {
		m.core.SnapshotEntries, m.core.KeptEntries = cfg.SnapshotEntries, cfg.KeptEntries
	}
	if cfg.SimultaneousStart {
		m.fastElectionAt = m.peers.onStart(cfg.NowMillis(), m.core.Image(), m.core.quorum())
	}
	m.log = log
	m.disk.closing = make(chan struct{})
	m.clock = newElectionClock(cfg.Static, state.term)
	m.seenTerm = state.term
	m.sessions = newSessionBackoff(cfg.Static)
	m.stallMillis = StallMillis(cfg.Static)

	// The first write syncs the entries that an earlier process may have left unsynced.
	m.disk.queued = append(m.disk.queued, diskJob{write: &raftWrite{}})
	return m, nil
}

// Close fails the proposal in flight, fails pending ReadIndex requests with the given error, and closes the metadata
// log.
func (m *Member) Close(ended error) error {
	m.endReads(ended)
	if m.current != nil {
		m.current.Finish(nil, ErrControllerMoved)
	}
	m.closeDisk()
	if m.snapshotting {
		<-m.snapshots
	}
	return m.log.Close()
}

// StartStandalone starts a standalone node: it wins the election, replays the log, registers the node and loads the
// image. The register callback returns the registration operation, or an error if the node cannot start with this
// metadata.
func (m *Member) StartStandalone(ctx context.Context, register func(*metadata.Image) (metadata.Operation,
	error)) error {
	if err := m.Drive(ctx); err != nil { // committed entries must be applied first: they determine the voters
		return err
	}
	if err := m.core.campaign(); err != nil {
		return fmt.Errorf("raft: %w", err)
	}
	if err := m.Drive(ctx); err != nil {
		return err
	}

	if !m.core.Leads() {
		return fmt.Errorf("this node cannot start as a standalone broker: its metadata belongs to a cluster whose "+
			"voters are nodes %v. Start it as a member of that cluster, or use an empty data directory",
			m.core.quorum().Voters)
	}
	if id := m.core.Image().ClusterID; id != "" && m.cfg.ClusterID != "" && id != m.cfg.ClusterID {
		return fmt.Errorf("%w: the metadata belongs to cluster %s, but cluster %s is configured", dirs.ErrForeignCluster, id,
			m.cfg.ClusterID)
	}

	op, err := register(m.core.Image())
	if err != nil {
		return err
	}
	p := NewProposal(ctx, op)
	m.Propose(p)
	if err := m.Drive(ctx); err != nil {
		return err
	}
	if m.current != nil {
		return fmt.Errorf("cannot register this broker in the metadata log: %w", ErrNotController)
	}
	if p.err != nil {
		return fmt.Errorf("cannot register this broker in the metadata log: %w", p.err)
	}
	return m.finishReplay()
}

// finishReplay ends the replay and passes the image to the node.
func (m *Member) finishReplay() error {
	m.replaying = false
	m.markCaughtUp()
	m.sessions.observe(m.cfg.NowMillis(), m.core.Image())
	return m.cfg.LoadImage(m.core.Image())
}

// markCaughtUp lets the node vote, now and after a restart.
func (m *Member) markCaughtUp() {
	m.core.markCaughtUp()
	m.disk.queued = append(m.disk.queued, diskJob{run: m.log.markCaughtUp, done: func(err error) error {
		// A failure is harmless: after a restart, the node just catches up again before it votes.
		if err != nil {
			m.cfg.Logger.Warn("cannot record in the quorum-state file that this node has caught up; after a restart, it will "+
				"catch up again before it votes", "error", err)
		}
		return nil
	}})
}

// Receive passes another node's message to Raft, unless it is malformed.
func (m *Member) Receive(from int32, b []byte) {
	message := &raftpb.Message{}
	err := proto.Unmarshal(b, message)
	if err == nil && message.GetType() == raftpb.MsgReadIndex && message.GetFrom() != raftID(from) {
		return // a former controller has forwarded it, and its origin repeats it
	}
	if err != nil || message.GetFrom() != raftID(from) || message.GetTo() != raftID(m.cfg.NodeID) {
		m.cfg.Logger.Warn("dropping a malformed Raft message", "node", from, "error", err)
		return
	}
	if raft.IsLocalMsg(message.GetType()) || message.GetType() == raftpb.MsgProp {
		m.cfg.Logger.Warn("dropping a Raft message of a type that other nodes must not send", "node", from, "type",
			message.GetType().String())
		return
	}

	if m.fromAnotherCluster(from, message) || m.fromAnotherOrigin(from, message) ||
		m.ledByOutdatedMajority(from, message) || m.fromForkedHistory(from, message) {
		return
	}
	if len(m.disk.queued) >= maxQueuedDiskJobs && needsDisk(message.GetType()) {
		return
	}

	now := m.cfg.NowMillis()
	m.heard[from] = now
	deniesVote := message.GetType() == raftpb.MsgVoteResp && message.GetReject()
	if deniesVote || message.GetType() == raftpb.MsgVote {
		m.contestedTerm = max(m.contestedTerm, message.GetTerm())
	}
	defer func() { m.peers.recordMessage(now, from, m.core.Leader() == raftID(from)) }()

	if m.trackRejections(from, message) {
		return
	}
	// Raft would grant this pre-vote now, but respond only after the write, and so depose the winner of that vote.
	if message.GetType() == raftpb.MsgPreVote && m.disk.storesVote() {
		return
	}
	err = m.core.step(message)
	if errors.Is(err, ErrLogBehind) {
		m.abstain(message, err)
		return
	}
	if err != nil && !errors.Is(err, raft.ErrStepPeerNotFound) && !errors.Is(err, raft.ErrProposalDropped) {
		m.cfg.Logger.Debug("Raft rejected a message", "node", from, "error", err)
	}
}

// needsDisk reports whether the response to a Raft message has to wait for the disk.
func needsDisk(t raftpb.MessageType) bool {
	return t == raftpb.MsgApp || t == raftpb.MsgSnap || t == raftpb.MsgVote || t == raftpb.MsgPreVote
}

// Busy reports whether a proposal is in flight. Propose must not be called until that proposal is finished or
// committed.
func (m *Member) Busy() bool { return m.current != nil }

// Propose evaluates p and proposes its records to Raft. p is finished immediately if it has nothing to commit.
func (m *Member) Propose(p *Proposal) {
	if err := p.ctx.Err(); err != nil {
		p.Finish(nil, err)
		return
	}
	if p.change != nil {
		if err := m.core.proposeChange(*p.change); err != nil || p.change.Kind == transferLeader {
			p.Finish(nil, err)
			return
		}
		m.current, m.result = p, nil
		return
	}

	env := m.env
	env.NowMillis = m.cfg.WallMillis()
	observed, err := m.observe(p.op)
	if err != nil {
		p.Finish(nil, err)
		return
	}
	env.Observed = observed
	d, err := m.core.decide(p.op, env)
	if err != nil {
		p.Finish(nil, err)
		return
	}
	if len(d.data) == 0 {
		p.index = m.core.Image().Index
		p.Finish(d.result, nil)
		return
	}

	m.current, m.result = p, d.result
	m.disk.queued = append(m.disk.queued, diskJob{
		run: func() error { return m.log.Admit(len(d.data), d.newPartitions) },
		done: func(err error) error {
			if err == nil {
				err = m.core.submit(d)
			}
			if err != nil {
				m.current = nil
				p.Finish(nil, err)
			}
			return nil
		},
	})
}

// durableOperation is an operation whose records are fsynced before it returns, regardless of the durability mode.
type durableOperation interface {
	metadata.Operation
	NeedsSync() bool
}

// Drive performs all pending work of the controller. An error is fatal: the controller's state is ahead of what is
// stored, or the storage has lost entries.
func (m *Member) Drive(ctx context.Context) error {
	err := m.drive(ctx)
	m.stopped = m.stopped || err != nil
	return err
}

func (m *Member) drive(ctx context.Context) error {
	if m.failed != nil {
		return m.failed
	}
	for {
		if m.core.hasWork() {
			out, err := m.core.work()
			m.emit(out)
			if err != nil {
				return err
			}
			continue
		}
		if advanced, err := m.advanceDisk(ctx.Done()); err != nil || !advanced {
			return err
		}
	}
}

// emit acts on the controller's output.
func (m *Member) emit(out controllerOutput) {
	m.send(out.messages)
	if w := out.write; w != nil {
		if m.current != nil {
			op, ok := m.current.op.(durableOperation)
			w.durable = ok && op.NeedsSync()
		}
		m.disk.queued = append(m.disk.queued, diskJob{write: w})
	}
	m.publishQuorum()
	for _, b := range out.applied {
		m.committed(b)
	}
	if out.lost && m.current != nil {
		p := m.current
		m.current = nil
		p.Finish(nil, ErrControllerMoved)
	}
}

// committed passes a committed change to the node. The change's proposal is finished once the node has applied it.
func (m *Member) committed(b appliedBatch) {
	var p *Proposal
	if b.Own {
		p, m.current = m.current, nil
	}
	if p != nil {
		p.index = m.core.Image().Index
		if m.cfg.Send != nil {
			logPartitionChanges(m.cfg.Logger, p.op, b.Delta)
		}
	}

	if m.replaying && !b.FromSnapshot && m.cfg.ReplayDeletion != nil {
		for _, t := range b.Delta.DeletedTopics {
			m.cfg.ReplayDeletion(t.ID)
		}
	}
	if !m.replaying && len(b.Delta.Brokers) > 0 {
		m.sessions.observe(m.cfg.NowMillis(), b.Image)
	}

	if !m.replaying && b.Image != nil {
		m.cfg.Apply(Committed{Delta: b.Delta, Image: b.Image, Proposal: p, Result: m.result})
	} else if p != nil {
		p.Finish(m.result, nil)
	}
}

func (m *Member) send(messages []*raftpb.Message) {
	for _, message := range messages {
		if m.cfg.Send == nil {
			return
		}
		m.core.addEvidence(message)
		b, err := proto.Marshal(message)
		if err != nil {
			m.cfg.Logger.Error("cannot encode a Raft message", "error", err)
			continue
		}
		if message.GetType() == raftpb.MsgSnap {
			m.snapshotsTo[message.GetTo()] = m.cfg.NowMillis()
		}
		m.cfg.Send(nodeOfRaftID(message.GetTo()), m.core.origin().appendTo(b))
	}
}

func (m *Member) publishQuorum() {
	q := m.core.quorum()
	m.leader = q.LeaderID
	if m.leader >= 0 && m.leader != m.cfg.NodeID { // startSupervisor sets it for this node
		m.knewController = true
	}
	m.trackTerm()
	m.cfg.Changed(q)
}

// Quorum returns the state of the quorum, as this node knows it.
func (m *Member) Quorum() Quorum { return m.core.quorum() }

// TakeSnapshot stores a snapshot in the background, if one is due. The result is delivered through Snapshots.
func (m *Member) TakeSnapshot() {
	if m.snapshotting || !m.core.snapshotDue() {
		return
	}
	m.snapshotting = true
	point := m.core.snapshot()
	m.cfg.Background(func() {
		err := m.log.storeSnapshot(&point)
		m.snapshots <- StoredSnapshot{point, err}
	})
}

// Snapshots returns the channel with the results of TakeSnapshot. Pass each to SnapshotStored.
func (m *Member) Snapshots() <-chan StoredSnapshot { return m.snapshots }

// SnapshotStored handles the result of a snapshot, and trims the log.
func (m *Member) SnapshotStored(s StoredSnapshot) error {
	m.snapshotting = false
	if s.err != nil {
		// The log still has all entries, and the next snapshot may succeed.
		m.cfg.Logger.Error("cannot store metadata snapshot", "index", s.point.Index, "error", s.err)
		return nil
	}
	trim, err := m.core.snapshotStored(s.point)
	if err != nil {
		return err
	}
	m.disk.queued = append(m.disk.queued, diskJob{run: func() error { return m.log.trim(trim, s.point.Index) },
		done: ignoreUnavailable})
	return nil
}
