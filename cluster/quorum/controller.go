package quorum

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Limits of the controller.
const (
	// maxProposalBytes is the maximum size of the records of one operation.
	maxProposalBytes = 32 << 20
	// maxUncommittedBytes is the maximum size of the leader's uncommitted entries.
	maxUncommittedBytes = 2 * maxProposalBytes

	heartbeatTicks = 1
)

var (
	// ErrNotController means that this node is not the Raft leader, or has not yet applied the entries of earlier leaders.
	ErrNotController = errors.New("not the active controller")
	// ErrControllerMoved means that this node stopped being the active controller while an operation was in flight. The
	// operation may or may not take effect.
	ErrControllerMoved = errors.New("the active controller changed; the operation may or may not have taken effect")
	// ErrNoController means that no controller could be reached in time. The operation did not take effect.
	ErrNoController = errors.New("no controller is reachable")
	// ErrLogBehind means that this node's metadata log has lost entries that the node had acknowledged.
	ErrLogBehind = errors.New("this node's metadata log has lost entries")
	// ErrProposalTooBig is the error for an operation whose records exceed maxProposalBytes.
	ErrProposalTooBig = fmt.Errorf("the operation produces more than %d bytes of metadata", maxProposalBytes)
)

// controller is the state machine of the metadata quorum: etcd's Raft, and the image that results from the committed
// entries. It has no goroutine, clock or I/O. Its owner, a Member, passes it events (campaign, Tick, step, submit) and
// calls the work method while hasWork is true. Writes are asynchronous: the owner makes them durable in order, and
// calls the written method after each one.
//
// Only one operation is in flight at a time, so each is decided on an image that includes all earlier ones.
type controller struct {
	id      uint64
	raft    *raft.RawNode
	storage *raftStorage
	image   *metadata.Image
	applied uint64 // index of the last entry applied
	term    uint64 // term of the last entry applied
	// lastIndex is the index of the last entry that Raft has appended in this process, durable or not.
	lastIndex uint64
	conf      *raftpb.ConfState
	// lastThreeVoters are the voters before the latest change of three voters. It is nil if a member was removed since
	// then, or if that change was before the snapshot that this process started from.
	lastThreeVoters []int32
	// votedTerm and votedFor are the term and vote that were most recently handed to the owner to be stored.
	votedTerm, votedFor uint64
	// electionTicks is Raft's election timeout.
	electionTicks int
	// readIndex is the highest commit index that the leader has returned for a ReadIndex request, or 0 before the first
	// response. Once this node has applied that index, it has everything that was committed at the time of the request.
	readIndex uint64
	// lastReadState is the latest response to a ReadIndex request.
	lastReadState raft.ReadState

	// joining is set while a node that joined an existing cluster, or has lost entries, catches up. During that time the
	// node neither votes nor campaigns, because it or a former node with the same ID may have voted, or acknowledged
	// entries that it doesn't have. The log's initial configuration may even list that former node as the only voter.
	joining bool
	// ticksSinceLeader counts the ticks since a leader last sent a heartbeat, entries or a snapshot.
	ticksSinceLeader int
	// awaitingResponse holds the nodes that joined the quorum and haven't responded to this leader yet. It maps each Raft
	// ID to the index of the entry that added the node.
	awaitingResponse map[uint64]uint64

	// known caches what appliedBy has read from the log.
	known appliedIndexes
	// campaignEnd is the last entry that this process had when it last requested votes.
	campaignEnd entryID
	earlyVotes  earlyVotes

	// inFlight is the proposed operation, or nil.
	inFlight *inFlight

	// The bytes and entries appended since the last snapshot, and the size of that snapshot.
	sinceSnapshotBytes   int
	sinceSnapshotEntries int
	lastSnapshotBytes    int
	// SnapshotEntries and KeptEntries default to the constants MaxSnapshotEntries and KeptEntries. Simulations use smaller
	// values.
	SnapshotEntries, KeptEntries int
}

// raftStorage holds in memory what Raft may read: the latest snapshot, the entries after it, and KeptEntries entries
// before it.
type raftStorage struct {
	*raft.MemoryStorage
	bootstrap *raftpb.ConfState // the voters before the first snapshot
}

func (s *raftStorage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	hard, conf, err := s.MemoryStorage.InitialState()
	if len(conf.GetVoters()) == 0 {
		conf = s.bootstrap
	}
	return hard, conf, err
}

