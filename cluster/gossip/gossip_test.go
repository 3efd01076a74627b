package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// running is a Gossip that runs.
type running struct {
	*Gossip
	t    *testing.T
	log  *testkit.Output
	addr string
	stop func()
}

// names is a Resolver; names that it doesn't have can't be resolved.
type names struct {
	mu sync.Mutex
	of map[string][]string
}

func (n *names) LookupIPAddr(_ context.Context, host string) ([]net.IPAddr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var found []net.IPAddr
	for _, a := range n.of[host] {
		found = append(found, net.IPAddr{IP: net.ParseIP(a)})
	}
	if len(found) == 0 {
		return nil, errors.New("no such host")
	}
	return found, nil
}

func (n *names) set(host string, addresses ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.of[host] = addresses
}

type option func(*Config)

func key(k string) option         { return func(c *Config) { c.Key = k } }
func join(names ...string) option { return func(c *Config) { c.Join = names } }
func at(port int) option {
	return func(c *Config) { c.Advertise = netip.AddrPortFrom(c.Advertise.Addr(), uint16(port)) }
}

// run starts a member called name.
func run(t *testing.T, name string, options ...option) *running {
	t.Helper()
	testkit.NeedUDP(t)
	log := &testkit.Output{}
	cfg := Config{Logger: slog.New(slog.NewTextHandler(log, nil)),
		Self: Member{NodeID: -1, StartedMillis: time.Now().UnixMilli()}, Resolver: &names{of: map[string][]string{}}}
	copy(cfg.Self.Directory[:], name)
	cfg.Advertise = netip.MustParseAddrPort("127.0.0.1:0")
	for _, o := range options {
		o(&cfg)
	}
	s, err := Listen(t.Context(), cfg.Advertise.String())
	testkit.Check(t, err)
	cfg.Sockets, cfg.Advertise = s, netip.AddrPortFrom(cfg.Advertise.Addr(), uint16(s.Port()))
	g := New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	stop := sync.OnceFunc(func() {
		cancel()
		expect.ErrorIs(t, "result of Run of member "+name, <-done, nil)
	})
	t.Cleanup(stop)
	return &running{g, t, log, cfg.Advertise.String(), stop}
}

// eventually waits until ok returns true.
func (r *running) eventually(what string, ok func() bool) {
	r.t.Helper()
	testkit.Eventually(r.t, 30*time.Second, func() error {
		if ok() {
			return nil
		}
		return fmt.Errorf("still waiting until %s; the members are %+v, and the log is:\n%s", what, r.All(), r.log)
	})
}

// memberNames returns the names of the other members of its cluster.
func (r *running) memberNames() (names []string) {
	for _, m := range r.Members() {
		names = append(names, strings.TrimRight(string(m.Directory[:]), "\x00"))
	}
	return names
}

func (r *running) sees(names ...string) bool { return slices.Equal(r.memberNames(), names) }

// wantLogged checks how often a text is in the member's log.
func (r *running) wantLogged(text string, want int) {
	r.t.Helper()
	if got := strings.Count(r.log.String(), text); got != want {
		r.t.Errorf("log messages with %q: got %d, want %d; the log is:\n%s", text, got, want, r.log)
	}
}

const secret = "a key that is long enough"

func TestGossip_members_hear_of_one_another_and_of_what_changes(t *testing.T) {
	a := run(t, "a", key(secret))
	b := run(t, "b", key(secret), join(a.addr))
	c := run(t, "c", key(secret), join(b.addr))
	a.eventually("a hears of both", func() bool { return a.sees("b", "c") })
	c.eventually("c hears of both", func() bool { return c.sees("a", "b") })

	b.Update(func(m *Member) {
		m.NodeID, m.ClusterID, m.Formed, m.Internal, m.Rack, m.Version, m.Load = 7, "C", true, "127.0.0.1:9093", "r", "v1", 12
	})
	a.eventually("a hears what b says", func() bool {
		m := a.Members()[0]
		return m.NodeID == 7 && m.ClusterID == "C" && m.Formed && m.Internal == "127.0.0.1:9093" && m.Rack == "r" &&
			m.Version == "v1" && m.Load == 12 && m.Gossip == b.addr
	})

	b.stop()
	a.eventually("a hears that b left", func() bool { return a.sees("c") })
	a.eventually("a logs that b left", func() bool { return strings.Contains(a.log.String(), "member left") })
}

