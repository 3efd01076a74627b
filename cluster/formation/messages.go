package formation

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// DirectoryID is the ID of a metadata directory in text form, as in meta.properties. It identifies a node that has no
// node ID yet.
type DirectoryID string

// DirectoryText converts a directory ID to its text form.
func DirectoryText(id metadata.DirectoryID) DirectoryID {
	return DirectoryID(base64.RawURLEncoding.EncodeToString(id[:]))
}

// Bytes returns the binary form of the ID, or the zero ID if the text is invalid.
func (d DirectoryID) Bytes() (id metadata.DirectoryID) {
	if b, err := base64.RawURLEncoding.DecodeString(string(d)); err == nil && len(b) == len(id) {
		copy(id[:], b)
	}
	return id
}

// Ballot is the number of a proposal. Ballots are ordered by round, and then by the proposer's directory ID.
type Ballot struct {
	Round    uint64      `json:"round"`
	Proposer DirectoryID `json:"proposer"`
}

func (b Ballot) compare(other Ballot) int {
	return cmp.Or(cmp.Compare(b.Round, other.Round), cmp.Compare(b.Proposer, other.Proposer))
}

func later(a, b Ballot) Ballot {
	if a.compare(b) < 0 {
		return b
	}
	return a
}

// InitialVoter is one of the initial voters of a new cluster.
type InitialVoter struct {
	Directory DirectoryID `json:"directory"`
	NodeID    int32       `json:"node"`
	// Internal is the node's inter-broker address, as HOST:PORT.
	Internal string `json:"internal"`
}

// Proposal is a proposed new cluster.
type Proposal struct {
	Ballot        Ballot         `json:"ballot"`
	ClusterID     string         `json:"cluster"`
	InitialVoters []InitialVoter `json:"founders"` // sorted by directory
}

func (p *Proposal) initialVoter(d DirectoryID) (InitialVoter, bool) {
	for _, f := range p.InitialVoters {
		if f.Directory == d {
			return f, true
		}
	}
	return InitialVoter{}, false
}

func (p *Proposal) quorum() int { return len(p.InitialVoters)/2 + 1 }

// veto returns the number of rejections that it takes to prevent the proposal from reaching a majority.
func (p *Proposal) veto() int { return len(p.InitialVoters) - p.quorum() + 1 }

// Formed is the result of cluster formation for one node: its cluster ID, its node ID and the initial voters.
type Formed struct {
	ClusterID string `json:"cluster"`
	NodeID    int32  `json:"node"`
	// Voters are the initial voters of a new metadata log. It is empty if the log already exists.
	Voters []int32 `json:"voters,omitempty"`
	// InitialVoters are the initial voters with their addresses, if known.
	InitialVoters []InitialVoter `json:"founders,omitempty"`
}

// JoinedExisting reports whether the node joined an existing cluster rather than bootstrapping it.
func (f *Formed) JoinedExisting() bool { return len(f.Voters) > 0 && len(f.InitialVoters) == 0 }

func (p *Proposal) formed(self DirectoryID) *Formed {
	f := &Formed{ClusterID: p.ClusterID, InitialVoters: p.InitialVoters}
	for _, voter := range p.InitialVoters {
		f.Voters = append(f.Voters, voter.NodeID)
		if voter.Directory == self {
			f.NodeID = voter.NodeID
		}
	}
	return f
}

// Kind is the type of a request. It is sent as the request's first byte.
type Kind byte

// FirstKind and LastKind delimit the range of request kinds that this package handles.
const (
	FirstKind Kind = 64
	LastKind  Kind = 127

	kindPromise  Kind = 64 // phase 1: requests a promise to support a proposal
	kindCommit   Kind = 65 // phase 2: announces that all members have promised
	kindQuery    Kind = 66 // requests the receiver's state for a proposal
	kindJoin     Kind = 67 // requests to join the receiver's cluster
	kindIdentify Kind = 68 // requests the receiver's identity
)

