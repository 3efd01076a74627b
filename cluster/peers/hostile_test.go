package peers

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// knock connects to a node as a stranger, sends bytes, and returns what it gets until the connection ends.
func sendUnauthenticated(t *testing.T, c *cluster, m *member, say []byte) []byte {
	t.Helper()
	nc, err := c.net.dialer("stranger:1")(context.Background(), "tcp", m.addr)
	testkit.Check(t, err)
	defer nc.Close()
	go func() { _, _ = nc.Write(say) }()
	got, _ := io.ReadAll(nc)
	return got
}

// unmoved checks that nothing has reached a node's handler, and that the node still serves another one.
func unmoved(t *testing.T, m, friend *member) {
	t.Helper()
	synctest.Wait()
	if got := m.got.happened(); len(got) > 0 {
		t.Errorf("strangers reached the handler: %q", got)
	}
	if got, err := friend.Call(context.Background(), m.id, []byte("x")); err != nil ||
		string(got) != fmt.Sprintf("%d: x", friend.id) {
		t.Errorf("a friend: %q, %v", got, err)
	}
	m.got.mu.Lock()
	m.got.events = nil
	m.got.mu.Unlock()
}

func TestHostile_unauthenticated_peers_learn_nothing_and_are_logged_once_a_minute(t *testing.T) {
	clientHello := func() []byte {
		near, far := net.Pipe()
		go func() { _ = tls.Client(near, &tls.Config{InsecureSkipVerify: true}).Handshake() }()
		b := make([]byte, 4096)
		n, _ := far.Read(b)
		_ = far.Close()
		_ = near.Close()
		return b[:n]
	}
	raft := messageFrame([]byte("a vote for the stranger")).head
	says := map[string][]byte{
		"random bytes": []byte(
			"\x91\x02\x00\xfe\xff\xff\xff\xff\x17random bytes of some length, more than a hello has"),
		"HTTP":                        []byte("GET / HTTP/1.1\r\nHost: kbroker\r\n\r\n"),
		"Kafka":                       []byte("\x00\x00\x00\x10\x00\x12\x00\x03\x00\x00\x00\x01\x00\x03cli\x00\x00"),
		"TLS and no more":             clientHello(),
		"a Raft message and no hello": append(raft[:4], "a vote for the stranger"...),
		"zeros":                       make([]byte, 100),
	}
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		for name, say := range says {
			for range 3 {
				if got := sendUnauthenticated(t, c, a, say); c.key == nil && len(got) > 0 {
					t.Errorf("%s was told %q", name, got)
				}
			}
			unmoved(t, a, b)
		}
		if n := a.log.count("rejected a connection"); n < 1 || n > 3 { // one for each kind of rejection
			t.Errorf("logged %d times: %v", n, a.log)
		}
		before := a.log.count("rejected a connection")
		time.Sleep(rejectionLogInterval)
		sendUnauthenticated(t, c, a, says["HTTP"])
		synctest.Wait()
		if n := a.log.count("rejected a connection"); n != before+1 || a.log.count("suppressed=") != 1 {
			t.Errorf("a minute later: %v", a.log)
		}
	})
}

func TestHostile_a_wrong_or_missing_key_is_rejected(t *testing.T) {
	for name, key := range map[string][]byte{"another key": otherKey, "no key": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &cluster{t: t, net: newNetwork(), key: testKey}
				a, b := c.start(1), c.start(2)
				stranger := c.start(3, func(cfg *Config) { cfg.Key = key })
				ctx := context.Background()
				if _, err := stranger.Call(ctx, 1, []byte("x")); !errors.Is(err, errNotSent) {
					t.Error(err)
				} else if !strings.Contains(err.Error(), "key") {
					t.Errorf("no help in %q", err)
				}
				if _, err := stranger.CallAddress(ctx, a.addr, []byte("x")); !errors.Is(err, errNotSent) {
					t.Error(err)
				}
				if _, err := stranger.Dial(ctx, 1); !errors.Is(err, errNotSent) {
					t.Error(err)
				}
				stranger.Send(1, []byte("x"))
				if _, err := a.Call(ctx, 3, []byte("x")); !errors.Is(err, errNotSent) {
					t.Error("the other way:", err)
				}
				a.Send(3, []byte("x"))
				settle(30 * time.Second)
				unmoved(t, a, b)
				if got := stranger.got.happened(); got != nil {
					t.Errorf("%q", got)
				}
				if n := a.log.count("rejected a connection"); n < 1 || n > 2 {
					t.Errorf("logged %d times: %v", n, a.log)
				}
			})
		})
	}
}

