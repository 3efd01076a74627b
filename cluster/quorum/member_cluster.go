package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage/dirs"
)

// maxSupervisedPerTurn is the maximum number of supervisor operations that one call of Poll proposes, so that the owner
// can handle other events in between.
const maxSupervisedPerTurn = 16

// StartInCluster starts a node in a cluster. The only voter of a quorum campaigns immediately, and so does the first
// voter of a new quorum.
func (m *Member) StartInCluster(ctx context.Context) error {
	if err := m.checkOwnCluster(); err != nil {
		return err
	}
	if err := m.Drive(ctx); err != nil { // committed entries must be applied first: they determine the voters
		return err
	}
	m.disk.background = true

	q := m.core.quorum()
	firstVoter := len(q.Voters) > 0 && q.Voters[0] == m.cfg.NodeID
	newQuorum := q.LogEndOffset == 0
	if firstVoter && (len(q.Voters) == 1 || newQuorum) {
		if err := m.core.campaign(); err != nil {
			return fmt.Errorf("raft: %w", err)
		}
	}
	return m.Drive(ctx)
}

// Tick advances Raft's clock by one tick. Call it every RaftTick.
func (m *Member) Tick() {
	for range m.clock.ticks(m.clockState()) {
		m.core.Tick()
	}
	m.send(m.core.reminders())

	now := m.cfg.NowMillis()
	for id, since := range m.snapshotsTo {
		if now-since > snapshotTimeout.Milliseconds() {
			delete(m.snapshotsTo, id)
			// Treat the snapshot as lost. If it did arrive, the follower's next response corrects that.
			m.core.unreachable(id)
		}
	}
}

func (m *Member) clockState() clockState {
	return clockState{term: m.core.currentTerm(), leaderKnown: m.leader >= 0, leads: m.leader == m.cfg.NodeID,
		writing: !m.disk.idle(), slowdown: m.sessions.sessionMillis(m.cfg.NowMillis()) / m.sessions.baseMillis}
}

// trackTerm tracks the last term that had a leader, and logs elections that have failed.
func (m *Member) trackTerm() {
	term := m.core.currentTerm()
	if m.leader >= 0 {
		m.clock.ledTerm = term
	}
	if failed := m.clock.failedElections(term); term > m.seenTerm && failed > 0 {
		m.cfg.Logger.Warn("controller election ended without a winner; retrying with a longer timeout", "epoch", term,
			"failed", failed, "timeout_ms", m.clock.timeoutMillis(m.clockState()))
	}
	m.seenTerm = term
}

// Lost handles the exit of another node's process.
func (m *Member) Lost(exit ProcessExit) {
	now, node := m.cfg.NowMillis(), exit.Node
	m.core.unreachable(raftID(node))
	delete(m.snapshotsTo, raftID(node))

	if m.sup != nil && exit.MatchesRegistration(m.core.Image()) {
		m.sup.lost(now, node)
		m.wakeAt = 0
	}
	m.applyElectionStep(m.peers.onLost(now, exit, m.core.Image(), m.core.quorum()))
}

// applyElectionStep passes a step of a fast election to Raft.
func (m *Member) applyElectionStep(step electionStep) {
	m.fastElectionAt = step.WakeAt
	if step.Forget {
		if err := m.core.forgetLeader(); err != nil {
			m.cfg.Logger.Debug("cannot clear the Raft leader for a fast election", "error", err)
		}
	}
	if step.Campaign {
		if err := m.core.campaign(); err != nil {
			m.cfg.Logger.Debug("Raft did not start an election", "error", err)
		}
	}
}

// UntilWake returns how long the owner may wait for events before it calls Drive and Poll again.
func (m *Member) UntilWake() time.Duration {
	const never = time.Hour
	now, at := m.cfg.NowMillis(), int64(-1)
	sooner := func(t int64) {
		if at < 0 || t < at {
			at = t
		}
	}

	if m.replaying || m.core.joining {
		sooner(now + readIndexRetry.Milliseconds())
	}
	if m.sup != nil && m.current == nil {
		sooner(max(m.wakeAt, m.pausedTo))
	}
	if m.fastElectionAt > 0 && !m.votesPending() {
		sooner(m.fastElectionAt)
	}
	if len(m.readIndex.waiters) > 0 {
		sooner(m.readIndex.sentAt + readIndexRetry.Milliseconds())
	}

	if at < 0 {
		return never
	}
	return min(never, max(time.Millisecond, time.Duration(at-now)*time.Millisecond))
}

