// Package proc runs the built broker as a process of its own, for tests with real clients.
package proc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/netproxy"
	"github.com/kbroker/kbroker/internal/testutil/freeport"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// startLimit is how long a broker may take to become ready. One that takes longer is broken.
const startLimit = 30 * time.Second

// Broker is a broker whose data directory and address stay the same, while its process may exit and restart.
type Broker struct {
	Addr string // Kafka's port, as clients reach it
	HTTP string
	Dir  string
	// Tee, if set, gets all output of the processes that are started afterwards.
	Tee io.Writer
	// Env has further variables, as NAME=VALUE, for the processes that are started afterwards.
	Env []string

	listen string // Kafka's port itself: Addr, or what a front at Addr leads to
	bin    string
	args   []string
	other  bool // not ours: args are all that it is started with
	fronts []*netproxy.Front
	cmd    *exec.Cmd
	log    *tail
	done   chan struct{}
	ready  *readyWatcher
	disk   *slowDisk // nil: fsyncs aren't delayed
	// descriptors is the limit of open files; 0: that of the test.
	descriptors int
	// portOnly is set for a program that may never print readyText.
	portOnly bool
}

// Binary returns the path of the broker to test: $KBROKER_BIN, or one that is built for this test run.
func Binary(t testing.TB) string {
	t.Helper()
	if bin := os.Getenv("KBROKER_BIN"); bin != "" {
		return bin
	}
	bin := t.TempDir() + "/kbroker"
	testkit.Check(t, build(bin))
	return bin
}

func build(bin string) error {
	out, err := exec.CommandContext(context.Background(), "go", "build", "-o", bin,
		"github.com/kbroker/kbroker/cmd/kbroker").CombinedOutput()
	if err != nil {
		return fmt.Errorf("building the broker: %w\n%s", err, out)
	}
	return nil
}

// Main is a TestMain that builds the broker once, for packages that call Binary often. It also keeps the brokers off a
// disk that is nearly full.
func Main(m *testing.M) {
	noRoom = !findRoom()
	if os.Getenv("KBROKER_BIN") == "" {
		dir := testkit.Must(os.MkdirTemp("", "kbroker"))
		defer os.RemoveAll(dir) //nolint:errcheck // the system cleans its temporary folder, too
		bin := filepath.Join(dir, "kbroker")
		if err := errors.Join(build(bin), os.Setenv("KBROKER_BIN", bin)); err != nil {
			panic(err)
		}
	}
	m.Run()
}

// runLimit is how long a program of Run may take. One that takes longer is stuck.
const runLimit = 3 * time.Minute

