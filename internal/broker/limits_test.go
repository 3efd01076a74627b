package broker

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestLimits_an_override_for_an_unresolvable_host_fails_startup(t *testing.T) {
	_, err := Start(t.Context(),
		configtest.New(t, map[string]string{"kafka:max.connections.per.ip.overrides": "nosuch.invalid:4"}), nopLog())
	expect.ErrorContains(t, "startup", err, `max.connections.per.ip.overrides: can't resolve host "nosuch.invalid"`)
}

func TestLimits_the_memory_budget_has_a_fallback(t *testing.T) {
	if n := memoryBudget(&config.Config{}); n != config.UnknownMachineBudget {
		t.Errorf("the memory budget: got %d bytes, want %d", n, config.UnknownMachineBudget)
	}
}

func TestLimits_only_the_listed_addresses_can_connect(t *testing.T) {
	b, _ := started(t, map[string]string{"kafka:max.connections.per.ip": "0",
		"kafka:max.connections.per.ip.overrides": "10.0.0.1:4"})
	if !refused(t, b.Addrs()[0]) {
		t.Error("127.0.0.1 got in")
	}
	b, _ = started(t, map[string]string{"kafka:max.connections.per.ip": "0",
		"kafka:max.connections.per.ip.overrides": "10.0.0.1:4,127.0.0.1:1"})
	if refused(t, b.Addrs()[0]) {
		t.Error("127.0.0.1 is kept out")
	}
}

// refused reports whether the broker closes a new connection immediately.
func refused(t *testing.T, addr string) bool {
	t.Helper()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	testkit.Check(t, err)
	defer c.Close()
	testkit.Check(t, c.SetDeadline(time.Now().Add(20*time.Second)))
	// ApiVersions, version 0, correlation 0, no client ID: 10 bytes.
	if _, err := c.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 0, 0xff, 0xff}); err != nil {
		return true
	}
	_, err = io.ReadFull(c, make([]byte, 4))
	return err != nil
}

func TestLimits_of_connections_change_at_run_time(t *testing.T) {
	b, lines := started(t, nil)
	addr := b.Addrs()[0]
	cl := testkit.ClientOf(t, addr)
	testkit.Check(t, cl.Ping(t.Context()))
	if refused(t, addr) {
		t.Fatal("refused without a limit")
	}
	alter(t, cl, map[string]string{"max.connections.per.ip": "1"})
	if !refused(t, addr) {
		t.Error("let in though max.connections.per.ip is 1")
	}
	alter(t, cl, map[string]string{"max.connections.per.ip.overrides": "127.0.0.1:50"})
	if refused(t, addr) {
		t.Error("refused though 127.0.0.1 may have 50")
	}
	if !strings.Contains(lines.String(), "connection limits set") {
		t.Errorf("limits aren't logged at debug:\n%s", lines)
	}
}

// TestLimits_CFGB_18_of_one_listener checks that connections above one listener's limit wait, while other listeners
// aren't affected. The limit can be set at the start and changed at run time.
func TestLimits_CFGB_18_of_one_listener(t *testing.T) {
	b, _ := started(t, map[string]string{"listen": "IN://127.0.0.1:0 OUT://127.0.0.1:0",
		"kafka:listener.name.out.max.connections": "1", "kafka:listener.security.protocol.map": "IN:PLAINTEXT,OUT:PLAINTEXT"})
	in, out := b.Addrs()[0], b.Addrs()[1]
	cl := testkit.ClientOf(t, in)
	dial := func(addr string) net.Conn {
		t.Helper()
		c := testkit.Dial(t, addr)
		if _, err := c.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 0, 0xff, 0xff}); err != nil {
			t.Fatal(err)
		}
		return c
	}
	responded := func(c net.Conn) {
		t.Helper()
		testkit.Check(t, c.SetReadDeadline(time.Now().Add(20*time.Second)))
		if _, err := io.ReadFull(c, make([]byte, 4)); err != nil {
			t.Error(err)
		}
	}
	waits := func(listener string, n int) {
		t.Helper()
		if got := b.server.ConnectionsOf(listener); got != n {
			t.Errorf("%s has %d connections, want %d", listener, got, n)
		}
	}
	responded(dial(out))
	second := dial(out)
	responded(dial(in))
	waits("OUT", 1)
	alter(t, cl, map[string]string{"listener.name.out.max.connections": "2"})
	responded(second)
	third := dial(out)
	responded(dial(in))
	waits("OUT", 2)
	alter(t, cl, map[string]string{"listener.name.out.max.connections": "3", "listener.name.in.max.connections": "1"})
	responded(third)
	waits("OUT", 3)
	alter(t, cl, map[string]string{"listener.name.out.max.connection.creation.rate": "7"})
	limits, err := b.wireLimits(t.Context(), b.current.Load().node.Image().Layers(b.cfg.Static, b.cfg.NodeID, ""))
	if err != nil || limits.Listeners["OUT"].ConnectionsPerSecond != 7 ||
		limits.Listeners["IN"].ConnectionsPerSecond != 0 || limits.Listeners["IN"].MaxConnections != 1 {
		t.Errorf("the listeners' limits: got %+v, %v, want a rate of 7 only for OUT, and 1 connection for IN",
			limits.Listeners, err)
	}
}

func TestLimits_QUOTA_01_of_new_connections_from_an_address(t *testing.T) {
	b, _ := started(t, nil)
	cl := testkit.ClientOf(t, b.Addrs()[0])
	req := kmsg.NewPtrAlterClientQuotasRequest()
	address := "127.0.0.1"
	entry := kmsg.NewAlterClientQuotasRequestEntry()
	entry.Entity = []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "ip", Name: &address}}
	entry.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: "connection_creation_rate", Value: 1}}
	req.Entries = append(req.Entries, entry)
	if resp, err := req.RequestWith(t.Context(), cl); err != nil || resp.Entries[0].ErrorCode != 0 {
		t.Fatalf("setting the quota: got %+v, %v, want no error", resp, err)
	}
	for range 1000 { // enough to exceed the limit
		c, err := new(net.Dialer).DialContext(t.Context(), "tcp", b.Addrs()[0])
		testkit.Check(t, err)
		c.Close()
		if b.server.Stats().ConnectionsRejected > 0 {
			return
		}
	}
	// The connections may all still be in the listener's backlog.
	testkit.Await(t, time.Minute, "a rejected connection", func() bool { return b.server.Stats().ConnectionsRejected > 0 })
}
