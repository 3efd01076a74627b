package peers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRaft_messages_come_in_order(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		var want []string
		for i := range 500 {
			want = append(want, fmt.Sprint("message ", i))
			a.Send(2, []byte(want[i])) // the first ones before there is a connection
			if i%100 == 0 {
				synctest.Wait()
			}
		}
		large := strings.Repeat("x", 3<<20+5)
		want = append(want, large, "behind it")
		a.Send(2, []byte(large))
		a.Send(2, []byte("behind it"))
		b.Send(1, []byte("the other way"))
		settle(time.Second)
		expect.Equal(t, "messages at node 2", b.got.messages(1), want)
		expect.Equal(t, "messages at node 1", a.got.messages(2), []string{"the other way"})

		a.Send(1, []byte("to itself"))
		a.Send(7, []byte("to nobody"))
		a.Send(-1, []byte("to nowhere"))
		settle(time.Second)
		expect.Equal(t, "messages from node 1 to itself", a.got.messages(1), nil)
	})
}

func TestRaft_what_can_not_be_sent_is_dropped_and_never_waited_for(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		release := make(chan struct{})
		b.got.onRaft = func(int32, []byte) { <-release }
		a.Send(2, []byte("first"))
		settle(time.Second)

		message := make([]byte, 1<<20)
		for range 500 {
			a.Send(2, message)
		}
		settle(20 * time.Second) // a node whose handler is busy isn't silent
		close(release)
		settle(10 * time.Second)

		const least, most = maxQueuedBytes >> 20, 1 + 2*maxQueuedBytes>>20 + 8
		if n := len(b.got.messages(1)); n < least || n > most {
			t.Errorf("messages of 1 MiB that waited for the busy handler: got %d, want %d to %d", n, least, most)
		}
		a.log.checkCount(t, "level=WARN", 0)
		b.log.checkCount(t, "level=WARN", 0)

		a.Send(2, []byte("last"))
		settle(time.Second)
		if got := b.got.messages(1); got[len(got)-1] != "last" {
			t.Errorf("last message after the queue drained: got %.20q, want %q", got[len(got)-1], "last")
		}
	})
}

func TestRaft_reconnects_with_a_bounded_backoff(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a := c.start(1)
		a.Send(2, []byte("nobody is there"))
		settle(time.Minute)
		a.Send(2, []byte("nobody is there yet"))
		a.log.checkCountBetween(t, "cannot connect to broker", 1, 3)

		b := c.start(2)
		settle(maxBackoff + 50*time.Millisecond)
		a.Send(2, []byte("at last"))
		settle(10 * time.Millisecond)
		expect.Equal(t, "messages one backoff after the start", b.got.messages(1), []string{"at last"})

		b.kill()
		settle(30 * time.Second)
		b = c.start(2)
		b.Send(1, []byte("back")) // this makes the other side's link connect at once
		settle(5 * time.Millisecond)
		a.Send(2, []byte("welcome"))
		settle(5 * time.Millisecond)
		expect.Equal(t, "messages immediately after the restart", b.got.messages(1), []string{"welcome"})
	})
}

func TestControl_handles_requests_concurrently(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		gates := map[string]chan struct{}{}
		for i := range 50 {
			gates[fmt.Sprint(i)] = make(chan struct{})
		}
		b.got.onCall = func(_ context.Context, from int32, request []byte) []byte {
			<-gates[string(request)]
			return append([]byte("answer to "), request...)
		}

		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				got, err := a.Call(context.Background(), 2, []byte(fmt.Sprint(i)))
				checkResponse(t, fmt.Sprint("concurrent call ", i), got, err, fmt.Sprint("answer to ", i))
			})
		}
		synctest.Wait()
		expect.Equal(t, "requests at the blocked handler", len(b.got.happened()), 50)
		b.Peers.mu.Lock()
		expect.Equal(t, "connections", len(b.Peers.conns), 1)
		b.Peers.mu.Unlock()
		for i := 49; i >= 0; i-- {
			close(gates[fmt.Sprint(i)])
			synctest.Wait()
		}
		wg.Wait()

		b.got.onCall = nil
		got, err := a.Call(context.Background(), 2, nil)
		checkResponse(t, "call with an empty request", got, err, "1: ")

		b.got.onCall = func(context.Context, int32, []byte) []byte { return nil }
		got, err = a.Call(context.Background(), 2, []byte("x"))
		checkResponse(t, "call whose handler returns nil", got, err, "")

		large := bytes.Repeat([]byte("0123456789abcdef"), 1<<18)
		b.got.onCall = func(_ context.Context, _ int32, request []byte) []byte { return request }
		got, err = a.Call(context.Background(), 2, large)
		expect.ErrorIs(t, "call with a large request", err, nil)
		if !bytes.Equal(got, large) {
			t.Errorf("response to a large request: got %d other bytes, want the request's %d", len(got), len(large))
		}
	})
}

