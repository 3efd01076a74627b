//go:build linux

package program

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	// hangTimeout is how long a session waits for something that must happen.
	hangTimeout = 30 * time.Second
	// duplicateWait is how long a session waits for a signal that must not come.
	duplicateWait = 400 * time.Millisecond
)

// signalCounter is a command that reports each signal, until the file "stop" exists. Like all commands of these tests,
// it prints its observations in brackets.
const signalCounter = `
for s in INT TERM HUP QUIT USR1 ALRM; do trap "echo [$s]" $s; done
echo $$ >pid; echo $PPID >parent; echo [ready]
until [ -e stop ]; do sleep 0.05 & wait $!; done`

// session is a shell in a session of its own. Its commands start with $WRAP, which is "kbroker exec --" or nothing.
type session struct {
	t       *testing.T
	dir     string
	wrapped bool
	cmd     *exec.Cmd
	input   io.Writer
	output  *testkit.Output
}

// startSession runs bash with the given arguments, in a pseudo-terminal or with pipes.
func startSession(t *testing.T, wrapped, inTerminal bool, args ...string) *session {
	s := &session{t: t, dir: t.TempDir(), wrapped: wrapped, output: new(testkit.Output)}
	s.write("counter", signalCounter)
	wrap := ""
	if wrapped {
		wrap = proc.Binary(t) + " exec --listen=localhost:0 --http=127.0.0.1:0 --"
	}

	s.cmd = exec.CommandContext(testkit.Within(t, 10*hangTimeout), "bash",
		append([]string{"--norc", "--noprofile"}, args...)...)
	s.cmd.Dir = s.dir
	s.cmd.Env = append(os.Environ(), "WRAP="+wrap, "TERM=dumb", "PS1=", "HISTFILE="+os.DevNull)
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: inTerminal}
	if inTerminal {
		keyboard, terminal := openTerminal(t)
		defer terminal.Close()
		s.input = keyboard
		s.cmd.Stdin, s.cmd.Stdout, s.cmd.Stderr = terminal, terminal, terminal
		go io.Copy(s.output, keyboard)
	} else {
		fromCommand, toTest, err := os.Pipe()
		testkit.Check(t, err)
		defer toTest.Close()
		t.Cleanup(func() { fromCommand.Close() })
		s.input = testkit.Must(s.cmd.StdinPipe())
		s.cmd.Stdout, s.cmd.Stderr = toTest, toTest
		go io.Copy(s.output, fromCommand)
	}
	testkit.Check(t, s.cmd.Start())
	t.Cleanup(func() {
		s.write("stop", "")
		syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL)
		s.cmd.Wait()
	})
	return s
}

func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	keyboard = testkit.Must(os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0))
	t.Cleanup(func() { keyboard.Close() })

	var number int
	testkit.Check(t, testkit.Must(keyboard.SyscallConn()).Control(func(fd uintptr) {
		testkit.Check(t, unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0))
		number = testkit.Must(unix.IoctlGetInt(int(fd), unix.TIOCGPTN))
	}))
	return keyboard, testkit.Must(os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0))
}

func (s *session) write(name, content string) {
	testkit.Check(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(content), 0o755))
}

func (s *session) send(input string) { testkit.Must(io.WriteString(s.input, input)) }

var observation = regexp.MustCompile(`\[([a-zA-Z][a-zA-Z0-9 ]*)\]`)

func (s *session) observations() (all []string) {
	for _, match := range observation.FindAllStringSubmatch(s.output.String(), -1) {
		all = append(all, match[1])
	}
	return all
}

func (s *session) await(want string) {
	s.t.Helper()
	testkit.Eventually(s.t, hangTimeout, func() error {
		if !slices.Contains(s.observations(), want) {
			return fmt.Errorf("the output has no [%s]:\n%s", want, s.output)
		}
		return nil
	})
}

// pidIn returns the process ID that a command has written to a file.
func (s *session) pidIn(name string) int {
	content := testkit.Must(os.ReadFile(filepath.Join(s.dir, name)))
	return testkit.Must(strconv.Atoi(strings.TrimSpace(string(content))))
}

// started returns the process that the shell has started: kbroker, or the command itself.
func (s *session) started() int {
	if s.wrapped {
		return s.pidIn("parent")
	}
	return s.pidIn("pid")
}

func (s *session) signal(pid int, signal syscall.Signal) {
	testkit.Check(s.t, syscall.Kill(pid, signal))
}

// stopCounter gives duplicate signals time to arrive, and then ends signalCounter.
func (s *session) stopCounter() {
	time.Sleep(duplicateWait)
	s.write("stop", "")
}

// awaitState waits until a process has one of the given states of proc(5). A process that is gone has the state X.
func (s *session) awaitState(pid int, states string) {
	s.t.Helper()
	testkit.Eventually(s.t, hangTimeout, func() error {
		state := "X"
		if stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)); err == nil {
			_, rest, _ := strings.Cut(string(stat), ") ")
			state = rest[:1]
		}
		if !strings.Contains(states, state) {
			return fmt.Errorf("process %d has the state %s, want one of %s:\n%s", pid, state, states, s.output)
		}
		return nil
	})
}

// sameAsUnwrapped runs a test with and without kbroker exec. Both runs must observe what is wanted, and nothing else.
func sameAsUnwrapped(t *testing.T, inTerminal bool, bashArgs []string, steps func(*session), want ...string) {
	for name, wrapped := range map[string]bool{"unwrapped": false, "wrapped": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSession(t, wrapped, inTerminal, bashArgs...)
			steps(s)
			s.await(want[len(want)-1])
			if got := s.observations(); !slices.Equal(got, want) {
				t.Errorf("observed %q, want %q. The output:\n%s", got, want, s.output)
			}
		})
	}
}

// inScript runs a script with and without kbroker exec, each in a terminal and without one.
func inScript(t *testing.T, script string, steps func(*session), want ...string) {
	for name, inTerminal := range map[string]bool{"terminal": true, "pipes": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sameAsUnwrapped(t, inTerminal, []string{"-c", script}, steps, want...)
		})
	}
}

// atPrompt runs a test in an interactive shell, with and without kbroker exec.
func atPrompt(t *testing.T, steps func(*session), want ...string) {
	sameAsUnwrapped(t, true, []string{"-i"}, steps, want...)
}

// printCode reports the exit code. The terminal's echo of this text is no observation.
const printCode = `echo "[code $?]"`