// controllerState is the stored state that a controller starts from.
type controllerState struct {
	// term and vote are Raft's hard state. They are 0 if none is stored.
	term, vote uint64
	// voters are the initial voters of the log.
	voters   []uint64
	Snapshot *raftpb.Snapshot // nil if there is no snapshot
	Entries  []*raftpb.Entry
	// committed is the index up to which entries are known to be committed; 0 means unknown.
	committed uint64
	// joining initializes the controller's field of the same name.
	joining bool
}

// raftID converts a node ID to a Raft ID. Raft reserves 0 for "no node".
func raftID(nodeID int32) uint64 { return uint64(nodeID) + 1 }

func newController(nodeID int32, s controllerState, electionTicks int, log *slog.Logger) (*controller, error) {
	c := &controller{
		id: raftID(nodeID), image: &metadata.Image{}, storage: &raftStorage{raft.NewMemoryStorage(),
			&raftpb.ConfState{Voters: s.voters}},
		electionTicks: electionTicks, votedTerm: s.term, votedFor: s.vote,
		joining: s.joining, awaitingResponse: map[uint64]uint64{}, SnapshotEntries: MaxSnapshotEntries,
		KeptEntries: KeptEntries,
	}
	c.conf = c.storage.bootstrap
	if s.Snapshot != nil {
		if err := c.restore(s.Snapshot); err != nil {
			return nil, err
		}
	}
	if err := c.storage.Append(s.Entries); err != nil {
		return nil, fmt.Errorf("metadata log: %w", err)
	}
	for _, e := range s.Entries {
		c.logged(e)
	}
	if s.term != 0 {
		// Raft must start with the voters as of the commit index. If it started with the log's initial voters, a node could
		// elect itself without a real majority.
		last, err := c.storage.LastIndex()
		if err != nil {
			return nil, fmt.Errorf("metadata log: %w", err)
		}
		commit := max(c.applied, min(max(s.committed, committedChange(s.Entries)), last))
		if err := c.storage.SetHardState(&raftpb.HardState{Term: &s.term, Vote: &s.vote, Commit: &commit}); err != nil {
			return nil, fmt.Errorf("metadata log: %w", err)
		}
	}
	node, err := raft.NewRawNode(&raft.Config{
		ID: c.id, ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks, Storage: c.storage, Applied: c.applied,
		MaxSizePerMsg: 1 << 20, MaxUncommittedEntriesSize: maxUncommittedBytes, MaxInflightMsgs: 256,
		AsyncStorageWrites: true,
		CheckQuorum:        true, PreVote: true, StepDownOnRemoval: true, DisableProposalForwarding: true,
		Logger: raftLogger{log},
	})
	if err != nil {
		return nil, fmt.Errorf("raft: %w", err)
	}
	c.raft = node
	return c, nil
}

// committedChange returns the index of the second-to-last membership change in entries, or 0. That change is known to
// be committed, since a change is proposed only after the previous one was applied. A node may safely start without the
// last change, because the majorities before and after a single change overlap.
func committedChange(entries []*raftpb.Entry) (index uint64) {
	latest := uint64(0)
	for _, e := range entries {
		if e.GetType() == raftpb.EntryConfChange {
			index, latest = latest, e.GetIndex()
		}
	}
	return index
}

// campaign starts an election, unless this node has just joined and is still catching up. A sole voter leads as soon as
// the resulting writes are durable.
func (c *controller) campaign() error {
	if c.joining {
		return nil
	}
	return c.raft.Campaign()
}

// Image returns the latest metadata, with everything that this node knows to be committed.
func (c *controller) Image() *metadata.Image { return c.image }

// firstEntries returns the log's first entries, committed or not. They identify the cluster, unless a snapshot has
// replaced them.
func (c *controller) firstEntries() []*raftpb.Entry {
	first, err := c.storage.FirstIndex()
	last, e := c.storage.LastIndex()
	if err != nil || e != nil || last < first {
		return nil
	}
	entries, err := c.storage.Entries(first, min(last, first+formationEntries)+1, maxProposalBytes)
	if err != nil {
		return nil
	}
	return entries
}

// firstRecords returns the records of firstEntries.
func (c *controller) firstRecords() (all []metadata.Record) {
	for _, entry := range c.firstEntries() {
		all = append(all, recordsOf(entry)...)
	}
	return all
}

// recordsOf returns the metadata records of an entry, or nil if it has none that can be decoded.
func recordsOf(entry *raftpb.Entry) []metadata.Record {
	if entry.GetType() != raftpb.EntryNormal || len(entry.GetData()) == 0 {
		return nil
	}
	records, err := metadata.DecodeRecords(entry.GetData())
	if err != nil {
		return nil
	}
	return records
}

