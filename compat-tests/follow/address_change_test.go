package follow

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// movableAddress stands for a DNS name or a load balancer: it forwards connections to a broker that can be changed.
type movableAddress struct {
	net.Listener
	mu     sync.Mutex
	target string
	conns  []net.Conn
}

func newMovableAddress(t *testing.T) *movableAddress {
	a := &movableAddress{Listener: testkit.Must((&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0"))}
	t.Cleanup(func() { _ = a.Close(); a.pointAt("") })
	forward := func(to, from net.Conn) { _, _ = io.Copy(to, from); _ = to.Close() }
	go func() {
		for client, err := a.Accept(); err == nil; client, err = a.Accept() {
			a.mu.Lock()
			if broker, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", a.target); err == nil {
				a.conns = append(a.conns, client)
				go forward(broker, client)
				go forward(client, broker)
			} else {
				_ = client.Close()
			}
			a.mu.Unlock()
		}
	}()
	return a
}

// pointAt changes the broker, and closes all connections.
func (a *movableAddress) pointAt(target string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.conns {
		_ = c.Close()
	}
	a.target, a.conns = target, nil
}

// startBehind starts a broker with a listener that advertises the address, and returns where that listener is.
func startBehind(t *testing.T, a *movableAddress) (b steered, direct, behind string) {
	direct, behind = testkit.FreeAddr(t), testkit.FreeAddr(t)
	http := testkit.FreeAddr(t)
	file := testkit.TempFile(t, "server.properties", strings.Join([]string{
		"listeners=PLAINTEXT://" + direct + ",CLIENTS://" + behind,
		"advertised.listeners=PLAINTEXT://" + direct + ",CLIENTS://" + a.Addr().String(),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT",
		"group.consumer.min.session.timeout.ms=6000", "group.consumer.session.timeout.ms=6000",
		"group.consumer.min.heartbeat.interval.ms=500", "group.consumer.heartbeat.interval.ms=500",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
	}, "\n"))
	b = steered{t, proc.StartConfigured(t, direct, "--config", file, "--data-dir", t.TempDir(), "--http", http)}
	b.HTTP = http
	return b, direct, behind
}

// The Java test needs this only if the consumer's coordinator connection is among the first to reconnect.
func TestAddress_change_closes_a_connection_that_expects_the_source(t *testing.T) {
	t.Parallel()
	b := steered{t, proc.Start(t)}
	b.follow("start", "prod", "--from", proc.Start(t).Addr)
	conn := testkit.Must((&net.Dialer{}).DialContext(t.Context(), "tcp", b.Addr))
	defer conn.Close()
	request := &kmsg.ApiVersionsRequest{Version: 5, ClientSoftwareName: "test", ClientSoftwareVersion: "1",
		ClusterID: new("the-source"), NodeID: 1}
	testkit.Must(conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)))

	testkit.Check(t, conn.SetDeadline(time.Now().Add(patience)))
	frame, err := io.ReadAll(conn)
	testkit.Check(t, err)
	const sizeAndCorrelationID = 8
	response := kmsg.ApiVersionsResponse{Version: 5}
	testkit.Check(t, response.ReadFrom(frame[sizeAndCorrelationID:]))
	expect.ErrorCode(t, "ApiVersions", response.ErrorCode, kerr.RebootstrapRequired)
}

// The test takes half a minute, because it waits for a session and a transaction to time out.
func TestJava_clients_whose_address_changes(t *testing.T) {
	if os.Getenv("KBROKER_FOLLOW_JAVA") == "" {
		t.Skip("set KBROKER_FOLLOW_JAVA=1 to run it")
	}
	classpath := proc.Classpath(t, "../kafka.sh")
	for moment, want := range map[string]string{
		"between": "20 records, 0 duplicates",
		"inside":  "a new producer was needed\n20 records, 0 duplicates",
	} {
		t.Run(moment+" transactions", func(t *testing.T) {
			t.Parallel()
			address := newMovableAddress(t)
			_, from, old := startBehind(t, address)
			b, _, next := startBehind(t, address)
			at(t, from).create("orders", 2)
			b.follow("start", "prod", "--from", from, "--interval", "500ms")
			address.pointAt(old)

			java := exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classpath,
				"testdata/AddressChange.java", address.Addr().String(), moment)
			var log bytes.Buffer
			java.Stderr = &log
			in, out := testkit.Must(java.StdinPipe()), bufio.NewReader(testkit.Must(java.StdoutPipe()))
			testkit.Check(t, java.Start())
			if line, _ := out.ReadString('\n'); line != "ready\n" {
				t.Fatalf("the clients printed %q", line)
			}
			promoted := b.promoting("--quiet", "1s")
			address.pointAt(next)
			fmt.Fprintln(in)
			got := strings.TrimSpace(string(testkit.Must(io.ReadAll(out))))
			if err := java.Wait(); err != nil || got != want {
				t.Errorf("got %q and %v, want %q", got, err, want)
			}
			t.Log(log.String())
			promoted()
		})
	}
}
