package formation

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// stateFile is the file in the metadata directory that holds the persistent formation state.
	stateFile    = dirs.FormationFile
	stateVersion = 1
	maxStateFile = 1 << 20
	// callTimeout is the timeout of a request between candidates.
	callTimeout = 2 * time.Second
	// joinTimeout is the timeout of a join request. It is long because the controller must first commit the change to the
	// metadata log.
	joinTimeout = 15 * time.Second
	// maxCalls is the maximum number of requests from other nodes that are handled concurrently.
	maxCalls = 64
)

// ErrRejected means that this node cannot start with its configured identity. The message has the cause and a remedy.
var ErrRejected = errors.New("this broker cannot start")

// Members is the part of *gossip.Gossip that formation needs.
type Members interface {
	All() []gossip.Member
	Changed() <-chan struct{}
	SeedsTried() <-chan struct{}
}

// Config configures a Formation.
type Config struct {
	FS vfs.FS
	// MetadataDir contains the metadata log and the formation state file. DataDirs are the log directories.
	MetadataDir string
	DataDirs    []string
	// NodeID is the configured node ID, or -1 for any. ClusterID is the configured cluster ID, or empty for any.
	NodeID    int32
	ClusterID string
	// NewClusterID is the ID of a cluster that this node bootstraps without a configured ID. If it is empty, the ID is
	// random.
	NewClusterID string
	// Expect is the number of new nodes that bootstrap a cluster. If it is 0, this node only joins an existing cluster.
	Expect int
	// AwaitsFirstPod says why Expect is 0: another pod of this node's StatefulSet bootstraps the cluster alone.
	AwaitsFirstPod bool
	// Controller is true for a dedicated controller. Such a node may have lost its data while the brokers still have
	// theirs, so empty directories don't prove that the cluster is new.
	Controller bool
	// Internal is this node's inter-broker address, as HOST:PORT.
	Internal string
	// InitialVoters are the initial voters of cluster ClusterID, including this node. Set the field only if the voters are
	// known in advance and no other process can have this node's identity. If it is nil, the nodes discover each other.
	InitialVoters []InitialVoter
	// Call sends a request to an address and waits for the response. It is peers.Peers.CallAddress.
	Call   func(ctx context.Context, address string, request []byte) ([]byte, error)
	Logger *slog.Logger
}

// Joiner handles a join request. In production it is cluster.Node.Join.
type Joiner func(ctx context.Context, r cluster.JoinRequest) (cluster.JoinResponse, error)

// Formation drives the state machine (core) and performs its I/O. Open reads the data on disk, Run determines this
// node's identity, and HandleRequest responds to other nodes, during Run and afterwards.
type Formation struct {
	cfg Config
	log *slog.Logger

	// mu guards the fields below. It is held while the state is persisted, so that no message is sent before the state is
	// durable.
	mu           sync.Mutex
	core         *core
	failed       error
	joiner       Joiner
	requestSlots chan struct{} // semaphore that limits concurrent requests
	wake         chan struct{}
	pending      output // actions that Run hasn't performed yet
	lastLogged   string // the last line that was logged
}

// Open reads the node identity from the directories. It returns ErrRejected if that doesn't match the configuration.
func Open(cfg Config) (*Formation, error) {
	f := &Formation{cfg: cfg, log: cfg.Logger, requestSlots: make(chan struct{}, maxCalls), wake: make(chan struct{}, 1)}
	for range maxCalls {
		f.requestSlots <- struct{}{}
	}
	c, err := f.loadCoreConfig()
	if err != nil {
		return nil, err
	}
	f.core = newCore(c, nowMillis())
	f.core.finished = len(cfg.InitialVoters) > 0
	return f, nil
}

func nowMillis() int64 { return time.Now().UnixMilli() }

// Expect returns the number of new nodes, including this one, that bootstrap a cluster. It is 0 if this node doesn't
// bootstrap.
func (f *Formation) Expect() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.cfg.expect
}