func TestHostile_certificates_that_the_key_has_not_signed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, net: newNetwork(), key: testKey}
		a, b := c.start(1), c.start(2)
		certificate, _, err := issueCertificate(otherKey)
		testkit.Check(t, err)
		own, _, err := issueCertificate(testKey)
		testkit.Check(t, err)
		for name, cfg := range map[string]*tls.Config{
			"of another key": {InsecureSkipVerify: true, Certificates: []tls.Certificate{certificate},
				NextProtos: []string{alpn}},
			"none":             {InsecureSkipVerify: true, NextProtos: []string{alpn}},
			"another protocol": {InsecureSkipVerify: true, Certificates: []tls.Certificate{own}},
			"TLS 1.2": {InsecureSkipVerify: true, Certificates: []tls.Certificate{own}, NextProtos: []string{alpn},
				MaxVersion: tls.VersionTLS12},
		} {
			nc, err := c.net.dialer("stranger:1")(context.Background(), "tcp", a.addr)
			testkit.Check(t, err)
			client := tls.Client(nc, cfg)
			_, _ = client.Write(hello{Service: control, From: 5, To: 1, Instance: 77, ClusterID: "the cluster"}.append())
			if got, _ := io.ReadAll(client); len(got) > 0 {
				t.Errorf("%s was answered", name)
			}
			_ = nc.Close()
			unmoved(t, a, b)
		}
	})
}

func TestHostile_nodes_in_the_wrong_place(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		foreign := c.start(3, func(cfg *Config) { cfg.ClusterID = func() string { return "another cluster" } })
		ctx := context.Background()
		wantRefused := func(what, text string, err error) {
			t.Helper()
			if !errors.Is(err, errNotSent) || !strings.Contains(err.Error(), text) {
				t.Errorf("%s: %v", what, err)
			}
		}
		_, err := foreign.Call(ctx, 1, []byte("x"))
		wantRefused("another cluster's node", `cluster "the cluster", not "another cluster"`, err)
		foreign.Send(1, []byte("x"))
		c.look(4, a.addr)
		_, err = b.Call(ctx, 4, []byte("x"))
		wantRefused("another node's address", "this is node 1, not node 4", err)
		_, err = b.Dial(ctx, 4)
		wantRefused("another node's address", "this is node 1, not node 4", err)
		b.Send(4, []byte("x"))
		twin := c.start(5, func(cfg *Config) { cfg.NodeID = func() int32 { return 1 } })
		_, err = twin.CallAddress(ctx, a.addr, []byte("x"))
		wantRefused("a node of the same id", "this node also has ID 1", err)
		settle(30 * time.Second)
		unmoved(t, a, b)
		for _, k := range []rejectionKind{kindCluster, kindNode, kindSameNode} {
			if n := a.log.count(k.String()); n != 1 {
				t.Errorf("%v: logged %d times", k, n)
			}
		}
		if n := b.log.count("an unexpected node responded at a broker's address"); n != 1 {
			t.Errorf("logged %d times: %v", n, b.log)
		}
	})
}

// TestHostile_responses_from_the_wrong_node_are_rejected: another node than the expected one isn't used, even if it
// accepts the hello.
func TestHostile_responses_from_the_wrong_node_are_rejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, net: newNetwork()}
		a := c.start(1)
		l := c.net.listen(addressOf(2))
		defer l.Close()
		for _, said := range [][]byte{
			helloResponse{Status: accepted, Node: 3, Instance: 7}.append(), helloResponse{Status: accepted, Node: -1,
				Instance: 7}.append(),
			helloResponse{Status: accepted, Node: 2}.append(), []byte("HTTP/1.1 400 Bad Request\r\n\r\n"), nil,
		} {
			go func() {
				nc, err := l.Accept()
				if err != nil {
					return
				}
				if _, err := readHello(nc); err == nil {
					_, _ = nc.Write(said)
				}
				_ = nc.Close()
			}()
			if _, err := a.Dial(context.Background(), 2); !errors.Is(err, errNotSent) {
				t.Errorf("%q: %v", said, err)
			}
			synctest.Wait()
		}
	})
}

// shaken returns a connection after its hello. Whoever has the key can get that far.
func handshaken(t *testing.T, c *cluster, m *member, service service) net.Conn {
	t.Helper()
	nc, err := c.net.dialer("stranger:1")(context.Background(), "tcp", m.addr)
	testkit.Check(t, err)
	if nc, err = m.secureClient(context.Background(), nc); err != nil {
		t.Fatal(err)
	}
	greeting := hello{Service: service, From: 9, To: m.id, Instance: 99, ClusterID: "the cluster"}
	if _, err := nc.Write(greeting.append()); err != nil {
		t.Fatal(err)
	}
	if a, err := readHelloResponse(nc); err != nil || a.Status != accepted {
		t.Fatalf("%+v, %v", a, err)
	}
	return nc
}