// formationEntries is how many entries firstEntries returns. A small number is enough, because the formation ID is
// written by metadata.FormatCluster, which is a cluster's first operation.
const formationEntries = 16

// markCaughtUp records that the node has caught up with the cluster and may vote.
func (c *controller) markCaughtUp() { c.joining = false }

// Tick advances time by one tick. A joining node doesn't tick Raft, because followers only use ticks to start
// elections.
func (c *controller) Tick() {
	if !c.joining {
		c.raft.Tick()
	}
	// If the leader has removed this learner from the quorum, it sends the learner no more messages. Raft doesn't notice
	// that, because learners have no election timeout. So forget an unresponsive leader here. Without a leader, this node
	// sends a new join request.
	c.ticksSinceLeader++
	if c.ticksSinceLeader >= 2*c.electionTicks && c.Leader() != 0 && c.Leader() != c.id {
		_ = c.forgetLeader() // after an error the next tick tries again
	}
}

// step handles a message from another node of the quorum. ErrLogBehind means that the message proves that this node
// has lost entries; Raft has not seen the message then.
func (c *controller) step(m *raftpb.Message) error {
	switch m.GetType() {
	// ReadIndex responses do not reset ticksSinceLeader, because a leader also responds to nodes that it has removed.
	case raftpb.MsgHeartbeat, raftpb.MsgApp, raftpb.MsgSnap:
		c.ticksSinceLeader = 0
	}
	if err := c.checkNothingLost(m); err != nil {
		return err
	}
	switch m.GetType() {
	case raftpb.MsgSnap:
		c.addSelfToSnapshot(m.GetSnapshot().GetMetadata().GetConfState())
	case raftpb.MsgAppResp:
		if c.isFromPreviousNode(m) || c.rejectsAcknowledged(m) {
			return nil
		}
	case msgReminder:
		return nil
	case raftpb.MsgVoteResp:
		if c.isVoteForLostLog(m) || c.holdEarlyVote(m) {
			return nil
		}
	case raftpb.MsgVote, raftpb.MsgPreVote, raftpb.MsgTimeoutNow:
		if c.joining {
			return nil
		}
		if m.GetType() == raftpb.MsgPreVote {
			if err := c.learnPromotion(m); err != nil {
				return err
			}
		}
	case raftpb.MsgReadIndex:
		if c.commitIndexIsStale() {
			return nil // drop the request; the sender will retry it
		}
	}
	return c.raft.Step(m)
}

// isFromPreviousNode reports whether a response is a delayed message from a previous node with the sender's ID.
// Counting such a response would credit the new node with entries that it doesn't have.
//
// The leader starts by sending its latest entries to a new node. The new node either rejects them, because it is
// missing earlier ones, or acknowledges at least the entry that added it to the quorum. So a response that acknowledges
// a lower index must come from the previous node.
func (c *controller) isFromPreviousNode(m *raftpb.Message) bool {
	entry, unheard := c.awaitingResponse[m.GetFrom()]
	if !unheard {
		return false
	}
	if !m.GetReject() && m.GetIndex()+1 < entry {
		return true
	}
	delete(c.awaitingResponse, m.GetFrom())
	return false
}

// addSelfToSnapshot adds this node to a snapshot's learners if the snapshot doesn't list it. Raft ignores a snapshot
// that doesn't list its receiver, and the leader's snapshot may have been taken before this node joined. Acting as a
// learner is safe: learners don't count towards a majority, and the entry that adds this node comes after the snapshot.
func (c *controller) addSelfToSnapshot(conf *raftpb.ConfState) {
	if conf != nil && !slices.Contains(conf.GetVoters(), c.id) && !slices.Contains(conf.GetLearners(), c.id) {
		conf.Learners = append(conf.Learners, c.id)
	}
}

// unreachable tells Raft that messages to a node were lost, including any part of a snapshot that was being sent.
func (c *controller) unreachable(id uint64) {
	c.raft.ReportUnreachable(id)
	c.raft.ReportSnapshot(id, raft.SnapshotFailure)
}

// forgetLeader makes Raft forget the current leader, so that this node may vote for another candidate immediately.
func (c *controller) forgetLeader() error { return c.raft.ForgetLeader() }

// requestReadIndex requests the leader's commit index, for CaughtUp. The response may never arrive.
func (c *controller) requestReadIndex() { c.sendReadIndex([]byte{1}) }

