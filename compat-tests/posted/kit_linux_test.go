package posted

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// createWith makes a container with the image's variables and some more.
func (e *engine) createWith(t *testing.T, variables ...string) *container {
	t.Helper()
	c := e.create(t)
	c.env = slices.Concat(e.env, variables)
	testkit.Check(t, writeFile(c.root+"/etc/hosts", []byte("127.0.0.1 localhost\n")))
	return c
}

// startBroker runs the image's command in a container, and waits until the broker is ready.
func (e *engine) startBroker(t *testing.T, c *container) {
	t.Helper()
	c.start(t, slices.Concat(e.entrypoint, e.command))
	if last := c.await(t); last != "" {
		t.Fatalf("the broker isn't ready: %s", last)
	}
}

// mount adds an empty volume.
func (c *container) mount(t *testing.T, at string) {
	t.Helper()
	testkit.Check(t, os.MkdirAll(c.root+at, 0o755))
	testkit.Check(t, syscall.Mount("tmpfs", c.root+at, "tmpfs", 0, ""))
}

// shell runs a command in the container, and returns its output.
func (c *container) shell(t *testing.T, command string) (string, error) {
	t.Helper()
	output := new(testkit.Output)
	err := c.exec(t, output, []string{"sh", "-c", command}).Wait()
	return output.String(), err
}

// succeeds checks that a command exits with 0, and prints a text.
func (c *container) succeeds(t *testing.T, command, want string) {
	t.Helper()
	if output, err := c.shell(t, command); err != nil || !strings.Contains(output, want) {
		t.Errorf("%s: got %v and %q, want success and %q", command, err, output, want)
	}
}

// fails checks that a command exits with another code than 0, and prints a text.
func (c *container) fails(t *testing.T, command, want string) {
	t.Helper()
	if output, err := c.shell(t, command); err == nil || !strings.Contains(output, want) {
		t.Errorf("%s: got %v and %q, want a failure and %q", command, err, output, want)
	}
}

// logs checks that the container's first process has printed a text.
func (c *container) logs(t *testing.T, want string) {
	t.Helper()
	if !strings.Contains(c.output.String(), want) {
		t.Errorf("the log doesn't contain %q", want)
	}
}
