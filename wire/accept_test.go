package wire

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/auth/quota/rate"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestAccept_CONN_18_connections_beyond_the_limit_wait(t *testing.T) {
	limits := DefaultLimits()
	limits.MaxConnections = 2
	s := start(t, limits, nil)
	a, b := s.dial(), s.dial()
	a.want(a.send(2, apiVersions()))
	b.want(b.send(2, apiVersions()))

	third := s.dial()
	id := third.send(2, apiVersions())
	expect.Equal(t, "open connections with a limit of 2", s.Stats().Connections, 2)

	_ = a.nc.Close()
	third.want(id)
}

func TestAccept_CONN_18_connections_per_address_are_limited(t *testing.T) {
	limits := DefaultLimits()
	limits.MaxConnectionsPerIP = 1
	s := start(t, limits, nil)
	first := s.dial()
	first.want(first.send(2, apiVersions()))
	s.dial().wantClosed()
	first.want(first.send(2, apiVersions()))
	expect.Equal(t, "rejected connections with a limit of 1", s.Stats().ConnectionsRejected, 1)

	limits.MaxConnectionsPerIPOverrides = map[netip.Addr]int{netip.MustParseAddr("127.0.0.1"): 2}
	s.SetLimits(limits)
	second := s.dial()
	second.want(second.send(2, apiVersions()))
	s.dial().wantClosed()

	_ = first.nc.Close()
	s.awaitConnections(1)
	again := s.dial()
	again.want(again.send(2, apiVersions()))
}

// A listener's own limits apply in addition to those that all listeners share.
func TestAccept_CFGB_18_listeners_have_their_own_limits(t *testing.T) {
	limits := DefaultLimits()
	limits.MaxConnections, limits.ConnectionsPerSecond = 10, 10
	limits.Listeners = map[string]ListenerLimits{"A": {MaxConnections: 2, ConnectionsPerSecond: 2}, "B": {},
		"C": {MaxConnections: None}}
	l := limits.normalized()
	for _, c := range []struct {
		listener        string
		ofListener, all int
		want            bool
	}{
		{"A", 1, 9, true}, {"A", 2, 2, false}, {"A", 0, 10, false}, {"B", 9, 9, true}, {"B", 0, 10, false},
		{"C", 0, 0, false}, {"other", 9, 9, true},
	} {
		what := fmt.Sprintf("capacity of listener %s with %d of all %d connections", c.listener, c.ofListener, c.all)
		expect.Equal(t, what, l.hasCapacity(c.listener, c.ofListener, c.all), c.want)
	}

	s := New(Config{Handle: func(*Request) {}, Limits: limits})
	now := time.Unix(1000, 0)
	s.clock = func() time.Time { return now }
	var a, b creationRate
	// A burst of ten windows' quota is allowed. Listener A's connections also count towards the broker-wide quota.
	for _, c := range []struct {
		listener string
		own      *creationRate
		burst    int
		wait     time.Duration
	}{{"A", &a, 20, 500 * time.Millisecond}, {"B", &b, 79, 100 * time.Millisecond}} {
		for i := range c.burst + 1 {
			want := time.Duration(0)
			if i == c.burst {
				want = c.wait
			}
			got := s.recordConnection(Listener{Name: c.listener}, c.own)
			expect.Equal(t, fmt.Sprintf("delay after connection %d of listener %s", i, c.listener), got, want)
		}
	}
}

func TestAccept_CONN_18_connection_creation_is_rate_limited(t *testing.T) {
	now := time.Unix(1000, 0)
	var r creationRate
	windows := rate.Windows{}.Normal()
	began := now
	for range 1000 {
		now = now.Add(r.record(now, windows, 10))
	}
	if took := now.Sub(began); took < 90*time.Second || took > 110*time.Second {
		t.Errorf("time for 1000 connections at 10 per second: got %v, want 90s to 110s", took)
	}
	expect.Equal(t, "delay without a rate limit", r.record(now, windows, 0), 0)
}

// Connections from an address that exceeds its rate are closed after a delay (Config.Admit).
func TestAccept_QUOTA_01_connections_above_the_rate_are_closed_after_a_delay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		waits := []time.Duration{0, 800 * time.Millisecond, 0}
		s := startPiped(t, Config{APIs: table(), Handle: respondEmpty, Limits: DefaultLimits(),
			Admit: func(netip.Addr) time.Duration {
				wait := waits[0]
				waits = waits[1:]
				return wait
			}})
		first := s.dial()
		first.want(first.send(2, apiVersions()))

		began := time.Now()
		s.dial().wantClosed()
		expect.Equal(t, "time until the connection above the rate is closed", time.Since(began), 800*time.Millisecond)
		expect.Equal(t, "open connections", s.Stats().Connections, 1)
		expect.Equal(t, "rejected connections", s.Stats().ConnectionsRejected, 1)

		third := s.dial()
		third.want(third.send(2, apiVersions()))
	})
}

func TestAccept_CONN_18_a_lower_limit_closes_idle_connections(t *testing.T) {
	limits := DefaultLimits()
	s := start(t, limits, nil)
	var clients []*client
	for range 5 {
		c := s.dial()
		c.want(c.send(2, apiVersions()))
		clients = append(clients, c)
	}
	for _, c := range clients[:2] {
		c.want(c.send(2, apiVersions()))
	}

	limits.MaxConnections = 2
	s.SetLimits(limits)
	for _, c := range clients[2:] {
		c.wantClosed()
	}
	for _, c := range clients[:2] {
		c.want(c.send(2, apiVersions()))
	}
}