// NewClusterID returns a random ID for a new cluster.
func NewClusterID() string {
	id := dirs.NewDirectoryID()
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// Directory returns the ID of the metadata directory.
func (f *Formation) Directory() metadata.DirectoryID {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.self().Bytes()
}

// Known returns the node ID and cluster ID according to the data and the configuration. The node ID is -1 if it isn't
// determined yet.
func (f *Formation) Known() (nodeID int32, clusterID string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s := f.core.state.Formed; s != nil {
		return s.NodeID, s.ClusterID
	}
	return f.core.cfg.nodeID, f.core.cfg.clusterID
}

// applyOutput persists the state and writes the log lines that the state machine requested, and leaves the other
// actions to Run. Once the state couldn't be stored, it keeps returning that error, so that nothing that depends on the
// state is sent. mu is held.
func (f *Formation) applyOutput() error {
	if f.failed != nil {
		return f.failed
	}

	out := f.core.takeOutput()
	if out.store {
		if err := f.store(f.core.state); err != nil {
			f.failed = err
			return err
		}
	}
	for _, line := range out.lines {
		f.lastLogged = line
		f.log.Info("cluster formation", "state", line)
	}

	f.pending.calls = append(f.pending.calls, out.calls...)
	f.pending.wakeAt = cmp.Or(out.wakeAt, f.pending.wakeAt)
	f.pending.done = cmp.Or(out.done, f.pending.done)
	f.pending.rejected = cmp.Or(out.rejected, f.pending.rejected)
	return nil
}

// Run determines this node's identity and writes it into the metadata directory. It waits as long as necessary. The
// members parameter isn't used if Config.InitialVoters is set.
func (f *Formation) Run(ctx context.Context, members Members) (*Formed, error) {
	if len(f.cfg.InitialVoters) > 0 {
		formed := f.core.state.Formed
		return formed, f.writeIdentity(formed)
	}

	// On return, cancel the calls that are in flight, and wait for them.
	callCtx, cancelCalls := context.WithCancel(ctx)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancelCalls()

	timer := time.NewTimer(0)
	defer timer.Stop()
	onSeedsTried := members.SeedsTried()
	seedsTried := false
	for {
		actions, err := f.step(members, seedsTried)
		switch {
		case err != nil:
			return nil, err
		case actions.rejected != "":
			return nil, fmt.Errorf("%w: %s", ErrRejected, actions.rejected)
		case actions.done != nil:
			return actions.done, f.writeIdentity(actions.done)
		}

		for _, call := range actions.calls {
			calls.Go(func() { f.call(callCtx, call) })
		}
		if actions.wakeAt != 0 {
			timer.Reset(time.Duration(max(1, actions.wakeAt-nowMillis())) * time.Millisecond)
		}

		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-timer.C:
		case <-members.Changed():
		case <-f.wake: // the core has handled a request or a response
		case <-onSeedsTried:
			seedsTried = true
			onSeedsTried = nil // the channel stays closed
		}
	}
}

// step passes the current members to the core, and returns all actions that Run has yet to perform.
func (f *Formation) step(members Members, seedsTried bool) (output, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.core.setMembers(nowMillis(), f.peersOf(members.All()), seedsTried)
	err := f.applyOutput()
	actions := f.pending
	f.pending = output{}
	return actions, err
}

func (f *Formation) peersOf(members []gossip.Member) []peer {
	peers := make([]peer, 0, len(members))
	for _, m := range members {
		peers = append(peers, peer{
			Directory: DirectoryText(m.Directory), NodeID: m.NodeID, ClusterID: m.ClusterID, Formed: m.Formed, Expect: m.Expect,
			Internal: m.Internal, Formation: m.Formation,
		})
	}
	slices.SortFunc(peers, func(a, b peer) int { return strings.Compare(string(a.Directory), string(b.Directory)) })
	return peers
}

