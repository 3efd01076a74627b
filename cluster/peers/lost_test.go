package peers

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// joined starts three nodes that all have links to each other.
func joined(c *cluster) (a, b, d *member) {
	a, b, d = c.start(1), c.start(2), c.start(3)
	for _, m := range []*member{a, b, d} {
		for _, to := range []int32{1, 2, 3} {
			m.Send(to, []byte("hello"))
		}
	}
	settle(2 * time.Second)
	return a, b, d
}

func TestLost_a_killed_process_is_reported_immediately_and_only_once(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b, d := joined(c)
		_, _ = a.Call(context.Background(), 3, []byte("x"))
		_, _ = d.Call(context.Background(), 1, []byte("x"))

		killed := time.Now()
		d.kill()
		settle(time.Minute)
		for _, m := range []*member{a, b} {
			expect.RequireEqual(t, fmt.Sprintf("exits seen by node %d", m.id), m.got.losses(), []int32{3})
			if took := m.got.lostAt[0].Sub(killed); took > 10*time.Millisecond {
				t.Errorf("time until node %d saw the exit: got %v, want at most 10ms", m.id, took)
			}
		}

		d = c.start(3)
		d.Send(1, []byte("hello"))
		settle(2 * time.Second)
		d.kill()
		settle(time.Second)
		expect.Equal(t, "exits seen by node 1 after the second kill", a.got.losses(), []int32{3, 3})
	})
}

func TestLost_both_sides_of_a_connection_notice(t *testing.T) {
	for name, of := range map[string]int32{"the dialing node exits": 1, "the dialed node exits": 2} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, func(t *testing.T, c *cluster) {
				members := map[int32]*member{1: c.start(1), 2: c.start(2)}
				other := members[3-of]
				members[1].Send(2, []byte("hello"))
				settle(time.Second)
				if of == 1 { // the other node has to have reached it once
					if _, err := other.CallAddress(context.Background(), members[1].addr, []byte("x")); err != nil {
						t.Fatal(err)
					}
					settle(time.Second)
				}

				members[of].kill()
				settle(50 * time.Millisecond)
				expect.Equal(t, "exits seen by the other node", other.got.losses(), []int32{of})
			})
		})
	}
}

func TestLost_a_clean_shutdown_is_reported_to_the_other_nodes_only(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b, d := joined(c)
		d.stop()
		settle(time.Second)
		expect.Equal(t, "exits seen by node 1", a.got.losses(), []int32{3})
		expect.Equal(t, "exits seen by node 2", b.got.losses(), []int32{3})
		expect.Equal(t, "exits seen by the stopped node", d.got.losses(), nil)

		expect.ErrorIs(t, "Serve of the stopped node", <-d.done, nil)
		d.done <- nil
		_, err := d.Call(context.Background(), 1, []byte("x"))
		expect.ErrorIs(t, "Call from the stopped node", err, errClosed)
		d.Send(1, []byte("x"))
	})
}

func TestLost_a_node_that_listens_or_has_connections_is_not_reported(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b, d := joined(c)
		c.net.mu.Lock() // connections break, but the process lives
		for conn := range c.net.conns {
			_ = conn.Conn.Close()
		}
		c.net.mu.Unlock()
		settle(5 * time.Second)
		a.Send(3, []byte("again"))
		settle(time.Second)
		expect.Equal(t, "messages after the connections broke", d.got.messages(1), []string{"hello", "again"})

		c.net.mu.Lock() // the port refuses, but the process lives
		l := c.net.listeners[d.addr]
		delete(c.net.listeners, d.addr)
		c.net.mu.Unlock()
		if _, err := a.Dial(context.Background(), 3); err == nil {
			t.Error("Dial to a port that refuses connections: got no error, want one")
		}
		settle(5 * time.Second)
		c.net.mu.Lock()
		c.net.listeners[d.addr] = l
		c.net.mu.Unlock()
		for _, m := range []*member{a, b, d} {
			expect.Equal(t, fmt.Sprintf("exits seen by node %d after the port refused", m.id), m.got.losses(), nil)
		}

		c.look(3, "elsewhere:1") // the node never answered at this address
		c.net.mu.Lock()
		for conn := range c.net.conns {
			if conn.from == d.addr || conn.to == d.addr {
				_ = conn.Conn.Close()
			}
		}
		c.net.mu.Unlock()
		settle(5 * time.Second)
		expect.Equal(t, "exits seen by node 1 after the address changed", a.got.losses(), nil)
		expect.Equal(t, "exits seen by node 2 after the address changed", b.got.losses(), nil)
	})
}

