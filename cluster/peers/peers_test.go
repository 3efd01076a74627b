package peers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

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
		if got := b.got.messages(1); !slices.Equal(got, want) {
			t.Errorf("%d messages, want %d", len(got), len(want))
		}
		if got := a.got.messages(2); !slices.Equal(got, []string{"the other way"}) {
			t.Errorf("%q", got)
		}
		a.Send(1, []byte("to itself"))
		a.Send(7, []byte("to nobody"))
		a.Send(-1, []byte("to nowhere"))
		settle(time.Second)
		if got := a.got.messages(1); got != nil {
			t.Errorf("%q", got)
		}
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
		switch n := len(b.got.messages(1)); {
		case n > 1+2*maxQueuedBytes>>20+8:
			t.Errorf("%d MB waited", n)
		case n < maxQueuedBytes>>20:
			t.Errorf("only %d messages came", n)
		}
		if b.log.count("level=WARN")+a.log.count("level=WARN") > 0 {
			t.Errorf("%v %v", a.log, b.log)
		}
		a.Send(2, []byte("last"))
		settle(time.Second)
		if got := b.got.messages(1); got[len(got)-1] != "last" {
			t.Error("nothing gets through afterwards")
		}
	})
}

func TestRaft_connects_again_with_bounded_pauses(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a := c.start(1)
		a.Send(2, []byte("nobody is there"))
		settle(time.Minute)
		a.Send(2, []byte("nobody is there yet"))
		if n := a.log.count("cannot connect to broker"); n < 1 || n > 3 {
			t.Errorf("logged %d times in a minute", n)
		}
		b := c.start(2)
		settle(maxBackoff + 50*time.Millisecond)
		a.Send(2, []byte("at last"))
		settle(10 * time.Millisecond)
		if got := b.got.messages(1); !slices.Equal(got, []string{"at last"}) {
			t.Errorf("%q", got)
		}
		b.kill()
		settle(30 * time.Second)
		b = c.start(2)
		b.Send(1, []byte("back")) // this makes the other side's link connect at once
		settle(5 * time.Millisecond)
		a.Send(2, []byte("welcome"))
		settle(5 * time.Millisecond)
		if got := b.got.messages(1); !slices.Equal(got, []string{"welcome"}) {
			t.Errorf("%q", got)
		}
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
				if err != nil || string(got) != fmt.Sprint("answer to ", i) {
					t.Errorf("%d: %q, %v", i, got, err)
				}
			})
		}
		synctest.Wait()
		if n := len(b.got.happened()); n != 50 {
			t.Errorf("%d requests are being answered", n)
		}
		b.Peers.mu.Lock()
		if n := len(b.Peers.conns); n != 1 {
			t.Errorf("%d connections", n)
		}
		b.Peers.mu.Unlock()
		for i := 49; i >= 0; i-- {
			close(gates[fmt.Sprint(i)])
			synctest.Wait()
		}
		wg.Wait()
		b.got.onCall = nil
		if got, err := a.Call(context.Background(), 2, nil); err != nil || string(got) != "1: " {
			t.Errorf("%q, %v", got, err)
		}
		b.got.onCall = func(context.Context, int32, []byte) []byte { return nil }
		if got, err := a.Call(context.Background(), 2, []byte("x")); err != nil || len(got) != 0 {
			t.Errorf("%q, %v", got, err)
		}
		large := bytes.Repeat([]byte("0123456789abcdef"), 1<<18)
		b.got.onCall = func(_ context.Context, _ int32, request []byte) []byte { return request }
		if got, err := a.Call(context.Background(), 2, large); err != nil || !bytes.Equal(got, large) {
			t.Errorf("%d bytes, %v", len(got), err)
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
			if !errors.Is(err, want) || !errors.Is(err, errNotSent) {
				t.Errorf("to %d: %v", to, err)
			}
			var unsent interface{ NotSent() bool } // how code checks that doesn't import this package
			if !errors.As(err, &unsent) || !unsent.NotSent() {
				t.Errorf("to %d: nobody can tell that it wasn't sent: %v", to, err)
			}
		}
		if _, err := a.Call(ctx, 2, make([]byte, maxControlMessage)); !errors.Is(err, errTooLarge) {
			t.Error(err)
		}
		ended := make(chan error, 3)
		b.got.onCall = func(ctx context.Context, _ int32, _ []byte) []byte {
			<-ctx.Done()
			ended <- ctx.Err()
			time.Sleep(time.Second)
			return nil
		}
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if _, err := a.Call(short, 2, []byte("x")); !errors.Is(err, context.DeadlineExceeded) ||
			!errors.Is(err, errInterrupted) {
			t.Error(err)
		}
		began := time.Now()
		if <-ended; time.Since(began) > 10*time.Millisecond {
			t.Error("the handler went on for", time.Since(began))
		}
		began = time.Now()
		if _, err := a.Call(ctx, 2, []byte("x")); !errors.Is(err, context.DeadlineExceeded) ||
			time.Since(began) != maxCallTimeout {
			t.Error(time.Since(began), err)
		}
		a.Peers.mu.Lock()
		calls := a.callers[2].conn.calls
		a.Peers.mu.Unlock()
		calls.mu.Lock()
		if n := len(calls.waiting); n != 0 {
			t.Errorf("%d calls are waited for that nobody waits for", n)
		}
		calls.mu.Unlock()
		result := make(chan error, 1)
		go func() {
			_, err := a.Call(ctx, 2, []byte("x"))
			result <- err
		}()
		synctest.Wait()
		b.kill()
		if err := <-result; !errors.Is(err, errInterrupted) || errors.Is(err, errNotSent) {
			t.Error(err)
		}
		settle(2 * time.Second)
		if _, err := a.Call(ctx, 2, []byte("x")); !errors.Is(err, errNotSent) {
			t.Error(err)
		}
	})
}

