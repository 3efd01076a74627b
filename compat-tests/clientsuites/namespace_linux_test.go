package clientsuites

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// programsVariable names the directory with the programs that a run needs. It is set only in the run's namespace.
const programsVariable = "CLIENTSUITES_PROGRAMS"

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "docker" {
		os.Exit(forwardDockerCommand(os.Args[1:]))
	}
	proc.Main(m)
}

// inNamespace calls install, which may download modules, and then calls run in a second process whose network has only
// a loopback interface. Both get the same directory.
func inNamespace(t *testing.T, install, run func(programs string)) {
	if programs := os.Getenv(programsVariable); programs != "" {
		enableLoopback(t)
		run(programs)
		return
	}
	if testing.Short() {
		t.Skip("a client's suite takes minutes")
	}
	t.Parallel()
	if err := namespaceCommand(t, "true").Run(); err != nil {
		testkit.MissingPrivilege(t, "cannot create a network namespace: %v", err)
	}

	programs := t.TempDir()
	install(programs)

	args := slices.Concat(os.Args[1:], []string{"-test.run=^" + t.Name() + "$", "-test.v", "-test.count=1",
		"-test.testlogfile="})
	cmd := namespaceCommand(t, os.Args[0], args...)
	cmd.Env = append(os.Environ(), programsVariable+"="+programs)
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	testkit.Check(t, cmd.Run())
}

// namespaceCommand returns a command with its own network.
func namespaceCommand(t *testing.T, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	return cmd
}

func enableLoopback(t *testing.T) {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	testkit.Check(t, err)
	defer unix.Close(socket)
	request := testkit.Must(unix.NewIfreq("lo"))
	request.SetUint16(unix.IFF_UP)
	testkit.Check(t, unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request))
}
