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
	// stateFile is the file with the core's state, in the metadata directory.
	stateFile    = dirs.FormationFile
	stateVersion = 1
	maxStateFile = 1 << 20
	// callTimeout is how long a request between candidates may take.
	callTimeout = 2 * time.Second
	// joinTimeout is how long a request to join may take: for it, the controller waits for the quorum.
	joinTimeout = 15 * time.Second
	// maxCalls is how many requests of other nodes are handled at the same time.
	maxCalls = 64
)

// ErrRefused means that this node cannot start with its configured identity. The message has the cause and a remedy.
var ErrRefused = errors.New("this broker cannot start")

// Members is the part of *gossip.Gossip that formation needs.
type Members interface {
	All() []gossip.Member
	Changed() <-chan struct{}
	Tried() <-chan struct{}
}

// Config configures a Formation.
type Config struct {
	FS vfs.FS
	// MetadataDir has the metadata log and formation's file; DataDirs are the directories of the logs.
	MetadataDir string
	DataDirs    []string
	// NodeID is the configured node id, -1: any. ClusterID is the configured cluster; empty: any.
	NodeID    int32
	ClusterID string
	// Expect is how many new nodes form a new cluster; 0: this node only joins an existing one.
	Expect int
	// Controller is true for a dedicated controller, whose data the brokers may outlive.
	Controller bool
	// Internal is this node's address for other brokers, HOST:PORT.
	Internal string
	// Founders are the first voters of the cluster ClusterID, this node among them, if the caller knows them and
	// starts no other process with this node's identity. If it is nil, the nodes discover each other.
	Founders []Founder
	// Call sends a request to an address and waits for the response. It is peers.Peers.CallAddress.
	Call   func(ctx context.Context, address string, request []byte) ([]byte, error)
	Logger *slog.Logger
}

// Joiner lets a node join the cluster. It is cluster.Node.Join.
type Joiner func(ctx context.Context, r cluster.JoinRequest) (cluster.JoinAnswer, error)

// Formation is the shell of the core. Open reads the data on disk, Run determines this node's identity, and Answer
// responds to other nodes, during Run and afterwards.
type Formation struct {
	cfg Config
	log *slog.Logger

	mu         sync.Mutex // guards the fields below; held while the state is stored, so that nothing is sent before that
	core       *core
	failed     error
	joiner     Joiner
	answers    chan struct{} // holds a value for each request that may still be accepted
	wake       chan struct{}
	pending    output // what Run still has to do
	hasLog     bool
	lastLogged string // the last line that was logged
}

// Open reads to which node the directories belong. It returns ErrRefused if this isn't the configured node.
func Open(cfg Config) (*Formation, error) {
	f := &Formation{cfg: cfg, log: cfg.Logger, answers: make(chan struct{}, maxCalls), wake: make(chan struct{}, 1)}
	for range maxCalls {
		f.answers <- struct{}{}
	}
	c, err := f.begin()
	if err != nil {
		return nil, err
	}
	f.core = newCore(c, nowMillis())
	f.core.decided = len(cfg.Founders) > 0
	return f, nil
}

func nowMillis() int64 { return time.Now().UnixMilli() }