func TestGossip_a_member_that_restarts_without_seeds_is_found_again(t *testing.T) {
	port := netip.MustParseAddrPort(testkit.FreeAddr(t)).Port() // no other program gets it while a is stopped
	a := run(t, "a", at(int(port)))
	b := run(t, "b", join(a.addr))
	b.eventually("b hears of a", func() bool { return b.sees("a") })
	a.stop()
	b.eventually("b hears that a left", func() bool { return b.sees() })
	again := run(t, "a", at(int(port)))
	again.eventually("a hears of b again", func() bool { return again.sees("b") })
}

func TestGossip_names_resolve_to_all_addresses_or_are_retried(t *testing.T) {
	a := run(t, "a")
	_, port, _ := net.SplitHostPort(a.addr)
	n := &names{of: map[string][]string{}}
	b := run(t, "b", join("brokers.test:"+port), func(c *Config) { c.Resolver = n })
	<-b.SeedsTried()
	expect.RequireEqual(t, "members before the name resolves", b.memberNames(), nil)

	n.set("brokers.test", "127.0.0.2", "127.0.0.1")
	b.eventually("b finds a behind the second address", func() bool { return b.sees("a") })
	b.wantLogged("does not resolve yet", 1)
}

func TestGossip_a_node_with_another_key_is_ignored_and_logged_once(t *testing.T) {
	for _, tc := range []struct{ name, ours, theirs string }{
		{"with another key", secret, "another key, as long as it"},
		{"without a key", secret, ""},
		{"with a key where there is none", "", secret},
	} {
		t.Run(tc.name, func(t *testing.T) {
			a := run(t, "a", key(tc.ours))
			b := run(t, "b", key(tc.theirs), join(a.addr))
			<-b.SeedsTried()

			conn, err := net.Dial("udp", a.addr)
			testkit.Check(t, err)
			defer conn.Close()
			random := rand.New(rand.NewPCG(1, 2))
			for range 50 {
				packet := make([]byte, 1+random.IntN(1400))
				for i := range packet {
					packet[i] = byte(random.Uint32())
				}
				_, _ = conn.Write(packet)
				if stream, err := net.Dial("tcp", a.addr); err == nil {
					_, _ = stream.Write(packet)
					stream.Close()
				}
			}

			c := run(t, "c", key(tc.ours), join(a.addr))
			c.eventually("c, which has the right key, hears of a", func() bool { return c.sees("a") })
			a.eventually("a hears of c", func() bool { return a.sees("c") })
			a.wantLogged("level=WARN", 1)
			if want := "cluster key is different"; !strings.Contains(b.log.String(), want) {
				t.Errorf("log of b: want %q, got\n%s", want, b.log)
			}
			expect.Equal(t, "members of b", b.memberNames(), nil)
			a.wantLogged(secret, 0)
			b.wantLogged(secret, 0)
		})
	}
}

func TestGossip_members_of_another_cluster_are_ignored_and_logged_once(t *testing.T) {
	cluster := func(id string) option { return func(c *Config) { c.Self.ClusterID = id } }
	a := run(t, "a", cluster("C"))
	run(t, "b", cluster("D"), join(a.addr))
	run(t, "c", cluster("D"), join(a.addr))
	run(t, "d", cluster("C"), join(a.addr))
	a.eventually("a hears of all", func() bool { return len(a.All()) == 3 })
	expect.Equal(t, "members of a", a.memberNames(), []string{"d"})
	a.wantLogged("ignoring a member of another cluster", 1)
}

func TestGossip_the_later_process_of_a_directory_wins(t *testing.T) {
	started := func(at int64) option { return func(c *Config) { c.Self.StartedMillis = at } }
	a := run(t, "a")
	old := run(t, "b", join(a.addr), started(1))
	a.eventually("a hears of b", func() bool { return a.sees("b") })
	newer := run(t, "b", join(a.addr), started(2))
	a.eventually("the later process replaces the former one",
		func() bool { m := a.Members(); return len(m) == 1 && m[0].Gossip == newer.addr })
	old.stop()
	a.eventually("the former process is removed",
		func() bool { a.mu.Lock(); defer a.mu.Unlock(); return len(a.members) == 1 })
	expect.Equal(t, "members of a", a.memberNames(), []string{"b"})
	a.wantLogged("member left", 0)
}

