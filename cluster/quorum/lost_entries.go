package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Raft relies on every voter keeping its entries and its vote. A node whose directory is an older copy has lost both,
// and can't tell (but see SyncedEndFile). The other nodes can, in two ways:
//
//   - A leader's heartbeat has a commit index that never exceeds what the node has acknowledged, and that entry's
//     term, which Raft and older nodes ignore.
//   - A candidate's pre-vote names an entry that the node is known to have applied (pre_vote.go). A voter without a
//     leader also sends that at every tick, or the node could help an outdated voter win before any pre-vote arrives.
//
// If its log doesn't have that entry, the node abstains: it doesn't vote until it has caught up. A leader never resends
// entries that it has seen acknowledged, so the node also rejects its heartbeats. The leader then removes the node from
// the quorum and adds it again as a learner.

// rejectionsBeforeReadmission is how many heartbeats in a row a node must reject. Fewer may be delayed messages.
const rejectionsBeforeReadmission = 3

// msgReminder is a message with only the context of a pre-vote. Raft doesn't know the type, so older nodes ignore it.
const msgReminder raftpb.MessageType = 100

// reminders returns the messages that a voter without a leader sends to the other voters.
func (c *controller) reminders() (messages []*raftpb.Message) {
	if c.Leader() != 0 {
		return nil
	}
	for _, id := range c.conf.GetVoters() {
		if id != c.id && c.appliedBy(nodeOfRaftID(id)) > 0 {
			messages = append(messages, &raftpb.Message{Type: msgReminder.Enum(), From: new(c.id), To: new(id)})
		}
	}
	return messages
}

// addEvidence adds to an outgoing message what lets its receiver notice that it has lost entries.
func (c *controller) addEvidence(m *raftpb.Message) {
	switch m.GetType() {
	case raftpb.MsgPreVote, msgReminder:
		m.Context = c.preVoteContextFor(nodeOfRaftID(m.GetTo()))
	case raftpb.MsgHeartbeat:
		m.LogTerm = new(c.entryAt(m.GetCommit()).term)
	case raftpb.MsgApp:
		m.Context = c.earlierChecksums(m)
	case raftpb.MsgVote:
		c.campaignEnd = entryID{index: m.GetIndex(), term: m.GetLogTerm()}
	case raftpb.MsgVoteResp:
		if last, err := c.storage.LastIndex(); err == nil {
			m.Index, m.LogTerm = &last, new(c.entryAt(last).term)
		}
	default:
	}
}

// isVoteForLostLog reports whether a vote was granted to an earlier process of this node, which campaigned in the same
// term with more entries. A vote names the voter's last entry, and no voter votes for a log that is behind its own.
func (c *controller) isVoteForLostLog(m *raftpb.Message) bool {
	own := c.campaignEnd
	return !m.GetReject() && cmp.Or(cmp.Compare(m.GetLogTerm(), own.term), cmp.Compare(m.GetIndex(), own.index)) > 0
}

// checkNothingLost returns ErrLogBehind if a message proves that this node has lost entries.
func (c *controller) checkNothingLost(m *raftpb.Message) error {
	var had, term uint64
	switch {
	case m.GetType() == raftpb.MsgHeartbeat && m.GetTerm() >= c.currentTerm():
		had = m.GetCommit() // Raft would panic if this is beyond the log's end
		term = m.GetLogTerm()
	case (m.GetType() == raftpb.MsgPreVote || m.GetType() == msgReminder) && c.Leader() == 0:
		applied := decodePreVoteContext(m.GetContext()).receiver
		had, term = applied.index, applied.term
	default:
		return nil
	}
	if term > 0 { // an older copy may end with uncommitted entries that were replaced later
		if own, err := c.storage.Term(had); err == nil && own != term {
			return fmt.Errorf("%w: the node had entry %d of term %d earlier, but now has one of term %d", ErrLogBehind, had,
				term, own)
		}
	}
	last, err := c.storage.LastIndex()
	if err != nil || had <= last {
		return err
	}
	return fmt.Errorf("%w: the node had entry %d earlier, but its log now ends with entry %d", ErrLogBehind, had, last)
}

// rejectsAcknowledged reports whether a node rejects entries because it lacks one that it has acknowledged. Raft would
// resend the same entries without pause.
func (c *controller) rejectsAcknowledged(m *raftpb.Message) bool {
	return m.GetReject() && m.GetIndex() <= c.progress(nil)[nodeOfRaftID(m.GetFrom())].Match
}

// errOutdatedMajority is the fatal error of a controller that was elected although it lacks committed entries.
var errOutdatedMajority = errors.New("a majority of the voters has outdated metadata")

