package formation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// fakeMembers replaces gossip and returns what the test sets.
type fakeMembers struct {
	mu      sync.Mutex
	all     []gossip.Member
	changed chan struct{}
	tried   chan struct{}
}

func newFakeMembers(tried bool) *fakeMembers {
	m := &fakeMembers{changed: make(chan struct{}, 1), tried: make(chan struct{})}
	if tried {
		close(m.tried)
	}
	return m
}

func (m *fakeMembers) All() []gossip.Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.all
}
func (m *fakeMembers) Changed() <-chan struct{}    { return m.changed }
func (m *fakeMembers) SeedsTried() <-chan struct{} { return m.tried }

func (m *fakeMembers) set(all ...gossip.Member) {
	m.mu.Lock()
	m.all = all
	m.mu.Unlock()
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

const testDir = "/data"

// shell is a Formation with a file system in memory. Its calls reach the others by their addresses.
type shell struct {
	*Formation
	members *fakeMembers
	fs      *vfs.Mem
}

type network struct {
	mu sync.Mutex
	at map[string]*Formation
}

func (n *network) call(ctx context.Context, address string, request []byte) ([]byte, error) {
	n.mu.Lock()
	f := n.at[address]
	n.mu.Unlock()
	if f == nil {
		return nil, errors.New("refused")
	}
	b := f.HandleRequest(ctx, request)
	if b == nil {
		return nil, errors.New("no answer")
	}
	return b, nil
}

func open(t *testing.T, n *network, fs *vfs.Mem, address string, change func(*Config)) (*shell, error) {
	t.Helper()
	cfg := Config{
		FS: fs, MetadataDir: testDir, DataDirs: []string{testDir}, NodeID: -1, Internal: address, Call: n.call,
		Logger: slog.New(slog.DiscardHandler),
	}
	if change != nil {
		change(&cfg)
	}
	f, err := Open(cfg)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	n.at[address] = f
	n.mu.Unlock()
	return &shell{f, newFakeMembers(true), fs}, nil
}

func (s *shell) member() gossip.Member {
	id, clusterID := s.Identity()
	return gossip.Member{Directory: s.Directory(), NodeID: id, ClusterID: clusterID, Formed: clusterID != "",
		Expect: s.cfg.Expect, Internal: s.cfg.Internal}
}

func bootstrapExpect(n int) func(*Config) { return func(c *Config) { c.Expect = n } }

func TestFormation_three_nodes_form_a_cluster_and_store_their_identities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{at: map[string]*Formation{}}
		var shells []*shell
		for i := range 3 {
			s, err := open(t, n, vfs.NewMem(vfs.MemOptions{}), fmt.Sprintf("node-%d:9093", i), bootstrapExpect(3))
			testkit.Check(t, err)
			shells = append(shells, s)
		}
		var all []gossip.Member
		for _, s := range shells {
			all = append(all, s.member())
		}

		var running sync.WaitGroup
		formed := make([]*Formed, 3)
		for i, s := range shells {
			s.members.set(append(append([]gossip.Member{}, all[:i]...), all[i+1:]...)...)
			running.Go(func() {
				var err error
				formed[i], err = s.Run(t.Context(), s.members)
				expect.ErrorIs(t, "Run of "+s.cfg.Internal, err, nil)
			})
		}
		running.Wait()

		seen := map[int32]bool{}
		for i, f := range formed {
			name := shells[i].cfg.Internal
			if f == nil {
				t.Fatalf("result of %s: got nil, want a formed cluster", name)
			}
			expect.RequireEqual(t, "cluster ID of "+name, f.ClusterID, formed[0].ClusterID)
			expect.RequireEqual(t, "voters of "+name, len(f.Voters), 3)
			if seen[f.NodeID] {
				t.Fatalf("node ID of %s: got %d, want one that no other node has", name, f.NodeID)
			}
			seen[f.NodeID] = true

			id, err := dirs.ReadIdentity(shells[i].fs, testDir)
			expect.RequireNoError(t, "reading the identity of "+name, err)
			expect.Equal(t, "stored cluster ID of "+name, id.ClusterID, f.ClusterID)
			expect.Equal(t, "stored node ID of "+name, id.NodeID, f.NodeID)
			expect.Equal(t, "stored directory ID of "+name, id.DirectoryID, shells[i].Directory())

			// It restarts before its metadata log has begun.
			again, err := open(t, n, shells[i].fs, "elsewhere:1", bootstrapExpect(3))
			testkit.Check(t, err)
			expect.Equal(t, "HasData of the restarted "+name, again.HasData(), true)
			restarted, err := again.Run(t.Context(), again.members)
			expect.RequireNoError(t, "Run of the restarted "+name, err)
			expect.Equal(t, "cluster ID of the restarted "+name, restarted.ClusterID, f.ClusterID)
			expect.Equal(t, "node ID of the restarted "+name, restarted.NodeID, f.NodeID)
			expect.Equal(t, "voters of the restarted "+name, len(restarted.Voters), 3)
		}
	})
}

