//go:build unix

package child

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// witnessTimeout is how long the witness may take to respond, before it counts as failed.
const witnessTimeout = 5 * time.Second

// witnessScript prints the name of each signal that it receives. It responds to each line of input with an empty line,
// after the signals that have arrived until then, and exits at the end of its input.
//
// It also sends each signal to the process group that has the command's ID, which it learns from a line "-PID". That
// group exists only if the command has left ours, as timeout(1) does, and then misses Ctrl-C, Ctrl-Z and fg. The
// witness does this because Ctrl-Z stops this process.
const witnessScript = `
for s in INT TERM HUP QUIT USR1 USR2 ALRM; do
	trap "trapped=1; pass_on $s; echo SIG$s" $s
done
for s in TSTP CONT WINCH; do
	trap "trapped=1; pass_on $s" $s
done
pass_on() {
	if [ -n "$group" ]; then kill -$1 $group; else early="$early $1"; fi
}

while :; do
	if read -r line; then
		case $line in -*)
			group=$line
			for s in $early; do pass_on $s; done
		esac
		echo
	elif [ -n "$trapped" ]; then
		trapped=
	else
		exit
	fi
done`

// witness is an idle process in this process's group. The system doesn't tell a process whether a signal was sent to it
// or to its group, but a signal that the witness has received too was sent to the group, and has reached the command.
//
// It is a shell, which starts quickly, and which "pkill kbroker" doesn't match. If there is no shell, or the witness
// fails, it reports no signals, so that the command gets a signal twice rather than never.
type witness struct {
	mu sync.Mutex
	// cmd is nil if the witness isn't running.
	cmd       *exec.Cmd
	questions *os.File
	responses *os.File
	lines     *bufio.Scanner
	// lastReported has the time at which each signal was last reported, by name.
	lastReported map[string]time.Time
}

// startWitness returns when the witness has installed its handlers.
func startWitness() *witness {
	w := &witness{lastReported: map[string]time.Time{}}
	if w.start() == nil {
		w.ask("")
	}
	return w
}

func (w *witness) start() error {
	stdin, questions, err := os.Pipe()
	if err != nil {
		return err
	}
	defer stdin.Close()
	responses, stdout, err := os.Pipe()
	if err != nil {
		questions.Close()
		return err
	}
	defer stdout.Close()

	cmd := &exec.Cmd{Path: shell, Args: []string{"sh", "-c", witnessScript}, Env: []string{}, Stdin: stdin,
		Stdout: stdout}
	if err := cmd.Start(); err != nil {
		questions.Close()
		responses.Close()
		return err
	}
	w.cmd = cmd
	w.questions = questions
	w.responses = responses
	w.lines = bufio.NewScanner(responses)
	return nil
}

// introduce tells the witness the command's process ID.
func (w *witness) introduce(pid int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ask(fmt.Sprintf("-%d", pid))
}

// hasReceived reports whether the witness has received a signal since the given time.
func (w *witness) hasReceived(s os.Signal, since time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ask("")
	return w.lastReported[unix.SignalName(s.(syscall.Signal))].After(since)
}

// ask sends a line, and records the signals that the witness reports before its response.
func (w *witness) ask(line string) {
	if w.cmd == nil {
		return
	}

	// If one of these calls fails, so does the scanner.
	_ = w.responses.SetReadDeadline(time.Now().Add(witnessTimeout))
	_, _ = fmt.Fprintln(w.questions, line)
	for w.lines.Scan() {
		name := strings.TrimSpace(w.lines.Text())
		if name == "" {
			return
		}
		w.lastReported[name] = time.Now()
	}
	w.kill()
}

func (w *witness) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cmd != nil {
		w.kill()
	}
}

func (w *witness) kill() {
	_ = w.cmd.Process.Kill() // this fails only if it has already exited
	_ = w.cmd.Wait()
	w.questions.Close()
	w.responses.Close()
	w.cmd = nil
}