// request is a formation request from one node to another.
type request struct {
	kind     Kind
	Proposal *Proposal `json:"proposal,omitempty"` // set for kindPromise, kindCommit and kindQuery
	// Release asks the receiver to reject the proposal permanently if it, like the sender, can't reach the proposer.
	Release bool `json:"release,omitempty"`
	// Join describes the joining node. If ClusterID isn't empty, the node may join only that cluster.
	Join      *joinRequest `json:"join,omitempty"`
	ClusterID string       `json:"cluster,omitempty"`
}

type joinRequest struct {
	NodeID    int32       `json:"node"`
	Directory DirectoryID `json:"directory"`
	Internal  string      `json:"internal"`
}

// verdict is the result code of a response.
type verdict string

const (
	resultPromised   verdict = "promised" // the node has just promised, or had already promised
	resultBusy       verdict = "busy"     // the node has promised to support another proposal (Held)
	resultNever      verdict = "never"    // the node hasn't accepted this proposal and never will
	resultNoPromise  verdict = "gone"     // the node has no promise for this proposal and will never make one
	resultIneligible verdict = "unfit"    // like resultNever, with a Reason for the operator
	resultFormed     verdict = "formed"   // the node is in a cluster (for kindCommit and kindQuery: the proposed one)
	resultJoined     verdict = "joined"   // the join succeeded; Joined is the new node's identity
	resultRetry      verdict = "later"    // the join should be retried; see Reason
	resultRejected   verdict = "refused"  // the join was rejected; see Reason
	resultIdentity   verdict = "here"     // Directory, NodeID and ClusterID hold the node's identity
)

// response is the result of a request.
type response struct {
	Result    verdict     `json:"said"`
	Seen      Ballot      `json:"seen,omitzero"`
	Held      *Proposal   `json:"held,omitempty"`
	Joined    *Formed     `json:"joined,omitempty"`
	Reason    string      `json:"reason,omitempty"`
	Directory DirectoryID `json:"directory,omitempty"`
	NodeID    int32       `json:"node,omitempty"`
	ClusterID string      `json:"cluster,omitempty"`
}

// maxMessageBytes is the largest size of a request or a response.
const maxMessageBytes = 64 << 10

var errBadMessage = errors.New("malformed cluster bootstrap or join message")

func (r request) encode() []byte {
	b, err := json.Marshal(r)
	if err != nil {
		panic("cannot encode a request: " + err.Error())
	}
	return append([]byte{byte(r.kind)}, b...)
}

func decodeRequest(b []byte) (r request, err error) {
	if len(b) < 2 || len(b) > maxMessageBytes {
		return r, errBadMessage
	}
	if err := json.Unmarshal(b[1:], &r); err != nil {
		return r, fmt.Errorf("%w: %w", errBadMessage, err)
	}
	r.kind = Kind(b[0])
	switch r.kind {
	case kindPromise, kindCommit, kindQuery:
		if r.Proposal == nil || r.Proposal.ClusterID == "" || len(r.Proposal.InitialVoters) == 0 ||
			len(r.Proposal.InitialVoters) > maxInitialVoters {
			return r, errBadMessage
		}
		ids, directories := map[int32]bool{}, map[DirectoryID]bool{}
		for _, f := range r.Proposal.InitialVoters {
			if f.NodeID < 0 || ids[f.NodeID] || directories[f.Directory] {
				return r, errBadMessage
			}
			ids[f.NodeID], directories[f.Directory] = true, true
		}
		if !directories[r.Proposal.Ballot.Proposer] {
			return r, errBadMessage
		}
	case kindJoin:
		if r.Join == nil || r.Join.NodeID < -1 || r.Join.Directory.Bytes() == (metadata.DirectoryID{}) {
			return r, errBadMessage
		}
	case kindIdentify:
	default:
		return r, errBadMessage
	}
	return r, nil
}

// maxInitialVoters is the maximum number of initial voters in a proposal.
const maxInitialVoters = 64

func (a response) encode() []byte {
	b, err := json.Marshal(a)
	if err != nil {
		panic("cannot encode a response: " + err.Error())
	}
	return b
}

func decodeResponse(b []byte) (a response, err error) {
	if len(b) == 0 || len(b) > maxMessageBytes {
		return a, errBadMessage
	}
	if err := json.Unmarshal(b, &a); err != nil {
		return a, fmt.Errorf("%w: %w", errBadMessage, err)
	}
	return a, nil
}
