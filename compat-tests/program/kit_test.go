// Package program tests the built binary as users see it: command line, files and environment, messages when it can't
// start, addresses that clients are told, readiness, health, metrics, and stopping.
package program

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// patience is how long tests wait for something that must happen.
const patience = 30 * time.Second

func TestMain(m *testing.M) { proc.Main(m) }

// invocation is a command line, with its environment, folder and limits.
type invocation struct {
	args []string
	env  []string // NAME=VALUE
	dir  string   // the working directory; a folder of the test's where empty
	// files is how many descriptors the process may have; 0 means as many as the test.
	files int
	// wrapper, unless nil, is a command that runs the program.
	wrapper []string
	// change, unless nil, changes the command just before launch starts it.
	change func(*exec.Cmd)
}

func (i invocation) command(t *testing.T) *exec.Cmd {
	t.Helper()
	if i.dir == "" {
		i.dir = t.TempDir()
	}
	line := slices.Concat(i.wrapper, []string{proc.Binary(t)}, i.args)
	if i.files > 0 {
		line = append([]string{"sh", "-c", `ulimit -n "$0" && exec "$@"`, strconv.Itoa(i.files)}, line...)
	}
	cmd := exec.CommandContext(context.Background(), line[0], line[1:]...)
	cmd.Dir = i.dir
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "KAFKA_") && !strings.HasPrefix(e, "KBROKER_") && !strings.HasPrefix(e, "CLUSTER_ID=") {
			cmd.Env = append(cmd.Env, e)
		}
	}
	cmd.Env = append(cmd.Env, i.env...)
	return cmd
}

// finish runs a command that must end by itself.
func (i invocation) finish(t *testing.T) (code int, stdout, stderr string) {
	t.Helper()
	cmd := i.command(t)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	testkit.Check(t, cmd.Start())
	late := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
	defer late.Stop()
	_ = cmd.Wait() // the exit code says how
	return cmd.ProcessState.ExitCode(), out.String(), errOut.String()
}

// process is a running broker.
type process struct {
	cmd   *exec.Cmd
	log   *lines
	ended chan struct{}
	addrs []string // Kafka's, as it says once it is ready
	http  string
}

// launch starts a process and doesn't wait.
func (i invocation) launch(t *testing.T) *process {
	t.Helper()
	ended := make(chan struct{})
	p := &process{cmd: i.command(t), log: &lines{ended: ended}, ended: ended}
	p.cmd.Stdout, p.cmd.Stderr = p.log, p.log
	if i.change != nil {
		i.change(p.cmd)
	}
	testkit.Check(t, p.cmd.Start())
	go func() {
		defer close(p.ended)
		_ = p.cmd.Wait() // the exit code says how
	}()
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill()
		<-p.ended
		if t.Failed() {
			t.Logf("the broker said:\n%s", p.log)
		}
	})
	return p
}

// start starts a process, and waits until it logs that it is ready.
func (i invocation) start(t *testing.T) *process {
	t.Helper()
	p := i.launch(t)
	line := p.log.await(t, "ready listen=")
	for _, f := range strings.Fields(line) {
		if v, ok := strings.CutPrefix(f, "listen="); ok {
			p.addrs = strings.Split(v, ",")
		}
		if v, ok := strings.CutPrefix(f, "http="); ok {
			p.http = v
		}
	}
	return p
}

// start starts a broker in memory, on free ports of 127.0.0.1. Further arguments override that.
func start(t *testing.T, args ...string) *process {
	t.Helper()
	given := []string{"--http", "127.0.0.1:0", "--data-dir", "memory:", "--memory-budget", "64MiB"}
	if !slices.Contains(args, "--listen") { // it adds up
		given = append(given, "--listen", "127.0.0.1:0")
	}
	return invocation{args: append(given, args...)}.start(t)
}

// end sends a signal, and returns the exit code; -1 if the signal killed the process.
func (p *process) end(t *testing.T, sig syscall.Signal) int {
	t.Helper()
	if err := p.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Fatal(err)
	}
	return p.await(t)
}

// stop ends the process by SIGTERM, which must go well.
func (p *process) stop(t *testing.T) {
	t.Helper()
	if code := p.end(t, syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func (p *process) await(t *testing.T) int {
	t.Helper()
	select {
	case <-p.ended:
	case <-time.After(patience):
		t.Fatalf("it is still running:\n%s", p.log)
	}
	return p.cmd.ProcessState.ExitCode()
}

// lines holds the lines that a process prints.
type lines struct {
	testkit.Output
	ended <-chan struct{} // closed when no more come
}

// with lists the lines that contain a text.
func (l *lines) with(text string) (found []string) {
	for line := range strings.Lines(l.String()) {
		if strings.Contains(line, text) {
			found = append(found, strings.TrimSpace(line))
		}
	}
	return found
}

// await waits for a line that contains a text.
func (l *lines) await(t *testing.T, text string) string {
	t.Helper()
	testkit.Await(t, patience, "a line with "+text, func() bool {
		select {
		case <-l.ended:
			return true
		default:
			return len(l.with(text)) > 0
		}
	})
	found := l.with(text)
	if len(found) == 0 {
		t.Fatalf("the process has ended without a line with %q", text)
	}
	return found[0]
}

// freePort returns a free port.
func freePort(t *testing.T) string {
	t.Helper()
	addr := testkit.FreeAddr(t)
	_, port, _ := net.SplitHostPort(addr)
	return port
}

func client(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(t, append([]kgo.Opt{kgo.SeedBrokers(addr), kgo.MetadataMinAge(20 * time.Millisecond)},
		opts...)...)
}

func within(t *testing.T) context.Context { return testkit.Within(t, patience) }

// get sends an HTTP request, and returns status and body; status 0 if there is no answer.
func get(t *testing.T, method, url, body string) (status int, answer string) {
	t.Helper()
	req, err := http.NewRequestWithContext(within(t), method, url, strings.NewReader(body))
	testkit.Check(t, err)
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := c.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	testkit.Check(t, err)
	return resp.StatusCode, string(b)
}

// conn is a connection to which tests write requests by hand.
type conn struct {
	net.Conn
	t    *testing.T
	sent int32
}

func dial(t *testing.T, addr string) *conn { return over(t, testkit.Dial(t, addr)) }

func over(t *testing.T, c net.Conn) *conn {
	t.Helper()
	t.Cleanup(func() { c.Close() })
	testkit.Check(t, c.SetDeadline(time.Now().Add(patience)))
	return &conn{Conn: c, t: t}
}

func (c *conn) send(r kmsg.Request) {
	c.t.Helper()
	c.sent++
	_, err := c.Write(testkit.Frame("program", r, c.sent))
	testkit.Check(c.t, err)
}

// receive reads the answer to a request.
func (c *conn) receive(r kmsg.Request) kmsg.Response {
	c.t.Helper()
	resp, err := c.read(r)
	if err != nil {
		c.t.Fatal(err)
	}
	return resp
}

func (c *conn) read(r kmsg.Request) (kmsg.Response, error) {
	resp := r.ResponseKind()
	_, err := testkit.ReadResponse(c, resp)
	return resp, err
}

func (c *conn) ask(r kmsg.Request) kmsg.Response {
	c.t.Helper()
	c.send(r)
	return c.receive(r)
}