// call sends a request and passes the response to the core.
func (f *Formation) call(ctx context.Context, c call) {
	timeout := callTimeout
	if c.request.kind == kindJoin {
		timeout = joinTimeout
	}
	callCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var resp response
	encoded, err := f.cfg.Call(callCtx, c.address, c.request.encode())
	if err == nil {
		resp, err = decodeResponse(encoded)
	}
	if ctx.Err() != nil { // Run is returning
		return
	}
	if err != nil {
		f.log.Debug("cluster bootstrap or join request failed", "address", c.address, "error", err)
	}

	f.mu.Lock()
	f.core.onResponse(nowMillis(), c.id, resp, err != nil)
	_ = f.applyOutput() // Run returns the error
	f.mu.Unlock()
	wake.Signal(f.wake)
}

// SetJoiner sets the function that handles join requests. Until then, joining nodes are told to retry later.
func (f *Formation) SetJoiner(j Joiner) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.joiner = j
}

// HandleRequest returns the response to another node's request. It returns nil if the request is invalid or the state
// can't be stored.
func (f *Formation) HandleRequest(ctx context.Context, encoded []byte) []byte {
	r, err := decodeRequest(encoded)
	if err != nil {
		return nil
	}
	select {
	case <-f.requestSlots:
		defer func() { f.requestSlots <- struct{}{} }()
	case <-ctx.Done():
		return nil
	}

	if r.kind == kindJoin {
		return f.handleJoin(ctx, r).encode()
	}

	f.mu.Lock()
	resp := f.core.handleRequest(nowMillis(), r)
	err = f.applyOutput()
	f.mu.Unlock()
	wake.Signal(f.wake)
	if err != nil {
		f.log.Error("cannot store the cluster bootstrap state; not responding to another broker's bootstrap request",
			"error", err)
		return nil
	}
	return resp.encode()
}

// handleJoin forwards a join request to the controller.
func (f *Formation) handleJoin(ctx context.Context, r request) response {
	f.mu.Lock()
	joiner, formed := f.joiner, f.core.state.Formed
	f.mu.Unlock()
	if joiner == nil || formed == nil {
		return response{Result: resultRetry, Reason: "the broker is not ready"}
	}
	if r.ClusterID != "" && formed.ClusterID != "" && r.ClusterID != formed.ClusterID {
		return response{Result: resultRetry, Reason: "the broker belongs to cluster " + formed.ClusterID}
	}

	joined, err := joiner(ctx, cluster.JoinRequest{
		NodeID: r.Join.NodeID, Directory: r.Join.Directory.Bytes(), Internal: r.Join.Internal, New: true,
	})
	if err != nil {
		return rejection(err)
	}
	identity := &Formed{ClusterID: joined.ClusterID, NodeID: joined.NodeID, Voters: joined.Voters}
	return response{Result: resultJoined, Joined: identity}
}

// rejection converts an error to a response: a permanent rejection, or a request to retry.
func rejection(err error) response {
	if errors.Is(err, cluster.ErrNodeIDTaken) {
		return response{Result: resultRejected, Reason: err.Error() + ". Use another --node-id, or omit it"}
	}
	var apiErr *metadata.APIError
	if errors.As(err, &apiErr) && apiErr.Kafka != nil && !kerr.IsRetriable(apiErr.Kafka) {
		return response{Result: resultRejected, Reason: cmp.Or(apiErr.Message, apiErr.Kafka.Message)}
	}
	return response{Result: resultRetry, Reason: err.Error()}
}

// Waiting returns what this node is waiting for, or "" once it knows its identity.
func (f *Formation) Waiting() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.core.finished {
		return ""
	}
	return f.lastLogged
}

// HasData reports whether the node has data from an existing cluster.
func (f *Formation) HasData() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.cfg.withData
}

// Identity returns the node ID and cluster ID that this node presents when it connects to other nodes. They are -1 and
// "" until formation has finished, even if they are stored on disk. During formation, the node has to query any other
// process that claims the same node ID, and that process would reject a connection that presented the ID.
func (f *Formation) Identity() (nodeID int32, clusterID string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s := f.core.state.Formed; s != nil && f.core.finished {
		return s.NodeID, s.ClusterID
	}
	return -1, ""
}

// InitialVoters returns the initial voters with their initial addresses, if known.
func (f *Formation) InitialVoters() []InitialVoter {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s := f.core.state.Formed; s != nil {
		return s.InitialVoters
	}
	return nil
}