// begin makes the core's configuration from the data on disk.
func (f *Formation) begin() (coreConfig, error) {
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
					"%w: the data belongs to node %d, not %d. Use --node-id %d, omit it, or use another data directory",
					ErrRefused, found.NodeID, c.nodeID, found.NodeID)
		}
		c.nodeID = found.NodeID
	}
	if found.ClusterID != "" {
		if c.clusterID != "" && c.clusterID != found.ClusterID {
			return c,
				fmt.Errorf(
					"%w: the data belongs to cluster %s, not %s. Use the data's cluster ID, or another data "+
						"directory", ErrRefused, found.ClusterID, c.clusterID)
		}
		c.clusterID = found.ClusterID
	}
	if c.state, err = f.readState(); err != nil {
		return c, err
	}
	quorum, err := quorum.ReadStoredQuorum(f.cfg.FS, f.cfg.MetadataDir)
	if err != nil {
		return c, fmt.Errorf("metadata log: %w", err)
	}
	f.hasLog = quorum.Exists
	founders := f.cfg.Founders
	if found.DirectoryID != (storage.TopicID{}) {
		c.state.Directory = DirectoryText(found.DirectoryID)
	} else if i := slices.IndexFunc(founders, func(f Founder) bool { return f.NodeID == c.nodeID }); i >= 0 {
		c.state.Directory = founders[i].Directory
	} else if c.state.Directory == "" {
		c.state.Directory = DirectoryText(dirs.NewDirectoryID())
	}
	if len(founders) > 0 && c.state.Formed == nil {
		c.state.Formed = (&Proposal{ClusterID: c.clusterID, Founders: founders}).formed(c.state.Directory)
	}
	switch {
	case quorum.Exists:
		if c.nodeID < 0 {
			c.nodeID = defaultNodeID(c.state.Formed, quorum)
		}
		// The log has the voters; their first addresses may still help.
		formed := &Formed{ClusterID: c.clusterID, NodeID: c.nodeID}
		if before := c.state.Formed; before != nil {
			formed.Founders = before.Founders
			formed.ClusterID = or(formed.ClusterID, before.ClusterID)
		}
		c.state.Formed, c.withData = formed, true
	case len(founders) == 0 && f.hadLog():
		// Its votes and what it has acknowledged are gone, so it must not resume as the voter that it was.
		if before := c.state.Formed; before != nil && c.nodeID < 0 {
			c.nodeID = before.NodeID
		}
		c.state = state{Version: stateVersion, Directory: c.state.Directory, Seen: c.state.Seen}
		c.expect, c.ranBefore = 0, true
	case c.state.Formed != nil:
		// The node was formed, but has no metadata log yet: it begins one, unless it is configured to be another node.
		if c.nodeID >= 0 && c.nodeID != c.state.Formed.NodeID {
			return c,
				fmt.Errorf(
					"%w: the data belongs to node %d, not %d. Use --node-id %d, omit it, or use another data directory",
					ErrRefused, c.state.Formed.NodeID, c.nodeID, c.state.Formed.NodeID)
		}
		if c.clusterID != "" && c.clusterID != c.state.Formed.ClusterID {
			return c,
				fmt.Errorf(
					"%w: the data belongs to cluster %s, not %s. Use the data's cluster ID, or another data "+
						"directory", ErrRefused, c.state.Formed.ClusterID, c.clusterID)
		}
		c.withData = true
	}
	return c, nil
}

// hadLog reports whether the directories show that the node has had a metadata log.
func (f *Formation) hadLog() bool {
	_, err := f.cfg.FS.Stat(path.Join(f.cfg.MetadataDir, dirs.UnsyncedFile))
	return err == nil || dirs.Layout{FS: f.cfg.FS, Data: f.cfg.DataDirs, Metadata: f.cfg.MetadataDir}.Used()
}

// Expect returns how many new nodes this one would form a cluster with, itself included; 0: it forms none.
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

// defaultNodeID returns the node id if the data directories don't have it. A node that is alone is the only voter of
// its log.
func defaultNodeID(formed *Formed, quorum quorum.StoredQuorum) int32 {
	switch {
	case formed != nil:
		return formed.NodeID
	case len(quorum.Voters) == 1:
		return quorum.Voters[0]
	}
	return 1
}