// Poll does the time-driven work of a node in a cluster: elections, catching up, ReadIndex requests, and supervision if
// it is the controller.
func (m *Member) Poll(ctx context.Context) error {
	now := m.cfg.NowMillis()
	if err := m.advanceFastElection(ctx, now); err != nil {
		return err
	}
	if m.resignIfStalled(now) {
		if err := m.Drive(ctx); err != nil {
			return err
		}
	}

	if m.replaying || m.core.joining {
		if err := m.catchUp(ctx, now); err != nil {
			return err
		}
	}
	if err := m.read(ctx, now); err != nil {
		return err
	}

	if !m.core.Leads() {
		if m.sup != nil {
			m.cfg.Logger.Info("this node is no longer the active controller")
			m.sup = nil
			clear(m.readmissions)
		}
		return nil
	}
	if err := m.supervise(ctx); err != nil {
		return err
	}
	m.logOffline(now)
	return m.readmit(ctx)
}

// votesPending reports whether the election in the current term may still produce a winner, in which case this node
// waits for it even if the voters' disks are slow. It returns true if this node is storing a vote, or is a candidate
// without a known competitor. Starting a new term would invalidate the pending votes.
func (m *Member) votesPending() bool {
	if m.disk.storesVote() {
		return true
	}
	return m.core.candidate() && m.contestedTerm != m.core.currentTerm()
}

// advanceFastElection continues a fast election.
func (m *Member) advanceFastElection(ctx context.Context, now int64) error {
	if m.votesPending() {
		return nil
	}

	// With no votes pending, a candidate has a competitor.
	if m.fastElectionAt == 0 && m.leader < 0 && m.core.candidate() && m.clock.failedElections(m.core.currentTerm()) == 0 {
		m.applyElectionStep(m.peers.onCandidacy(now, m.core.Image(), m.core.quorum()))
	}
	if m.fastElectionAt == 0 {
		return nil
	}

	m.applyElectionStep(m.peers.Due(now, m.core.quorum(), m.core.candidate()))
	return m.Drive(ctx)
}

// catchUp ends the replay, and lets the node vote, once it has everything that was committed when it started or found
// that it had lost entries.
func (m *Member) catchUp(ctx context.Context, now int64) error {
	if !m.core.CaughtUp() {
		if m.leader >= 0 && now-m.readIndexSentAt >= readIndexRetry.Milliseconds() {
			m.readIndexSentAt = now
			m.core.requestReadIndex()
			return m.Drive(ctx)
		}
		return nil
	}
	if !m.replaying {
		m.markCaughtUp()
		return m.Drive(ctx)
	}

	img := m.core.Image()
	if img.ClusterID == "" { // the first controller is about to bootstrap the cluster's metadata
		return nil
	}
	if id := m.cfg.ClusterID; id != "" && id != img.ClusterID {
		return fmt.Errorf("%w: the metadata belongs to cluster %s, but cluster %s is configured", dirs.ErrForeignCluster,
			img.ClusterID, id)
	}
	if err := m.finishReplay(); err != nil {
		return err
	}
	return m.Drive(ctx)
}

// startSupervisor creates the supervisor of a node that has just become the active controller.
func (m *Member) startSupervisor() {
	now := m.cfg.NowMillis()
	m.cfg.Logger.Info("this node is the active controller", "epoch", m.core.quorum().LeaderEpoch)
	cfg := newSupervisorConfig(m.cfg.NodeID, m.cfg.Static)
	cfg.SessionMillis = m.sessions.sessionMillis(now)

	brokers := len(m.cfg.Voters)
	// Dedicated controllers don't count as brokers. min.insync.replicas is raised later, when brokers register.
	if m.cfg.Static.ControllerOnly() {
		brokers = 0
	}
	format := NewFormat(m.cfg.Logger, m.core.Image(), m.cfg.Static, m.cfg.ClusterID, brokers)
	format.Formation = fmt.Sprintf("%x %d", m.cfg.Directory, m.cfg.WallMillis())
	cfg.Format = format

	cfg.Overdue, cfg.Lost = m.peers.takeover(now, m.core.Image())
	cfg.Cold = !m.knewController
	m.knewController = true

	m.sup = newSupervisor(cfg, now, m.core.Image())
	m.wakeAt, m.pausedTo = 0, 0
}