// sendReadIndex sends a ReadIndex request for the leader's current commit index. The name parameter identifies the
// request for hasAppliedRead. The response may never arrive.
func (c *controller) sendReadIndex(name []byte) {
	if !c.commitIndexIsStale() {
		c.raft.ReadIndex(name)
	}
}

// commitIndexIsStale reports whether this node is the only voter, has won an election, and has not yet committed an
// entry. With several voters, Raft postpones ReadIndex requests in this state. With one voter, Raft responds with the
// commit index from startup, which may be stale.
func (c *controller) commitIndexIsStale() bool {
	return len(c.conf.GetVoters()) == 1 && c.Leader() == c.id && !c.Leads()
}

// hasAppliedRead reports whether this node has applied everything that was committed when the ReadIndex request with
// this name was sent. Only the latest response counts.
func (c *controller) hasAppliedRead(name []byte) bool {
	return bytes.Equal(c.lastReadState.RequestCtx, name) && c.applied >= c.lastReadState.Index
}

// CaughtUp reports whether this node has applied all entries up to the commit index from requestReadIndex. On the
// leader, it reports whether all entries of earlier terms are applied.
func (c *controller) CaughtUp() bool {
	return c.Leads() || (c.readIndex > 0 && c.applied >= c.readIndex)
}

// currentTerm returns Raft's term.
func (c *controller) currentTerm() uint64 { return c.raft.BasicStatus().GetTerm() }

// candidate reports whether this node is campaigning and has won the pre-vote.
func (c *controller) candidate() bool { return c.raft.BasicStatus().RaftState == raft.StateCandidate }

// Leader returns the Raft ID of the current leader, which may be this node, or 0 if it is unknown.
func (c *controller) Leader() uint64 { return c.raft.BasicStatus().Lead }

// Leads reports whether this node is the active controller: it is the leader and has applied all entries of earlier
// leaders.
func (c *controller) Leads() bool {
	s := c.raft.BasicStatus()
	return s.RaftState == raft.StateLeader && c.term == s.GetTerm()
}

// transferLeadership asks a voter to take over from this leader.
func (c *controller) transferLeadership(node int32) { c.raft.TransferLeader(raftID(node)) }

// raftWrite is a write to the metadata log, with the messages that depend on it.
type raftWrite struct {
	logWrite
	// isVote is set if the write stores a new term or vote.
	isVote    bool
	responses []*raftpb.Message
}

// controllerOutput lists the actions that the owner must take after it has called the work or written method.
type controllerOutput struct {
	// messages can be sent immediately.
	messages []*raftpb.Message
	// write must be made durable after all earlier writes. It may be nil.
	write *raftWrite
	// applied holds the newly committed batches, in order.
	applied []appliedBatch
	// lost is set if this node stopped being the leader while an operation was in flight. The operation may or may not
	// take effect.
	lost bool
}

// appliedBatch is a batch of records that was committed and applied. Image is nil if the entry changed no metadata, as
// with a change of the quorum's members.
type appliedBatch struct {
	Image *metadata.Image
	Delta metadata.Delta
	// Own is set for the operation that was proposed on this node.
	Own bool
	// FromSnapshot is set if Delta is the difference to a snapshot, and not the effect of records.
	FromSnapshot bool
}

// hasWork reports whether calling work would return any output.
func (c *controller) hasWork() bool { return c.raft.HasReady() }

// work applies the entries that are committed and durable, and returns Raft's output. An error is fatal.
func (c *controller) work() (out controllerOutput, err error) {
	rd := c.raft.Ready()
	for _, r := range rd.ReadStates {
		c.readIndex, c.lastReadState = max(c.readIndex, r.Index), r
	}
	w := c.writeOf(rd)
	for _, m := range rd.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			w.responses = m.GetResponses()
		case raft.LocalApplyThread:
			if err := c.applyCommitted(m, &out); err != nil {
				return out, err
			}
		default:
			out.messages = append(out.messages, m)
		}
	}
	if !w.empty() || len(w.responses) > 0 {
		out.write = w
	}
	if c.inFlight != nil {
		s := c.raft.BasicStatus()
		if s.RaftState != raft.StateLeader || s.GetTerm() != c.inFlight.term {
			c.inFlight, out.lost = nil, true
		}
	}
	return out, nil
}

