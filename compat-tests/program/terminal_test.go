package program

import (
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func checkCleanShutdown(t *testing.T, dir string) {
	t.Helper()
	_, err := os.Stat(filepath.Join(dir, ".kafka_cleanshutdown"))
	expect.ErrorIs(t, "looking for the marker of a clean shutdown", err, nil)
}

// startWith starts a broker whose command the test has changed, and waits until its HTTP port reports it ready.
func startWith(t *testing.T, dir string, change func(*exec.Cmd)) *process {
	t.Helper()
	address := "127.0.0.1:" + freePort(t)
	args := []string{"--listen", "127.0.0.1:0", "--http", address, "--data-dir", dir}
	p := invocation{args: args, change: change}.launch(t)
	code, _, stderr := invocation{args: []string{"healthcheck", "--http", address, "--wait", patience.String()}}.finish(t)
	expect.RequireEqual(t, "the exit code of healthcheck, after "+stderr, code, 0)
	p.http = address
	return p
}

func TestStop_is_clean_after_the_reader_of_the_log_has_exited(t *testing.T) {
	t.Parallel()
	reader, writer, err := os.Pipe()
	testkit.Check(t, err)
	defer writer.Close()
	dir := t.TempDir()
	p := startWith(t, dir, func(cmd *exec.Cmd) { cmd.Stdout, cmd.Stderr = writer, writer })

	testkit.Check(t, reader.Close()) // Ctrl-C ends tee before the broker logs that it is stopping
	expect.Equal(t, "the exit code", p.end(t, syscall.SIGINT), 0)
	checkCleanShutdown(t, dir)
}

func TestStop_SIGHUP_is_clean_and_never_the_second_signal(t *testing.T) {
	// Under nohup, the broker would inherit an ignored SIGHUP. It has its default action if this process handles it.
	if signal.Ignored(syscall.SIGHUP) {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	t.Parallel()
	dir := t.TempDir()
	p := start(t, "--data-dir", dir)
	expect.Equal(t, "the exit code after SIGHUP", p.end(t, syscall.SIGHUP), 129)
	checkCleanShutdown(t, dir)

	// A client that doesn't read its responses makes the stop last longer than the window for duplicate signals.
	p = start(t, "--data-dir", dir, "--topic", "t:1")
	stalled := dial(t, p.addrs[0])
	stalled.ask(produceOf("t", -1, make([]byte, 900_000)))
	for range 64 {
		stalled.send(testkit.FetchRequest("t", 0))
	}
	awaitMetric(t, p, `kbroker_topic_bytes_out_total{topic="t"}`, func(v float64) bool { return v > 0 })
	testkit.Check(t, p.cmd.Process.Signal(syscall.SIGTERM))
	p.log.await(t, "msg=stopping")
	testkit.Await(t, patience, "the exit", func() bool { return p.cmd.Process.Signal(syscall.SIGHUP) != nil })
	expect.Equal(t, "the exit code after SIGTERM and SIGHUP", p.await(t), 0)
	checkCleanShutdown(t, dir)
}

func TestStop_SIGHUP_is_ignored_under_nohup(t *testing.T) {
	t.Parallel()
	p := startWith(t, t.TempDir(), func(cmd *exec.Cmd) {
		cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `trap '' HUP; exec "$@"`, "sh"}, cmd.Args...)
	})
	testkit.Check(t, p.cmd.Process.Signal(syscall.SIGHUP))
	status, _ := get(t, "GET", "http://"+p.http+"/ready", "")
	expect.Equal(t, "the status of /ready after SIGHUP", status, 200)
	p.stop(t)
}