// identity combines the identities in all directories. The directory id is that of the metadata directory.
func (f *Formation) identity() (dirs.Identity, error) {
	all := dirs.Identity{NodeID: -1}
	for _, dir := range append([]string{f.cfg.MetadataDir}, f.cfg.DataDirs...) {
		id, err := dirs.ReadIdentity(f.cfg.FS, dir)
		if err != nil {
			if dir != f.cfg.MetadataDir {
				continue // opening the data directories reports this one's error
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
			err = fmt.Errorf("unsupported version %d", s.Version)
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

// NewClusterID returns a random id for a new cluster.
func NewClusterID() string {
	id := dirs.NewDirectoryID()
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// Directory is the id of the metadata directory.
func (f *Formation) Directory() metadata.TopicID {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.self().Bytes()
}

// Known returns this node's identity according to its data and configuration: its node id, -1 if that is open, and its
// cluster.
func (f *Formation) Known() (nodeID int32, clusterID string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s := f.core.state.Formed; s != nil {
		return s.NodeID, s.ClusterID
	}
	return f.core.cfg.nodeID, f.core.cfg.clusterID
}

// applyOutput stores the state and logs, as the core wants, and keeps the rest for Run. mu is held.
func (f *Formation) applyOutput() error {
	if f.failed != nil {
		return f.failed
	}
	o := f.core.take()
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
	if o.refused != "" {
		p.refused = o.refused
	}
	return nil
}

// Run determines this node's identity and writes it into its metadata directory. It waits as long as necessary. If the
// founders are given, it needs no members.
func (f *Formation) Run(ctx context.Context, members Members) (*Formed, error) {
	if len(f.cfg.Founders) > 0 {
		formed := f.core.state.Formed
		return formed, f.writeIdentity(formed)
	}
	callCtx, stop := context.WithCancel(ctx)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	tried := members.Tried()
	isTried := false
	for {
		f.mu.Lock()
		f.core.members(nowMillis(), f.peersOf(members.All()), isTried)
		err := f.applyOutput()
		p := f.pending
		f.pending = output{}
		f.mu.Unlock()
		switch {
		case err != nil:
			return nil, err
		case p.refused != "":
			return nil, fmt.Errorf("%w: %s", ErrRefused, p.refused)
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
		return nil // a node with data whose cluster is known only to its log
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
			Internal: m.Internal,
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
		f.log.Debug("formation request failed", "address", c.address, "error", err)
	}
	f.mu.Lock()
	f.core.onResponse(nowMillis(), c.id, a, err != nil)
	_ = f.applyOutput() // Run returns the error
	f.mu.Unlock()
	wake.Signal(f.wake)
}

// SetJoiner sets the function that handles join requests. Until then, the response is "later".
func (f *Formation) SetJoiner(j Joiner) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.joiner = j
}

// Answer returns the response to another node's request. It returns nil if the request is invalid or the state can't be
// stored.
func (f *Formation) Answer(ctx context.Context, b []byte) []byte {
	r, err := decodeRequest(b)
	if err != nil {
		return nil
	}
	select {
	case <-f.answers:
		defer func() { f.answers <- struct{}{} }()
	case <-ctx.Done():
		return nil
	}
	if r.kind == kindJoin {
		return f.admit(ctx, r).encode()
	}
	f.mu.Lock()
	a := f.core.handleRequest(nowMillis(), r)
	err = f.applyOutput()
	f.mu.Unlock()
	wake.Signal(f.wake)
	if err != nil {
		f.log.Error("cannot respond to a formation request", "error", err)
		return nil
	}
	return a.encode()
}

// admit forwards a join request to the controller.
func (f *Formation) admit(ctx context.Context, r request) response {
	f.mu.Lock()
	joiner, formed := f.joiner, f.core.state.Formed
	f.mu.Unlock()
	if joiner == nil || formed == nil {
		return response{Said: saidLater, Reason: "the broker is not ready"}
	}
	if r.ClusterID != "" && formed.ClusterID != "" && r.ClusterID != formed.ClusterID {
		return response{Said: saidLater, Reason: "the broker belongs to cluster " + formed.ClusterID}
	}
	joined, err := joiner(ctx, cluster.JoinRequest{NodeID: r.Join.NodeID, Directory: r.Join.Directory.Bytes(),
		Internal: r.Join.Internal, New: true})
	if err != nil {
		return rejection(err)
	}
	return response{Said: saidJoined, Joined: &Formed{ClusterID: joined.ClusterID, NodeID: joined.NodeID,
		Voters: joined.Voters}}
}

// rejection distinguishes a permanent rejection from a transient error.
func rejection(err error) response {
	if errors.Is(err, cluster.ErrNodeIDTaken) {
		return response{Said: saidRefused, Reason: err.Error() + ". Use another --node-id, or omit it"}
	}
	var refusal *metadata.Refusal
	if errors.As(err, &refusal) && refusal.Kafka != nil && !kerr.IsRetriable(refusal.Kafka) {
		return response{Said: saidRefused, Reason: or(refusal.Message, refusal.Kafka.Message)}
	}
	return response{Said: saidLater, Reason: err.Error()}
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

// HasData reports whether the node has data of a cluster to resume with.
func (f *Formation) HasData() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.cfg.withData
}

// Identity returns this node's id and cluster as other nodes may know them: -1 and "" until both are certain. A node
// with data first has to ask any other node that runs with its identity, and a broker rejects any peer that claims its
// own node ID.
func (f *Formation) Identity() (nodeID int32, clusterID string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s := f.core.state.Formed; s != nil && f.core.decided {
		return s.NodeID, s.ClusterID
	}
	return -1, ""
}

// Founders returns the first voters with their first addresses, if known.
func (f *Formation) Founders() []Founder {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s := f.core.state.Formed; s != nil {
		return s.Founders
	}
	return nil
}