// supervise commits the supervisor's operations.
func (m *Member) supervise(ctx context.Context) error {
	if m.sup == nil {
		m.startSupervisor()
	}
	if session := m.sessions.sessionMillis(m.cfg.NowMillis()); session != m.sup.cfg.SessionMillis {
		m.cfg.Logger.Warn("adjusting the broker session timeout; it is raised when running brokers are fenced "+
			"repeatedly, and lowered again once that stops", "session_ms",
			session, "previous_ms", m.sup.cfg.SessionMillis)
		m.sup.cfg.SessionMillis = session
	}

	for range maxSupervisedPerTurn {
		now := m.cfg.NowMillis()
		m.checkSupervised(now)
		if m.current != nil || !m.core.Leads() || now < m.wakeAt || now < m.pausedTo {
			return nil
		}

		m.sup.voters.founder, m.sup.voters.lastThree = m.core.founder(), m.core.lastThreeVoters
		op, change, wakeAt := m.sup.next(now, m.core.Image(), m.quorumWithProgress())
		if op == nil && change == nil {
			m.wakeAt = wakeAt
			return nil
		}
		m.wakeAt = 0 // more may be due

		m.sup.logAction(m.cfg.Logger, op, change)
		p := NewProposal(context.Background(), op) // the supervisor's proposals are never cancelled
		p.change = change
		m.supervised = p
		m.Propose(p)
		if err := m.Drive(ctx); err != nil {
			return err
		}
	}
	return nil
}

// quorumWithProgress returns the state of the quorum with each node's progress, which only the controller knows.
func (m *Member) quorumWithProgress() Quorum {
	q := m.core.quorum()
	q.Progress = m.core.progress(m.heard)
	return q
}

// checkSupervised makes the supervisor back off if its last proposal has failed.
func (m *Member) checkSupervised(now int64) {
	p := m.supervised
	if p == nil || m.current == p {
		return
	}
	m.supervised = nil
	select {
	case <-p.done:
	default: // the proposal is committed, but the node is still applying it
		return
	}
	if p.err == nil {
		return
	}
	// These two errors are expected while this node is transferring leadership.
	if !errors.Is(p.err, ErrNotController) && !errors.Is(p.err, ErrControllerMoved) {
		m.cfg.Logger.Warn("controller operation failed; retrying", "operation", fmt.Sprintf("%T", p.op), "error", p.err)
	}
	m.pausedTo = now + supervisorBackoff.Milliseconds()
}

// Formation returns the formation ID of the stored metadata (see metadata.Image.Formation), even if no entry is known
// to be committed yet.
func (m *Member) Formation() string {
	if f := m.core.Image().Formation(); f != "" {
		return f
	}
	return metadata.FormationOf(m.core.firstRecords())
}

// Successor returns the change that transfers the controller role to another voter. It returns nil if this node isn't
// the controller, or if no other voter can take over.
func (m *Member) Successor() *VoterChange {
	if !m.core.Leads() || m.sup == nil {
		return nil
	}
	q := m.quorumWithProgress()
	now, img := m.cfg.NowMillis(), m.core.Image()
	m.sup.advance(now)
	m.sup.syncBrokers(img)
	m.sup.voters.update(m.sup, now, img, q)

	q.Voters = slices.DeleteFunc(q.Voters, func(id int32) bool { return m.peers.hasExited(id, img) })
	if successor := m.sup.voters.successor(m.sup, img, q); successor >= 0 {
		return &VoterChange{Kind: transferLeader, Node: successor}
	}
	return nil
}

// Heartbeat handles a broker's heartbeat and returns the controller's response.
func (m *Member) Heartbeat(h Heartbeat) HeartbeatResponse {
	if !m.core.Leads() || m.sup == nil {
		return HeartbeatResponse{Status: HeartbeatNotController}
	}
	m.wakeAt = 0 // the heartbeat may call for an operation
	now := m.cfg.NowMillis()

	// The supervisor isn't called while a proposal is being committed, so record here when a majority of the voters was
	// last in contact. Otherwise a slow commit would shorten the lease that the response grants.
	if m.current != nil {
		m.sup.observeQuorum(now, m.quorumWithProgress())
	}
	return m.sup.heartbeat(now, m.core.Image(), h)
}

// RecordOverdue records the overdue brokers from a heartbeat response.
func (m *Member) RecordOverdue(overdue []OverdueBroker) {
	m.peers.recordOverdue(m.cfg.NowMillis(), overdue)
}

// DescribeQuorum returns the state of the quorum with each node's progress, which only the controller knows. Times are
// in Unix milliseconds.
func (m *Member) DescribeQuorum() (Quorum, error) {
	if !m.core.Leads() {
		return Quorum{}, ErrNotController
	}
	q := m.quorumWithProgress()
	if m.sup != nil {
		q.StalledDisks = m.sup.stalledBrokers()
	}
	wall, now := m.cfg.WallMillis(), m.cfg.NowMillis()
	for id, p := range q.Progress {
		if id == q.LeaderID {
			p.LastContactMillis = wall // for AsOfMillis
		} else if p.LastContactMillis > 0 { // convert from this node's monotonic clock
			p.LastContactMillis += wall - now
		}
		q.Progress[id] = p
	}
	return q, nil
}

// CaughtUp reports whether the node has all metadata that was committed when it started.
func (m *Member) CaughtUp() bool { return !m.replaying }