// Run runs a program that has to succeed, and returns what it printed.
func Run(t testing.TB, command ...string) string {
	t.Helper()
	out, err := exec.CommandContext(testkit.Within(t, runLimit), command[0], command[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%.500s: %v\n%s", strings.Join(command, " "), err, out)
	}
	return string(out)
}

// RunUntilDone is Run for a program whose last word is "done".
func RunUntilDone(t testing.TB, command ...string) {
	t.Helper()
	if out := Run(t, command...); !strings.HasSuffix(strings.TrimSpace(out), "done") {
		t.Fatalf("the program has ended early:\n%s", out)
	}
}

// ChaosTime returns how long a test keeps killing brokers: $KBROKER_CHAOS, or else usual.
func ChaosTime(t testing.TB, usual time.Duration) time.Duration {
	d, err := time.ParseDuration(cmp.Or(os.Getenv("KBROKER_CHAOS"), usual.String()))
	testkit.Check(t, err)
	return d
}

// Start starts a broker on free ports of 127.0.0.1, with its data in a temporary directory. It stops when the test
// ends.
func Start(t testing.TB, args ...string) *Broker {
	t.Helper()
	b := New(t, args...)
	b.Restart(t)
	return b
}

// StartOther starts a broker other than kbroker, from a command in which {addr}, {port} and {dir} are replaced.
func StartOther(t testing.TB, command []string) *Broker {
	t.Helper()
	b := &Broker{Addr: freeAddr(t), Dir: t.TempDir(), bin: command[0], other: true, portOnly: true}
	b.listen = b.Addr
	_, port, _ := strings.Cut(b.Addr, ":")
	for _, word := range command[1:] {
		b.args = append(b.args, strings.NewReplacer("{addr}", b.Addr, "{port}", port, "{dir}", b.Dir).Replace(word))
	}
	b.endWith(t)
	b.Restart(t)
	return b
}

// New is Start without starting the process.
func New(t testing.TB, args ...string) *Broker {
	t.Helper()
	b := &Broker{Addr: freeAddr(t), HTTP: freeAddr(t), Dir: t.TempDir(), bin: Binary(t), args: args}
	b.listen = b.Addr
	b.endWith(t)
	return b
}

// Use makes the next start run another build of the program.
func (b *Broker) Use(bin string) { b.bin = bin }

// LimitDescriptors limits the open files of the processes that are started afterwards. n must be within the hard limit.
func (b *Broker) LimitDescriptors(n int) { b.descriptors = n }

// endWith ends the process when the test ends.
func (b *Broker) endWith(t testing.TB) {
	t.Cleanup(func() {
		if b.cmd == nil {
			return
		}
		b.Kill()
		if t.Failed() {
			t.Logf("the broker's last lines:\n%s", b.log)
		}
	})
}

// Restart starts the process again, on the same address and data, and waits until it is ready.
func (b *Broker) Restart(t testing.TB) {
	t.Helper()
	if err := b.Up(); err != nil {
		t.Fatal(err)
	}
}

// Up is Restart for goroutines that may not end the test.
func (b *Broker) Up() error {
	if err := b.Begin(); err != nil {
		return err
	}
	return b.AwaitUp()
}

// Begin starts the process and doesn't wait: the first nodes of a cluster become ready only together.
func (b *Broker) Begin() error {
	args := b.args
	if !b.other {
		args = append([]string{"--listen", b.listen, "--http", b.HTTP, "--data-dir", b.Dir}, b.args...)
	}
	command := append([]string{b.bin}, args...)
	if b.descriptors > 0 {
		command = append([]string{"sh", "-c", `ulimit -n "$0" && exec "$@"`, strconv.Itoa(b.descriptors)}, command...)
	}
	b.cmd = exec.CommandContext(context.Background(), command[0], command[1:]...)
	if b.log == nil {
		b.log = &tail{}
		if err := b.log.keep(b.HTTP); err != nil {
			return err
		}
	}
	b.ready = &readyWatcher{}
	output := io.MultiWriter(b.log, cmp.Or(b.Tee, io.Discard), b.ready)
	b.cmd.Stderr, b.cmd.Stdout = output, output
	b.cmd.Env = slices.Concat(os.Environ(), b.Env, []string{"KBROKER_READY_TEXT=" + readyText + "(for the test)"})
	done := make(chan struct{})
	start := b.cmd.Start
	if b.disk != nil {
		start = func() error { return b.disk.start(b.cmd, done) }
	}
	if err := start(); err != nil {
		return err
	}
	b.done = done
	cmd := b.cmd
	go func() {
		defer close(done)
		_ = cmd.Wait() // how it ended is in its state
	}()
	return nil
}

// Pause stops the process with SIGSTOP: it doesn't respond, and its connections stay open.
// Its other threads keep working until one has received the signal, so Pause waits for them where /proc shows them.
func (b *Broker) Pause() error {
	if err := b.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return testkit.Retry(context.Background(), time.Minute, func() error {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", b.cmd.Process.Pid))
		for _, thread := range threads {
			status, _ := os.ReadFile(thread) // the thread may have exited
			_, state, _ := strings.Cut(string(status), "State:\t")
			if state != "" && strings.Contains("RSD", state[:1]) {
				return fmt.Errorf("%s has the state %s after SIGSTOP", thread, state[:1])
			}
		}
		return err
	})
}

// Resume continues a paused process, which doesn't notice that it was paused.
func (b *Broker) Resume() error { return b.cmd.Process.Signal(syscall.SIGCONT) }

// Running reports whether the process exists, paused or not.
func (b *Broker) Running() bool {
	if b.cmd == nil {
		return false
	}
	select {
	case <-b.done:
		return false
	default:
		return true
	}
}

// Kill kills the process with SIGKILL.
func (b *Broker) Kill() {
	for _, f := range b.fronts {
		f.Down() // so that new connections are refused immediately
	}
	b.end(syscall.SIGKILL)
}

// Stop sends SIGTERM, waits for the process to exit, and returns its exit code.
func (b *Broker) Stop() int { return b.end(syscall.SIGTERM) }

func (b *Broker) end(sig syscall.Signal) int {
	if err := b.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return -1
	}
	<-b.done
	return b.cmd.ProcessState.ExitCode()
}

// Command runs one of the binary's commands, and returns what it printed.
func (b *Broker) Command(t testing.TB, args ...string) (string, error) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), b.bin, args...).CombinedOutput()
	return string(out), err
}

// Pid returns the process id.
func (b *Broker) Pid() int { return b.cmd.Process.Pid }

// Output returns the last lines that the broker printed.
func (b *Broker) Output() string { return b.log.String() }

func freeAddr(t testing.TB) string { return freeAddrOf(t, "127.0.0.1") }

// freeAddrOf returns an address of a host, with a port that is free on the other hosts, too. A broker keeps it when it
// is killed and started again.
func freeAddrOf(t testing.TB, host string, others ...string) string {
	t.Helper()
	addr, err := freeport.Addr(t.Context(), host, others...)
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// tail holds the last lines that a process printed.
type tail struct {
	mu   sync.Mutex
	buf  bytes.Buffer
	file *os.File // nil: nothing else is kept
}

// keep also writes all output to a file if $KBROKER_TEST_LOGS names a directory. The file has the broker's address in
// its name.
func (t *tail) keep(addr string) (err error) {
	if dir := os.Getenv("KBROKER_TEST_LOGS"); dir != "" {
		t.file, err = os.OpenFile(filepath.Join(dir, strings.ReplaceAll(addr, ":", "_")+".log"),
			os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	}
	return err
}

const tailBytes = 16 << 10

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf.Write(p)
	if t.file != nil {
		_, _ = t.file.Write(p) // only for debugging
	}
	if n := t.buf.Len(); n > 2*tailBytes {
		t.buf.Next(n - tailBytes)
	}
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.buf.String()
}
