package formation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/metadata"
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

func expect(n int) func(*Config) { return func(c *Config) { c.Expect = n } }

func TestFormation_shells_form_a_cluster_and_their_directories_are_its(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{at: map[string]*Formation{}}
		var shells []*shell
		for i := range 3 {
			s, err := open(t, n, vfs.NewMem(vfs.MemOptions{}), fmt.Sprintf("node-%d:9093", i), expect(3))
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
				if formed[i], err = s.Run(t.Context(), s.members); err != nil {
					t.Error(err)
				}
			})
		}
		running.Wait()
		seen := map[int32]bool{}
		for i, f := range formed {
			if f == nil || f.ClusterID != formed[0].ClusterID || len(f.Voters) != 3 || seen[f.NodeID] {
				t.Fatalf("%d is %+v, 0 is %+v", i, f, formed[0])
			}
			seen[f.NodeID] = true
			id, err := dirs.ReadIdentity(shells[i].fs, testDir)
			if err != nil || id.ClusterID != f.ClusterID || id.NodeID != f.NodeID || id.DirectoryID != shells[i].Directory() {
				t.Errorf("the directory of %d says %+v, %v", i, id, err)
			}
			// It restarts before its metadata log has begun.
			again, err := open(t, n, shells[i].fs, "elsewhere:1", expect(3))
			testkit.Check(t, err)
			if !again.HasData() {
				t.Errorf("%d doesn't know that it was formed", i)
			}
			g, err := again.Run(t.Context(), again.members)
			if err != nil || g.ClusterID != f.ClusterID || g.NodeID != f.NodeID || len(g.Voters) != 3 {
				t.Errorf("%d comes back as %+v, %v", i, g, err)
			}
		}
	})
}

// A process that starts a whole cluster knows its founders. They are told who they are, ask nobody, and find the same
// in their directories afterwards.
func TestFormation_founders_that_are_given(t *testing.T) {
	founders := []InitialVoter{{dir("a"), 1, "a:1"}, {dir("b"), 2, "b:1"}}
	fs := vfs.NewMem(vfs.MemOptions{})
	given := func(c *Config) { c.NodeID, c.ClusterID, c.InitialVoters = 2, "cluster", founders }
	for range 2 {
		f, err := open(t, &network{at: map[string]*Formation{}}, fs, "b:1", given)
		testkit.Check(t, err)
		if id, cluster := f.Identity(); id != 2 || cluster != "cluster" {
			t.Errorf("node %d of %s", id, cluster)
		}
		formed, err := f.Run(t.Context(), nil)
		testkit.Check(t, err)
		if formed.NodeID != 2 || formed.ClusterID != "cluster" || !slices.Equal(formed.Voters, []int32{1, 2}) ||
			formed.JoinedExisting() || f.Directory() != dir("b").Bytes() {
			t.Errorf("formed as %+v, directory %x", formed, f.Directory())
		}
	}
	if _, err := open(t, &network{at: map[string]*Formation{}}, fs, "a:1",
		func(c *Config) { given(c); c.NodeID = 1 }); !errors.Is(err, ErrRejected) {
		t.Errorf("node 1 opens node 2's data: %v", err)
	}
}

func TestFormation_logs_what_it_is_waiting_for(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{at: map[string]*Formation{}}
		s, err := open(t, n, vfs.NewMem(vfs.MemOptions{}), "a:1", expect(2))
		testkit.Check(t, err)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if _, err := s.Run(ctx, s.members); !errors.Is(err, context.Canceled) {
				t.Errorf("it ends with %v", err)
			}
		})
		synctest.Wait()
		if got := s.Waiting(); got != "waiting for brokers to form a cluster: 1 of 2 found" {
			t.Errorf("it waits for %q", got)
		}
		stop()
		running.Wait()
		alone, err := open(t, n, vfs.NewMem(vfs.MemOptions{}), "b:1", expect(1))
		testkit.Check(t, err)
		if _, err := alone.Run(t.Context(), alone.members); err != nil || alone.Waiting() != "" {
			t.Errorf("%v, and once it knows who it is it waits for %q", err, alone.Waiting())
		}
	})
}

func TestFormation_a_promise_is_on_disk_before_the_response(t *testing.T) {
	n := &network{at: map[string]*Formation{}}
	fs := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	s, err := open(t, n, fs, "a:1", expect(2))
	testkit.Check(t, err)
	self := DirectoryText(s.Directory())
	p := &Proposal{Ballot: Ballot{1, dir("other")}, ClusterID: "C",
		InitialVoters: []InitialVoter{{dir("other"), 1, "b:1"}, {self, 2, "a:1"}}}
	said := func(f *Formation, k Kind) verdict {
		a, err := decodeResponse(f.HandleRequest(t.Context(), request{kind: k, Proposal: p}.encode()))
		testkit.Check(t, err)
		return a.Result
	}
	if got := said(s.Formation, kindPromise); got != resultPromised {
		t.Fatalf("it says %s", got)
	}
	crashed, err := open(t, n, fs.Crash(vfs.CrashOptions{}), "a:1", expect(2))
	testkit.Check(t, err)
	if got := said(crashed.Formation, kindQuery); got != resultPromised {
		t.Errorf("after a crash it says %s", got)
	}
	if got := said(crashed.Formation, kindCommit); got != resultFormed {
		t.Errorf("it says %s to the decision", got)
	}
}