// ledByOutdatedMajority stops a controller if a follower has committed entries beyond the end of its log. Going on
// would replace them.
func (m *Member) ledByOutdatedMajority(from int32, message *raftpb.Message) bool {
	if message.GetType() != raftpb.MsgAppResp || message.GetReject() || m.core.Leader() != m.core.id ||
		message.GetTerm() != m.core.currentTerm() || !m.core.Member(from) {
		return false
	}
	stored, err := m.core.storage.LastIndex()
	last := max(stored, m.core.lastIndex) // a follower may store an entry before its leader does
	if err != nil || message.GetIndex() <= last {
		return false
	}
	m.failed = fmt.Errorf("%w: node %d has committed entry %d, but this controller's log ends with entry %d. To keep "+
		"what only node %d has, stop the other nodes and recover the cluster from it with kbroker adopt; to give that up, "+
		"start it with an empty directory", errOutdatedMajority, from, message.GetIndex(), last, from)
	return true
}

// appliedIndexes maps each broker to the latest index that it is known to have applied, according to a log that ends
// with the entry at index last.
type appliedIndexes struct {
	last     uint64
	byBroker map[int32]uint64
}

// appliedBy returns an index that a node has applied, or 0. A broker is unfenced only after it has applied the entry
// whose index is its broker epoch. That holds even if the entry that unfences it was never committed.
func (c *controller) appliedBy(node int32) uint64 {
	last, err := c.storage.LastIndex()
	if err != nil {
		return 0
	}
	if c.known.byBroker == nil || c.known.last != last {
		c.known = appliedIndexes{last: last, byBroker: c.unfencedEpochs(last)}
	}
	return c.known.byBroker[node]
}

// unfencedEpochs returns the latest epoch in which each broker was unfenced, in the image or in a later entry.
func (c *controller) unfencedEpochs(last uint64) map[int32]uint64 {
	epochs := map[int32]uint64{}
	add := func(b *metadata.BrokerInfo) {
		if epoch := c.image.UnfencedEpoch(b); epoch > 0 {
			epochs[b.ID] = max(epochs[b.ID], uint64(epoch))
		}
	}
	for _, b := range c.image.Brokers() {
		add(b)
	}
	if last <= c.applied {
		return epochs
	}
	entries, _ := c.storage.Entries(c.applied+1, last+1, math.MaxUint64) // without them, less is known
	for _, e := range entries {
		if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
			continue
		}
		records, _ := metadata.DecodeRecords(e.GetData()) // applying the entry reports the error
		for _, r := range records {
			if b, ok := r.(metadata.BrokerRecord); ok {
				add(&b.BrokerInfo)
			}
		}
	}
	return epochs
}

// abstain handles a message that proves that this node has lost entries.
func (m *Member) abstain(proof *raftpb.Message, cause error) {
	if !m.core.joining {
		m.cfg.Logger.Warn("the metadata log is an older copy, or the disk lost synced data; this node doesn't vote until it "+
			"has caught up, which needs a majority of the voters without it", "cause", cause)
		m.core.joining, m.core.readIndex = true, 0
		m.disk.queued = append(m.disk.queued, diskJob{run: m.log.markJoining, done: ignoreOutOfSpace})
	}
	if proof.GetType() == raftpb.MsgHeartbeat {
		m.send([]*raftpb.Message{{Type: raftpb.MsgHeartbeatResp.Enum(), From: proof.To, To: proof.From, Term: proof.Term,
			Reject: new(true)}})
	}
}

// readmission is the controller's state for a node that has lost entries.
type readmission struct {
	// rejections is the number of heartbeats in a row that the node has rejected.
	rejections int
	// removed is set once the node's removal has been proposed.
	removed bool
}

// trackRejections counts the heartbeats that a node rejects. It reports whether the message is such a rejection, which
// Raft must not see.
func (m *Member) trackRejections(from int32, message *raftpb.Message) bool {
	if message.GetType() != raftpb.MsgHeartbeatResp {
		return false
	}
	r := m.readmissions[from]
	switch {
	case r.removed:
	case !message.GetReject():
		delete(m.readmissions, from)
	case m.core.Leads() && message.GetTerm() == m.core.currentTerm():
		r.rejections++
		m.readmissions[from] = r
	}
	return message.GetReject()
}

// readmit proposes the next step for a node that has lost entries. If a step fails, the node rejects more heartbeats or
// sends a join request.
func (m *Member) readmit(ctx context.Context) error {
	if len(m.readmissions) == 0 || m.Busy() {
		return nil
	}
	for _, node := range slices.Sorted(maps.Keys(m.readmissions)) {
		change := &VoterChange{Node: node}
		switch r := m.readmissions[node]; {
		case r.removed:
			delete(m.readmissions, node)
			if m.core.Member(node) {
				continue
			}
			change.Kind = addLearner
		case r.rejections >= rejectionsBeforeReadmission:
			m.cfg.Logger.Warn("a node has lost metadata that it had acknowledged; adding it to the quorum again", "node", node)
			m.readmissions[node] = readmission{removed: true}
			change.Kind = removeVoter
		default:
			continue
		}
		m.Propose(NewChange(context.WithoutCancel(ctx), change))
		return m.Drive(ctx)
	}
	return nil
}
