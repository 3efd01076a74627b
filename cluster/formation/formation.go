package formation

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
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
	// Expect is the number of new nodes that bootstrap a cluster. If it is 0, this node only joins an existing cluster.
	Expect int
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
	hasLog       bool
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
	f.core.decided = len(cfg.InitialVoters) > 0
	return f, nil
}

func nowMillis() int64 { return time.Now().UnixMilli() }

// loadCoreConfig builds the state machine's configuration from the data on disk.
func (f *Formation) loadCoreConfig() (coreConfig, error) {
	c := coreConfig{nodeID: f.cfg.NodeID, clusterID: f.cfg.ClusterID, internal: f.cfg.Internal, expect: f.cfg.Expect,
		newClusterID: NewClusterID, listens: f.cfg.Expect == 1 || f.cfg.Controller}
	found, err := f.identity()
	if err != nil {
		return c, err
	}
	if found.NodeID >= 0 {
		if c.nodeID >= 0 && c.nodeID != found.NodeID {
			return c,
				fmt.Errorf(
					"%w: the data belongs to node %d, not %d. Use --node-id %d, omit the flag, or use another data directory",
					ErrRejected, found.NodeID, c.nodeID, found.NodeID)
		}
		c.nodeID = found.NodeID
	}
	if found.ClusterID != "" {
		if c.clusterID != "" && c.clusterID != found.ClusterID {
			return c,
				fmt.Errorf(
					"%w: the data belongs to cluster %s, not %s. Use the stored cluster ID, or another data "+
						"directory", ErrRejected, found.ClusterID, c.clusterID)
		}
		c.clusterID = found.ClusterID
	}
	if c.state, err = f.readState(); err != nil {
		return c, err
	}
	quorum, err := quorum.ReadStoredQuorum(f.cfg.FS, f.cfg.MetadataDir)
	if err != nil {
		return c, fmt.Errorf("cannot read the metadata log: %w", err)
	}
	f.hasLog = quorum.Exists
	voters := f.cfg.InitialVoters
	if found.DirectoryID != (storage.TopicID{}) {
		c.state.Directory = DirectoryText(found.DirectoryID)
	} else if i := slices.IndexFunc(voters, func(f InitialVoter) bool { return f.NodeID == c.nodeID }); i >= 0 {
		c.state.Directory = voters[i].Directory
	} else if c.state.Directory == "" {
		c.state.Directory = DirectoryText(dirs.NewDirectoryID())
	}
	if len(voters) > 0 && c.state.Formed == nil {
		c.state.Formed = (&Proposal{ClusterID: c.clusterID, InitialVoters: voters}).formed(c.state.Directory)
	}
	switch {
	case quorum.Exists:
		if c.nodeID < 0 {
			c.nodeID = defaultNodeID(c.state.Formed, quorum)
		}
		// The metadata log lists the voters. Keep the stored initial voters anyway, because their addresses may still be
		// useful.
		formed := &Formed{ClusterID: c.clusterID, NodeID: c.nodeID}
		if before := c.state.Formed; before != nil {
			formed.InitialVoters = before.InitialVoters
			formed.ClusterID = or(formed.ClusterID, before.ClusterID)
		}
		c.state.Formed, c.withData = formed, true
	case len(voters) == 0 && f.hadLog():
		// The node has lost its metadata log, and with it the record of its Raft votes and of the entries that it
		// acknowledged. It must not resume as the same voter.
		if before := c.state.Formed; before != nil && c.nodeID < 0 {
			c.nodeID = before.NodeID
		}
		c.state = state{Version: stateVersion, Directory: c.state.Directory, Seen: c.state.Seen}
		c.expect, c.lostLog = 0, true
	case c.state.Formed != nil:
		// The node belongs to a cluster but has no metadata log yet. It then creates one, provided that the configured
		// node ID and cluster ID match the stored ones.
		if c.nodeID >= 0 && c.nodeID != c.state.Formed.NodeID {
			return c,
				fmt.Errorf(
					"%w: the data belongs to node %d, not %d. Use --node-id %d, omit the flag, or use another data directory",
					ErrRejected, c.state.Formed.NodeID, c.nodeID, c.state.Formed.NodeID)
		}
		if c.clusterID != "" && c.clusterID != c.state.Formed.ClusterID {
			return c,
				fmt.Errorf(
					"%w: the data belongs to cluster %s, not %s. Use the stored cluster ID, or another data "+
						"directory", ErrRejected, c.state.Formed.ClusterID, c.clusterID)
		}
		c.withData = true
	}
	return c, nil
}