func TestMember_survives_its_encoding_within_the_limits(t *testing.T) {
	full := Member{
		NodeID: 1<<31 - 1, ClusterID: strings.Repeat("c", maxClusterBytes), Formed: true, Expect: 9,
		Internal: strings.Repeat("i", maxInternalBytes),
		Rack:     strings.Repeat("r", maxRackBytes), Version: strings.Repeat("v", maxVersionBytes), Load: 1<<32 - 1,
		StartedMillis: 1 << 62,
	}
	for _, m := range []Member{{NodeID: -1}, {NodeID: 3, Directory: [16]byte{1, 2, 3}, Expect: 3, Internal: "host:1"},
		full} {
		got, err := decodeMember(m.encode())
		expect.ErrorIs(t, fmt.Sprint("decoding member ", m.NodeID), err, nil)
		expect.Equal(t, fmt.Sprint("decoded member ", m.NodeID), got, m)
	}
	if n := len(full.encode()); n > 400 {
		t.Errorf("size of the largest member: got %d bytes, want at most 400", n)
	}

	long := full
	long.Rack = strings.Repeat("r", 1000)
	got, err := decodeMember(long.encode())
	expect.ErrorIs(t, "decoding a member whose rack is too long", err, nil)
	expect.Equal(t, "rack that was too long", got.Rack, full.Rack)

	for n := range full.encode() {
		if _, err := decodeMember(full.encode()[:n]); err == nil {
			t.Errorf("decoding the first %d bytes: got no error, want one", n)
		}
	}
}

func FuzzMember(f *testing.F) {
	f.Add(Member{NodeID: 3, ClusterID: "C", Internal: "host:1"}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMember(b)
		if err != nil {
			return
		}
		again, err := decodeMember(m.encode())
		if err != nil {
			t.Fatalf("decoding the encoded %+v: %v", m, err)
		}
		expect.Equal(t, "node ID after encoding", again.NodeID, m.NodeID)
		if len(m.ClusterID) <= maxClusterBytes {
			expect.Equal(t, "cluster ID after encoding", again.ClusterID, m.ClusterID)
		}
	})
}

func TestLogBridge_logs_unreadable_messages_once_per_interval(t *testing.T) {
	log := &testkit.Output{}
	l := newLogBridge(slog.New(slog.NewTextHandler(log, nil)))
	now := time.Unix(0, 0)
	l.now = func() time.Time { return now }
	for range 5 {
		fmt.Fprintln(l, "[ERR] memberlist: Decrypt packet failed: no key from=127.0.0.1:1")
	}
	fmt.Fprintln(l, "[WARN] memberlist: Refuting a suspect message (from: x)")
	if got := strings.Count(log.String(), "\n"); got != 1 {
		t.Errorf("log lines within one interval: got %d, want 1:\n%s", got, log)
	}

	now = now.Add(2 * unreadableLogInterval)
	fmt.Fprintln(l, "[ERR] memberlist: Decrypt packet failed: no key from=127.0.0.1:1")
	if got := log.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "suppressed=4") {
		t.Errorf("log after the interval: want two lines and suppressed=4, got\n%s", got)
	}
}

func TestLogBridge_does_not_blame_the_key_for_a_probe_or_a_failed_connection(t *testing.T) {
	log := &testkit.Output{}
	l := newLogBridge(slog.New(slog.NewTextHandler(log, nil)))
	for _, line := range []string{`discarding stream with unacceptable label "":`,
		"failed to receive and remove the stream label header: read tcp: connection reset by peer",
		"failed to receive: read tcp: i/o timeout"} {
		fmt.Fprintln(l, "[ERR] memberlist:", line, "from=127.0.0.1:1")
	}
	expect.Equal(t, "the log", log.String(), "")
}