func TestHostile_malformed_frames_close_only_their_connection(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		for name, send := range map[string]struct {
			service service
			bytes   []byte
		}{
			"a Raft message that is too large": {raft, binary.BigEndian.AppendUint32(nil, maxRaftMessage+1)},
			"the largest length":               {raft, []byte{0xff, 0xff, 0xff, 0xff}},
			"a request that is too large":      {control, binary.BigEndian.AppendUint32(nil, maxControlMessage+1)},
			"a request without a head":         {control, []byte{0, 0, 0, 3, 1, 2, 3}},
		} {
			nc := handshaken(t, c, a, send.service)
			go func() { _, _ = nc.Write(send.bytes) }()
			if _, err := io.Copy(io.Discard, nc); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%s: the connection stays", name)
			}
			_ = nc.Close()
			unmoved(t, a, b)
		}
		if n := a.log.count("rejected a connection"); n != 1 {
			t.Errorf("logged %d times: %v", n, a.log)
		}
	})
}

func TestHostile_frames_take_memory_as_they_come(t *testing.T) {
	announced := binary.BigEndian.AppendUint32(nil, maxRaftMessage)
	allocated := testing.AllocsPerRun(1, func() {})
	result := testing.Benchmark(func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := readFrame(io.MultiReader(bytes.NewReader(announced), bytes.NewReader(make([]byte, 100))),
				maxRaftMessage); !errors.Is(err, io.ErrUnexpectedEOF) {
				b.Fatal(err)
			}
		}
	})
	if n := result.AllocedBytesPerOp(); n > 2*chunkBytes {
		t.Errorf("%d bytes for a frame that didn't come (%v)", n, allocated)
	}
}

func TestHostile_slow_and_many_handshakes_do_not_lock_out_other_nodes(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		began := time.Now()
		slow, err := c.net.dialer("stranger:1")(context.Background(), "tcp", a.addr)
		testkit.Check(t, err)
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			for _, x := range []byte("KBPR\x00\x01\x00\xff and so on, a byte now and then") {
				if _, err := slow.Write([]byte{x}); err != nil {
					return
				}
				time.Sleep(time.Second)
			}
		}()
		_, _ = io.ReadAll(slow)
		if took := time.Since(began); took > handshakeTimeout {
			t.Errorf("it was given %v", took)
		}
		_ = slow.Close()
		<-stopped
		var all []net.Conn
		for range 4 * maxHandshakes {
			nc, err := c.net.dialer("stranger:1")(context.Background(), "tcp", a.addr)
			testkit.Check(t, err)
			all = append(all, nc)
			if len(all)%100 == 0 {
				synctest.Wait()
			}
		}
		synctest.Wait()
		a.Peers.mu.Lock()
		if n := len(a.handshakes); n > maxHandshakes {
			t.Errorf("%d are in their handshake", n)
		}
		a.Peers.mu.Unlock()
		began = time.Now()
		unmoved(t, a, b)
		if took := time.Since(began); took > 0 {
			t.Errorf("a friend waited %v", took)
		}
		for _, nc := range all {
			_ = nc.Close()
		}
	})
}

func TestHostile_connections_of_a_node_have_a_bound(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a := c.start(1)
		var all []net.Conn
		for range 3 * maxConnectionsPerNode {
			all = append(all, handshaken(t, c, a, raft))
		}
		synctest.Wait()
		a.Peers.mu.Lock()
		if n := len(a.Peers.conns); n != maxConnectionsPerNode {
			t.Errorf("%d connections", n)
		}
		a.Peers.mu.Unlock()
		last := all[len(all)-1]
		if _, err := last.Write(append([]byte{0, 0, 0, 2}, "hi"...)); err != nil {
			t.Error("the newest was closed:", err)
		}
		synctest.Wait()
		if got := a.got.messages(9); !slices.Equal(got, []string{"hi"}) {
			t.Errorf("%q", got)
		}
		for _, nc := range all {
			_ = nc.Close()
		}
	})
}

func TestHostile_requests_that_are_served_have_a_bound(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a := c.start(1)
		release := make(chan struct{})
		a.got.onCall = func(ctx context.Context, _ int32, _ []byte) []byte {
			select {
			case <-release:
			case <-ctx.Done():
			}
			return nil
		}
		nc := handshaken(t, c, a, control)
		go func() { _, _ = io.Copy(io.Discard, nc) }()
		go func() {
			for i := range 4 * maxServedCalls {
				f := requestFrame(uint64(i), 60_000, []byte("x"))
				if _, err := nc.Write(append(f.head[:], f.body...)); err != nil {
					return
				}
			}
		}()
		synctest.Wait()
		if n := len(a.got.happened()); n != maxServedCalls {
			t.Errorf("%d are being served", n)
		}
		close(release)
		synctest.Wait()
		if n := len(a.got.happened()); n != 4*maxServedCalls {
			t.Errorf("%d were served", n)
		}
		_ = nc.Close()
	})
}