// hadLog reports whether the directories contain evidence that the node once had a metadata log.
func (f *Formation) hadLog() bool {
	_, err := f.cfg.FS.Stat(path.Join(f.cfg.MetadataDir, dirs.UnsyncedFile))
	return err == nil || dirs.Layout{FS: f.cfg.FS, Data: f.cfg.DataDirs, Metadata: f.cfg.MetadataDir}.Used()
}

// Expect returns the number of new nodes, including this one, that bootstrap a cluster. It is 0 if this node doesn't
// bootstrap.
func (f *Formation) Expect() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.cfg.expect
}

func or(a, b string) string {
	if a != "" {
		return a
	}
	return b
}

// defaultNodeID returns the node ID to use if the data directories don't record one. If the metadata log has a single
// voter, the node is standalone, and that voter's ID is its own.
func defaultNodeID(formed *Formed, quorum quorum.StoredQuorum) int32 {
	switch {
	case formed != nil:
		return formed.NodeID
	case len(quorum.Voters) == 1:
		return quorum.Voters[0]
	}
	return 1
}

// identity combines the identities in all directories. The result has the directory ID of the metadata directory.
func (f *Formation) identity() (dirs.Identity, error) {
	all := dirs.Identity{NodeID: -1}
	for _, dir := range append([]string{f.cfg.MetadataDir}, f.cfg.DataDirs...) {
		id, err := dirs.ReadIdentity(f.cfg.FS, dir)
		if err != nil {
			if dir != f.cfg.MetadataDir {
				// Skip this data directory. The error is reported later, when the data directories are opened.
				continue
			}
			return all, fmt.Errorf("data directory %s: %w", dir, err)
		}
		if all.ClusterID == "" {
			all.ClusterID = id.ClusterID
		}
		if all.NodeID < 0 {
			all.NodeID = id.NodeID
		}
		if dir == f.cfg.MetadataDir {
			all.DirectoryID = id.DirectoryID
		}
	}
	return all, nil
}

func (f *Formation) readState() (state, error) {
	s := state{Version: stateVersion}
	contents, err := vfs.ReadFile(f.cfg.FS, path.Join(f.cfg.MetadataDir, stateFile), maxStateFile)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		if err = json.Unmarshal(contents, &s); err == nil && s.Version != stateVersion {
			err = fmt.Errorf("unsupported format version %d; this kbroker reads only version %d", s.Version, stateVersion)
		}
	}
	if err != nil {
		return s, fmt.Errorf("%s: %w", path.Join(f.cfg.MetadataDir, stateFile), err)
	}
	return s, nil
}

func (f *Formation) store(s state) error {
	contents, err := json.MarshalIndent(s, "", "  ")
	if err == nil {
		err = vfs.ReplaceFile(f.cfg.FS, f.cfg.MetadataDir, stateFile, append(contents, '\n'))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path.Join(f.cfg.MetadataDir, stateFile), err)
	}
	return nil
}