// A process that starts a whole cluster knows its founders. They are told who they are, ask nobody, and find the same
// in their directories afterwards.
func TestFormation_configured_initial_voters_form_without_requests(t *testing.T) {
	founders := []InitialVoter{{dir("a"), 1, "a:1"}, {dir("b"), 2, "b:1"}}
	fs := vfs.NewMem(vfs.MemOptions{})
	given := func(c *Config) { c.NodeID, c.ClusterID, c.InitialVoters = 2, "cluster", founders }
	for _, start := range []string{"first start", "restart"} {
		f, err := open(t, &network{at: map[string]*Formation{}}, fs, "b:1", given)
		testkit.Check(t, err)
		nodeID, clusterID := f.Identity()
		expect.Equal(t, start+": node ID before Run", nodeID, 2)
		expect.Equal(t, start+": cluster ID before Run", clusterID, "cluster")

		formed, err := f.Run(t.Context(), nil)
		testkit.Check(t, err)
		expect.Equal(t, start+": node ID", formed.NodeID, 2)
		expect.Equal(t, start+": cluster ID", formed.ClusterID, "cluster")
		expect.Equal(t, start+": voters", formed.Voters, []int32{1, 2})
		expect.Equal(t, start+": JoinedExisting", formed.JoinedExisting(), false)
		expect.Equal(t, start+": directory ID", f.Directory(), dir("b").Bytes())
	}

	_, err := open(t, &network{at: map[string]*Formation{}}, fs, "a:1", func(c *Config) { given(c); c.NodeID = 1 })
	expect.ErrorIs(t, "opening node 2's data as node 1", err, ErrRejected)
}

func TestFormation_the_ID_for_a_new_cluster_does_not_apply_to_an_existing_one(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem(vfs.MemOptions{})
		for _, id := range []string{"first", "second"} {
			s, err := open(t, &network{at: map[string]*Formation{}}, fs, "a:1",
				func(c *Config) { c.Expect, c.NewClusterID = 1, id })
			testkit.Check(t, err)
			formed, err := s.Run(t.Context(), s.members)
			testkit.Check(t, err)
			expect.Equal(t, "cluster ID after a start with "+id, formed.ClusterID, "first")
		}
	})
}

func TestFormation_logs_what_it_is_waiting_for(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{at: map[string]*Formation{}}
		s, err := open(t, n, vfs.NewMem(vfs.MemOptions{}), "a:1", bootstrapExpect(2))
		testkit.Check(t, err)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			_, err := s.Run(ctx, s.members)
			expect.ErrorIs(t, "canceled Run", err, context.Canceled)
		})
		synctest.Wait()
		expect.Equal(t, "Waiting without a second broker", s.Waiting(), "waiting for brokers to form a cluster: 1 of 2 found")
		stop()
		running.Wait()

		alone, err := open(t, n, vfs.NewMem(vfs.MemOptions{}), "b:1", bootstrapExpect(1))
		testkit.Check(t, err)
		_, err = alone.Run(t.Context(), alone.members)
		expect.ErrorIs(t, "Run of a single node", err, nil)
		expect.Equal(t, "Waiting after the cluster has formed", alone.Waiting(), "")
	})
}