func TestFormation_no_response_if_the_state_cannot_be_persisted(t *testing.T) {
	n := &network{at: map[string]*Formation{}}
	fs := vfs.NewMem(vfs.MemOptions{})
	s, err := open(t, n, fs, "a:1", expect(1))
	testkit.Check(t, err)
	s.Formation.cfg.FS = brokenFS{fs}
	self := DirectoryText(s.Directory())
	p := &Proposal{Ballot: Ballot{1, self}, ClusterID: "C", InitialVoters: []InitialVoter{{self, 1, "a:1"}}}
	if got := s.HandleRequest(t.Context(), request{kind: kindPromise, Proposal: p}.encode()); got != nil {
		t.Errorf("it answers %s", got)
	}
	if _, err := s.Run(t.Context(), s.members); !errors.Is(err, errBroken) {
		t.Errorf("Run goes on: %v", err)
	}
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
		{"nothing is asked for", nil, ""},
		{"the same", func(c *Config) { c.NodeID, c.ClusterID = 2, "C" }, ""},
		{"another number", func(c *Config) { c.NodeID = 3 }, "node 2, not 3"},
		{"another cluster", func(c *Config) { c.ClusterID = "D" }, "cluster C, not D"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s, err := open(t, n, with(ours), "a:1", tc.change)
			if tc.want == "" {
				testkit.Check(t, err)
				if id, c := s.Known(); id != 2 || c != "C" || s.Directory() != ours.DirectoryID {
					t.Errorf("it is node %d of %s", id, c)
				}
				return
			}
			if !errors.Is(err, ErrRejected) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%v", err)
			}
		})
	}
}

func TestFormation_a_file_that_cant_be_read_is_said(t *testing.T) {
	n := &network{at: map[string]*Formation{}}
	for _, content := range []string{"not JSON", `{"version":9}`, ""} {
		fs := vfs.NewMem(vfs.MemOptions{})
		testkit.Check(t, vfs.ReplaceFile(fs, testDir, stateFile, []byte(content)))
		if _, err := open(t, n, fs, "a:1", nil); err == nil || !strings.Contains(err.Error(), stateFile) {
			t.Errorf("%q: %v", content, err)
		}
	}
}

func TestFormation_join_requests(t *testing.T) {
	n := &network{at: map[string]*Formation{}}
	fs := vfs.NewMem(vfs.MemOptions{})
	s, err := open(t, n, fs, "a:1", expect(1))
	testkit.Check(t, err)
	ask := func(clusterID string) response {
		a, err := decodeResponse(s.HandleRequest(t.Context(),
			request{kind: kindJoin, ClusterID: clusterID,
				Join: &joinRequest{NodeID: -1, Directory: DirectoryText(dirs.NewDirectoryID()), Internal: "b:1"}}.encode()))
		testkit.Check(t, err)
		return a
	}
	if got := ask(""); got.Result != resultRetry {
		t.Errorf("without a cluster it says %+v", got)
	}
	formed, err := s.Run(t.Context(), s.members)
	testkit.Check(t, err)
	if got := ask(""); got.Result != resultRetry {
		t.Errorf("without a node it says %+v", got)
	}
	var answerErr error
	s.SetJoiner(func(_ context.Context, r cluster.JoinRequest) (cluster.JoinResponse, error) {
		if r.NodeID != -1 || r.Internal != "b:1" || r.Directory == (metadata.TopicID{}) {
			t.Errorf("the node is asked with %+v", r)
		}
		return cluster.JoinResponse{NodeID: 2, ClusterID: formed.ClusterID, Voters: []int32{1}}, answerErr
	})
	if got := ask(formed.ClusterID); got.Result != resultJoined || got.Joined.NodeID != 2 ||
		got.Joined.ClusterID != formed.ClusterID {
		t.Errorf("it says %+v", got)
	}
	if got := ask("another"); got.Result != resultRetry {
		t.Errorf("for another cluster it says %+v", got)
	}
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
		if got := ask(""); got.Result != tc.want || got.Reason == "" {
			t.Errorf("%v: it says %+v", tc.err, got)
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
		if _, err := s.Run(ctx, s.members); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v", err)
		}
	})
}

func TestHandleRequest_with_malformed_input(t *testing.T) {
	n := &network{at: map[string]*Formation{}}
	s, err := open(t, n, vfs.NewMem(vfs.MemOptions{}), "a:1", expect(1))
	testkit.Check(t, err)
	for _, b := range []string{"", "@", "@{}", "@{", "A{}", "B{\"proposal\":{}}", "C{}", "C{\"join\":{}}", "\x7f{}",
		"@" + strings.Repeat("x", maxMessageBytes)} {
		if got := s.HandleRequest(t.Context(), []byte(b)); got != nil {
			t.Errorf("%.20q is answered with %s", b, got)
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
			t.Errorf("one request forms it: %+v", a)
		}
	})
}
