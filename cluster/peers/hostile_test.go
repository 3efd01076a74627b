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
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// sendUnauthenticated connects to a node as a stranger, sends bytes, and returns what it gets until the connection
// ends.
func sendUnauthenticated(t *testing.T, c *cluster, m *member, say []byte) []byte {
	t.Helper()
	nc, err := c.net.dialer("stranger:1")(context.Background(), "tcp", m.addr)
	testkit.Check(t, err)
	defer nc.Close()
	go func() { _, _ = nc.Write(say) }()
	got, _ := io.ReadAll(nc)
	return got
}

// checkUndisturbed checks that nothing has reached a node's handler, and that the node still serves another one.
func checkUndisturbed(t *testing.T, after string, m, friend *member) {
	t.Helper()
	synctest.Wait()
	expect.Equal(t, "events at the handler after "+after, m.got.happened(), nil)
	got, err := friend.Call(context.Background(), m.id, []byte("x"))
	checkResponse(t, "call from a node of the cluster after "+after, got, err, fmt.Sprintf("%d: x", friend.id))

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
					t.Errorf("response to %s: got %q, want none", name, got)
				}
			}
			checkUndisturbed(t, name, a, b)
		}
		a.log.checkCountBetween(t, "rejected a connection", 1, 3) // one for each kind of rejection

		before := a.log.count("rejected a connection")
		time.Sleep(rejectionLogInterval)
		sendUnauthenticated(t, c, a, says["HTTP"])
		synctest.Wait()
		a.log.checkCount(t, "rejected a connection", before+1)
		a.log.checkCount(t, "suppressed=", 1)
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

				_, err := stranger.Call(ctx, 1, []byte("x"))
				expect.ErrorIs(t, "the stranger's Call", err, errNotSent)
				expect.ErrorContains(t, "the stranger's Call", err, "key")
				_, err = stranger.CallAddress(ctx, a.addr, []byte("x"))
				expect.ErrorIs(t, "the stranger's CallAddress", err, errNotSent)
				_, err = stranger.Dial(ctx, 1)
				expect.ErrorIs(t, "the stranger's Dial", err, errNotSent)
				stranger.Send(1, []byte("x"))

				_, err = a.Call(ctx, 3, []byte("x"))
				expect.ErrorIs(t, "Call to the stranger", err, errNotSent)
				a.Send(3, []byte("x"))

				settle(30 * time.Second)
				checkUndisturbed(t, "the stranger's attempts", a, b)
				expect.Equal(t, "events at the stranger's handler", stranger.got.happened(), nil)
				a.log.checkCountBetween(t, "rejected a connection", 1, 2)
			})
		})
	}
}

func TestHostile_TLS_without_a_certificate_of_the_key_gets_no_response(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, net: newNetwork(), key: testKey}
		a, b := c.start(1), c.start(2)
		certificate, _, err := issueCertificate(otherKey)
		testkit.Check(t, err)
		own, _, err := issueCertificate(testKey)
		testkit.Check(t, err)
		for name, cfg := range map[string]*tls.Config{
			"a certificate of another key": {InsecureSkipVerify: true, Certificates: []tls.Certificate{certificate},
				NextProtos: []string{alpn}},
			"no certificate":   {InsecureSkipVerify: true, NextProtos: []string{alpn}},
			"another protocol": {InsecureSkipVerify: true, Certificates: []tls.Certificate{own}},
			"TLS 1.2": {InsecureSkipVerify: true, Certificates: []tls.Certificate{own}, NextProtos: []string{alpn},
				MaxVersion: tls.VersionTLS12},
		} {
			nc, err := c.net.dialer("stranger:1")(context.Background(), "tcp", a.addr)
			testkit.Check(t, err)
			client := tls.Client(nc, cfg)
			_, _ = client.Write(hello{Service: control, From: 5, To: 1, Instance: 77, ClusterID: "the cluster"}.append())
			if got, _ := io.ReadAll(client); len(got) > 0 {
				t.Errorf("response to a hello with %s: got %q, want none", name, got)
			}
			_ = nc.Close()
			checkUndisturbed(t, "a hello with "+name, a, b)
		}
	})
}