func TestFormation_a_promise_is_on_disk_before_the_response(t *testing.T) {
	n := &network{at: map[string]*Formation{}}
	fs := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	s, err := open(t, n, fs, "a:1", bootstrapExpect(2))
	testkit.Check(t, err)
	self := DirectoryText(s.Directory())
	p := &Proposal{Ballot: Ballot{1, dir("other")}, ClusterID: "C",
		InitialVoters: []InitialVoter{{dir("other"), 1, "b:1"}, {self, 2, "a:1"}}}
	verdictOf := func(f *Formation, k Kind) verdict {
		a, err := decodeResponse(f.HandleRequest(t.Context(), request{kind: k, Proposal: p}.encode()))
		testkit.Check(t, err)
		return a.Result
	}
	expect.RequireEqual(t, "response to the proposal", verdictOf(s.Formation, kindPromise), resultPromised)

	crashed, err := open(t, n, fs.Crash(vfs.CrashOptions{}), "a:1", bootstrapExpect(2))
	testkit.Check(t, err)
	expect.Equal(t, "response to a query after a crash", verdictOf(crashed.Formation, kindQuery), resultPromised)
	expect.Equal(t, "response to the commit after a crash", verdictOf(crashed.Formation, kindCommit), resultFormed)
}

func TestFormation_no_response_if_the_state_cannot_be_persisted(t *testing.T) {
	n := &network{at: map[string]*Formation{}}
	fs := vfs.NewMem(vfs.MemOptions{})
	s, err := open(t, n, fs, "a:1", bootstrapExpect(1))
	testkit.Check(t, err)
	s.Formation.cfg.FS = brokenFS{fs}
	self := DirectoryText(s.Directory())
	p := &Proposal{Ballot: Ballot{1, self}, ClusterID: "C", InitialVoters: []InitialVoter{{self, 1, "a:1"}}}

	if got := s.HandleRequest(t.Context(), request{kind: kindPromise, Proposal: p}.encode()); got != nil {
		t.Errorf("response to a proposal that can't be stored: got %s, want none", got)
	}
	_, err = s.Run(t.Context(), s.members)
	expect.ErrorIs(t, "Run after the failed write", err, errBroken)
}

var errBroken = errors.New("broken")

// brokenFS can't create files.
type brokenFS struct{ *vfs.Mem }

func (brokenFS) Open(string, int) (vfs.File, error) { return nil, errBroken }

func TestFormation_data_of_another_node_or_cluster_is_rejected(t *testing.T) {
	with := func(id dirs.Identity) *vfs.Mem {
		fs := vfs.NewMem(vfs.MemOptions{})
		testkit.Check(t, dirs.WriteIdentity(fs, testDir, id))
		return fs
	}
	ours := dirs.Identity{ClusterID: "C", NodeID: 2, DirectoryID: dirs.NewDirectoryID()}
	n := &network{at: map[string]*Formation{}}
	for _, tc := range []struct {
		name   string
		change func(*Config)
		want   string // "": it isn't rejected
	}{
		{"no IDs are configured", nil, ""},
		{"the same IDs", func(c *Config) { c.NodeID, c.ClusterID = 2, "C" }, ""},
		{"another node ID", func(c *Config) { c.NodeID = 3 }, "node 2, not 3"},
		{"another cluster ID", func(c *Config) { c.ClusterID = "D" }, "cluster C, not D"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s, err := open(t, n, with(ours), "a:1", tc.change)
			if tc.want == "" {
				testkit.Check(t, err)
				nodeID, clusterID := s.Known()
				expect.Equal(t, "node ID", nodeID, 2)
				expect.Equal(t, "cluster ID", clusterID, "C")
				expect.Equal(t, "directory ID", s.Directory(), ours.DirectoryID)
				return
			}
			expect.ErrorIs(t, "Open", err, ErrRejected)
			expect.ErrorContains(t, "Open", err, tc.want)
		})
	}
}

func TestFormation_an_unreadable_state_file_is_named_in_the_error(t *testing.T) {
	n := &network{at: map[string]*Formation{}}
	for _, content := range []string{"not JSON", `{"version":9}`, ""} {
		fs := vfs.NewMem(vfs.MemOptions{})
		testkit.Check(t, vfs.ReplaceFile(fs, testDir, stateFile, []byte(content)))
		_, err := open(t, n, fs, "a:1", nil)
		expect.ErrorContains(t, fmt.Sprintf("Open with the state file %q", content), err, stateFile)
	}
}