func TestControl_a_handler_that_panics_closes_only_its_connection(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		b.got.onCall = func(context.Context, int32, []byte) []byte { panic("no") }
		if _, err := a.Call(context.Background(), 2, []byte("x")); !errors.Is(err, errInterrupted) {
			t.Error(err)
		}
		b.got.onCall = nil
		if got, err := a.Call(context.Background(), 2, []byte("x")); err != nil || string(got) != "1: x" {
			t.Errorf("%q, %v", got, err)
		}
	})
}

func TestControl_reaches_an_address_whose_node_is_not_known(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		unknown := func(cfg *Config) {
			cfg.NodeID, cfg.ClusterID = func() int32 { return -1 }, func() string { return "" }
		}
		a, b, d := c.start(1, unknown), c.start(2), c.start(3, unknown)
		ctx := context.Background()
		if got, err := a.CallAddress(ctx, b.addr, []byte("hi")); err != nil || string(got) != "-1: hi" {
			t.Errorf("%q, %v", got, err)
		}
		if got, err := a.CallAddress(ctx, d.addr, []byte("hi")); err != nil || string(got) != "-1: hi" {
			// neither has a node ID
			t.Errorf("%q, %v", got, err)
		}
		if got, err := b.CallAddress(ctx, a.addr, []byte("hi")); err != nil || string(got) != "2: hi" {
			t.Errorf("%q, %v", got, err)
		}
		if _, err := a.CallAddress(ctx, a.addr, []byte("hi")); !errors.Is(err, errSelf) {
			t.Error(err)
		}
		if _, err := b.CallAddress(ctx, b.addr, []byte("hi")); !errors.Is(err, errSelf) {
			t.Error(err)
		}
		if _, err := a.CallAddress(ctx, "nobody:1", []byte("hi")); !errors.Is(err, errNotSent) {
			t.Error(err)
		}
		if _, err := b.Call(ctx, 1, []byte("hi")); !errors.Is(err, errNotSent) ||
			!strings.Contains(err.Error(), "has no ID yet") {
			t.Error(err)
		}
		settle(time.Second)
		for _, m := range []*member{a, b, d} {
			m.Peers.mu.Lock()
			if n := len(m.Peers.conns); n != 0 {
				t.Errorf("%d connections are left", n)
			}
			m.Peers.mu.Unlock()
			if n := m.log.count("level=WARN"); n != 0 {
				t.Error(m.log)
			}
		}
	})
}

func TestKafka_connections_are_the_listeners(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		ctx := context.Background()
		if _, err := a.Dial(ctx, 2); !errors.Is(err, errNotSent) {
			t.Error("nobody accepts:", err)
		}
		l := b.Listener()
		if got := l.Addr().String(); got != b.addr {
			t.Errorf("it listens at %s", got)
		}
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
				if _, err := io.ReadFull(pair[1], got); err != nil || string(got) != "some bytes" {
					t.Errorf("%q, %v", got, err)
				}
			})
		}
		wg.Wait()
		go near.Close()
		if _, err := far.Read(make([]byte, 1)); err == nil {
			t.Error("the end didn't come")
		}
		_ = far.Close()
		waiting, err := a.Dial(ctx, 2)
		testkit.Check(t, err)
		synctest.Wait()
		_ = l.Close()
		if _, err := waiting.Read(make([]byte, 1)); err == nil {
			t.Error("a connection that nobody accepted stays open")
		}
		_ = waiting.Close()
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
		if _, err := a.Dial(ctx, 2); !errors.Is(err, errNotSent) {
			t.Error(err)
		}
		if _, err := a.Call(ctx, 2, []byte("x")); err != nil {
			t.Error("the rest goes on:", err)
		}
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
		if n := a.log.count("again") + b.log.count("again"); n != 0 {
			t.Errorf("an idle link was replaced: %v %v", a.log, b.log)
		}
		c.net.setCut(a.addr, b.addr, true)
		a.Send(2, []byte("lost"))
		settle(30 * time.Second)
		short, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if _, err := a.Call(short, 2, []byte("x")); !errors.Is(err, errNotSent) {
			t.Error(err)
		}
		c.net.setCut(a.addr, b.addr, false)
		settle(dialTimeout + maxBackoff + 10*time.Millisecond)
		a.Send(2, []byte("2"))
		b.Send(1, []byte("2"))
		if _, err := a.Call(context.Background(), 2, []byte("x")); err != nil {
			t.Error(err)
		}
		settle(10 * time.Millisecond)
		for _, got := range [][]string{a.got.messages(2), b.got.messages(1)} {
			if !slices.Equal(got, []string{"1", "2"}) {
				t.Errorf("%q", got)
			}
		}
		if a.got.losses() != nil || b.got.losses() != nil {
			t.Error("silence was taken for the end", a.got.losses(), b.got.losses())
		}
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
		if len(a.links)+len(a.callers)+len(a.Peers.conns) != 0 {
			t.Errorf("%d links, %d callers, %d connections", len(a.links), len(a.callers), len(a.Peers.conns))
		}
		if b.got.losses() != nil || len(a.got.lost) != 0 {
			t.Error("lost")
		}
	})
}
