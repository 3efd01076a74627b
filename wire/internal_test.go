package wire

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Only connections to an internal listener come from other brokers. Limits of client connections don't apply to them,
// and they don't count towards those limits.
func TestListener_REPL_16_brokers_have_their_own_listener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients, brokers := testkit.NewPipes(), testkit.NewPipes()
		limits := DefaultLimits()
		limits.MaxConnections, limits.ConnectionsPerSecond, limits.MaxConnectionsPerIP = 1, 1, 1
		var internal []bool
		s := New(Config{APIs: table(), Limits: limits, Handle: func(r *Request) {
			internal = append(internal, r.Internal())
			respondEmpty(r)
		}})
		ctx, stop := context.WithCancel(context.Background())
		done := make(chan error, 1)
		go func() {
			done <- s.Serve(ctx, []Listener{{Name: "PLAINTEXT", Net: clients}, {Name: "BROKERS", Net: brokers, Internal: true}})
		}()
		for range 3 { // more concurrent connections than clients may have
			c := newClient(t, brokers.Dial(t))
			c.want(c.send(2, apiVersions()))
		}
		c := newClient(t, clients.Dial(t))
		c.want(c.send(2, apiVersions()))
		if want := []bool{true, true, true, false}; len(internal) != 4 || internal[0] != want[0] || internal[2] != want[2] ||
			internal[3] != want[3] {
			t.Errorf("internal: %v, want %v", internal, want)
		}
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if s.internal != 0 || len(s.perIP) != 0 {
			t.Errorf("left over: %d internal, %v", s.internal, s.perIP)
		}
	})
}