// A process that ends may close its port last: for a moment, it accepts connections and drops them.
func TestLost_a_port_that_closes_last_is_waited_for(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, _, d := joined(c)
		last := c.net.listen(d.addr) // replaces its own port
		d.killed = true
		c.net.end(d.addr)
		d.stop()
		go func() {
			for {
				nc, err := last.Accept()
				if err != nil {
					return
				}
				_ = nc.Close()
			}
		}()
		time.Sleep(12 * time.Millisecond)
		expect.Equal(t, "exits seen while the port is open", a.got.losses(), nil)

		_ = last.Close()
		settle(50 * time.Millisecond)
		expect.Equal(t, "exits seen after the port closed", a.got.losses(), []int32{3})
	})
}

// The same for a node that was only dialed: it has seen the end of an incoming connection, and no link of its own
// connects again.
func TestLost_a_port_that_closes_last_is_waited_for_by_the_dialed_node(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, d := c.start(1), c.start(3)
		d.Send(1, []byte("hello"))
		if _, err := a.CallAddress(context.Background(), d.addr, []byte("x")); err != nil {
			t.Fatal(err)
		}
		settle(time.Second)

		last := c.net.listen(d.addr)
		d.killed = true
		c.net.end(d.addr)
		d.stop()
		go func() {
			nc, err := last.Accept()
			if err == nil {
				_ = nc.Close()
			}
			_ = last.Close()
		}()
		settle(50 * time.Millisecond)
		expect.Equal(t, "exits seen after the port closed", a.got.losses(), []int32{3})
	})
}

// A new process at a port may not know its node ID yet. All the same, the old process is certainly gone.
func TestLost_another_process_at_the_port_means_that_the_first_has_exited(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b, d := joined(c)
		d.killed = true
		old := c.net.listen(d.addr)
		c.net.end(d.addr)
		c.start(3, func(cfg *Config) { cfg.NodeID = func() int32 { return -1 } })
		_ = old.Close()
		d.stop()
		settle(100 * time.Millisecond)
		expect.Equal(t, "exits seen by node 1", a.got.losses(), []int32{3})
		expect.Equal(t, "exits seen by node 2", b.got.losses(), []int32{3})
	})
}

func TestLost_is_reported_before_any_message_of_the_next_process(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b, d := joined(c)
		d.kill()
		d = c.start(3) // too soon for anyone to see the port refuse
		d.Send(1, []byte("new"))
		_, _ = d.Call(context.Background(), 2, []byte("new"))
		settle(2 * time.Second)

		for m, want := range map[*member]string{a: "raft 3", b: "call 3"} {
			events := slices.DeleteFunc(m.got.happened(), func(e string) bool { return e != "lost 3" && e != want })
			lastTwo := events[max(0, len(events)-2):]
			expect.Equal(t, fmt.Sprintf("last events at node %d", m.id), lastTwo, []string{"lost 3", want})
			expect.Equal(t, fmt.Sprintf("exits seen by node %d", m.id), m.got.losses(), []int32{3})
		}
	})
}