func TestControl_errors_show_whether_a_request_may_have_run(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		ctx := context.Background()
		c.look(9, "")
		for to, want := range map[int32]error{1: errSelf, 7: errNotSent, 9: errUnknownAddress} {
			_, err := a.Call(ctx, to, []byte("x"))
			what := fmt.Sprint("Call to node ", to)
			expect.ErrorIs(t, what, err, want)
			expect.ErrorIs(t, what, err, errNotSent)
			var unsent interface{ NotSent() bool } // how code checks that doesn't import this package
			if !errors.As(err, &unsent) || !unsent.NotSent() {
				t.Errorf("%s: got the error %v, want one whose NotSent returns true", what, err)
			}
		}
		_, err := a.Call(ctx, 2, make([]byte, maxControlMessage))
		expect.ErrorIs(t, "Call with too large a request", err, errTooLarge)

		ended := make(chan error, 3)
		b.got.onCall = func(ctx context.Context, _ int32, _ []byte) []byte {
			<-ctx.Done()
			ended <- ctx.Err()
			time.Sleep(time.Second)
			return nil
		}
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err = a.Call(short, 2, []byte("x"))
		expect.ErrorIs(t, "Call whose deadline passes", err, context.DeadlineExceeded)
		expect.ErrorIs(t, "Call whose deadline passes", err, errInterrupted)
		began := time.Now()
		<-ended
		if took := time.Since(began); took > 10*time.Millisecond {
			t.Errorf("time from the deadline to the end of the handler's context: got %v, want at most 10ms", took)
		}

		began = time.Now()
		_, err = a.Call(ctx, 2, []byte("x"))
		expect.ErrorIs(t, "Call without a deadline", err, context.DeadlineExceeded)
		expect.Equal(t, "duration of a Call without a deadline", time.Since(began), maxCallTimeout)
		a.Peers.mu.Lock()
		calls := a.callers[2].conn.calls
		a.Peers.mu.Unlock()
		calls.mu.Lock()
		expect.Equal(t, "pending calls after the timeouts", len(calls.waiting), 0)
		calls.mu.Unlock()

		result := make(chan error, 1)
		go func() {
			_, err := a.Call(ctx, 2, []byte("x"))
			result <- err
		}()
		synctest.Wait()
		b.kill()
		err = <-result
		expect.ErrorIs(t, "Call during which the node is killed", err, errInterrupted)
		if errors.Is(err, errNotSent) {
			t.Errorf("Call during which the node is killed: got %q, want an error that isn't errNotSent", err)
		}

		settle(2 * time.Second)
		_, err = a.Call(ctx, 2, []byte("x"))
		expect.ErrorIs(t, "Call to the killed node", err, errNotSent)
	})
}

func TestControl_a_handler_that_panics_closes_only_its_connection(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		b.got.onCall = func(context.Context, int32, []byte) []byte { panic("no") }
		_, err := a.Call(context.Background(), 2, []byte("x"))
		expect.ErrorIs(t, "call whose handler panics", err, errInterrupted)

		b.got.onCall = nil
		got, err := a.Call(context.Background(), 2, []byte("x"))
		checkResponse(t, "call after the panic", got, err, "1: x")
	})
}

func TestControl_reaches_an_address_whose_node_is_not_known(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		unknown := func(cfg *Config) {
			cfg.NodeID, cfg.ClusterID = func() int32 { return -1 }, func() string { return "" }
		}
		a, b, d := c.start(1, unknown), c.start(2), c.start(3, unknown)
		ctx := context.Background()

		got, err := a.CallAddress(ctx, b.addr, []byte("hi"))
		checkResponse(t, "call from a node without an ID", got, err, "-1: hi")
		got, err = a.CallAddress(ctx, d.addr, []byte("hi"))
		checkResponse(t, "call between nodes without IDs", got, err, "-1: hi")
		got, err = b.CallAddress(ctx, a.addr, []byte("hi"))
		checkResponse(t, "call to a node without an ID", got, err, "2: hi")

		_, err = a.CallAddress(ctx, a.addr, []byte("hi"))
		expect.ErrorIs(t, "call from a node without an ID to itself", err, errSelf)
		_, err = b.CallAddress(ctx, b.addr, []byte("hi"))
		expect.ErrorIs(t, "call from node 2 to itself", err, errSelf)
		_, err = a.CallAddress(ctx, "nobody:1", []byte("hi"))
		expect.ErrorIs(t, "call to an unused address", err, errNotSent)
		_, err = b.Call(ctx, 1, []byte("hi"))
		expect.ErrorIs(t, "call by ID to a node without an ID", err, errNotSent)
		expect.ErrorContains(t, "call by ID to a node without an ID", err, "has no ID yet")

		settle(time.Second)
		for _, m := range []*member{a, b, d} {
			m.Peers.mu.Lock()
			expect.Equal(t, "connections left at "+m.addr, len(m.Peers.conns), 0)
			m.Peers.mu.Unlock()
			m.log.checkCount(t, "level=WARN", 0)
		}
	})
}

