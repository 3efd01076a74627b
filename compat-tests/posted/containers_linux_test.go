package posted

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// scratchVariable names the folder for the containers' roots. It is set only in the namespaces.
const scratchVariable = "POSTED_SCRATCH"

// unavailable says why no containers can be made.
var unavailable error

// The main thread stays in the network of the bridge, since ip finds that network by the id of the process.
func init() { runtime.LockOSThread() }

// TestMain runs the tests in a second process with namespaces of its own. Its mounts and networks end with it.
func TestMain(m *testing.M) {
	if os.Getenv(scratchVariable) == "" {
		installZooKeeper()
		code, err := inNamespaces()
		if unavailable = err; err == nil {
			os.Exit(code)
		}
	}
	os.Exit(m.Run())
}

func inNamespaces() (exitCode int, err error) {
	ip, err := exec.LookPath("ip")
	if err != nil {
		if ip, err = exec.LookPath("/usr/sbin/ip"); err != nil {
			return 0, err
		}
	}
	scratch, err := os.MkdirTemp("", "posted")
	if err != nil {
		return 0, err
	}
	defer func() { _ = os.Remove(scratch) }() // it is empty: the mounts on it have ended
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(context.Background(), name, args...)
		cmd.SysProcAttr = asUser(0, syscall.CLONE_NEWNET)
		cmd.SysProcAttr.Unshareflags = syscall.CLONE_NEWNS
		if os.Getuid() == 0 { // its privileges apply only to files of mapped users, and another may own the checkout
			cmd.SysProcAttr.UidMappings, cmd.SysProcAttr.GidMappings = allIDs("uid_map"), allIDs("gid_map")
		}
		return cmd
	}
	if out, err := command(ip, "link", "add", "type", "veth").CombinedOutput(); err != nil {
		return 0, fmt.Errorf("no network can be made: %w: %s", err, out)
	}
	cmd := command(os.Args[0], os.Args[1:]...)
	cmd.Env = append(os.Environ(), scratchVariable+"="+scratch, "PATH="+os.Getenv("PATH")+":"+filepath.Dir(ip))
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		return 0, err
	}
	return cmd.ProcessState.ExitCode(), nil
}

// allIDs maps each ID in this process's uid_map or gid_map to itself.
func allIDs(file string) (mappings []syscall.SysProcIDMap) {
	content, _ := os.ReadFile("/proc/self/" + file) // without it, there are no user namespaces
	for line := range strings.Lines(string(content)) {
		var first, outside, size int
		if _, err := fmt.Sscan(line, &first, &outside, &size); err == nil {
			mappings = append(mappings, syscall.SysProcIDMap{ContainerID: first, HostID: first, Size: size})
		}
	}
	return mappings
}

func TestRootKeepsAccessToAnotherUsersCheckout(t *testing.T) {
	sharedEngine(t)
	if testkit.Must(os.Stat("/")).Sys().(*syscall.Stat_t).Uid != 0 { // any user is root in the namespace
		testkit.MissingPrivilege(t, "the tests weren't started by root")
	}
	home := filepath.Join(t.TempDir(), "runner")
	testkit.Check(t, os.Mkdir(home, 0o750))
	testkit.Check(t, os.Chown(home, 1001, 1001))
	_, err := os.ReadDir(home)
	testkit.Check(t, err)
}

// asUser makes a process see this one's user under another id, in further new namespaces.
func asUser(id int, namespaces uintptr) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER | namespaces, Pdeathsig: syscall.SIGKILL,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: id, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: id, HostID: os.Getgid(), Size: 1}}}
}

// engine makes containers of the image.
type engine struct {
	scratch, image string
	// What the Dockerfile says.
	env, entrypoint, command []string
	made                     atomic.Int32
}

// programs are those of Alpine that the image's scripts and people's commands use.
var programs = strings.Fields("awk cat chmod curl env grep ln mkdir mv rm sleep stat tail")

var theEngine *engine

// sharedEngine returns the engine, of which a process can have only one. It must not be called by parallel tests.
func sharedEngine(t *testing.T) *engine {
	t.Helper()
	if theEngine == nil {
		theEngine = newEngine(t)
	}
	return theEngine
}

func newEngine(t *testing.T) *engine {
	t.Helper()
	if unavailable != nil {
		testkit.MissingPrivilege(t, "no containers can be made: %v", unavailable)
	}
	e := &engine{scratch: os.Getenv(scratchVariable)}
	e.image = e.scratch + "/image"
	testkit.Check(t, syscall.Mount("tmpfs", e.scratch, "tmpfs", 0, ""))
	testkit.Check(t, run(t, "link add bridge0 up type bridge", "ip", "-batch", "-"))
	for _, dir := range []string{"etc", "dev/shm", "proc", "tmp", "usr/libexec"} {
		testkit.Check(t, os.MkdirAll(filepath.Join(e.image, dir), 0o755))
	}
	for _, name := range programs {
		e.add(t, name, "/usr/bin/"+name)
	}
	e.add(t, "bash", "/bin/bash")
	e.add(t, "bash", "/bin/sh")
	e.add(t, "true", "/usr/bin/chown") // there is only one user
	e.add(t, proc.Binary(t), "/usr/bin/kbroker")
	testkit.Check(t, run(t, "", "cp", "-R", "../../packaging/image", e.image+"/usr/libexec/kbroker"))
	install := exec.CommandContext(t.Context(), "/usr/libexec/kbroker/install")
	install.SysProcAttr, install.Dir, install.Env = &syscall.SysProcAttr{Chroot: e.image}, "/", []string{path}
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("packaging/image/install: %v\n%s", err, out)
	}
	e.readDockerfile(t)
	return e
}