// While a process is paused, another broker may take over its node ID. After that, nobody takes one of them for the
// other.
func TestReplaced_a_process_cannot_act_under_its_former_node_ID(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		var taken atomic.Bool // whether the ID was taken over
		directory := func(id byte) func(*Config) {
			return func(cfg *Config) {
				cfg.Directory = [16]byte{15: id}
				cfg.Replaced = func(node int32, directory [16]byte) bool {
					return taken.Load() && node == 2 && directory != [16]byte{15: 7}
				}
			}
		}
		a, old := c.start(1, directory(1)), c.start(2, directory(2))
		a.Listener()
		old.Listener()
		old.Send(1, []byte("before"))
		a.Send(2, []byte("before"))
		settle(time.Second)

		taken.Store(true)
		c.look(2, addressOf(7))
		next := c.start(7, directory(7), func(cfg *Config) { cfg.NodeID = func() int32 { return 2 } })
		settle(time.Second)
		for range 3 {
			old.Send(1, []byte("the old one"))
			next.Send(1, []byte("the new one"))
			a.Send(2, []byte("to the new one"))
			settle(time.Second)
		}

		received := slices.Concat(a.got.messages(2), a.got.messages(-1))
		if slices.Contains(received, "the old one") || !slices.Contains(received, "the new one") {
			t.Errorf("messages at node 1: got %q, want those of the new process and none of the old one", received)
		}
		if got := old.got.messages(1); slices.Contains(got, "to the new one") {
			t.Errorf("messages at the replaced process: got %q, want none that is meant for the new one", got)
		}
		if got := next.got.messages(1); !slices.Contains(got, "to the new one") {
			t.Errorf("messages at the new process: got %q, want %q among them", got, "to the new one")
		}

		if _, err := old.Dial(t.Context(), 1); err == nil {
			t.Error("Dial from the replaced process: got no error, want one, or it passes for a replica")
		}
		response, err := old.Call(t.Context(), 1, []byte("who am I?"))
		checkResponse(t, "call from the replaced process", response, err, "-1: who am I?")

		c.look(2, old.addr) // gossip may have the old address for a while
		if _, err := a.Dial(t.Context(), 2); err == nil {
			t.Error("Dial to the replaced process: got no error, want one, or it passes for the leader")
		}
		synctest.Wait()
	})
}

func TestLost_two_processes_with_one_id_are_logged_and_neither_is_lost(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		b.Send(1, []byte("the one"))
		a.Send(2, []byte("hello"))
		settle(time.Second)

		twin := c.start(7, func(cfg *Config) { cfg.NodeID = func() int32 { return 2 } })
		twin.Send(1, []byte("the other"))
		settle(10 * time.Second)
		a.log.checkCount(t, "two processes have node ID 2", 1)
		expect.Equal(t, "exits seen by node 1", a.got.losses(), nil)
		if _, err := twin.CallAddress(context.Background(), b.addr, []byte("x")); err == nil {
			t.Error("CallAddress to a node with the caller's ID: got no error, want one")
		}
		synctest.Wait()
	})
}

// This test uses loopback, to see what the kernel reports for a port that is gone.
func TestLost_a_closed_port_is_reported_on_real_sockets(t *testing.T) {
	handlers := []*recorder{{}, {}}
	lost := make(chan int32, 10)
	all := onLoopback(t, 2, func(id int32) (Config, Handler) {
		return Config{Key: testKey}, exitNotifier{handlers[id], lost}
	})
	arrived := make(chan struct{}, 1000)
	handlers[1].onRaft = func(int32, []byte) { arrived <- struct{}{} }
	for range 1000 {
		all[0].Send(1, []byte("hello"))
	}
	for range 1000 {
		<-arrived
	}
	_ = all[1].Listener()
	near, err := all[0].Dial(context.Background(), 1)
	testkit.Check(t, err)
	_ = near.Close()

	all[1].Close()
	expect.Equal(t, "node whose exit was seen", <-lost, 1)
}

// exitNotifier is a recorder that also signals lost nodes.
type exitNotifier struct {
	*recorder
	lost chan int32
}

func (l exitNotifier) Lost(exit Exit) { l.lost <- exit.Node }