func TestFormation_a_join_request_gets_the_verdict_of_the_node_or_a_retry(t *testing.T) {
	n := &network{at: map[string]*Formation{}}
	fs := vfs.NewMem(vfs.MemOptions{})
	s, err := open(t, n, fs, "a:1", bootstrapExpect(1))
	testkit.Check(t, err)
	join := func(clusterID string) response {
		a, err := decodeResponse(s.HandleRequest(t.Context(),
			request{kind: kindJoin, ClusterID: clusterID,
				Join: &joinRequest{NodeID: -1, Directory: DirectoryText(dirs.NewDirectoryID()), Internal: "b:1"}}.encode()))
		testkit.Check(t, err)
		return a
	}
	expect.Equal(t, "verdict before the cluster has formed", join("").Result, resultRetry)

	formed, err := s.Run(t.Context(), s.members)
	testkit.Check(t, err)
	expect.Equal(t, "verdict before SetJoiner", join("").Result, resultRetry)

	var answerErr error
	s.SetJoiner(func(_ context.Context, r cluster.JoinRequest) (cluster.JoinResponse, error) {
		expect.Equal(t, "node ID in the joiner's request", r.NodeID, -1)
		expect.Equal(t, "address in the joiner's request", r.Internal, "b:1")
		if r.Directory == (metadata.DirectoryID{}) {
			t.Error("directory ID in the joiner's request: got zero, want that of the joining node")
		}
		return cluster.JoinResponse{NodeID: 2, ClusterID: formed.ClusterID, Voters: []int32{1}}, answerErr
	})
	accepted := join(formed.ClusterID)
	if expect.Equal(t, "verdict when the joiner accepts", accepted.Result, resultJoined) {
		expect.Equal(t, "assigned node ID", accepted.Joined.NodeID, 2)
		expect.Equal(t, "assigned cluster ID", accepted.Joined.ClusterID, formed.ClusterID)
	}
	expect.Equal(t, "verdict for another cluster ID", join("another").Result, resultRetry)

	for _, tc := range []struct {
		err  error
		want verdict
	}{
		{errors.New("no controller"), resultRetry},
		{cluster.ErrNodeIDTaken, resultRejected},
		{&metadata.APIError{Kafka: kerr.NotController}, resultRetry},
		{&metadata.APIError{Kafka: kerr.DuplicateBrokerRegistration, Message: "no"}, resultRejected},
	} {
		answerErr = tc.err
		got := join("")
		expect.Equal(t, fmt.Sprintf("verdict when the joiner returns %q", tc.err), got.Result, tc.want)
		if got.Reason == "" {
			t.Errorf("reason when the joiner returns %q: got none, want one", tc.err)
		}
	}
}

func TestFormation_Run_returns_when_its_context_is_done(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{at: map[string]*Formation{}}
		s, err := open(t, n, vfs.NewMem(vfs.MemOptions{}), "a:1", nil)
		testkit.Check(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_, err = s.Run(ctx, s.members)
		expect.ErrorIs(t, "Run past its deadline", err, context.DeadlineExceeded)
	})
}

func TestHandleRequest_does_not_respond_to_malformed_input(t *testing.T) {
	n := &network{at: map[string]*Formation{}}
	s, err := open(t, n, vfs.NewMem(vfs.MemOptions{}), "a:1", bootstrapExpect(1))
	testkit.Check(t, err)
	for _, b := range []string{"", "@", "@{}", "@{", "A{}", "B{\"proposal\":{}}", "C{}", "C{\"join\":{}}", "\x7f{}",
		"@" + strings.Repeat("x", maxMessageBytes)} {
		if got := s.HandleRequest(t.Context(), []byte(b)); got != nil {
			t.Errorf("response to %.20q: got %s, want none", b, got)
		}
	}
}

func FuzzResponse(f *testing.F) {
	p := &Proposal{Ballot: Ballot{1, dir("a")}, ClusterID: "C",
		InitialVoters: []InitialVoter{{dir("a"), 1, "a:1"}, {dir("b"), 2, "b:1"}}}
	for _, r := range []request{{kind: kindPromise, Proposal: p}, {kind: kindCommit, Proposal: p},
		{kind: kindQuery, Proposal: p, Release: true}, {kind: kindJoin, Join: &joinRequest{-1, dir("c"), "c:1"}},
		{kind: kindIdentify}} {
		f.Add(r.encode())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c := newCore(coreConfig{nodeID: -1, expect: 2, internal: "b:1",
			state: state{Version: stateVersion, Directory: dir("b")}, newClusterID: func() string { return "N" }}, 1)
		r, err := decodeRequest(b)
		if err != nil || r.kind == kindJoin {
			return
		}
		a := c.handleRequest(1, r)
		if c.state.Formed != nil {
			t.Errorf("state after one request: got the cluster %+v, want none; response: %+v", c.state.Formed, a)
		}
	})
}