const path = "PATH=/usr/local/bin:/usr/bin:/bin"

// add copies a program of this machine into the image, with its libraries.
func (e *engine) add(t *testing.T, program, to string) {
	t.Helper()
	from, err := exec.LookPath(program)
	testkit.Check(t, err)
	testkit.Check(t, copyFile(from, e.image+to))
	needs, _ := exec.CommandContext(t.Context(), "ldd", from).Output() // it fails for a static program
	for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(needs), -1) {
		if _, err := os.Stat(e.image + library); err != nil {
			testkit.Check(t, copyFile(library, e.image+library))
		}
	}
}

func (e *engine) readDockerfile(t *testing.T) {
	t.Helper()
	content, err := os.ReadFile("../../Dockerfile")
	testkit.Check(t, err)
	_, stage, _ := strings.Cut(string(content), " AS kafka\n")
	stage, _, _ = strings.Cut(stage, "\nFROM ")
	for line := range strings.Lines(stage) {
		switch word, rest, _ := strings.Cut(line, " "); word {
		case "ENV":
			e.env = append(e.env, strings.Fields(rest)...)
		case "ENTRYPOINT":
			testkit.Check(t, json.Unmarshal([]byte(rest), &e.entrypoint))
		case "CMD":
			testkit.Check(t, json.Unmarshal([]byte(rest), &e.command))
		}
	}
}

// container has a root and a network.
type container struct {
	root, ip string
	env      []string
	// jobs are run by the one thread that is in the container's network.
	jobs chan func()
	// output, pid and ended belong to the latest start.
	output *testkit.Output
	pid    int
	ended  chan struct{}
}

// create makes a container in which nothing runs yet.
func (e *engine) create(t *testing.T) *container {
	t.Helper()
	n := e.made.Add(1)
	c := &container{root: fmt.Sprintf("%s/%d", e.scratch, n), ip: fmt.Sprintf("10.77.%d.%d", n/250, n%250+1),
		jobs: make(chan func())}
	testkit.Check(t, run(t, "", "cp", "-al", e.image, c.root))
	testkit.Check(t, syscall.Mount("/proc", c.root+"/proc", "", syscall.MS_BIND|syscall.MS_REC, ""))
	testkit.Check(t, writeFile(c.root+"/dev/null", nil))
	testkit.Check(t, syscall.Mount("/dev/null", c.root+"/dev/null", "", syscall.MS_BIND, ""))
	go func() {
		runtime.LockOSThread() // for as long as the process lives
		for job := range c.jobs {
			job()
		}
	}()
	testkit.Check(t, c.within(func() error {
		if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
			return err
		}
		return run(t, fmt.Sprintf("link set lo up\nlink add eth0 type veth peer name port%d netns %d\n"+
			"address add %s/16 dev eth0\nlink set eth0 up", n, os.Getpid(), c.ip), "ip", "-batch", "-")
	}))
	testkit.Check(t, run(t, fmt.Sprintf("link set port%d master bridge0 up", n), "ip", "-batch", "-"))
	return c
}

// within runs a function in the container's network.
func (c *container) within(job func() error) error {
	result := make(chan error)
	c.jobs <- func() { result <- job() }
	return <-result
}

// exec starts a command in the container. It is killed when the test ends.
func (c *container) exec(t *testing.T, output *testkit.Output, args []string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/usr/bin/env", slices.Concat([]string{"--"}, args)...)
	cmd.Env, cmd.Dir, cmd.Stdout, cmd.Stderr = append([]string{path}, c.env...), "/home/appuser", output, output
	cmd.SysProcAttr = asUser(1000, 0)
	cmd.SysProcAttr.Chroot, cmd.SysProcAttr.Setpgid = c.root, true
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	testkit.Check(t, c.within(cmd.Start))
	return cmd
}

// start starts the container's first process.
func (c *container) start(t *testing.T, args []string) {
	t.Helper()
	c.output = new(testkit.Output)
	c.watch(t, c.exec(t, c.output, args))
}

// watch makes a running command the container's first process.
func (c *container) watch(t *testing.T, cmd *exec.Cmd) {
	output, ended := c.output, make(chan struct{})
	c.pid, c.ended = cmd.Process.Pid, ended
	go func() {
		defer close(ended)
		_ = cmd.Wait() // its output says why
	}()
	t.Cleanup(func() {
		if <-ended; t.Failed() {
			t.Logf("the output of %v at %s:\n%s", cmd.Args, c.ip, output)
		}
	})
}

// stop sends a signal to the container's processes, and waits until the first one has ended.
func (c *container) stop(t *testing.T, signal syscall.Signal) {
	t.Helper()
	testkit.Check(t, syscall.Kill(-c.pid, signal))
	<-c.ended
}

// dial connects from within the container to an IP address.
func (c *container) dial(ctx context.Context, address string) (conn net.Conn, err error) {
	err = c.within(func() error {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", address)
		return err
	})
	return conn, err
}

func run(t *testing.T, input, name string, args ...string) error {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stdin = strings.NewReader(input + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %v %s: %w: %s", name, args, input, err, out)
	}
	return nil
}

func copyFile(from, to string) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return writeFile(to, content)
}

// writeFile makes a new file: one that is there is shared with the image and the other containers.
func writeFile(name string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	_ = os.Remove(name) // if it is there
	// A process that is forked meanwhile would hold the file open for writing, and executing it would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(name, content, 0o755)
}