// writeOf returns the part of Raft's output that must be persisted.
func (c *controller) writeOf(rd raft.Ready) *raftWrite {
	w := &raftWrite{logWrite: logWrite{entries: rd.Entries}}
	if n := len(rd.Entries); n > 0 {
		c.lastIndex = rd.Entries[n-1].GetIndex()
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		w.snapshot = rd.Snapshot
	}
	if !raft.IsEmptyHardState(rd.HardState) {
		w.newState, w.term, w.vote = rd.MustSync, rd.GetTerm(), rd.GetVote()
		w.isVote = w.term != c.votedTerm || w.vote != c.votedFor
		c.votedTerm, c.votedFor = w.term, w.vote
	}
	for _, e := range rd.CommittedEntries {
		if e.GetType() == raftpb.EntryConfChange {
			w.changed = e.GetIndex()
		}
	}
	return w
}

// applyCommitted applies the entries of a MsgStorageApply.
func (c *controller) applyCommitted(m *raftpb.Message, out *controllerOutput) error {
	for _, e := range m.GetEntries() {
		b, ok, err := c.apply(e)
		if err != nil {
			return err
		}
		if ok {
			out.applied = append(out.applied, b)
		}
	}
	c.deliver(m.GetResponses(), out)
	return nil
}

// written tells the controller that a write is durable. An error is fatal.
func (c *controller) written(w *raftWrite) (out controllerOutput, err error) {
	if w.snapshot != nil {
		before := c.image
		if err := c.restore(w.snapshot); err != nil {
			return out, err
		}
		out.applied = append(out.applied, appliedBatch{Image: c.image, Delta: c.image.Since(before), FromSnapshot: true})
	}
	if err := c.storage.Append(w.entries); err != nil {
		return out, fmt.Errorf("raft: %w", err)
	}
	for _, e := range w.entries {
		c.logged(e)
	}
	c.deliver(w.responses, &out)
	if w.isVote {
		c.releaseEarlyVotes(w.term)
	}
	return out, nil
}

// deliver passes the responses for this node to Raft, and adds the others to out.
func (c *controller) deliver(responses []*raftpb.Message, out *controllerOutput) {
	for _, m := range responses {
		if m.GetTo() == c.id {
			_ = c.raft.Step(m) // fails only if this node has been removed from the quorum
		} else {
			out.messages = append(out.messages, m)
		}
	}
}

func (c *controller) apply(e *raftpb.Entry) (b appliedBatch, ok bool, err error) {
	c.applied, c.term = e.GetIndex(), e.GetTerm()
	var own *inFlight
	if p := c.inFlight; p != nil && p.index == e.GetIndex() && p.term == e.GetTerm() {
		own, c.inFlight = p, nil
	}
	switch e.GetType() {
	case raftpb.EntryNormal:
		if len(e.GetData()) == 0 { // a new leader's first entry, or a voter change that Raft rejected
			return appliedBatch{Own: own != nil}, own != nil, nil
		}
		if own != nil {
			c.image = own.image
			return appliedBatch{Image: own.image, Delta: own.delta, Own: true}, true, nil
		}
		records, err := metadata.DecodeRecords(e.GetData())
		if err != nil {
			return appliedBatch{}, false, fmt.Errorf("metadata entry %d: %w", e.GetIndex(), err)
		}
		img, delta, err := c.image.Apply(e.GetIndex(), records)
		if err != nil {
			return appliedBatch{}, false, err
		}
		c.image = img
		return appliedBatch{Image: img, Delta: delta}, true, nil
	case raftpb.EntryConfChange:
		change := &raftpb.ConfChange{}
		if err := proto.Unmarshal(e.GetData(), change); err != nil {
			return appliedBatch{}, false, fmt.Errorf("metadata entry %d: %w", e.GetIndex(), err)
		}
		if id := change.GetNodeId(); c.Member(nodeOfRaftID(id)) {
			delete(c.awaitingResponse, id)
		} else {
			c.awaitingResponse[id] = e.GetIndex()
		}
		c.applyVoterChange(change)
		return appliedBatch{Own: own != nil}, own != nil, nil
	default:
		return appliedBatch{}, false, fmt.Errorf("metadata entry %d has the unknown type %v",
			e.GetIndex(), e.GetType())
	}
}

func (c *controller) applyVoterChange(change *raftpb.ConfChange) {
	switch voters := c.conf.GetVoters(); {
	case change.GetType() == raftpb.ConfChangeRemoveNode:
		c.lastThreeVoters = nil
	case len(voters) == 3:
		c.lastThreeVoters = nodesOfRaftIDs(voters)
	}
	c.conf = c.raft.ApplyConfChange(change)
}

// founder returns the node that started the cluster as its only voter, or -1 if there were several.
func (c *controller) founder() int32 {
	if initial := c.storage.bootstrap.GetVoters(); len(initial) == 1 {
		return nodeOfRaftID(initial[0])
	}
	return -1
}
