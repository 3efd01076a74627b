package wire

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/tlsconn"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// divertedConn is a connection whose reads or writes can be replaced after the handshake.
type divertedConn struct {
	net.Conn
	read  func([]byte) (int, error)
	write func([]byte) (int, error)
}

func divertible(nc net.Conn) *divertedConn {
	return &divertedConn{Conn: nc, read: nc.Read, write: nc.Write}
}

func (d *divertedConn) Read(p []byte) (int, error)  { return d.read(p) }
func (d *divertedConn) Write(p []byte) (int, error) { return d.write(p) }

// tlsStream is a TLS session whose client writes to sent, from which the server reads.
type tlsStream struct {
	client *tls.Conn
	server *tlsconn.Conn
	socket *divertedConn // the server's
	sent   bytes.Buffer
}

func newTLSStream(t *testing.T, version uint16) *tlsStream {
	t.Helper()
	certificate, trusted := certified("broker")
	near, far := net.Pipe()
	t.Cleanup(func() { _ = errors.Join(near.Close(), far.Close()) })
	s := &tlsStream{socket: divertible(near)}
	s.server = tlsconn.Server(s.socket, &tls.Config{Certificates: []tls.Certificate{certificate},
		SessionTicketsDisabled: true})
	out := divertible(far)
	s.client = tls.Client(out, &tls.Config{RootCAs: trusted, ServerName: "broker", MaxVersion: version,
		DynamicRecordSizingDisabled: true})
	done := make(chan error)
	go func() { done <- s.client.HandshakeContext(t.Context()) }()
	testkit.Check(t, errors.Join(s.server.HandshakeContext(t.Context()), <-done))
	out.write = s.sent.Write
	s.socket.read = s.sent.Read
	s.socket.write = io.Discard.Write
	return s
}

func TestTLS_input_is_intact_for_any_sizes_of_records_reads_and_buffers(t *testing.T) {
	for seed := range byte(40) {
		source := rand.NewChaCha8([32]byte{seed})
		random := rand.New(source)
		size := func() int { return 1 + random.IntN(1<<random.IntN(18)) }
		s := newTLSStream(t, []uint16{tls.VersionTLS12, tls.VersionTLS13}[seed%2])
		want := make([]byte, 1<<20)
		testkit.Must(source.Read(want))
		for rest := want; len(rest) > 0; {
			rest = rest[testkit.Must(s.client.Write(rest[:min(size(), len(rest))])):]
		}
		testkit.Check(t, s.client.CloseWrite())

		s.socket.read = func(p []byte) (int, error) {
			if random.IntN(10) == 0 {
				return 0, os.ErrDeadlineExceeded // as when the connection has become idle
			}
			return s.sent.Read(p[:min(size(), len(p))])
		}

		var got []byte
		var err error
		for err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			var n int
			p := make([]byte, size())
			n, err = s.server.Read(p)
			got = append(got, p[:n]...)
		}

		expect.RequireErrorIs(t, fmt.Sprintf("seed %d: last read, after %d bytes", seed, len(got)), err, io.EOF)
		if !bytes.Equal(got, want) {
			t.Fatalf("seed %d: input: got %d bytes, want %d; they differ at byte %d", seed, len(got), len(want),
				firstDifference(got, want))
		}
	}
}

func TestTLS_input_ends_before_a_corrupt_record(t *testing.T) {
	s := newTLSStream(t, tls.VersionTLS13)
	for _, record := range []string{"one", "two", "six"} {
		testkit.Must(s.client.Write([]byte(record)))
	}
	s.sent.Bytes()[s.sent.Len()/2] ^= 1
	p := make([]byte, 1000)
	n, err := s.server.Read(p)
	expect.Equal(t, "input before the corrupt record", string(p[:n]), "one")
	if err == nil {
		t.Error("reading a corrupt record: got no error, want one")
	}
}

func TestTLS_pipelined_requests_are_batched(t *testing.T) {
	const inFlight = 5
	for batchBytes, want := range map[int]int{10_000: inFlight, 100_000: 2} {
		var grouped atomic.Bool
		s := startTLS(t, func(r *Request) {
			var all []*Request
			for ; r != nil; r = r.NextPipelined() {
				all = append(all, r)
			}
			grouped.CompareAndSwap(false, len(all) >= want)
			for _, r := range all {
				respondEmpty(r)
			}
		}, nil)
		socket := divertible(s.dial().nc)
		c := newClient(t, tls.Client(socket, &tls.Config{RootCAs: s.trusted, ServerName: "broker"}))
		c.want(c.send(4, apiVersions()))
		var burst bytes.Buffer
		socket.write = burst.Write
		req := &kmsg.ProduceRequest{Acks: 1, Topics: []kmsg.ProduceRequestTopic{
			{Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, batchBytes)}}},
		}}
		eventually(t, fmt.Sprintf("the handler gets %d requests of %d bytes in one call", want, batchBytes), func() bool {
			var ids []int32
			for range inFlight {
				ids = append(ids, c.send(9, req))
			}
			testkit.Must(burst.WriteTo(socket.Conn))
			for _, id := range ids {
				c.want(id)
			}
			return grouped.Load()
		})
	}
}

// Otherwise a client that always has a further request on its way would keep the overdraft from all others.
func TestTLS_the_holder_of_the_overdraft_reads_only_to_the_end_of_its_frame(t *testing.T) {
	c := &Conn{nc: &secureConn{}, in: input{
		buf:         &buffer{b: make([]byte, 256<<10)},
		w:           70_000,
		need:        100_000,
		reservation: reservation{hasOverdraft: true},
	}}
	expect.Equal(t, "bytes to read with 70,000 of 100,000 received", len(testkit.Must(c.readSpace())), 30_000)
}

func TestTLS_a_response_to_another_broker_takes_one_write(t *testing.T) {
	s := newTLSStream(t, tls.VersionTLS13)
	writes := 0
	s.socket.write = func(p []byte) (int, error) {
		writes++
		return len(p), nil
	}
	var response responseBatch
	for range 40 {
		response.chunks = append(response.chunks, vfs.Chunk{Bytes: make([]byte, 1000)})
	}

	c := &Conn{nc: s.server, srv: New(Config{})}
	testkit.Check(t, c.writePlain(&response))
	expect.Equal(t, "writes for 40 chunks", writes, 1)
}
