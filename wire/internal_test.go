package wire

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
		expect.Equal(t, "Internal of three brokers' requests and a client's", internal, []bool{true, true, true, false})

		stop()
		expect.ErrorIs(t, "Serve", <-done, nil)
		expect.Equal(t, "internal connections after the shutdown", s.internal, 0)
		expect.Equal(t, "addresses with connections after the shutdown", len(s.perIP), 0)
	})
}
