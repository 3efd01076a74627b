package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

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
		if err := <-done; err != nil {
			t.Errorf("%s: %v", name, err)
		}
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
		return fmt.Errorf("%s: members %+v, log:\n%s", what, r.All(), r.log)
	})
}

func (r *running) sees(names ...string) bool {
	got := ""
	for _, m := range r.Members() {
		got += strings.TrimRight(string(m.Directory[:]), "\x00") + " "
	}
	return strings.TrimSpace(got) == strings.Join(names, " ")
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
	if !b.sees() {
		t.Fatal("it found somebody without an address")
	}
	n.set("brokers.test", "127.0.0.2", "127.0.0.1")
	b.eventually("b finds a behind the second address", func() bool { return b.sees("a") })
	if got := strings.Count(b.log.String(), "does not resolve yet"); got != 1 {
		t.Errorf("it complains %d times:\n%s", got, b.log)
	}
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
			c.eventually("one of ours is heard all the same", func() bool { return c.sees("a") })
			a.eventually("and hears", func() bool { return a.sees("c") })
			if got := strings.Count(a.log.String(), "level=WARN"); got != 1 {
				t.Errorf("a warns %d times:\n%s", got, a.log)
			}
			if !strings.Contains(b.log.String(), "cluster key is different") || !b.sees() {
				t.Errorf("b logged:\n%s", b.log)
			}
			if strings.Contains(a.log.String()+b.log.String(), secret) {
				t.Error("the key is in the log")
			}
		})
	}
}

func TestGossip_members_of_another_cluster_are_ignored_and_logged_once(t *testing.T) {
	cluster := func(id string) option { return func(c *Config) { c.Self.ClusterID = id } }
	a := run(t, "a", cluster("C"))
	b := run(t, "b", cluster("D"), join(a.addr))
	c := run(t, "c", cluster("D"), join(a.addr))
	d := run(t, "d", cluster("C"), join(a.addr))
	a.eventually("a hears of all", func() bool { return len(a.All()) == 3 })
	if !a.sees("d") {
		t.Errorf("its members are %+v", a.Members())
	}
	if got := strings.Count(a.log.String(), "ignoring a member of another cluster"); got != 1 {
		t.Errorf("said %d times:\n%s", got, a.log)
	}
	_, _, _ = b, c, d
}

func TestGossip_the_later_process_of_a_directory_wins(t *testing.T) {
	started := func(at int64) option { return func(c *Config) { c.Self.StartedMillis = at } }
	a := run(t, "a")
	old := run(t, "b", join(a.addr), started(1))
	a.eventually("a hears of b", func() bool { return a.sees("b") })
	newer := run(t, "b", join(a.addr), started(2))
	a.eventually("the later life counts",
		func() bool { m := a.Members(); return len(m) == 1 && m[0].Gossip == newer.addr })
	old.stop()
	a.eventually("the former goes", func() bool { a.mu.Lock(); defer a.mu.Unlock(); return len(a.members) == 1 })
	if !a.sees("b") || strings.Contains(a.log.String(), "member left") {
		t.Errorf("%+v\n%s", a.Members(), a.log)
	}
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
		if err != nil || got != m {
			t.Errorf("%+v became %+v: %v", m, got, err)
		}
	}
	if n := len(full.encode()); n > 400 {
		t.Errorf("the largest has %d bytes", n)
	}
	long := full
	long.Rack = strings.Repeat("r", 1000)
	if got, err := decodeMember(long.encode()); err != nil || got.Rack != full.Rack {
		t.Errorf("a long text becomes %q, %v", got.Rack, err)
	}
	for n := range full.encode() {
		if _, err := decodeMember(full.encode()[:n]); err == nil {
			t.Errorf("the first %d bytes are understood", n)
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
		if err != nil || len(m.ClusterID) <= maxClusterBytes && again.ClusterID != m.ClusterID || again.NodeID != m.NodeID {
			t.Errorf("%+v became %+v: %v", m, again, err)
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
		t.Errorf("%d lines:\n%s", got, log)
	}
	now = now.Add(2 * unreadableLogInterval)
	fmt.Fprintln(l, "[ERR] memberlist: Decrypt packet failed: no key from=127.0.0.1:1")
	if got := log.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "suppressed=4") {
		t.Errorf("%s", got)
	}
}