// NewClusterID returns a random ID for a new cluster.
func NewClusterID() string {
	id := dirs.NewDirectoryID()
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// Directory returns the ID of the metadata directory.
func (f *Formation) Directory() metadata.TopicID {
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
// actions to Run. mu is held.
func (f *Formation) applyOutput() error {
	if f.failed != nil {
		return f.failed
	}
	o := f.core.takeOutput()
	if o.store {
		if err := f.store(f.core.state); err != nil {
			f.failed = err
			return err
		}
	}
	for _, line := range o.lines {
		f.lastLogged = line
		f.log.Info("cluster formation", "state", line)
	}
	p := &f.pending
	p.calls = append(p.calls, o.calls...)
	if o.wakeAt != 0 {
		p.wakeAt = o.wakeAt
	}
	if o.done != nil {
		p.done = o.done
	}
	if o.rejected != "" {
		p.rejected = o.rejected
	}
	return nil
}

// Run determines this node's identity and writes it into the metadata directory. It waits as long as necessary. The
// members parameter isn't used if Config.InitialVoters is set.
func (f *Formation) Run(ctx context.Context, members Members) (*Formed, error) {
	if len(f.cfg.InitialVoters) > 0 {
		formed := f.core.state.Formed
		return formed, f.writeIdentity(formed)
	}
	callCtx, stop := context.WithCancel(ctx)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	tried := members.SeedsTried()
	isTried := false
	for {
		f.mu.Lock()
		f.core.setMembers(nowMillis(), f.peersOf(members.All()), isTried)
		err := f.applyOutput()
		p := f.pending
		f.pending = output{}
		f.mu.Unlock()
		switch {
		case err != nil:
			return nil, err
		case p.rejected != "":
			return nil, fmt.Errorf("%w: %s", ErrRejected, p.rejected)
		case p.done != nil:
			return p.done, f.writeIdentity(p.done)
		}
		for _, call := range p.calls {
			calls.Go(func() { f.call(callCtx, call) })
		}
		if p.wakeAt != 0 {
			timer.Reset(time.Duration(max(1, p.wakeAt-nowMillis())) * time.Millisecond)
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-timer.C:
		case <-members.Changed():
		case <-f.wake:
		case <-tried:
			tried, isTried = nil, true
		}
	}
}

// writeIdentity writes the node's identity into the metadata directory.
func (f *Formation) writeIdentity(formed *Formed) error {
	if formed.ClusterID == "" {
		// There is nothing to write: the node has existing data whose cluster ID is recorded only in the metadata log.
		return nil
	}
	want := dirs.Identity{ClusterID: formed.ClusterID, NodeID: formed.NodeID, DirectoryID: f.Directory()}
	if now, err := dirs.ReadIdentity(f.cfg.FS, f.cfg.MetadataDir); err == nil && now == want {
		return nil
	}
	if err := dirs.WriteIdentity(f.cfg.FS, f.cfg.MetadataDir, want); err != nil {
		return fmt.Errorf("data directory %s: %w", f.cfg.MetadataDir, err)
	}
	return nil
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
	limit := callTimeout
	if c.request.kind == kindJoin {
		limit = joinTimeout
	}
	callCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var a response
	b, err := f.cfg.Call(callCtx, c.address, c.request.encode())
	if err == nil {
		a, err = decodeResponse(b)
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		f.log.Debug("cluster bootstrap or join request failed", "address", c.address, "error", err)
	}
	f.mu.Lock()
	f.core.onResponse(nowMillis(), c.id, a, err != nil)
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
func (f *Formation) HandleRequest(ctx context.Context, b []byte) []byte {
	r, err := decodeRequest(b)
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
	a := f.core.handleRequest(nowMillis(), r)
	err = f.applyOutput()
	f.mu.Unlock()
	wake.Signal(f.wake)
	if err != nil {
		f.log.Error("cannot store the cluster bootstrap state; not responding to another broker's bootstrap request",
			"error", err)
		return nil
	}
	return a.encode()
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
	joined, err := joiner(ctx, cluster.JoinRequest{NodeID: r.Join.NodeID, Directory: r.Join.Directory.Bytes(),
		Internal: r.Join.Internal, New: true})
	if err != nil {
		return rejection(err)
	}
	return response{Result: resultJoined, Joined: &Formed{ClusterID: joined.ClusterID, NodeID: joined.NodeID,
		Voters: joined.Voters}}
}

// rejection converts an error to a response: a permanent rejection, or a request to retry.
func rejection(err error) response {
	if errors.Is(err, cluster.ErrNodeIDTaken) {
		return response{Result: resultRejected, Reason: err.Error() + ". Use another --node-id, or omit it"}
	}
	var apiErr *metadata.APIError
	if errors.As(err, &apiErr) && apiErr.Kafka != nil && !kerr.IsRetriable(apiErr.Kafka) {
		return response{Result: resultRejected, Reason: or(apiErr.Message, apiErr.Kafka.Message)}
	}
	return response{Result: resultRetry, Reason: err.Error()}
}

// Waiting returns what this node is waiting for, or "" once it knows its identity.
func (f *Formation) Waiting() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.core.decided {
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
	if s := f.core.state.Formed; s != nil && f.core.decided {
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