func TestKafka_connections_reach_the_listener_only_while_it_is_open(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		ctx := context.Background()
		_, err := a.Dial(ctx, 2)
		expect.ErrorIs(t, "Dial before the node has a listener", err, errNotSent)

		l := b.Listener()
		expect.Equal(t, "address of the listener", l.Addr().String(), b.addr)
		near, err := a.Dial(ctx, 2)
		testkit.Check(t, err)
		far, err := l.Accept()
		testkit.Check(t, err)
		time.Sleep(time.Hour) // Peers sets no time-outs for Kafka connections
		var wg sync.WaitGroup
		for _, pair := range [][2]net.Conn{{near, far}, {far, near}} {
			wg.Go(func() { _, _ = pair[0].Write([]byte("some bytes")) })
			wg.Go(func() {
				got := make([]byte, len("some bytes"))
				_, err := io.ReadFull(pair[1], got)
				what := fmt.Sprint("read from ", pair[1].RemoteAddr())
				expect.ErrorIs(t, what, err, nil)
				expect.Equal(t, what, string(got), "some bytes")
			})
		}
		wg.Wait()

		go near.Close()
		if _, err := far.Read(make([]byte, 1)); err == nil {
			t.Error("read after the other side closed: got no error, want one")
		}
		_ = far.Close()

		waiting, err := a.Dial(ctx, 2)
		testkit.Check(t, err)
		synctest.Wait()
		_ = l.Close()
		if _, err := waiting.Read(make([]byte, 1)); err == nil {
			t.Error("read on an unaccepted connection after the listener closed: got no error, want one")
		}
		_ = waiting.Close()

		_, err = l.Accept()
		expect.ErrorIs(t, "Accept on the closed listener", err, net.ErrClosed)
		_, err = a.Dial(ctx, 2)
		expect.ErrorIs(t, "Dial after the listener closed", err, errNotSent)
		_, err = a.Call(ctx, 2, []byte("x"))
		expect.ErrorIs(t, "Call after the listener closed", err, nil)
	})
}

func TestIdleTimeout_a_broken_link_is_replaced(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		a.Send(2, []byte("1"))
		b.Send(1, []byte("1"))
		if _, err := a.Call(context.Background(), 2, []byte("x")); err != nil {
			t.Fatal(err)
		}
		settle(time.Minute) // an idle link isn't silent
		a.log.checkCount(t, "again", 0)
		b.log.checkCount(t, "again", 0)

		c.net.setCut(a.addr, b.addr, true)
		a.Send(2, []byte("lost"))
		settle(30 * time.Second)
		short, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_, err := a.Call(short, 2, []byte("x"))
		expect.ErrorIs(t, "Call during the network partition", err, errNotSent)

		c.net.setCut(a.addr, b.addr, false)
		settle(dialTimeout + maxBackoff + 10*time.Millisecond)
		a.Send(2, []byte("2"))
		b.Send(1, []byte("2"))
		_, err = a.Call(context.Background(), 2, []byte("x"))
		expect.ErrorIs(t, "Call after the network partition", err, nil)
		settle(10 * time.Millisecond)
		expect.Equal(t, "messages at node 1", a.got.messages(2), []string{"1", "2"})
		expect.Equal(t, "messages at node 2", b.got.messages(1), []string{"1", "2"})
		expect.Equal(t, "exits seen by node 1", a.got.losses(), nil)
		expect.Equal(t, "exits seen by node 2", b.got.losses(), nil)
	})
}

func TestNodes_that_are_no_longer_known_are_not_contacted(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		a.Send(2, []byte("1"))
		if _, err := a.Call(context.Background(), 2, []byte("x")); err != nil {
			t.Fatal(err)
		}

		c.look(2, "")
		settle(2 * linkExpiry)
		a.Peers.mu.Lock()
		defer a.Peers.mu.Unlock()
		expect.Equal(t, "links", len(a.links), 0)
		expect.Equal(t, "callers", len(a.callers), 0)
		expect.Equal(t, "connections", len(a.Peers.conns), 0)
		expect.Equal(t, "exits seen by node 1", a.got.lost, nil)
		expect.Equal(t, "exits seen by node 2", b.got.losses(), nil)
	})
}