func TestHostile_a_wrong_cluster_ID_or_node_ID_is_rejected(t *testing.T) {
	inMemory(t, func(t *testing.T, c *cluster) {
		a, b := c.start(1), c.start(2)
		foreign := c.start(3, func(cfg *Config) { cfg.ClusterID = func() string { return "another cluster" } })
		ctx := context.Background()
		checkRejected := func(what, text string, err error) {
			t.Helper()
			expect.ErrorIs(t, what, err, errNotSent)
			expect.ErrorContains(t, what, err, text)
		}

		_, err := foreign.Call(ctx, 1, []byte("x"))
		checkRejected("Call from another cluster's node", `cluster "the cluster", not "another cluster"`, err)
		foreign.Send(1, []byte("x"))

		c.look(4, a.addr)
		_, err = b.Call(ctx, 4, []byte("x"))
		checkRejected("Call to another node's address", "this is node 1, not node 4", err)
		_, err = b.Dial(ctx, 4)
		checkRejected("Dial to another node's address", "this is node 1, not node 4", err)
		b.Send(4, []byte("x"))

		twin := c.start(5, func(cfg *Config) { cfg.NodeID = func() int32 { return 1 } })
		_, err = twin.CallAddress(ctx, a.addr, []byte("x"))
		checkRejected("CallAddress from a node with the same ID", "this node also has ID 1", err)

		settle(30 * time.Second)
		checkUndisturbed(t, "the rejected connections", a, b)
		for _, k := range []rejectionKind{kindCluster, kindNode, kindSameNode} {
			a.log.checkCount(t, k.String(), 1)
		}
		b.log.checkCount(t, "an unexpected node responded at a broker's address", 1)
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
			_, err := a.Dial(context.Background(), 2)
			expect.ErrorIs(t, fmt.Sprintf("Dial with the response %q", said), err, errNotSent)
			synctest.Wait()
		}
	})
}

// handshaken returns a connection after its hello. Any process that has the key can get that far.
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
	response, err := readHelloResponse(nc)
	expect.RequireNoError(t, "reading the response to the hello", err)
	if response.Status != accepted {
		t.Fatalf("response to the hello: got %+v, want the status %v", response, accepted)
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
				t.Errorf("connection after %s: got %q, want it to be closed", name, err)
			}
			_ = nc.Close()
			checkUndisturbed(t, name, a, b)
		}
		a.log.checkCount(t, "rejected a connection", 1)
	})
}

func TestHostile_a_frame_allocates_only_for_bytes_that_have_arrived(t *testing.T) {
	announced := binary.BigEndian.AppendUint32(nil, maxRaftMessage)
	var err error
	result := testing.Benchmark(func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			_, err = readFrame(io.MultiReader(bytes.NewReader(announced), bytes.NewReader(make([]byte, 100))), maxRaftMessage)
		}
	})

	expect.ErrorIs(t, "reading a frame that ends after 100 bytes", err, io.ErrUnexpectedEOF)
	if n := result.AllocedBytesPerOp(); n > 2*chunkBytes {
		t.Errorf("bytes allocated for a frame that ends after 100 bytes: got %d, want at most %d", n, 2*chunkBytes)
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
			t.Errorf("duration of a slow handshake: got %v, want at most %v", took, handshakeTimeout)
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
			t.Errorf("connections in their handshake: got %d, want at most %d", n, maxHandshakes)
		}
		a.Peers.mu.Unlock()

		began = time.Now()
		checkUndisturbed(t, "many idle connections", a, b)
		expect.Equal(t, "delay of the call from a node of the cluster", time.Since(began), 0)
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
		expect.Equal(t, "connections from one node", len(a.Peers.conns), maxConnectionsPerNode)
		a.Peers.mu.Unlock()

		last := all[len(all)-1]
		_, err := last.Write(append([]byte{0, 0, 0, 2}, "hi"...))
		expect.ErrorIs(t, "write on the latest connection", err, nil)
		synctest.Wait()
		expect.Equal(t, "messages from the latest connection", a.got.messages(9), []string{"hi"})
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
		expect.Equal(t, "requests at the blocked handler", len(a.got.happened()), maxServedCalls)

		close(release)
		synctest.Wait()
		expect.Equal(t, "requests served after the handler's release", len(a.got.happened()), 4*maxServedCalls)
		_ = nc.Close()
	})
}
